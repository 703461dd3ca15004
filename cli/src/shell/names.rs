//! The names of objects: which are valid, and which are probably typos of others.

use super::{Failure, Result, Session, printable};

const LABEL_BYTES_MAX: usize = 63;

/// The DNS label that is closest to `text`; empty if there is none.
pub(crate) fn dns_label(text: &str) -> String {
    let text = text
        .to_ascii_lowercase()
        .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let text = text.trim_start_matches('-');
    text[..text.len().min(LABEL_BYTES_MAX)]
        .trim_end_matches('-')
        .to_owned()
}

/// Whether `text` can be the name of an app.
pub(crate) fn is_dns_label(text: &str) -> bool {
    !text.is_empty() && dns_label(text) == text
}

/// Whether `typed` looks like a typo of `name`. Names that differ only in a number, such as `web-1` and `web-2`, do not.
pub(crate) fn is_near_miss(typed: &str, name: &str) -> bool {
    let without_digits = |text: &str| text.replace(|c: char| c.is_ascii_digit(), "");
    let edits_max = match typed.len().min(name.len()) {
        0..3 => 0,
        3..7 => 1,
        _ => 2,
    };
    without_digits(typed) != without_digits(name)
        && strsim::damerau_levenshtein(&typed.to_lowercase(), &name.to_lowercase()) <= edits_max
}

/// The kinds of objects whose names are checked for typos.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    App,
    BootTemplate,
    Certificate,
    Channel,
    DnsKey,
    LogDrain,
    Network,
    NodePool,
    Role,
    Secret,
    Team,
    Zone,
}

impl Kind {
    /// What messages call such an object, and the command that changes one.
    pub(crate) fn words(self) -> (&'static str, &'static str) {
        match self {
            Kind::App => ("app", "onward app set"),
            Kind::BootTemplate => ("boot template", "onward boot template set"),
            Kind::Certificate => ("certificate", "onward https put"),
            Kind::Channel => ("channel", "onward channel set"),
            Kind::DnsKey => ("key", "onward dns key set"),
            Kind::LogDrain => ("log drain", "onward log-drain set"),
            Kind::Network => ("network", "onward network set"),
            Kind::NodePool => ("node pool", "onward node pool set"),
            Kind::Role => ("role", "onward role set"),
            Kind::Secret => ("secret", "onward secret put"),
            Kind::Team => ("team", "onward team set"),
            Kind::Zone => ("zone", "onward dns zone import"),
        }
    }

    async fn names(self, session: &Session<'_>) -> Result<Vec<String>> {
        macro_rules! names {
            ($method:ident, $($field:ident).+) => {{
                let listed = session.list(None, async |client, page| client.$method(page).await).await?;
                listed.items.into_iter().map(|item| item.$($field).+).collect()
            }};
        }
        Ok(match self {
            Kind::App => names!(app_list, name),
            Kind::BootTemplate => names!(boot_template_list, name),
            Kind::Certificate => names!(certificate_list, name),
            Kind::Channel => names!(channel_list, spec.name),
            Kind::DnsKey => names!(dns_key_list, name),
            Kind::LogDrain => names!(log_drain_list, spec.name),
            Kind::Network => names!(network_list, spec.name),
            Kind::NodePool => names!(node_pool_list, spec.name),
            Kind::Role => names!(role_list, name),
            Kind::Secret => names!(secret_list, name),
            Kind::Team => names!(team_list, name),
            Kind::Zone => names!(zone_list, name),
        })
    }
}

/// An existing name of which `name` may be a typo. `None` also if `name` exists, or if the user may not list the names.
pub(crate) async fn similar_name(session: &Session<'_>, kind: Kind, name: &str) -> Option<String> {
    let names = kind.names(session).await.ok()?;
    let is_same = |other: &String| match kind {
        Kind::Zone => other.eq_ignore_ascii_case(name.trim_end_matches('.')),
        _ => other == name,
    };
    if names.iter().any(is_same) {
        return None;
    }
    names
        .iter()
        .find(|other| is_near_miss(name, other))
        .map(|other| printable(other))
}

/// Call this before a command creates or updates an object. If the command was typed as `create` or `add`, the name must be
/// new. Otherwise, a user at a terminal must confirm a new name that looks like a typo.
pub(crate) async fn check_name(session: &mut Session<'_>, kind: Kind, name: &str) -> Result {
    let (noun, command) = kind.words();
    if session.typed.creates() {
        if kind.names(session).await?.iter().any(|other| other == name) {
            return Err(Failure::Refused(format!(
                "{noun} `{name}` already exists; to change it, use `{command}`"
            )));
        }
        return Ok(());
    }
    if session.output.is_interactive() {
        session.confirm_if_similar(kind, name).await?;
    }
    Ok(())
}

impl Session<'_> {
    /// Asks before a command creates an object whose name looks like a typo. A script gets a warning instead.
    pub(crate) async fn confirm_if_similar(&mut self, kind: Kind, name: &str) -> Result {
        let Some(similar) = similar_name(self, kind, name).await else {
            return Ok(());
        };
        let (noun, _) = kind.words();
        let doubt = format!("{noun} `{name}` does not exist, but `{similar}` does");
        self.output
            .confirm_or_warn(&doubt, &format!("create `{name}`"), self.typed.yes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_names_become_dns_labels() {
        for (name, label) in [("My_Shop.v2", "my-shop-v2"), (".café ", "caf"), ("店", "")] {
            assert_eq!(dns_label(name), label);
        }
        assert_eq!(dns_label(&format!("{}-b", "a".repeat(62))), "a".repeat(62));
    }

    #[test]
    fn typos_are_near_misses_and_numbered_names_are_not() {
        for (typed, name) in [
            ("shpo", "shop"),
            ("shops", "shop"),
            ("Shop", "shop"),
            ("db_pasword", "db-password"),
        ] {
            assert!(is_near_miss(typed, name), "{typed}");
        }
        for (typed, name) in [
            ("shop", "shop"),
            ("web-2", "web-1"),
            ("shop2", "shop"),
            ("blog", "shop"),
            ("a", "b"),
        ] {
            assert!(!is_near_miss(typed, name), "{typed}");
        }
    }
}
