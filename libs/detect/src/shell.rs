//! Composes shell commands. Each is one line, so that it also fits a Dockerfile's `RUN`.

/// Quotes text as one word.
pub(crate) fn quote(text: &str) -> String {
    if is_plain(text) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Quotes text from a repository as one word on one line.
pub(crate) fn word(text: &str) -> String {
    quote(&text.replace(char::is_control, " "))
}

pub(crate) fn words<T: AsRef<str>>(texts: impl IntoIterator<Item = T>) -> String {
    let words: Vec<String> = texts.into_iter().map(|text| word(text.as_ref())).collect();
    words.join(" ")
}

/// Whether text needs no quoting, in a shell or in a Dockerfile.
pub(crate) fn is_plain(text: &str) -> bool {
    !text.is_empty()
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_./:@+".contains(c))
}

/// Joins scripts into one line that stops at the first failure. Comments must be on lines of their own.
pub(crate) fn one_line(scripts: &[&str]) -> String {
    let mut joined = String::from("set -e;");
    let lines = scripts.iter().flat_map(|script| script.lines()).map(str::trim);
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        joined.push(' ');
        joined.push_str(line);
        let last = line.rsplit(' ').next().unwrap_or(line);
        if !["then", "else", "do", "{", "(", "&&", "||", "|"].contains(&last) {
            joined.push(';');
        }
    }
    joined.pop();
    joined
}

/// A command that prints a file of ours.
pub(crate) fn print(text: &str) -> String {
    format!(
        r"printf '%s\n' {}",
        words(text.lines().filter(|line| !line.is_empty()))
    )
}
