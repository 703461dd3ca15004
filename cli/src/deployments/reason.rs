//! Formats failure reasons: one line in lists, and with the quoted output where the failure is the main subject.

use crate::shell::{Cell, Table, exact, printable};
use onward_api_client::wire::rollouts::Failure;
use onward_formats::reason::{split_block, with_block};

/// A reason in one line: quoted output of several lines is omitted.
pub(crate) fn brief(reason: &str) -> String {
    let told = split_block(reason).map_or(reason, |(how, _)| how);
    let mut lines = told.lines().map(str::trim).filter(|line| !line.is_empty());
    let first = lines.next().unwrap_or_default();
    match lines.next() {
        None => first.to_owned(),
        Some(_) => format!("{first} ..."),
    }
}

/// The output that [`brief`] omits from a reason, each line prefixed with `indent`.
pub(crate) fn quoted(reason: &str, indent: &str) -> String {
    let rest = match split_block(reason) {
        Some((_, output)) => output,
        None => reason.trim().split_once('\n').map_or("", |(_, rest)| rest),
    };
    let lines = rest
        .lines()
        .map(|line| format!("{indent}{}", printable(line).trim_end()));
    lines.collect::<Vec<_>>().join("\n")
}

/// A reason in one line, followed by the output that it quotes.
pub(crate) fn with_quoted(reason: &str) -> String {
    let summary = printable(&brief(reason));
    let output = quoted(reason, "    ");
    if output.is_empty() {
        return summary;
    }
    with_block(&summary, &output)
}

/// Failures as rows, each with the output that it quotes below it; once, where several in a row quote the same.
pub(crate) fn failures_view(failures: &[Failure], wide: bool, color: bool) -> String {
    let table = failure_table(failures).render(wide, color);
    let outputs = failures.iter().map(|failure| quoted(&failure.reason, "      "));
    let (mut text, mut last) = (String::new(), String::new());
    for (line, output) in table.lines().zip(std::iter::once(String::new()).chain(outputs)) {
        text.push_str(line);
        text.push('\n');
        if output.is_empty() {
            continue;
        }
        if output == last {
            text.push_str("      (same output as above)\n");
        } else {
            text.push_str(&output);
            text.push('\n');
        }
        last = output;
    }
    text
}

/// Failures as rows.
fn failure_table(failures: &[Failure]) -> Table {
    let mut table = Table::new(
        &["FAILURE", "ROLLOUT", "STEP", "ATTEMPT", "AT", "REASON"],
        &["NODE", "NEXT ATTEMPT"],
    );
    for failure in failures {
        table.push(vec![
            Cell::from(failure.failure),
            Cell::from(failure.rollout),
            Cell::from(failure.step.as_deref().unwrap_or("serving")),
            Cell::from(failure.attempt),
            Cell::from(exact(failure.at)),
            Cell::from(brief(&failure.reason)),
            Cell::maybe(failure.node),
            Cell::maybe(failure.next_attempt_at.map(exact)),
        ]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_is_taken_apart() {
        let reason = "it exited with status 1; its last output:\n  File \"a.py\"\nKeyError\u{7}";
        assert_eq!(brief(reason), "it exited with status 1");
        assert_eq!(quoted(reason, "> "), ">   File \"a.py\"\n> KeyError\\u{7}");
        let short = "it exited with status 1; its last output: KeyError";
        assert_eq!((brief(short).as_str(), quoted(short, "").as_str()), (short, ""));
        let other = "git refuses:\nfatal: no\n";
        assert_eq!(
            (brief(other).as_str(), quoted(other, "").as_str()),
            ("git refuses: ...", "fatal: no")
        );
    }
}
