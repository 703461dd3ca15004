//! Text as people save it: everything that is read from files and standard input is decoded here.
//!
//! Only a byte-order mark and the zero bytes of UTF-16 are used to detect the encoding. Nothing else is guessed: the
//! same bytes are different letters in each legacy encoding, so the user has to name it.

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::fmt;
use std::path::Path;

/// The bytes from which UTF-16 without a mark is recognised.
const SAMPLE_BYTES: usize = 1024;

/// The magic bytes of binary spreadsheet files.
const WORKBOOKS: [&[u8]; 2] = [b"PK\x03\x04", b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"];

/// Why bytes cannot be decoded as text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NotText {
    /// A spreadsheet's own format.
    Workbook,
    /// Neither UTF-8 nor the encoding that the first bytes indicate.
    Encoding {
        /// From 1.
        line: usize,
        /// The expected encoding.
        expected: &'static str,
        /// The text around the place, as Windows would show it.
        excerpt: String,
    },
    /// A zero byte, which no text has.
    Zero {
        /// From 1.
        line: usize,
    },
}

impl fmt::Display for NotText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NotText::Workbook => f.write_str(
                "expected a text file, found a workbook or an archive; in Excel, choose File > Save As > \
                 `CSV UTF-8 (Comma delimited)`",
            ),
            NotText::Encoding {
                line,
                expected,
                excerpt,
            } => write!(
                f,
                "line {line} is not valid {expected} (decoded as windows-1252: `{excerpt}`); save the file \
                 as UTF-8"
            ),
            NotText::Zero { line } => write!(f, "not a text file: line {line} contains a NUL byte"),
        }
    }
}

impl std::error::Error for NotText {}

/// The encoding that people call `name`, as `windows-1252` or `utf-16le`.
///
/// # Errors
/// Where there is none.
pub fn encoding(name: &str) -> Result<&'static Encoding, String> {
    Encoding::for_label_no_replacement(name.as_bytes()).ok_or_else(|| {
        format!(
            "unknown encoding `{name}`; use utf-8, utf-16le, windows-1250 to windows-1258, iso-8859-2 to \
             iso-8859-16, macintosh, shift_jis, euc-jp, euc-kr, gbk, big5 or another name from the WHATWG \
             Encoding Standard"
        )
    })
}

/// The text of `bytes`, without a byte-order mark and with `\n` at the end of each line.
///
/// `encoding` is how they are encoded unless they have a mark; UTF-8 or UTF-16 where it is `None`.
///
/// # Errors
/// Where they are no text, or not in that encoding.
pub fn decode(bytes: &[u8], encoding: Option<&'static Encoding>) -> Result<String, NotText> {
    if WORKBOOKS.iter().any(|magic| bytes.starts_with(magic)) {
        return Err(NotText::Workbook);
    }
    let (encoding, mark) = Encoding::for_bom(bytes)
        .or(encoding.map(|encoding| (encoding, 0)))
        .unwrap_or_else(|| (unmarked(bytes), 0));
    let bytes = &bytes[mark..];
    let text = encoding
        .decode_without_bom_handling_and_without_replacement(bytes)
        .ok_or_else(|| malformed(bytes, encoding))?;
    if let Some(place) = text.find('\0') {
        let line = 1 + text[..place].matches('\n').count();
        return Err(NotText::Zero { line });
    }
    Ok(if text.contains('\r') {
        text.replace("\r\n", "\n").replace('\r', "\n")
    } else {
        text.into_owned()
    })
}

/// UTF-16 where every other byte of the beginning is zero, as it is for the letters that names and titles begin with.
fn unmarked(bytes: &[u8]) -> &'static Encoding {
    let pairs = bytes[..bytes.len().min(SAMPLE_BYTES)].chunks_exact(2);
    let (mut high, mut low, count) = (0, 0, pairs.len());
    for pair in pairs {
        high += usize::from(pair[0] == 0);
        low += usize::from(pair[1] == 0);
    }
    match (high, low) {
        (0, low) if low * 2 > count => UTF_16LE,
        (high, 0) if high * 2 > count => UTF_16BE,
        _ => UTF_8,
    }
}

fn malformed(bytes: &[u8], encoding: &'static Encoding) -> NotText {
    let mut decoder = encoding.new_decoder_without_bom_handling();
    let room = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut before = String::with_capacity(room.unwrap_or_default());
    let (result, read) = decoder.decode_to_string_without_replacement(bytes, &mut before, true);
    let place = match result {
        DecoderResult::Malformed(wrong, after) => read - usize::from(wrong) - usize::from(after),
        DecoderResult::InputEmpty | DecoderResult::OutputFull => read,
    };
    let line = 1 + before.matches('\n').count();
    // The word that contains the invalid byte.
    let ends = |byte: &u8| byte.is_ascii_whitespace() || matches!(byte, b',' | b';' | b'"');
    let start = bytes[..place].iter().rposition(ends).map_or(0, |end| end + 1);
    let end = bytes[place..]
        .iter()
        .position(ends)
        .map_or(bytes.len(), |end| place + end);
    let word = &bytes[start.max(place.saturating_sub(20))..end.min(place + 20)];
    NotText::Encoding {
        line,
        expected: encoding.name(),
        excerpt: WINDOWS_1252
            .decode_without_bom_handling(word)
            .0
            .escape_debug()
            .to_string(),
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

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
