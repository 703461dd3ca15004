//! Positions in PostgreSQL's WAL, and the rules by which one file continues another.

use crate::core::Revision;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The size of a WAL file, with which every managed server is initialized.
pub const SEGMENT_BYTES: u64 = 16 << 20;
const SEGMENTS_PER_4_GIB: u64 = (1 << 32) / SEGMENT_BYTES;

/// Identifies a WAL file. It is displayed as its file name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The system identifier, which `initdb` generates.
    pub system: u64,
    /// Rises with each promotion.
    pub timeline: u32,
    pub number: u64,
}

/// A WAL file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segment {
    pub position: Position,
    /// The timeline of the preceding file, according to the server's timeline history.
    pub previous_timeline: u32,
    /// The CRC-32 of its content.
    pub checksum: u32,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (high, low) = (self.number / SEGMENTS_PER_4_GIB, self.number % SEGMENTS_PER_4_GIB);
        write!(f, "{:08X}{high:08X}{low:08X}", self.timeline)
    }
}

impl Position {
    /// The position of the file with this name.
    pub fn parse(system: u64, name: &str) -> Option<Position> {
        if name.len() != 24 || !name.bytes().all(|it| it.is_ascii_hexdigit()) {
            return None;
        }
        let part = |index: usize| u32::from_str_radix(&name[index * 8..][..8], 16).ok();
        Some(Position {
            system,
            timeline: part(0)?,
            number: u64::from(part(1)?) * SEGMENTS_PER_4_GIB + u64::from(part(2)?),
        })
    }
}

impl Segment {
    pub fn follows(&self, previous: &Segment) -> bool {
        let expected = Position {
            system: self.position.system,
            timeline: self.previous_timeline,
            number: self.position.number.wrapping_sub(1),
        };
        previous.position == expected
    }

    /// Whether both have the same content at the same position.
    pub fn is_copy_of(&self, other: &Segment) -> bool {
        (self.position, self.checksum) == (other.position, other.checksum)
    }

    /// Whether a server whose newest file is this one has not written all of `archived`.
    pub fn is_behind(&self, archived: &Segment) -> bool {
        let (own, end) = (self.position, archived.position);
        own.system == end.system && own <= end && !self.is_copy_of(archived)
    }

    /// Whether WAL that begins with `run` can never reach a base backup that ends at `end`.
    pub(super) fn misses(run: &[Segment], end: Position) -> bool {
        let leaves = |it: &Segment| {
            let it = it.position;
            it.system != end.system
                || (it.number == end.number && it.timeline != end.timeline)
                || (it.number < end.number && it.timeline > end.timeline)
        };
        run.first().is_some_and(|it| it.position.number > end.number) || run.iter().any(leaves)
    }
}

/// The first batch that does not continue the earlier ones, in an archive that was stored without checks. Such batches may
/// overlap, and a later one may fill a hole.
pub fn first_break(batches: &[(Revision, Vec<Segment>)]) -> Option<Revision> {
    let all = batches.iter().flat_map(|(_, segments)| segments);
    let numbers = BTreeSet::from_iter(all.map(|it| (it.position.system, it.position.number)));
    let mut checksums = BTreeMap::new();
    let mut end: Option<Position> = None;
    for (revision, segments) in batches {
        for &Segment {
            position, checksum, ..
        } in segments
        {
            let is_cut_off = end.is_some_and(|end| {
                let is_missing = |number| !numbers.contains(&(end.system, number));
                end.system != position.system || (end.number..position.number).any(is_missing)
            });
            if is_cut_off || *checksums.entry(position).or_insert(checksum) != checksum {
                return Some(*revision);
            }
            end = end.filter(|it| it.number > position.number).or(Some(position));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn segment(timeline: u32, number: u64, checksum: u32) -> Segment {
        Segment {
            position: Position {
                system: 7,
                timeline,
                number,
            },
            previous_timeline: timeline,
            checksum,
        }
    }

    #[test]
    fn positions_have_the_names_of_postgresql() {
        let position = segment(2, 0x1_03, 0).position;
        assert_eq!(position.to_string(), "000000020000000100000003");
        assert_eq!(Position::parse(7, &position.to_string()), Some(position));
        assert_eq!(Position::parse(7, "00000002.history"), None);
    }

    #[test]
    fn a_server_is_behind_until_it_has_completed_the_last_archived_file() {
        let archived = segment(2, 9, 1);
        for (own, is_behind) in [
            (segment(2, 8, 1), true),
            (segment(1, 12, 1), true),
            (segment(2, 9, 0), true),
            (segment(2, 9, 1), false),
            (segment(2, 10, 0), false),
            (segment(3, 9, 0), false),
        ] {
            assert_eq!(own.is_behind(&archived), is_behind, "{own:?}");
        }
    }

    #[test]
    fn unchecked_batches_break_at_a_hole_or_at_other_content() {
        let first_break = |batches: &[&[(u64, u32)]]| {
            let batch = |files: &&[(u64, u32)]| Vec::from_iter(files.iter().map(|it| segment(1, it.0, it.1)));
            first_break(&Vec::from_iter(
                (0..).map(Revision).zip(batches.iter().map(batch)),
            ))
        };
        assert_eq!(
            first_break(&[&[(1, 0), (2, 0)], &[(2, 0), (4, 0)], &[(3, 0)]]),
            None
        );
        assert_eq!(first_break(&[&[(1, 0)], &[(2, 0)], &[(4, 0)]]), Some(Revision(2)));
        assert_eq!(first_break(&[&[(1, 0), (2, 0)], &[(2, 1)]]), Some(Revision(1)));
    }
}
