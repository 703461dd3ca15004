//! Text as people save it: everything that is read from files and standard input is decoded here.
//!
//! Only a byte-order mark and the zero bytes of UTF-16 are used to detect the encoding. Nothing else is guessed: the
//! same bytes are different letters in each legacy encoding, so the user has to name it.

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::fmt;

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
    let (pairs, _) = bytes[..bytes.len().min(SAMPLE_BYTES)].as_chunks::<2>();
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
