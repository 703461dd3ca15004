//! Finds common causes of a failed command that its own output does not reveal.

use crate::logs::without_output;
use onward_statemachine::deployments::instances::REASON_BYTES_MAX;
use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

/// How much of a script is read to find the end of its first line.
pub const SCRIPT_HEAD_BYTES: u64 = 1024;
/// How many words of a command are tried as the name of a script.
const SCRIPTS_MAX: usize = 64;

/// The words of a shell command that may name a script.
pub fn script_names(command: &str) -> impl Iterator<Item = &str> {
    let words =
        command.split(|character: char| character.is_whitespace() || ";&|()[],\"'".contains(character));
    words
        .filter(|word| !word.is_empty() && !word.starts_with(['-', '$']))
        .take(SCRIPTS_MAX)
}

/// Advice for a script that begins with these bytes, if it has CRLF line endings where they matter.
pub fn crlf(name: &str, head: &[u8]) -> Option<String> {
    let first_line = head.split(|byte| *byte == b'\n').next()?;
    let is_script = head.starts_with(b"#!") || name.ends_with(".sh");
    (is_script && first_line.ends_with(b"\r")).then(|| {
        format!(
            "`{name:.80}` has Windows line endings (CRLF), which break scripts on Linux; convert it with dos2unix, or set \
             `eol=lf` for it in .gitattributes"
        )
    })
}

/// Advice for the first script of a tree that a command names and that has CRLF line endings.
pub fn crlf_in_tree(tree: &Path, command: &str) -> Option<String> {
    let tree = tree.canonicalize().ok()?;
    script_names(command).find_map(|name| {
        let path = tree.join(name).canonicalize().ok()?;
        if !path.starts_with(&tree) || !path.is_file() {
            return None;
        }
        let mut head = Vec::new();
        File::open(path)
            .ok()?
            .take(SCRIPT_HEAD_BYTES)
            .read_to_end(&mut head)
            .ok()?;
        crlf(name, &head)
    })
}

/// The name of the directory that is all that a tree contains. The metadata that macOS adds to archives does not count.
pub fn only_directory(tree: &Path) -> Option<String> {
    let mut entries = fs::read_dir(tree).ok()?.flatten().filter(|entry| {
        let name = entry.file_name();
        !name.as_encoded_bytes().starts_with(b"._") && name != ".DS_Store"
    });
    let first = entries.next()?;
    let is_only = entries.next().is_none() && first.file_type().ok()?.is_dir();
    is_only.then(|| first.file_name().to_string_lossy().into_owned())
}

/// Advice for an unpacked archive that has its files in one top-level directory, unless the command uses that directory.
pub fn wrapped_archive(tree: &Path, command: &str) -> Option<String> {
    let directory = only_directory(tree)?;
    if script_names(command)
        .flat_map(|word| word.split('/'))
        .any(|part| part == directory)
    {
        return None;
    }
    Some(format!(
        "all files of the tar archive are in the directory `{directory:.60}`, but Onward expects them at the top level; deploy \
         that directory with --from, or pack it with `tar czf FILE -C {directory:.60} .`"
    ))
}

/// Puts `before` and `after` around a failure's reason, ahead of the output that it quotes. If the result is too long for the
/// log, the oldest quoted lines are dropped.
pub fn amend(reason: &str, before: &str, after: &str) -> String {
    let (how, output) = reason.split_at(without_output(reason).len());
    let head = format!("{before}{how}{after}");
    let Some((marker, mut lines)) = output.split_once('\n') else {
        return head + output;
    };
    while head.len() + marker.len() + 1 + lines.len() > REASON_BYTES_MAX
        && let Some((_, newer)) = lines.split_once('\n')
    {
        lines = newer;
    }
    format!("{head}{marker}\n{lines}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_scripts_that_the_command_names_are_blamed() {
        let tree = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("start", "#!/bin/sh\r\nserve\r\n"),
            ("build.sh", "make\r\n"),
            ("good.sh", "make\n"),
            ("app.py", "print(1)\r\n"),
        ] {
            fs::write(tree.path().join(name), text).unwrap();
        }
        for (command, blamed) in [
            ("exec ./start --port $PORT", Some("./start")),
            ("sh good.sh&&sh 'build.sh'", Some("build.sh")),
            ("python3 app.py", None),
        ] {
            let advice = crlf_in_tree(tree.path(), command);
            assert_eq!(
                advice.as_deref().and_then(|advice| advice.split('`').nth(1)),
                blamed
            );
        }
    }

    #[test]
    fn a_single_directory_is_blamed_unless_the_command_uses_it() {
        let tree = tempfile::tempdir().unwrap();
        fs::create_dir(tree.path().join("shop")).unwrap();
        assert!(
            wrapped_archive(tree.path(), "sh start.sh")
                .unwrap()
                .contains("-C shop .")
        );
        assert_eq!(wrapped_archive(tree.path(), "sh ./shop/start.sh"), None);
        fs::write(tree.path().join("start.sh"), "").unwrap();
        assert_eq!(wrapped_archive(tree.path(), "sh start.sh"), None);
    }

    #[test]
    fn an_amended_reason_keeps_its_last_line() {
        let reason = format!("it failed; its last output:\n{}last", "older\n".repeat(330));
        let amended = amend(&reason, "web: ", &"!".repeat(300));
        assert!(amended.starts_with("web: it failed!") && amended.ends_with("older\nlast"));
        assert!(amended.len() <= REASON_BYTES_MAX);
    }
}
