//! Reads text files, and finds characters that only look right.

pub use onward_formats::text::*;
use std::path::Path;

/// Describes the first character in `text` that only looks like a space or a quotation mark, for messages.
pub fn lookalike(text: &str) -> Option<String> {
    for (index, line) in text.lines().enumerate() {
        for c in line.chars() {
            let what = match c {
                '\u{a0}' | '\u{202f}' | '\u{2007}' => "a non-breaking space",
                '\u{200b}' | '\u{feff}' => "a zero-width space",
                '\u{201c}' | '\u{201d}' | '\u{201e}' | '\u{2018}' | '\u{2019}' | '\u{201a}' => {
                    "a curly quote"
                }
                _ => continue,
            };
            let (line, code) = (index + 1, u32::from(c));
            return Some(format!(
                "line {line} contains {what} (U+{code:04X}); use plain ASCII spaces and quotes"
            ));
        }
    }
    None
}

/// The first line that sets a value in typographic quotation marks: YAML takes them for a part of the text.
pub(crate) fn quoted_in_vain(text: &str) -> Option<usize> {
    let marks = [
        '\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{2019}', '\u{201a}',
    ];
    let quoted = |line: &str| {
        let value = line.split_once(": ").map(|(_, value)| value.trim());
        value.is_some_and(|value| value.starts_with(marks) && value.ends_with(marks))
    };
    text.lines().position(quoted).map(|index| index + 1)
}

/// Reads and decodes a text file. Errors start with its path.
pub(crate) fn read_text(path: &Path) -> super::Result<String> {
    let failed =
        |error: &dyn std::fmt::Display| super::Failure::usage(format!("{}: {error}", path.display()));
    let bytes = std::fs::read(path).map_err(|error| failed(&error))?;
    decode(&bytes, None).map_err(|error| failed(&error))
}

/// `word` as one argument of a shell command.
pub(crate) fn shell_word(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_./:=,@%+".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use encoding_rs::WINDOWS_1252;

    const TEXT: &str = "serial;rack\nS1;Fächer\n";

    fn utf_16(to_bytes: fn(u16) -> [u8; 2], text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn what_says_how_it_is_encoded_is_decoded() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [
            TEXT.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            TEXT.replace('\n', "\r\n").into_bytes(),
            TEXT.replace('\n', "\r").into_bytes(),
            utf_16(u16::to_le_bytes, &marked),
            utf_16(u16::to_be_bytes, &marked),
            utf_16(u16::to_le_bytes, TEXT),
            utf_16(u16::to_be_bytes, TEXT),
        ] {
            assert_eq!(decode(&bytes, None).as_deref(), Ok(TEXT), "{bytes:x?}");
        }
        assert_eq!(decode(b"", None).as_deref(), Ok(""));
    }

    #[test]
    fn older_encodings_are_named_and_never_guessed() {
        let (bytes, ..) = WINDOWS_1252.encode(TEXT);
        assert_eq!(
            decode(&bytes, None).map_err(|wrong| wrong.to_string()),
            Err(
                "line 2 is not valid UTF-8 (decoded as windows-1252: `Fächer`); save the file as UTF-8"
                    .to_owned()
            )
        );
        assert_eq!(decode(&bytes, Some(WINDOWS_1252)).as_deref(), Ok(TEXT));
        assert_eq!(
            decode(b"a\nb\x81", Some(encoding_rs::SHIFT_JIS)).map_err(|wrong| wrong.to_string()),
            Err(
                "line 2 is not valid Shift_JIS (decoded as windows-1252: `b\\u{81}`); save the file as UTF-8"
                    .to_owned()
            )
        );
        let marked = format!("\u{feff}{TEXT}");
        assert_eq!(
            decode(marked.as_bytes(), Some(WINDOWS_1252)).as_deref(),
            Ok(TEXT),
            "a mark is certain"
        );
    }

    #[test]
    fn what_is_no_text_is_refused() {
        assert_eq!(decode(b"PK\x03\x04....", None), Err(NotText::Workbook));
        assert_eq!(decode(b"a\nb\0c", None), Err(NotText::Zero { line: 2 }));
        let odd = b"\xff\xfea\0b";
        assert!(matches!(
            decode(odd, None),
            Err(NotText::Encoding {
                line: 1,
                expected: "UTF-16LE",
                ..
            })
        ));
    }

    #[test]
    fn marks_that_quote_nothing_are_found() {
        assert_eq!(quoted_in_vain("a: \"b\"\nc: said “d” once\n"), None);
        assert_eq!(quoted_in_vain("a: b\nc: “d”\n"), Some(2));
    }

    #[test]
    fn what_only_looks_like_a_space_is_found() {
        assert_eq!(lookalike("a: b\n  c: 'd'\n"), None);
        let found = lookalike("a: b\n\u{a0}c: d\n").expect("there is one");
        assert!(
            found.starts_with("line 2 contains a non-breaking space (U+00A0)"),
            "{found}"
        );
    }
}
