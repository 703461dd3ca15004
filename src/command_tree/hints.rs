//! Checks the commands that errors, alarms, help texts, the console and the manual tell users to run.

use clap::builder::ValueParser;
use clap::error::ErrorKind;
use clap::{Arg, Command};
use std::path::{Path, PathBuf};

/// The files with these extensions, except those of tests.
fn product_files(directory: &Path, extensions: &[&str], found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).expect("a directory") {
        let path = entry.expect("readable").path();
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        if name.starts_with('.') || ["tests", "jepsen", "bench", "target", "command_tree"].contains(&&*name) {
            continue;
        }
        if path.is_dir() {
            product_files(&path, extensions, found);
        } else if path
            .extension()
            .is_some_and(|it| extensions.iter().any(|other| it == *other))
        {
            found.push(path);
        }
    }
}

/// The commands in backticks, without the program's name. Continued strings and comments are joined.
fn hints(source: &str) -> Vec<String> {
    let source = source
        .split("\n#[cfg(test)]\nmod tests {")
        .next()
        .unwrap_or_default();
    let mut text = String::new();
    for line in source
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with("//!"))
    {
        let line = line.trim_start_matches('/').trim_start();
        text += &line
            .strip_suffix('\\')
            .map_or_else(|| format!("{line} "), str::to_owned);
    }
    let hints = text
        .split("`onward ")
        .skip(1)
        .filter_map(|rest| rest.split_once('`'));
    hints
        .map(|(hint, _)| hint.trim_end_matches('\\').to_owned())
        .collect()
}

/// The commands of a page of the manual, in its text and in its code blocks.
fn commands_of_page(page: &str) -> Vec<String> {
    let joined = page.replace("\\\n", " ");
    let mut found = Vec::new();
    for (number, part) in joined.split("```").enumerate() {
        if number % 2 == 0 {
            found.extend(hints(part));
        } else if part.starts_with("sh\n") || part.starts_with("console\n") {
            let lines = part
                .lines()
                .map(|line| line.trim().trim_start_matches("$ ").trim_start_matches("sudo "));
            found.extend(
                lines
                    .filter_map(|line| line.strip_prefix("onward "))
                    .map(str::to_owned),
            );
        }
    }
    found
}

/// The words of a command, up to a redirection, a comment or an omission.
fn arguments(command: &str) -> Vec<String> {
    let mut words = vec!["onward".to_owned()];
    let mut quote = None;
    for word in command.split_whitespace() {
        if quote.is_some() {
            words.last_mut().expect("a word").push_str(word);
        } else if word.starts_with(['|', '>', '<', '&', '[', '#']) || word.starts_with("2>") || word == "..."
        {
            break;
        } else {
            words.push(word.to_owned());
        }
        for c in word.chars().filter(|c| ['\'', '"'].contains(c)) {
            if quote.is_none_or(|open| open == c) {
                quote = quote.xor(Some(c));
            }
        }
    }
    words
}

/// The same commands, for which a placeholder is a valid value.
fn with_any_values(command: Command) -> Command {
    let relaxed = |arg: Arg| {
        if arg.get_action().takes_values() {
            arg.value_parser(ValueParser::string())
        } else {
            arg
        }
    };
    command.mut_args(relaxed).mut_subcommands(with_any_values)
}

/// Why a hint is not a command line, if it is not.
fn fault_of(program: &mut Command, hint: &str) -> Option<String> {
    let error = program.try_get_matches_from_mut(arguments(hint)).err()?;
    let is_fine = match error.kind() {
        // A hint may only name a command or a flag. One that fills in values must have all of them.
        ErrorKind::MissingRequiredArgument => !hint.contains('{') || hint.contains("..."),
        ErrorKind::InvalidValue
        | ErrorKind::MissingSubcommand
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
        | ErrorKind::DisplayHelp
        | ErrorKind::DisplayVersion => true,
        // Only the running program knows such a word.
        _ => hint.starts_with("COMMAND") || error.context().any(|(_, value)| value.to_string().contains('{')),
    };
    (!is_fine).then(|| error.to_string().lines().take(2).collect())
}

#[test]
fn every_command_in_a_hint_or_an_alarm_parses() {
    let mut program = with_any_values(crate::program());
    for wrong in [
        "app frobnicate shop",
        "app set shop --no-such-flag",
        "addon backup {app}",
        "whoami now",
    ] {
        assert!(fault_of(&mut program, wrong).is_some(), "{wrong}");
    }
    check(&["rs", "js"], hints);
}

#[test]
fn every_command_in_the_manual_parses() {
    check(&["md"], commands_of_page);
}

fn check(extensions: &[&str], commands_of: fn(&str) -> Vec<String>) {
    let mut program = with_any_values(crate::program());
    let mut files = Vec::new();
    product_files(Path::new("."), extensions, &mut files);
    let mut checked = 0;
    let mut faults = Vec::new();
    for file in files {
        for command in commands_of(&std::fs::read_to_string(&file).expect("UTF-8")) {
            checked += 1;
            faults.extend(
                fault_of(&mut program, &command)
                    .map(|fault| format!("{}: `onward {command}`: {fault}", file.display())),
            );
        }
    }
    assert!(
        checked > 500 && faults.is_empty(),
        "of {checked} commands:\n{}",
        faults.join("\n")
    );
}
