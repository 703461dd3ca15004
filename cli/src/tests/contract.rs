//! The interface that scripts rely on: the commands and arguments of release 3febde6, in `contract.txt` as its help
//! named them. Each line is a synopsis: `[-l|--label=]...` is optional, takes a value, and may be repeated; `$NAME` is
//! the environment variable that stands for an argument.

use clap::{Arg, ArgAction, Command};
use std::ffi::OsStr;

/// Renamed flags and subcommands, as (command, old name, new name). Each old name must remain an alias.
const RENAMED: &[(&str, &str, &str)] = &[
    ("app", "hook", "webhook"),
    ("app set", "--before", "--release-command"),
    ("app set", "--on", "--node-selector"),
    ("boot template set", "--makes", "--type"),
    ("certificate", "--days", "--expires"),
    ("cluster invite", "--valid", "--expires"),
    ("deploy", "--first", "--canary"),
    ("dns zone", "roll", "rollover"),
    ("event list", "--by", "--actor"),
    ("exec", "--no-terminal", "--no-tty"),
    ("https", "authority", "ca"),
    ("join", "--authority", "--ca-fingerprint"),
    ("kubernetes add", "--volume-gib", "--volume-size"),
    ("login", "--authority", "--ca-fingerprint"),
    ("machine reboot start", "--at-once", "--parallel"),
    ("machine reboot start", "--by", "--group-by"),
    ("machine reboot start", "--failures", "--max-failures"),
    ("machine reboot start", "--ready", "--ready-timeout"),
    ("machine update", "--at-once", "--parallel"),
    ("machine update", "--by", "--group-by"),
    ("machine update", "--failures", "--max-failures"),
    ("machine update", "--ready", "--ready-timeout"),
    ("object storage", "programs", "clients"),
    ("object storage", "show", "get"),
    ("object storage set", "--quota-mib", "--quota"),
    ("run", "--no-terminal", "--no-tty"),
    ("serve", "--found", "--bootstrap"),
    ("team delete", "--plan", "--dry-run"),
    ("top", "--every", "--interval"),
];

/// Fails where `program` lacks a command or an argument, takes it otherwise, or asks for a new one. The commands in `without`
/// are not looked at.
pub(crate) fn check(mut program: Command, without: &[&str]) {
    program.build();
    let mut broken = Vec::new();
    for synopsis in include_str!("contract.txt").lines() {
        let mut words = synopsis.split_whitespace().skip(1).peekable();
        if words.peek().is_some_and(|name| without.contains(name)) {
            continue;
        }
        let mut command = Some(&program);
        while let Some(names) = words.next_if(|word| !word.starts_with(['[', '<', '-'])) {
            let found: Vec<_> = names
                .split('|')
                .map(|name| command?.find_subcommand(name))
                .collect();
            command = found[0].filter(|first| {
                let same = |other: &Option<&Command>| {
                    other.is_some_and(|other| other.get_name() == first.get_name())
                };
                found.iter().all(same)
            });
        }
        match command {
            Some(command) => compare(command, words, |what| broken.push(format!("{what}: {synopsis}"))),
            None => broken.push(format!("there is no such command: {synopsis}")),
        }
    }
    for &(path, old, new) in RENAMED {
        let skipped = path.split(' ').next().is_some_and(|name| without.contains(&name));
        if !skipped && current_name(&program, path, old).as_deref() != Some(new) {
            broken.push(format!("`onward {path} {old}` is not an alias of `{new}`"));
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

/// Resolves a flag or subcommand of the command at `path` to the name that the help shows.
fn current_name(program: &Command, path: &str, name: &str) -> Option<String> {
    let command = path.split(' ').try_fold(program, Command::find_subcommand)?;
    if name.starts_with("--") {
        Some(format!("--{}", flag(command, name)?.get_long()?))
    } else {
        Some(command.find_subcommand(name)?.get_name().to_owned())
    }
}

fn compare<'a>(command: &Command, words: impl Iterator<Item = &'a str>, mut broken: impl FnMut(String)) {
    let mut positionals = command.get_positionals();
    let mut required = Vec::new();
    for word in words {
        let (argument, repeated) = word
            .strip_suffix("...")
            .map_or((word, false), |argument| (argument, true));
        let inside = argument.trim_matches(['[', ']', '<', '>']);
        let (found, value) = if inside.starts_with('-') {
            let (names, value) = inside
                .split_once('=')
                .map_or((inside, None), |(names, value)| (names, Some(value)));
            let found: Vec<_> = names.split('|').map(|name| flag(command, name)).collect();
            let same = found
                .iter()
                .all(|other| other.map(Arg::get_id) == found[0].map(Arg::get_id));
            (found[0].filter(|_| same), value)
        } else {
            (positionals.next(), Some(inside))
        };
        let Some(found) = found else {
            broken(format!("{word} is gone"));
            continue;
        };
        if !argument.starts_with('[') {
            required.push(found.get_id());
        }
        if found.get_action().takes_values() != value.is_some() {
            broken(format!("{word} takes a value, or takes none any more"));
        }
        if repeated && !matches!(found.get_action(), ArgAction::Append) {
            broken(format!("{word} cannot be repeated"));
        }
        if !value.is_none_or(|value| takes(found, value)) {
            broken(format!(
                "{word} does not take one of these values, or not from the environment"
            ));
        }
    }
    let new = command
        .get_arguments()
        .filter(|argument| argument.is_required_set());
    for argument in new.filter(|argument| !required.contains(&argument.get_id())) {
        broken(format!("{} is required", argument.get_id()));
    }
}

/// The argument that `--name` or `-n` is, also as an alias.
fn flag<'c>(command: &'c Command, name: &str) -> Option<&'c Arg> {
    let long = name.strip_prefix("--");
    let short = name.chars().nth(1).filter(|_| long.is_none());
    command.get_arguments().find(|argument| {
        let longs = argument
            .get_long()
            .into_iter()
            .chain(argument.get_all_aliases().unwrap_or_default());
        let shorts = argument
            .get_short()
            .into_iter()
            .chain(argument.get_all_short_aliases().unwrap_or_default());
        longs.map(Some).any(|other| other == long) || shorts.map(Some).any(|other| other == short)
    })
}

/// Whether an argument takes `$VARIABLE`, or each of `these|values`; a name in capitals stands for any value.
fn takes(argument: &Arg, value: &str) -> bool {
    if let Some(variable) = value.strip_prefix('$') {
        return argument.get_env() == Some(OsStr::new(variable));
    }
    let possible = argument.get_possible_values();
    let any = value.is_empty() || value.contains(char::is_uppercase) || possible.is_empty();
    any || value
        .split('|')
        .all(|value| possible.iter().any(|known| known.matches(value, false)))
}
