//! Packs consecutive WAL files for the archive.

use super::files::{self, History};
use super::{Directory, SPOOL, WAL_DIRECTORY, modified};
use flate2::Compression;
use flate2::read::GzEncoder;
use onward_statemachine::Millis;
use onward_statemachine::deployments::data::{Position, SEGMENT_BYTES, Segment};
use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::Path;

const FILES_MAX: usize = 16;
/// No further file is added to a batch of this size.
const BYTES_MAX: u64 = 32 << 20;

/// WAL files that were written to a tar archive.
pub struct Batch {
    pub segments: Vec<Segment>,
    /// The time of the last record, or 0 if it is unknown.
    pub until: Millis,
    spool: Directory,
    spooled: Vec<String>,
}

pub fn has_spooled(data: &Path) -> io::Result<bool> {
    let names = Directory::find(data, SPOOL)?.map(|it| it.names()).transpose()?;
    Ok(names.iter().flatten().any(|name| stem(name).is_some()))
}

/// The name of the file that a complete file in the spool contains.
fn stem(name: &str) -> Option<&str> {
    name.strip_suffix(".gz")
}

struct Packer {
    archive: tar::Builder<File>,
    /// The server's own WAL directory.
    server: Option<Directory>,
    segments: Vec<Segment>,
    bytes: u64,
}

impl Batch {
    /// Packs the oldest files in the spool. If files are missing between them and `end`, it packs those instead, as far as the
    /// server still has them: a failed primary takes its spool with it.
    pub fn pack(data: &Path, end: Option<Segment>, to: &Path) -> io::Result<Option<Batch>> {
        let Some(spool) = Directory::find(data, SPOOL)? else {
            return Ok(None);
        };
        let mut packer = Packer {
            archive: tar::Builder::new(File::create(to)?),
            server: Directory::find(data, WAL_DIRECTORY)?,
            segments: Vec::new(),
            bytes: 0,
        };
        let (mut spooled, mut until) = (Vec::new(), Millis(0));
        for name in spool.names()? {
            let Some((stem, mut file)) = stem(&name).zip(spool.open(&name)?) else {
                continue;
            };
            let about = file.metadata()?;
            let is_plausible = Position::parse(0, stem).is_some() && about.len() < 2 * SEGMENT_BYTES;
            let found = is_plausible.then(|| files::compressed(stem, &mut file, about.len()));
            // Histories come from the server's directory. The loss of any other file shows as a gap.
            let Some(segment) = found.transpose()?.flatten() else {
                spool.delete(&name)?;
                continue;
            };
            if let Some(end) = end.filter(|_| spooled.is_empty()) {
                packer.add_missed(end, segment.position)?;
                if !packer.segments.is_empty() {
                    break;
                }
            }
            file.rewind()?;
            if !packer.add(segment, file, about.len())? {
                break;
            }
            until = until.max(modified(&about).unwrap_or_default());
            spooled.push(name);
        }
        packer.archive.finish()?;
        Ok((!packer.segments.is_empty()).then_some(Batch {
            segments: packer.segments,
            until,
            spool,
            spooled,
        }))
    }

    /// Deletes its files from the spool.
    pub fn delete(self) -> io::Result<()> {
        self.spooled.iter().try_for_each(|name| self.spool.delete(name))
    }
}

impl Packer {
    fn add_missed(&mut self, end: Segment, next: Position) -> io::Result<()> {
        let history = History::read(self.server.as_ref(), next.timeline)?;
        if end.position.system != next.system
            || history.timeline_of(end.position.number) != end.position.timeline
        {
            return Ok(());
        }
        for number in end.position.number + 1..next.number {
            let timeline = history.timeline_of(number);
            let name = Position {
                timeline,
                number,
                ..next
            }
            .to_string();
            let found = self.server.as_ref().map(|it| files::in_server(it, &name));
            let Some((segment, content)) = found.transpose()?.flatten() else {
                break;
            };
            let compressed = compress(&content)?;
            if !self.add(segment, &compressed[..], compressed.len() as u64)? {
                break;
            }
        }
        Ok(())
    }

    /// Returns `false` if the batch is full, or the file does not continue it.
    fn add(&mut self, mut segment: Segment, compressed: impl Read, size: u64) -> io::Result<bool> {
        let Position { timeline, number, .. } = segment.position;
        segment.previous_timeline =
            History::read(self.server.as_ref(), timeline)?.timeline_of(number.saturating_sub(1));
        let is_full = self.segments.len() == FILES_MAX || self.bytes >= BYTES_MAX;
        if is_full || self.segments.last().is_some_and(|last| !segment.follows(last)) {
            return Ok(false);
        }
        // A recovery finds the newest timeline by counting up.
        for begun in (segment.previous_timeline..=timeline).skip(1).take(FILES_MAX) {
            let history = History::read(self.server.as_ref(), begun)?.text;
            if !history.is_empty() {
                let compressed = compress(history.as_bytes())?;
                self.append(&History::name(begun), &compressed[..], compressed.len() as u64)?;
            }
        }
        self.append(&segment.position.to_string(), compressed, size)?;
        self.segments.push(segment);
        Ok(true)
    }

    fn append(&mut self, name: &str, compressed: impl Read, size: u64) -> io::Result<()> {
        let mut header = tar::Header::new_gnu();
        header.set_size(size);
        header.set_mode(0o600);
        self.bytes += size;
        self.archive
            .append_data(&mut header, format!("{name}.gz"), compressed.take(size))
    }
}

fn compress(content: &[u8]) -> io::Result<Vec<u8>> {
    let mut compressed = Vec::new();
    GzEncoder::new(content, Compression::fast()).read_to_end(&mut compressed)?;
    Ok(compressed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    struct Server(tempfile::TempDir);

    impl Server {
        fn new() -> Server {
            let server = Server(tempfile::tempdir().unwrap());
            for directory in [SPOOL, WAL_DIRECTORY] {
                fs::create_dir_all(server.0.path().join(directory)).unwrap();
            }
            server
        }

        /// Writes the start of a WAL file, which has been `written_as` another number if it is recycled.
        fn write(&self, timeline: u32, number: u64, written_as: u64, is_spooled: bool) {
            let mut content = vec![0; 40];
            content[8..16].copy_from_slice(&(written_as * SEGMENT_BYTES).to_ne_bytes());
            content[24..32].copy_from_slice(&7_u64.to_ne_bytes());
            content[32..36].copy_from_slice(&(1_u32 << 24).to_ne_bytes());
            let name = Position {
                system: 7,
                timeline,
                number,
            }
            .to_string();
            fs::write(self.0.path().join(WAL_DIRECTORY).join(&name), &content).unwrap();
            if is_spooled {
                let path = self.0.path().join(SPOOL).join(name + ".gz");
                fs::write(path, compress(&content).unwrap()).unwrap();
            }
        }

        fn archive(&self, end: Option<Segment>) -> Vec<Segment> {
            let to = self.0.path().join("batch");
            let batch = Batch::pack(self.0.path(), end, &to).unwrap().unwrap();
            let segments = batch.segments.clone();
            let stored = files::in_batch(&to).unwrap();
            assert!(
                stored.len() == segments.len() && stored.iter().zip(&segments).all(|(a, b)| a.is_copy_of(b))
            );
            batch.delete().unwrap();
            segments
        }
    }

    fn positions(segments: &[Segment]) -> Vec<(u32, u64)> {
        Vec::from_iter(
            segments
                .iter()
                .map(|it| (it.position.timeline, it.position.number)),
        )
    }

    #[test]
    fn a_new_primary_first_archives_what_the_old_one_had_not() {
        let server = Server::new();
        server.write(1, 3, 3, true);
        let end = server.archive(None)[0];
        for number in 4..=6 {
            server.write(1, number, number, false);
        }
        let history = server.0.path().join(WAL_DIRECTORY).join("00000002.history");
        fs::write(history, "1\t0/6000A28\tno recovery target specified\n").unwrap();
        server.write(2, 6, 6, true);

        let missed = server.archive(Some(end));
        assert_eq!(positions(&missed), [(1, 4), (1, 5)]);
        let own = server.archive(Some(missed[1]));
        assert!(missed[0].follows(&end) && own[0].follows(&missed[1]));
        assert!(!has_spooled(server.0.path()).unwrap());
    }

    #[test]
    fn a_batch_ends_at_a_gap_and_recycled_files_do_not_fill_it() {
        let server = Server::new();
        server.write(1, 3, 3, true);
        server.write(1, 4, 1, false);
        server.write(1, 5, 5, true);
        server.write(1, 6, 2, false);
        let first = server.archive(None);
        assert_eq!(positions(&first), [(1, 3)]);
        let second = server.archive(Some(first[0]));
        assert_eq!(positions(&second), [(1, 5)]);
        assert!(
            files::newest(server.0.path())
                .unwrap()
                .unwrap()
                .is_copy_of(&second[0])
        );
    }
}
