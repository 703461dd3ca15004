//! Tests of the conventions of all commands, those of the server and those of the client.

mod hints;

use clap::{Arg, Command};
use onward_cli::help::GROUPS;

/// Every command below the program, with its path.
fn commands() -> Vec<(String, Command)> {
    let mut program = crate::program().disable_help_subcommand(true);
    program.build();
    let mut found = vec![("onward".to_owned(), program)];
    for next in 0.. {
        let Some((path, command)) = found.get(next).cloned() else {
            break;
        };
        found.extend(
            command
                .get_subcommands()
                .map(|inner| (format!("{path} {}", inner.get_name()), inner.clone())),
        );
    }
    found.split_off(1)
}

/// Fails with all commands for which `fault` returns something.
#[track_caller]
fn check(fault: impl Fn(&str, &Command) -> Option<String>) {
    let faults = commands()
        .into_iter()
        .filter_map(|(path, command)| Some(format!("{path}: {}", fault(&path, &command)?)));
    let faults = Vec::from_iter(faults);
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

fn value_name(arg: &Arg) -> &str {
    arg.get_value_names()
        .and_then(<[_]>::first)
        .map_or("", |name| name.as_str())
}

fn accepts(arg: &Arg, value: &str) -> bool {
    let probe = Command::new("probe").arg(Arg::new("value").value_parser(arg.get_value_parser().clone()));
    probe.try_get_matches_from(["probe", value]).is_ok()
}

#[test]
fn every_command_is_in_exactly_one_group() {
    let program = crate::program();
    let mut commands: Vec<&str> = program.get_subcommands().map(Command::get_name).collect();
    let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| *names).copied().collect();
    commands.sort_unstable();
    grouped.sort_unstable();
    assert_eq!(grouped, commands);
}

#[test]
fn the_overview_fits_on_one_screen() {
    let help = crate::program().render_long_help().to_string();
    assert!(
        help.lines().count() <= 50 && help.lines().all(|line| line.len() <= 80),
        "{help}"
    );
    assert!(
        help.contains("Getting started:\n  dev ") && help.contains("`onward commands`"),
        "{help}"
    );
}

#[test]
fn short_help_has_few_flags_and_two_examples() {
    check(|_, command| {
        let is_shown =
            |arg: &&Arg| !arg.is_positional() && !arg.is_hide_set() && !arg.is_hide_short_help_set();
        let shown = command.get_arguments().filter(is_shown).filter_map(Arg::get_long);
        let flags = Vec::from_iter(shown.filter(|name| !["help", "version", "output"].contains(name)));
        let examples = command.get_after_help().map_or(0, |text| {
            text.to_string()
                .lines()
                .skip(1)
                .take_while(|line| !line.is_empty())
                .count()
        });
        (flags.len() > 11 || !(1..=2).contains(&examples)).then(|| format!("{flags:?}, {examples} examples"))
    });
}

#[test]
fn create_and_add_are_interchangeable_and_so_are_delete_and_remove() {
    check(|path, group| {
        // `cluster create` would not create a cluster, and `cloud add` would not add to a site.
        let may_differ = ["onward cluster", "onward kubernetes", "onward cloud"].contains(&path);
        let pairs = [("delete", "remove"), ("create", "add")];
        let name = |word: &str| group.find_subcommand(word).map(Command::get_name);
        let mut pairs = pairs.into_iter().take(if may_differ { 1 } else { 2 });
        pairs
            .find(|(one, other)| name(one) != name(other))
            .map(|pair| format!("{pair:?}"))
    });
    // These change what always exists, or store a version or a numbered object.
    let updates_only = ["settings", "machine plan", "asset", "object"];
    check(|path, group| {
        let writes = ["set", "put"]
            .iter()
            .any(|verb| group.find_subcommand(verb).is_some());
        let is_exempt = updates_only.iter().any(|name| path == format!("onward {name}"));
        (writes && !is_exempt && group.find_subcommand("create").is_none()).then(|| "no `create`".to_owned())
    });
}

#[test]
fn every_command_accepts_yes() {
    check(|_, command| {
        let has_yes = command.get_arguments().any(|arg| arg.get_long() == Some("yes"));
        (!has_yes && !command.is_subcommand_required_set()).then(|| "no --yes".to_owned())
    });
}

#[test]
fn sizes_and_durations_take_units_and_nodes_take_names() {
    check(|_, command| {
        let is_wrong = |arg: &&Arg| match value_name(arg) {
            "SIZE" if !arg.is_positional() => !accepts(arg, "20G"),
            "TIME" => !accepts(arg, "2d"),
            "NODE" => !accepts(arg, "worker-3"),
            name => ["MIB", "GIB", "BYTES", "SECONDS", "MINUTES", "DAYS", "DURATION"].contains(&name),
        };
        command.get_arguments().find(is_wrong).map(ToString::to_string)
    });
}

#[test]
fn a_preview_of_a_change_is_called_dry_run() {
    check(|_, command| {
        let mut flags = command.get_arguments().filter_map(Arg::get_long);
        flags
            .find(|flag| ["plan", "preview", "simulate"].contains(flag))
            .map(str::to_owned)
    });
}
