//! Matches request paths against routes and rules.

use percent_encoding::percent_decode_str;

/// Whether a path prefix of whole segments covers a path.
pub(crate) fn covers(prefix: &str, path: &str) -> bool {
    match path.strip_prefix(prefix) {
        Some(rest) => prefix.ends_with('/') || rest.is_empty() || rest.starts_with('/'),
        None => false,
    }
}

/// The path as the most lenient web framework reads it. `None` if it has dot segments, which browsers never send.
pub(crate) fn canonical(path: &str) -> Option<String> {
    let once = percent_decode_str(path).decode_utf8_lossy();
    let decoded = percent_decode_str(&once).decode_utf8_lossy().to_lowercase();
    let mut canonical = String::new();
    for segment in decoded.split(['/', '\\']) {
        match segment
            .split([';', '?', '#', '\0'])
            .next()
            .unwrap_or_default()
            .trim()
        {
            "" => {}
            "." | ".." => return None,
            name => canonical.extend(["/", name]),
        }
    }
    // A static site serves `/a.html` and `/a/index.html` as `/a` too.
    let page = canonical
        .strip_suffix("/index.html")
        .or(canonical.strip_suffix(".html"))
        .unwrap_or(&canonical);
    Some(if page.is_empty() { "/" } else { page }.to_owned())
}

/// The rules that a request must satisfy. `rules` has the narrowest first, each with its path as written and in canonical form.
///
/// That is the narrowest rule for the path as it is written. An app may read `/%41dmin` or `//admin` as `/admin`, so every narrower
/// rule for the canonical path applies too.
pub(crate) fn binding<'a, T>(
    rules: impl IntoIterator<Item = (T, &'a str, &'a str)>,
    path: &str,
    canonical: &str,
) -> Vec<T> {
    let mut binding = Vec::new();
    for (rule, prefix, canonical_prefix) in rules {
        let is_literal = covers(prefix, path);
        if is_literal || covers(canonical_prefix, canonical) {
            binding.push(rule);
        }
        if is_literal {
            break;
        }
    }
    binding
}
