//! Reads the Procfile of a source: lines of `NAME: COMMAND`.

use nix::fcntl::OFlag;
use onward_statemachine::deployments::apps::{ProcessName, Procfile};
use std::fs::OpenOptions;
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

const BYTES_MAX: u64 = 64 << 10;

/// The Procfile of a tree; an empty one where there is none.
pub fn read(tree: &Path) -> Result<Procfile, String> {
    parse(
        &read_text(tree, "Procfile")?
            .replace("\r\n", "\n")
            .replace('\r', "\n"),
    )
}

/// A small text file at the top of a tree; empty if there is none.
pub fn read_text(tree: &Path, name: &str) -> Result<String, String> {
    let mut text = String::new();
    // The tree is its users', and a link in it may lead to a file of the server.
    let flags = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK;
    let file = OpenOptions::new()
        .read(true)
        .custom_flags(flags.bits())
        .open(tree.join(name));
    match file.and_then(|file| file.take(BYTES_MAX + 1).read_to_string(&mut text)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(text),
        Err(error) => Err(format!("{name} is not a regular UTF-8 text file: {error}")),
        Ok(count) if count as u64 > BYTES_MAX => {
            Err(format!("{name} is too large (maximum {BYTES_MAX} bytes)"))
        }
        Ok(_) => Ok(text),
    }
}

fn parse(text: &str) -> Result<Procfile, String> {
    let mut procfile = Procfile::new();
    let lines = text
        .trim_start_matches('\u{feff}')
        .lines()
        .map(str::trim)
        .zip(1..);
    for (line, number) in lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#')) {
        let wrong = |why: &str| format!("Procfile line {number}: {why}");
        let (name, command) = line
            .split_once(':')
            .ok_or_else(|| wrong("expected NAME: COMMAND"))?;
        let name = ProcessName(name.trim().to_ascii_lowercase().replace('_', "-"));
        if procfile.insert(name, command.trim().to_owned()).is_some() {
            return Err(wrong("duplicate process name"));
        }
    }
    Ok(procfile)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_as_editors_save_them() {
        let read =
            parse("\u{feff}# site\r\nweb: serve --bind 0.0.0.0:$PORT \r\n\r\nMail_Queue :work").unwrap();
        let read: Vec<_> = read
            .iter()
            .map(|(name, run)| (name.0.as_str(), run.as_str()))
            .collect();
        assert_eq!(
            read,
            [("mail-queue", "work"), ("web", "serve --bind 0.0.0.0:$PORT")]
        );
        assert!(parse("web: a\nwork").unwrap_err().starts_with("Procfile line 2"));
        assert!(
            parse("web: a\nweb: b")
                .unwrap_err()
                .starts_with("Procfile line 2")
        );
    }
}
