//! The help: a short overview, the list of all commands, and the short form of each command's help. clap can list commands
//! only under a single heading, so the two lists are templates.

use clap::Command;

/// The commands of `onward --help`, which must fit on one screen.
const OVERVIEW: &[(&str, &[&str])] = &[
    ("Getting started", &["dev", "init", "login", "status", "console"]),
    (
        "Apps",
        &[
            "app", "deploy", "logs", "env", "domain", "addon", "backup", "rollback", "exec", "run", "job",
            "compose",
        ],
    ),
    (
        "Machines, DNS and data",
        &["machine", "network", "dns", "kv", "file"],
    ),
    (
        "Operations",
        &["cluster", "node", "alarm", "settings", "apply", "why"],
    ),
    ("Access", &["token", "team", "secret"]),
];

/// Each heading of `onward commands` with its commands, in the order in which they are shown.
pub const GROUPS: &[(&str, &[&str])] = &[
    (
        "Getting started",
        &["dev", "init", "login", "status", "deploy", "logs", "console"],
    ),
    (
        "Apps",
        &[
            "app",
            "env",
            "domain",
            "addon",
            "backup",
            "trash",
            "rollback",
            "compose",
            "promote",
            "exec",
            "run",
            "job",
            "top",
            "proxy",
            "https",
            "release",
            "build",
            "rollout",
            "git-shell",
            "git-credential",
        ],
    ),
    ("Machines", &["machine", "network", "boot", "asset"]),
    ("DNS and services", &["dns", "service", "wait"]),
    ("Data", &["kv", "file", "object", "offload"]),
    ("Manifests", &["plan", "apply", "export"]),
    ("Monitoring", &["alarm", "operation", "channel", "log-drain"]),
    ("History", &["event", "why", "diff", "revert"]),
    (
        "Cluster",
        &[
            "cloud",
            "serve",
            "join",
            "agent",
            "cluster",
            "standby",
            "node",
            "kubernetes",
            "settings",
            "verify",
            "restore",
            "recovery",
            "bundle",
        ],
    ),
    (
        "Access",
        &[
            "token",
            "credential",
            "invitation",
            "role",
            "team",
            "secret",
            "certificate",
            "secure",
            "whoami",
            "logout",
        ],
    ),
    ("Other", &["search", "commands", "completion", "man"]),
];

/// Replaces the flat list of commands in the help of `program` with [`OVERVIEW`].
pub(super) fn with_overview(program: Command) -> Command {
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n{}\n\
         Run `onward commands` for all commands, global options and exit codes.\n\
         Run `onward COMMAND -h` for the usual options and examples, or --help for all.",
        listing(&program, OVERVIEW)
    );
    program.help_template(template)
}

/// The text of `onward commands`.
pub(crate) fn all_commands(program: Command) -> String {
    let template = format!(
        "{}\nGlobal options:\n{{options}}{{after-help}}",
        listing(&program, GROUPS)
    );
    let text = program.help_template(template).render_long_help().to_string();
    text.trim_start().to_owned()
}

fn listing(program: &Command, groups: &[(&str, &[&str])]) -> String {
    let header = *program.get_styles().get_header();
    let literal = *program.get_styles().get_literal();
    let names = groups.iter().flat_map(|(_, names)| *names);
    let width = names.map(|name| name.len()).max().unwrap_or(0);
    let mut text = String::new();
    for (heading, names) in groups {
        text += &format!("\n{header}{heading}:{header:#}\n");
        for command in names.iter().filter_map(|name| program.find_subcommand(name)) {
            let name = command.get_name();
            let about = command.get_about().cloned().unwrap_or_default();
            text += &format!("  {literal}{name:width$}{literal:#}  {about}\n");
        }
    }
    text
}

/// Limits `-h` to the first two examples and the usual flags.
pub(super) fn shortened(mut command: Command) -> Command {
    if let Some(all) = command.get_after_help().cloned() {
        let text = all.to_string();
        let (examples, notes) = text.split_at(text.find("\n\n").unwrap_or(text.len()));
        let first = Vec::from_iter(examples.lines().take(3)).join("\n") + notes;
        let long = command.get_after_long_help().cloned().unwrap_or(all);
        command = command.after_help(first).after_long_help(long);
    }
    shortened_flags(command)
}

/// Leaves the flags that have a heading of their own out of `-h`.
pub(super) fn shortened_flags(command: Command) -> Command {
    command.mut_args(|arg| {
        let is_unusual = arg.get_help_heading().is_some() && arg.get_id() != "output";
        arg.hide_short_help(is_unusual)
    })
}

/// The command lines of the examples in `-h`, without their explanations.
pub(super) fn examples(command: &Command) -> impl Iterator<Item = String> {
    let text = command
        .get_after_help()
        .map(ToString::to_string)
        .unwrap_or_default();
    let lines = text
        .lines()
        .skip(1)
        .take_while(|line| !line.is_empty())
        .filter_map(|line| line.trim().split("   ").next());
    Vec::from_iter(lines.map(str::to_owned)).into_iter()
}
