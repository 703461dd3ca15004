//! Tests of the top-level help, which has the commands of the server and of the client.

use clap::Command;
use onward_cli::help::GROUPS;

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
fn the_help_shows_groups_then_options_then_exit_codes() {
    let help = crate::program().render_long_help().to_string();
    let parts = [
        "Getting started:\n  dev ",
        "Apps:\n  app ",
        "--server <URL>",
        "Exit codes:",
    ];
    let positions = parts.map(|part| help.find(part).unwrap_or_else(|| panic!("no {part:?} in {help}")));
    assert!(positions.is_sorted(), "{help}");
}
