//! Generates the CLI reference from the clap definitions.

use super::page::{Page, code_list, link, sentence};
use clap::builder::{PossibleValue, StyledStr};
use clap::{Arg, ArgAction, Command};
use onward_cli::help::GROUPS;

const INTRODUCTION: &str = "# CLI reference

The `onward` binary is both the server and the command-line client. This page lists every command, the
[global options](#global-options) and the [exit codes](#exit-codes). Run `onward COMMAND --help` to see the same
information in a terminal. [CLI conventions](cli-conventions.md) has the rules that all commands share.";

#[test]
fn cli_reference_is_current() {
    let mut program = crate::program().disable_help_subcommand(true);
    program.build();
    let find = |name: &str| program.find_subcommand(name).expect("a top-level command");

    let mut page = Page::new(INTRODUCTION);
    let index = GROUPS.iter().map(|(heading, names)| {
        let links: Vec<String> = names
            .iter()
            .map(|name| format!("[`{name}`](#onward-{name})"))
            .collect();
        [link(heading), links.join(", ")]
    });
    page.table(["Topic", "Commands"], index);

    page.add("## Global options");
    page.add("These options apply to every command unless its section lists fewer. Every command also accepts `--help`.");
    page.table(["Option", "Description"], arguments(&program).map(row));

    page.add("## Exit codes");
    let codes = onward_cli::EXIT_CODES.lines().skip(1).map(|line| {
        let (code, meaning) = line.trim().split_once(' ').expect("a code and its meaning");
        [code.to_owned(), meaning.to_owned()]
    });
    page.table(["Code", "Meaning"], codes);

    for (heading, names) in GROUPS {
        page.add(format!("## {heading}"));
        for &name in *names {
            add_command(&mut page, find(name), "###");
        }
    }
    page.check("docs/reference/cli.md");
}

/// Adds a section for `command` and for each command below it.
fn add_command(page: &mut Page, command: &Command, level: &str) {
    page.add(format!("{level} {}", title(command)));
    page.add(prose(command.get_long_about().or(command.get_about())));

    let usage = command.clone().render_usage().to_string();
    let usage: Vec<&str> = usage
        .trim_start_matches("Usage:")
        .lines()
        .map(str::trim)
        .collect();
    page.add(format!("```text\n{}\n```", usage.join("\n")));
    page.add(labeled("Aliases", &code_list(command.get_visible_aliases())));

    let (global, own): (Vec<&Arg>, Vec<&Arg>) = arguments(command).partition(|arg| arg.is_global_set());
    let (positional, options): (Vec<&Arg>, Vec<&Arg>) = own.into_iter().partition(|arg| arg.is_positional());
    page.table(["Argument", "Description"], positional.into_iter().map(row));
    page.table(["Option", "Description"], options.into_iter().map(row));
    if global.is_empty() {
        page.add("The global options do not apply to this command.");
    } else if command
        .get_arguments()
        .any(|arg| arg.is_global_set() && arg.is_hide_set())
    {
        page.add(labeled("Global options", &code_list(global)));
    }

    let subcommands: Vec<&Command> = command
        .get_subcommands()
        .filter(|sub| !sub.is_hide_set())
        .collect();
    let index = subcommands
        .iter()
        .map(|sub| [link(&title(sub)), prose(sub.get_about())]);
    page.table(["Command", "Description"], index);
    if let Some(text) = command.get_after_long_help().or(command.get_after_help()) {
        add_notes_and_examples(page, &text.to_string());
    }
    for subcommand in subcommands {
        add_command(page, subcommand, "####");
    }
}

/// Adds the preformatted text that follows the options in `--help`.
fn add_notes_and_examples(page: &mut Page, text: &str) {
    let (examples, notes): (Vec<&str>, Vec<&str>) =
        text.split("\n\n").partition(|part| part.starts_with("Examples:"));
    if !notes.is_empty() {
        page.add(format!("```text\n{}\n```", notes.join("\n\n")));
    }
    for part in examples {
        let lines: Vec<String> = part.lines().skip(1).map(example).collect();
        page.add(format!("Examples:\n\n```sh\n{}\n```", lines.join("\n")));
    }
}

/// Turns the explanation beside an example into a shell comment.
fn example(line: &str) -> String {
    match line.trim().rsplit_once("  ") {
        Some((command, explanation)) => format!("{command} # {explanation}"),
        None => line.trim().to_owned(),
    }
}

fn title(command: &Command) -> String {
    format!("`{}`", command.get_bin_name().expect("the command is built"))
}

/// The visible arguments of `command`, without `--help` and `--version`.
fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    command
        .get_arguments()
        .filter(|arg| !arg.is_hide_set() && !matches!(arg.get_action(), ArgAction::Help | ArgAction::Version))
}

fn row(arg: &Arg) -> [String; 2] {
    let name = match (arg.get_short(), arg.get_long()) {
        (Some(short), Some(_)) => format!("`-{short}`, `{arg}`"),
        _ => format!("`{arg}`"),
    };
    let mut parts = vec![prose(arg.get_long_help().or(arg.get_help()))];
    if arg.get_action().takes_values() {
        let values = arg.get_possible_values();
        let values: Vec<String> = values
            .iter()
            .filter(|value| !value.is_hide_set())
            .map(choice)
            .collect();
        parts.push(labeled("Values", &values.join(", ")));
        let defaults = arg
            .get_default_values()
            .iter()
            .map(|value| value.to_string_lossy());
        parts.push(labeled(
            "Default",
            &code_list(defaults.filter(|value| !value.is_empty())),
        ));
    }
    let aliases = arg.get_visible_aliases().unwrap_or_default();
    parts.push(labeled(
        "Aliases",
        &code_list(aliases.iter().map(|alias| format!("--{alias}"))),
    ));
    let variable = arg.get_env().map(|name| name.to_string_lossy());
    parts.push(labeled("Environment variable", &code_list(variable)));
    [name, parts.join(" ")]
}

fn choice(value: &PossibleValue) -> String {
    match value.get_help() {
        Some(help) => format!("`{}` ({help})", value.get_name()),
        None => format!("`{}`", value.get_name()),
    }
}

/// Returns `LABEL: VALUE.`, or an empty string if there is no value.
fn labeled(label: &str, value: &str) -> String {
    if value.is_empty() {
        return String::new();
    }
    format!("{label}: {value}.")
}

fn prose(help: Option<&StyledStr>) -> String {
    let text = help.map(StyledStr::to_string).unwrap_or_default();
    text.split("\n\n").map(sentence).collect::<Vec<_>>().join("\n\n")
}
