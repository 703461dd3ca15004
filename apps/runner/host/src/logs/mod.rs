//! The output of instances and builds: rotated when it grows too large, read piece by piece, and quoted in failures.
//!
//! An output is one file that processes append to. Once it is too large, it is copied to a second file, which is replaced, and
//! the copied part is removed. A reader that was in the middle finds the rest in the copy.
//!
//! Limits: [`LOG_BYTES_MAX`], `PIECE_BYTES`, `COPIED_BYTES_MAX`, `QUOTED_LINES`, `QUOTED_BYTES`.

pub mod cursor;
pub mod label;
mod times;

pub use times::{MARK_INTERVAL, Marking, begin, mark};

pub use onward_formats::reason::{with_block, without_output};

use nix::fcntl::{FallocateFlags, fallocate};
use onward_formats::reason;
use onward_node::{LogPosition, Piece, Start};
use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError, RwLock};
use times::Times;

/// The size at which a log is rotated.
pub const LOG_BYTES_MAX: u64 = 8 << 20;
/// How much of the end of a log is searched for lines to quote.
pub const TAIL_BYTES: usize = 16 << 10;
/// The most bytes of one piece.
const PIECE_BYTES: usize = 64 << 10;
/// How much one rotation copies from the beginning of an output, and from its end.
pub const COPIED_BYTES_MAX: u64 = 32 << 20;
/// The most lines of an output that the reason of a failure quotes.
const QUOTED_LINES: usize = 20;
/// The most bytes quoted: the description of the failure has to fit beside them into the reason.
const QUOTED_BYTES: usize = 1700;
/// The most characters of one quoted line.
const QUOTED_LINE_CHARS: usize = 400;

/// What marks a line as an error, in lowercase.
const ERROR_MARKS: [&str; 9] = [
    "error:",
    "error]",
    "error[",
    "error ",
    "err!",
    "err_",
    "exception:",
    "fatal",
    "panic",
];

/// Held while an output is rotated, so that no reader sees the file and its copy at odds.
static EMPTYING: RwLock<()> = RwLock::new(());
/// Held during a whole rotation, so that a file is not rotated twice.
static ROTATING: Mutex<()> = Mutex::new(());

/// Reads the chunk of a log at `start`, with its timestamps. Returns `None` if the log is missing or unreadable.
pub async fn read_piece(log: PathBuf, start: Start) -> Option<Piece> {
    let read = tokio::task::spawn_blocking(move || {
        read(&log, start).unwrap_or_else(|error| {
            if error.kind() != ErrorKind::NotFound {
                tracing::warn!(%error, log = %log.display(), "cannot read log file");
            }
            None
        })
    });
    read.await.ok().flatten()
}

/// Appends to a log that only this node writes, creating or rotating it first if necessary.
pub fn append(log: &Path, lines: &str) -> io::Result<()> {
    log.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    rotate(log, LOG_BYTES_MAX)?;
    File::options()
        .create(true)
        .append(true)
        .open(log)?
        .write_all(lines.as_bytes())
}

/// Runs a write to a log while no rotation could lose it.
pub fn between_rotations<T>(write: impl FnOnce() -> T) -> T {
    let _guard = EMPTYING.read().unwrap_or_else(PoisonError::into_inner);
    write()
}

/// Where the older part of an output is.
pub fn aside(log: &Path) -> PathBuf {
    log.with_extension("old")
}

/// The older part, if there is one, and a number that changes with each rotation.
fn open_aside(log: &Path) -> io::Result<(u64, Option<File>)> {
    match File::open(aside(log)) {
        Ok(file) => Ok((file.metadata()?.ino(), Some(file))),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok((0, None)),
        Err(error) => Err(error),
    }
}

fn read(log: &Path, start: Start) -> io::Result<Option<Piece>> {
    let _guard = EMPTYING.read().unwrap_or_else(PoisonError::into_inner);
    read_locked(log, start).map(Some)
}

fn read_locked(log: &Path, start: Start) -> io::Result<Piece> {
    let file = File::open(log)?;
    let length = file.metadata()?.len();
    let (id, older) = open_aside(log)?;
    let times = Times::of(log, &file)?;
    let older_times = older
        .as_ref()
        .map(|older| Times::of(&aside(log), older))
        .transpose()?;
    let mut place = match start {
        Start::At(place) => place,
        Start::Last(lines) => last(&file, older.as_ref().map(|older| (id, older)), lines)?,
        Start::Since(at) => match (times.since(at)?, &older_times) {
            // An id other than the present one stands for the older part.
            (0, Some(older)) => LogPosition {
                aside: 0,
                offset: older.since(at)?,
            },
            (offset, _) => LogPosition { aside: id, offset },
        },
    };
    let piece_at = |file: &File, times: &Times, mut place: LogPosition| {
        if place.offset == 0 {
            place.offset = padding(file)?;
        }
        let mut bytes = piece(file, place.offset)?;
        let times = times.of_piece(place.offset, &mut bytes)?;
        let next = LogPosition {
            offset: place.offset + bytes.len() as u64,
            ..place
        };
        io::Result::Ok(Piece {
            bytes,
            times,
            next,
            end: false,
        })
    };
    if place.aside != id {
        // The output was rotated since the last piece: the rest is in the copy.
        if let Some((older, times)) = older.as_ref().zip(older_times) {
            let piece = piece_at(older, &times, place)?;
            if !piece.bytes.is_empty() {
                return Ok(piece);
            }
        }
        place = LogPosition { aside: id, offset: 0 };
    } else if length < place.offset {
        // The file is shorter than before: a build that is made again begins its output anew.
        place.offset = 0;
    }
    let piece = piece_at(&file, &times, place)?;
    Ok(Piece {
        end: piece.next.offset >= length,
        ..piece
    })
}

/// The bytes from `offset` on: whole lines if there is one, so that what several write is not mixed within a line.
fn piece(file: &File, offset: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; PIECE_BYTES];
    let mut length = 0;
    while length < bytes.len() {
        match file.read_at(&mut bytes[length..], offset + length as u64)? {
            0 => break,
            count => length += count,
        }
    }
    bytes.truncate(length);
    if let Some(end) = bytes.iter().rposition(|byte| *byte == b'\n') {
        bytes.truncate(end + 1);
    }
    Ok(bytes)
}

/// The position `lines` lines before the end.
fn last(file: &File, older: Option<(u64, &File)>, lines: u64) -> io::Result<LogPosition> {
    let (offset, missing) = lines_before_end(file, lines)?;
    let Some((id, older)) = older else {
        return Ok(LogPosition { aside: 0, offset });
    };
    if missing == 0 {
        return Ok(LogPosition { aside: id, offset });
    }
    // An id other than the present one stands for the older part.
    let (offset, _) = lines_before_end(older, missing)?;
    Ok(LogPosition { aside: 0, offset })
}

/// The offset of the last `lines` lines of a file, and how many lines it lacks.
fn lines_before_end(file: &File, lines: u64) -> io::Result<(u64, u64)> {
    let length = file.metadata()?.len();
    if lines == 0 {
        return Ok((length, 0));
    }
    if lines == u64::MAX {
        return Ok((0, lines));
    }
    let mut found = 0;
    let mut end = length;
    let mut buffer = vec![0; PIECE_BYTES];
    while end > 0 {
        let start = end.saturating_sub(PIECE_BYTES as u64);
        let block = &mut buffer[..(end - start) as usize];
        file.read_exact_at(block, start)?;
        for place in (0..block.len()).rev().filter(|place| block[*place] == b'\n') {
            let after = start + place as u64 + 1;
            // The final newline begins no line.
            found += u64::from(after != length);
            if found == lines {
                return Ok((after, 0));
            }
        }
        end = start;
    }
    Ok((0, lines - found - u64::from(length > 0)))
}

/// Copies an output aside that has more than `bytes_max` bytes, and empties it; its writers append, so they go on at its
/// new end.
pub fn rotate(log: &Path, bytes_max: u64) -> io::Result<()> {
    let _rotating = ROTATING.lock().unwrap_or_else(PoisonError::into_inner);
    let mut file = match File::options().read(true).write(true).open(log) {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    if file.metadata()?.len() <= bytes_max {
        return Ok(());
    }
    let new = log.with_extension("aside");
    let mut copy = File::create(&new)?;
    io::copy(&mut (&file).take(COPIED_BYTES_MAX), &mut copy)?;
    let _guard = EMPTYING.write().unwrap_or_else(PoisonError::into_inner);
    // Copy the rest, with the bytes written meanwhile. An app may write faster than this copies.
    let rest = file.metadata()?.len().saturating_sub(file.stream_position()?);
    let dropped = rest.saturating_sub(COPIED_BYTES_MAX);
    if dropped > 0 {
        file.seek(SeekFrom::Current(dropped.cast_signed()))?;
        write!(copy, "\n(onward: {dropped} bytes of output were dropped)\n")?;
    }
    io::copy(&mut (&file).take(COPIED_BYTES_MAX + (1 << 20)), &mut copy)?;
    std::fs::rename(&new, aside(log))?;
    times::put_aside(log)?;
    let copied = file.stream_position()?;
    if !remove_start(&file, copied)? {
        // What is written between the last read and the truncation is lost, so nothing slow may come between them.
        io::copy(&mut (&file).take(LOG_BYTES_MAX), &mut copy)?;
        file.set_len(0)?;
    }
    cursor::note_rotation(log)
}

/// Removes the first bytes of a file, atomically with respect to its writers. Returns whether the file system can do that; ext4 and
/// XFS can. They remove only whole blocks, so the rest becomes [`padding`].
fn remove_start(file: &File, bytes: u64) -> io::Result<bool> {
    let block = file.metadata()?.blksize();
    // The range must end before the file does.
    let removed = bytes.saturating_sub(1) / block * block;
    let is_removed = block <= PIECE_BYTES as u64
        && fallocate(
            file,
            FallocateFlags::FALLOC_FL_COLLAPSE_RANGE,
            0,
            removed.cast_signed(),
        )
        .is_ok();
    if is_removed {
        file.write_all_at(&vec![0; (bytes - removed) as usize], 0)?;
    }
    Ok(is_removed)
}

/// The number of zero bytes with which a rotated file begins.
fn padding(file: &File) -> io::Result<u64> {
    let mut bytes = vec![0; PIECE_BYTES];
    let length = file.read_at(&mut bytes, 0)?;
    Ok(bytes[..length].iter().take_while(|byte| **byte == 0).count() as u64)
}

/// Appends the last output in `log` to `how`, which says how a program ended.
pub fn with_output(how: &str, log: &Path) -> String {
    with_output_after(how, log, 0)
}

/// As [`with_output`], without the first `offset` bytes of the log.
pub fn with_output_after(how: &str, log: &Path, offset: u64) -> String {
    with_tail(how, &tail(log, offset).unwrap_or_default())
}

/// Like [`with_output`], given the last bytes of the log.
pub fn with_tail(how: &str, tail: &[u8]) -> String {
    match last_lines(tail) {
        None => how.to_owned(),
        Some(lines) => reason::with_output(how, &lines),
    }
}

/// The last non-blank lines of an output, as far as they fit, without terminal control codes.
pub fn quoted(log: &Path) -> Option<String> {
    last_lines(&tail(log, 0)?)
}

fn tail(log: &Path, offset: u64) -> Option<Vec<u8>> {
    let file = File::open(log).ok()?;
    let length = file.metadata().ok()?.len();
    // A log that is shorter has been rotated.
    let written = length.checked_sub(offset).unwrap_or(length);
    let mut tail = vec![0; written.min(TAIL_BYTES as u64) as usize];
    let from = length - tail.len() as u64;
    file.read_exact_at(&mut tail, from).ok()?;
    Some(tail)
}

/// The cause of a failure is often followed by a long traceback, so the first error is quoted too.
fn last_lines(tail: &[u8]) -> Option<String> {
    let text = plain(&String::from_utf8_lossy(tail));
    let lines = text.lines().map(str::trim_end);
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with("npm warn deprecated"));
    let lines = Vec::from_iter(lines.map(|line| String::from_iter(line.chars().take(QUOTED_LINE_CHARS))));
    let start = start_of_last(&lines, QUOTED_BYTES)?;
    let Some(error) = lines[..start].iter().find(|line| is_error(line)) else {
        return Some(lines[start..].join("\n"));
    };
    // This also leaves space for advice, which would displace the first lines.
    let start = start_of_last(&lines, (QUOTED_BYTES / 2).saturating_sub(error.len()))?;
    Some(format!("{error}\n...\n{}", lines[start..].join("\n")))
}

/// The first of the last lines that fit into a quote. The last line always does.
fn start_of_last(lines: &[String], bytes_max: usize) -> Option<usize> {
    let mut bytes = 0;
    let fitting = lines.iter().rev().take(QUOTED_LINES).take_while(|line| {
        bytes += line.len() + 1;
        bytes <= bytes_max
    });
    lines.len().checked_sub(fitting.count().max(1))
}

fn is_error(line: &str) -> bool {
    let line = line.to_lowercase();
    let is_marked = ERROR_MARKS.iter().any(|mark| line.contains(mark)) || line.ends_with("error");
    // Gunicorn's report of a worker's exit follows the cause.
    is_marked && !line.trim_start().starts_with("npm warn") && !line.contains("] worker ")
}

/// Text without control characters but line ends and tabs, and without the escape sequences that begin with one
/// (ECMA-48, 5.4: parameters and intermediate bytes up to a final byte of 0x40 to 0x7e).
fn plain(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '\u{1b}' => {
                if characters.next_if_eq(&'[').is_some() {
                    while characters.next_if(|c| matches!(c, ' '..='?')).is_some() {}
                    characters.next_if(|c| matches!(c, '@'..='~'));
                }
            }
            // Text that a progress bar overwrote.
            '\r' if characters.peek() != Some(&'\n') => plain.push('\n'),
            '\n' | '\t' => plain.push(character),
            _ if character.is_control() => {}
            _ => plain.push(character),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append(log: &Path, text: &str) {
        let mut file = File::options().create(true).append(true).open(log).unwrap();
        file.write_all(text.as_bytes()).unwrap();
    }

    /// All that there is from `start` on, and where it goes on.
    fn rest(log: &Path, mut start: Start) -> (String, Start) {
        let mut text = String::new();
        loop {
            let Piece { bytes, next, end, .. } = read(log, start).unwrap().unwrap();
            start = Start::At(next);
            text.push_str(&String::from_utf8(bytes).unwrap());
            if end {
                return (text, start);
            }
        }
    }

    #[test]
    fn the_last_lines_are_found_in_both_parts() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        append(&log, "a\nb\nc");
        rotate(&log, 5).unwrap();
        rotate(&folder.path().join("none"), 5).unwrap();
        assert!(!aside(&log).exists(), "it is not too large");
        let tail = |lines| rest(&log, Start::Last(lines)).0;
        assert_eq!([tail(0), tail(1), tail(2)], ["", "c", "b\nc"]);
        append(&log, "\n");
        assert_eq!([tail(1), tail(3), tail(9)], ["c\n", "a\nb\nc\n", "a\nb\nc\n"]);
        rotate(&log, 1).unwrap();
        assert_eq!([tail(1), tail(u64::MAX)], ["c\n", "a\nb\nc\n"]);
        append(&log, "d\n");
        assert_eq!(
            [tail(1), tail(2), tail(u64::MAX)],
            ["d\n", "c\nd\n", "a\nb\nc\nd\n"]
        );
        let long = "x".repeat(3 * PIECE_BYTES);
        append(&log, &format!("{long}\nend\n"));
        assert_eq!(tail(2), format!("{long}\nend\n"));
    }

    #[test]
    fn a_reader_misses_nothing_that_is_put_aside() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        append(&log, "one\n");
        let (text, place) = rest(&log, Start::At(LogPosition::default()));
        assert_eq!(text, "one\n");
        append(&log, "two\n");
        rotate(&log, 1).unwrap();
        append(&log, "three\nfo");
        let (text, place) = rest(&log, place);
        assert_eq!(text, "two\nthree\nfo");
        append(&log, "ur\n");
        rotate(&log, 1).unwrap();
        let (text, place) = rest(&log, place);
        assert_eq!(text, "ur\n");
        // Begun anew by its writer.
        append(&log, "long enough\n");
        let (_, place) = rest(&log, place);
        std::fs::write(&log, "new\n").unwrap();
        assert_eq!(rest(&log, place).0, "new\n");
        assert!(read(&folder.path().join("none"), Start::Last(1)).is_err());
    }

    #[test]
    fn a_rotation_loses_nothing_that_is_written_meanwhile() {
        // Temporary directories are often in memory, which cannot remove the start of a file.
        let folder = tempfile::tempdir_in(std::env::current_exe().unwrap().parent().unwrap()).unwrap();
        let log = folder.path().join("log");
        append(&log, &"x".repeat(1 << 20));
        let can_remove_start =
            remove_start(&File::options().write(true).open(&log).unwrap(), 1 << 20).unwrap();
        std::fs::write(&log, "").unwrap();
        let lines = Vec::from_iter((0..100_000).map(|number| format!("line {number}\n")));
        let mut position = cursor::start(&log, onward_statemachine::Millis(0)).unwrap().next;
        let mut read = Vec::<u8>::new();
        let mut read_to_end = || loop {
            let step = position.read(&log).unwrap();
            read.extend(&step.piece.bytes);
            position = step.next;
            if step.piece.end {
                break;
            }
        };
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| lines.iter().for_each(|line| append(&log, line)));
            while can_remove_start && !writer.is_finished() {
                read_to_end();
                rotate(&log, 1 << 16).unwrap();
            }
        });
        read_to_end();
        rotate(&log, 1 << 16).unwrap();
        read_to_end();
        assert!(read == lines.concat().as_bytes());
    }

    #[test]
    fn the_first_error_of_an_attempt_is_quoted() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let earlier = "error: earlier\n";
        append(
            &log,
            &format!(
                "{earlier}starting\nKeyError: 'KEY'\n{}",
                "  in a frame\n".repeat(40)
            ),
        );
        let reason = with_output_after("it ended", &log, earlier.len() as u64);
        assert!(
            reason.contains("output:\nKeyError: 'KEY'\n...\n  in a frame"),
            "{reason}"
        );
    }

    #[test]
    fn a_flood_of_output_keeps_its_beginning_and_end() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        File::create(&log).unwrap().set_len(1 << 40).unwrap();
        append(&log, "\nlast\n");
        rotate(&log, 1).unwrap();
        assert!(aside(&log).metadata().unwrap().len() < 2 * COPIED_BYTES_MAX + 100);
        assert_eq!(rest(&log, Start::Last(1)).0, "last\n");
    }

    #[test]
    fn failures_quote_the_last_lines() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        assert_eq!(with_output("it ended", &log), "it ended");
        append(&log, "\n\x1b[1;31merror\x1b[0m: no\x07 port\r\n\n");
        assert_eq!(
            with_output("it ended", &log),
            "it ended; its last output: error: no port"
        );
        for line in 1..=30 {
            append(&log, &format!("  line {line}\n"));
        }
        let reason = with_output("it ended", &log);
        let lines: Vec<&str> = reason.lines().collect();
        assert_eq!(
            (lines.len(), lines[1], lines[3], lines[22]),
            (23, "error: no port", "  line 11", "  line 30")
        );
        std::fs::write(&log, "").unwrap();
        for _ in 0..30 {
            append(&log, &format!("{}\n", "ü".repeat(1000)));
        }
        let reason = with_output("it ended", &log);
        assert!(reason.len() <= onward_statemachine::deployments::instances::REASON_BYTES_MAX);
        assert_eq!(reason.lines().count(), 3);
    }
}
