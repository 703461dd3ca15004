//! What all commands have in common. A test walks the command tree and checks these rules.

use super::help;
use crate::shell::shown_where_heeded;
use clap::{Arg, ArgAction, Command};

/// Names of commands, each with the other words that such a command accepts.
///
/// A `set` or `put` command that also creates lists `create` and `add` itself, because it must then refuse an existing name.
const SYNONYMS: &[(&[&str], &[&str])] = &[
    (&["create", "add", "register", "grant"], &["create", "add"]),
    (
        &[
            "delete",
            "remove",
            "unset",
            "revoke",
            "deregister",
            "drop",
            "destroy",
        ],
        &["delete", "remove", "rm", "destroy"],
    ),
    (&["list"], &["ls"]),
    (&["get"], &["show", "info", "describe", "inspect", "status"]),
    (&["put"], &["set"]),
    (&["set"], &["update"]),
];

/// `cluster create` would not create a cluster, and `cloud add` would not add to a site.
const NO_SYNONYMS_FOR_CREATE: [&str; 3] = ["cluster", "kubernetes", "cloud"];

/// The program as users see it. `heeding` lists the commands that honour only some of the global options.
pub fn prepared(program: Command, heeding: &[(&str, &[&str])]) -> Command {
    let program = help::shortened_flags(shown_where_heeded(program, heeding));
    help::with_overview(program.mut_subcommands(conventional))
}

fn conventional(command: Command) -> Command {
    help::shortened(with_yes(with_synonyms(command))).mut_subcommands(conventional)
}

fn with_synonyms(group: Command) -> Command {
    let may_create = !NO_SYNONYMS_FOR_CREATE.contains(&group.get_name());
    let mut taken = Vec::new();
    for command in group.get_subcommands() {
        taken.push(command.get_name().to_owned());
        taken.extend(command.get_all_aliases().map(str::to_owned));
    }
    group.mut_subcommands(|mut command| {
        let found = SYNONYMS
            .iter()
            .find(|(names, _)| names.contains(&command.get_name()));
        let words = found.map(|(_, words)| *words).unwrap_or_default();
        for word in words.iter().filter(|_| may_create || !words.contains(&"create")) {
            if !taken.iter().any(|name| name == word) {
                taken.push((*word).to_owned());
                command = command.alias(word);
            }
        }
        command
    })
}

/// Scripts can pass `--yes` without knowing whether a command asks.
fn with_yes(command: Command) -> Command {
    if command.is_subcommand_required_set() || command.get_arguments().any(|arg| arg.get_id() == "yes") {
        return command;
    }
    let short = (!has_free_value(&command)).then_some('y');
    let yes = Arg::new("yes")
        .long("yes")
        .short(short)
        .action(ArgAction::SetTrue);
    command.arg(yes.hide(true).help("Skip any confirmation prompt"))
}

/// Whether the command has a value that may look like a flag.
pub(super) fn has_free_value(command: &Command) -> bool {
    command.get_positionals().any(Arg::is_allow_hyphen_values_set)
}
