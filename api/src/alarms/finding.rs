//! An alarm as its source reports it, and what follows from its text.
//!
//! Alarms are written for people, by two conventions: an object is its kind followed by its name in backticks, and the
//! problem comes before the first `:`, `;` or `(`. The object, the ID and the suggested command rely on them.

use super::fixes::Action;
use onward_statemachine::alarms::Severity;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

/// The word before a quoted name, and the kind of object that it stands for.
const NOUNS: [(&str, &str); 12] = [
    ("app", "app"),
    ("preview", "app"),
    ("environment", "app"),
    ("team", "team"),
    ("machine", "machine"),
    ("zone", "zone"),
    ("service", "service"),
    ("storage", "storage"),
    ("network", "network"),
    ("certificate", "certificate"),
    ("pool", "node_pool"),
    ("channel", "channel"),
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Finding {
    pub topic: String,
    pub severity: Severity,
    pub text: String,
    /// Defaults to the first object that the text names.
    pub object: Option<String>,
    /// Names the problem, if its text changes while it lasts or does not distinguish it from others.
    pub problem: Option<String>,
    /// Overrides the action that the text suggests.
    pub action: Option<Action>,
}

impl Finding {
    pub(crate) fn new(topic: &str, severity: Severity, text: String) -> Self {
        Finding {
            topic: topic.to_owned(),
            severity,
            object: object(&text),
            text,
            problem: None,
            action: None,
        }
    }

    pub(crate) fn id(&self) -> String {
        let subject = self.object.as_ref().unwrap_or(&self.topic);
        let problem = self.problem.clone().unwrap_or_else(|| fingerprint(&self.text));
        format!("{subject}:{problem}")
    }

    /// Whether it only counts alarms that its source has left out.
    pub(crate) fn is_overflow(&self) -> bool {
        without_reporter(&self.text)
            .trim_start_matches(|c: char| c.is_ascii_digit())
            .starts_with(" more ")
    }
}

/// Removes `node 2: ` and `agent 7: `, which name who reports a problem.
fn without_reporter(text: &str) -> &str {
    without_prefix(without_prefix(text, "node "), "agent ")
}

fn without_prefix<'a>(text: &'a str, noun: &str) -> &'a str {
    match text.strip_prefix(noun).and_then(|rest| rest.split_once(": ")) {
        Some((id, rest)) if id.parse::<u64>().is_ok() => rest,
        _ => text,
    }
}

/// A hash of the problem's wording, without the numbers that change while it lasts.
fn fingerprint(text: &str) -> String {
    let mut hash = Sha256::new();
    for (index, part) in without_reporter(text).split('`').enumerate() {
        if index % 2 == 1 {
            hash.update(part);
            continue;
        }
        let end = part.find([':', ';', '(']);
        hash.update(part[..end.unwrap_or(part.len())].replace(|c: char| c.is_ascii_digit() || c == ' ', ""));
        if end.is_some() {
            break;
        }
    }
    hash.finalize()[..4]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// The objects that a text names, in order.
pub(super) fn quoted_objects(text: &str) -> Vec<(&'static str, &str)> {
    let parts = Vec::from_iter(text.split('`'));
    let named = parts.chunks_exact(2).filter_map(|pair| {
        let noun = pair[0].trim_end().rsplit(' ').next()?;
        let (_, kind) = NOUNS.iter().find(|(known, _)| *known == noun)?;
        Some((*kind, pair[1]))
    });
    named.collect()
}

/// The first object in a text, or else the first node. The server that reports an alarm does not count, because the leader's
/// own alarms do not name it.
pub(super) fn object(text: &str) -> Option<String> {
    if let Some((kind, name)) = quoted_objects(text).first() {
        return Some(format!("{kind}/{name}"));
    }
    let words = Vec::from_iter(without_prefix(text, "node ").split(' '));
    words.windows(2).find_map(|pair| {
        let id: u64 = pair[1].trim_end_matches([':', ',', ';']).parse().ok()?;
        ["node", "server", "agent", "observer"]
            .contains(&pair[0])
            .then(|| format!("node/{id}"))
    })
}

pub(super) fn command(text: &str) -> Option<&str> {
    text.split('`')
        .skip(1)
        .step_by(2)
        .find(|quoted| quoted.starts_with("onward "))
}

/// The kinds of objects that alarms name.
pub(super) fn kinds() -> BTreeSet<&'static str> {
    NOUNS.iter().map(|(_, kind)| *kind).chain(["node"]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(text: &str) -> String {
        Finding::new("members", Severity::Warning, text.to_owned()).id()
    }

    #[test]
    fn texts_name_their_objects() {
        for (text, expected) in [
            (
                "job `mail` of app `shop` failed: see `onward logs shop`",
                Some("app/shop"),
            ),
            (
                "node pool `burst`: no capacity on node 4",
                Some("node_pool/burst"),
            ),
            ("the disk on node 3 is nearly full (5 MiB free)", Some("node/3")),
            (
                "node 2: agent 7: the container runtime's disk is full",
                Some("node/7"),
            ),
            ("node 2: scheduled backups are failing", None),
            ("no quorum: see `onward cluster status`", None),
        ] {
            assert_eq!(object(text).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn an_id_outlasts_changes_of_numbers_causes_and_reporters() {
        assert_eq!(
            id("node 3 has not responded for 6 s"),
            id("node 3 has not responded for 120 s")
        );
        assert_eq!(
            id("backups are failing: timeout"),
            id("node 2: backups are failing (none yet): refused")
        );
        assert_ne!(
            id("node 3 has not responded for 6 s"),
            id("node 2 has not responded for 6 s")
        );
        assert_ne!(
            id("node 3 has not responded for 6 s"),
            id("the disk on node 3 is nearly full")
        );
        assert_ne!(
            id("job `a1` of app `shop` failed"),
            id("job `a2` of app `shop` failed")
        );
    }
}
