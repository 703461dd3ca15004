//! The changes that turn a valid input into a hostile one.

use proptest::prelude::*;
use proptest::sample::{Index, select};

/// Repetitions stop at this size.
const INPUT_BYTES_MAX: usize = 64 << 10;

#[derive(Debug, Clone)]
pub enum Edit {
    /// Inserts a token several times, which nests it if it opens something.
    Insert(Index, &'static str, usize),
    Replace(Index, u8),
    Delete(Index, usize),
    Truncate(Index),
    /// Repeats a line. In each copy, `N` becomes the copy's number and `M` that of the previous one, so that names can refer to
    /// each other.
    RepeatLine(Index, usize),
}

impl Edit {
    pub fn strategy(tokens: &'static [&'static str]) -> impl Strategy<Value = Edit> {
        let at = any::<Index>;
        let count = || select(&[1, 1, 1, 2, 12, 40, 300, 5000][..]);
        prop_oneof![
            4 => (at(), select(tokens), count()).prop_map(|(at, token, count)| Edit::Insert(at, token, count)),
            2 => (at(), any::<u8>()).prop_map(|(at, byte)| Edit::Replace(at, byte)),
            2 => (at(), 1..20_usize).prop_map(|(at, length)| Edit::Delete(at, length)),
            1 => at().prop_map(Edit::Truncate),
            4 => (at(), count()).prop_map(|(at, count)| Edit::RepeatLine(at, count)),
        ]
    }

    pub fn apply(&self, input: &mut Vec<u8>) {
        if input.is_empty() {
            return;
        }
        let length = input.len();
        let space = INPUT_BYTES_MAX.saturating_sub(length);
        match *self {
            Edit::Insert(at, token, count) => {
                let at = at.index(length);
                input.splice(at..at, token.repeat(count.min(space / token.len())).into_bytes());
            }
            Edit::Replace(at, byte) => input[at.index(length)] = byte,
            Edit::Delete(at, count) => {
                let at = at.index(length);
                input.drain(at..length.min(at + count));
            }
            Edit::Truncate(at) => input.truncate(at.index(length)),
            Edit::RepeatLine(at, count) => {
                let at = at.index(length);
                let start = input[..at]
                    .iter()
                    .rposition(|byte| *byte == b'\n')
                    .map_or(0, |at| at + 1);
                let end = input[at..]
                    .iter()
                    .position(|byte| *byte == b'\n')
                    .map_or(length, |end| at + end + 1);
                let line = String::from_utf8_lossy(&input[start..end]).into_owned();
                let copies = (1..=count.min(space / line.len())).map(|number| {
                    let previous = if number == 1 {
                        "N".to_owned()
                    } else {
                        (number - 1).to_string()
                    };
                    line.replace('N', &number.to_string()).replace('M', &previous)
                });
                input.splice(end..end, String::from_iter(copies).into_bytes());
            }
        }
    }
}
