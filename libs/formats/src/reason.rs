//! The format of a failure reason: how a program ended, optionally followed by its last output.
//!
//! Released rows and API fields hold both parts in one string. Only this module joins and separates them.

const SEPARATOR: &str = "; its last output:";

/// Appends a program's output. Several lines start on a line of their own.
pub fn with_output(how: &str, output: &str) -> String {
    let gap = if output.contains('\n') { '\n' } else { ' ' };
    format!("{how}{SEPARATOR}{gap}{output}")
}

/// Appends output that starts on a line of its own.
pub fn with_block(how: &str, output: &str) -> String {
    format!("{how}{SEPARATOR}\n{output}")
}

/// How the program ended. Unlike its output, this part contains none of an app's secrets.
pub fn without_output(reason: &str) -> &str {
    reason.split_once(SEPARATOR).map_or(reason, |(how, _)| how)
}

/// The last line of the output, where a program usually explains its failure; without output, the reason itself.
pub fn last_line(reason: &str) -> &str {
    let output = reason.split_once(SEPARATOR).map_or(reason, |(_, output)| output);
    output.trim_end().lines().last().unwrap_or(reason).trim()
}

/// Separates output that starts on a line of its own.
pub fn split_block(reason: &str) -> Option<(&str, &str)> {
    reason.split_once(&with_block("", ""))
}
