//! The shell scripts that install an agent or a server on a new machine with systemd.

use sha2::{Digest, Sha256};
use std::io::{self, BufRead, BufReader};
use std::path::Path;

const COMMON: &str = include_str!("../scripts/common.sh");
const USERS: &str = include_str!("../../../packaging/onward.sysusers");

/// Quotes text as one word.
pub fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// The SHA-256 hash of all input, as `sha256sum` prints it.
pub fn sha256(mut input: impl BufRead) -> io::Result<String> {
    let mut hash = Sha256::new();
    loop {
        let chunk = input.fill_buf()?;
        if chunk.is_empty() {
            return Ok(hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect());
        }
        hash.update(chunk);
        let length = chunk.len();
        input.consume(length);
    }
}

pub fn file_sha256(path: &Path) -> io::Result<String> {
    sha256(BufReader::with_capacity(1 << 20, std::fs::File::open(path)?))
}

/// User data is limited to 16 KiB.
fn without_comments(text: &str) -> String {
    let lines = text
        .lines()
        .filter(|line| !line.is_empty() && !line.trim_start().starts_with('#'));
    Vec::from_iter(lines).join("\n")
}

fn script(body: &str, unit: &str, setup: &str, variables: &[(&str, &str)], arguments: &[&str]) -> String {
    // A carriage return or a byte order mark would become part of a command.
    let setup = setup.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    let common = [("setup", setup.as_str()), ("users", USERS.trim()), ("unit", unit)];
    let mut text = "#!/bin/sh\n".to_owned();
    for (name, value) in variables.iter().chain(&common) {
        text += &format!("{name}={}\n", quote(value));
    }
    let arguments = Vec::from_iter(arguments.iter().map(|argument| quote(argument))).join(" ");
    format!(
        "{text}set -- {arguments}\n{}\n{}\n",
        without_comments(COMMON),
        without_comments(body)
    )
}

/// The user data of a machine that downloads the executable with the hash `sha256` from one of `servers`, and joins as an agent.
pub fn agent(setup: &str, servers: &[String], sha256: &str, token: &str) -> String {
    let unit = without_comments(include_str!("../../../packaging/onward-agent.service"));
    let servers = Vec::from_iter(servers.iter().map(|url| url.trim_end_matches('/')));
    let variables = [("token", token), ("sha256", sha256)];
    script(
        include_str!("../scripts/agent.sh"),
        &unit,
        setup,
        &variables,
        &servers,
    )
}

/// The script that sets up a server whose executable is installed. It prints the JSON output of `onward init`.
pub fn server(setup: &str, init_arguments: &[&str]) -> String {
    let unit = include_str!("../../../packaging/onward.service").trim();
    script(
        include_str!("../scripts/server.sh"),
        unit,
        setup,
        &[],
        init_arguments,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn a_setup_script_reaches_the_machine_unchanged_except_for_line_endings() {
        let setup = "\u{feff}echo 'it''s' \"$(id)\" `id` \\\r\n  é\r\n";
        let text = agent(setup, &["https://[::1]:7400/".to_owned()], "0", "t");
        let assignments = text.split("\nset -eu").next().unwrap();
        let print = format!("{assignments}\nprintf %s \"$1 $setup\"");
        let output = Command::new("sh").args(["-c", &print]).output().unwrap();
        assert_eq!(
            String::from_utf8(output.stdout).unwrap(),
            "https://[::1]:7400 echo 'it''s' \"$(id)\" `id` \\\n  é\n"
        );
    }

    #[test]
    fn the_largest_pool_declaration_fits_into_user_data() {
        let text = agent(
            &"x".repeat(8 << 10),
            &vec!["x".repeat(150); 7],
            &"x".repeat(64),
            &"x".repeat(150),
        );
        assert!(text.len() <= 16 << 10, "{}", text.len());
    }
}
