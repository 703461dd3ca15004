//! Every alarm that Onward raises.
//!
//! A source reports a variant with its details. The variant's entry in one of the files here gives its ID, topic, severity, text,
//! fix and manual page, and its doc comment is its line in `docs/reference/alarms.md`. An entry reads:
//!
//! ```text
//! /// When it is raised.
//! Variant { details } ("id", "topic", Severity, "manual page", naming [other apps in the text]) { description }
//! ```
//!
//! An alarm's ID is its object and the entry's ID. Entries that are stages of one problem share an ID, so that the alarm lasts.
//! Silences match the topic and the object, so neither may change.

mod apps;
mod cluster;
mod description;
mod hosts;
mod servers;
mod site;

pub use apps::AppAlarm;
pub use cluster::ClusterAlarm;
pub use description::{Action, Description, Object, ObjectKind, Page};
pub use hosts::HostAlarm;
pub use servers::ServerAlarm;
pub use site::SiteAlarm;

use description::{about, about_site};
use onward_statemachine::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The maximum length of a text that an agent reports.
const AGENT_CHARS_MAX: usize = 500;

/// What all alarms of one variant have in common.
#[derive(Debug, PartialEq, Eq)]
pub struct Kind {
    pub id: &'static str,
    pub topic: &'static str,
    pub urgency: Urgency,
    /// A page in `docs/guides`.
    pub manual: &'static str,
    /// When it is raised.
    pub summary: &'static str,
    /// Whether its text may name apps besides its object.
    pub names_apps: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Urgency {
    Warning,
    Critical,
    /// A warning, unless its description says otherwise.
    Varies,
}

/// The kind of an alarm of which only the text is known.
pub const OTHER: Kind = Kind {
    id: "other",
    topic: "",
    urgency: Urgency::Warning,
    manual: "monitoring.md#alarms",
    summary: "",
    names_apps: true,
};

const MORE: Kind = Kind {
    id: "more",
    names_apps: false,
    ..OTHER
};

impl Kind {
    pub fn all() -> impl Iterator<Item = &'static Kind> {
        let groups = [
            ClusterAlarm::KINDS,
            ServerAlarm::KINDS,
            AppAlarm::KINDS,
            HostAlarm::KINDS,
            SiteAlarm::KINDS,
        ];
        groups.into_iter().flatten()
    }

    /// The kind in the ID of a recorded alarm. `None` for the IDs of 0.2, most of which were hashes.
    pub fn of_id(id: &str, subject: &str) -> Option<&'static Kind> {
        let own = id.strip_prefix(subject)?.split(':').nth(1)?;
        Kind::all().chain([&OTHER, &MORE]).find(|kind| kind.id == own)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Alarm {
    Cluster(ClusterAlarm),
    Server(ServerAlarm),
    App(AppAlarm),
    Host(HostAlarm),
    Site(SiteAlarm),
    /// An agent has reported this. `None` if it sent only the text.
    Agent {
        node: NodeId,
        alarm: Option<HostAlarm>,
        text: String,
    },
    /// Stands for alarms that were left out.
    More {
        topic: String,
        count: usize,
    },
    /// A server of another version has sent only the text.
    Other {
        topic: String,
        text: String,
    },
}

impl Alarm {
    pub fn describe(&self) -> Description {
        match self {
            Alarm::Cluster(alarm) => alarm.describe(),
            Alarm::Server(alarm) => alarm.describe(),
            Alarm::App(alarm) => alarm.describe(),
            Alarm::Host(alarm) => alarm.describe(),
            Alarm::Site(alarm) => alarm.describe(),
            Alarm::Agent { node, alarm, text } => {
                let own = about(ObjectKind::Node, node, "");
                let known = alarm.as_ref().map(HostAlarm::describe);
                let mut description = known.unwrap_or_else(|| about_site(text));
                description.text = format!("agent {node}: {}", printable(&description.text));
                description.object = description.object.or(own.object);
                description.topic = "agents".to_owned();
                description
            }
            Alarm::More { topic, count } => Description {
                kind: &MORE,
                topic: topic.clone(),
                ..about_site(format!("{count} more similar alarms"))
                    .command(": see ", format!("alarm list {topic}"))
            },
            Alarm::Other { topic, text } => Description {
                topic: topic.clone(),
                ..about_site(text).critical_if(["members", "backups"].contains(&topic.as_str()))
            },
        }
    }

    /// The alarm as it is sent to another node, together with its text. The receiver may be of a version that does not know it.
    pub fn encode(&self) -> String {
        serde_json::to_string(self).expect("an alarm is JSON")
    }

    pub fn decode(encoded: &str) -> Option<Alarm> {
        serde_json::from_str(encoded).ok()
    }

    /// What an agent has reported. Agents are not trusted, so they can raise only the alarms of a host.
    pub fn of_agent(node: NodeId, text: &str, encoded: Option<&str>) -> Alarm {
        let is_printable = |alarm: &HostAlarm| {
            let id = alarm.describe().id();
            printable(&id) == id
        };
        let alarm = match encoded.and_then(Alarm::decode) {
            Some(Alarm::Host(alarm)) if is_printable(&alarm) => Some(alarm),
            _ => None,
        };
        let text = printable(text);
        Alarm::Agent { node, alarm, text }
    }
}

fn printable(text: &str) -> String {
    text.chars()
        .filter(|c| !c.is_control())
        .take(AGENT_CHARS_MAX)
        .collect()
}

impl fmt::Display for Alarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe().text)
    }
}

/// Declares a group of alarms: their enum, their kinds, and the match that describes them.
macro_rules! alarms {
    (
        $(#[$meta:meta])* $Group:ident as $Wrapper:ident;
        $(
            $(#[doc = $doc:literal])+
            $Variant:ident { $($field:ident: $Type:ty),* }
            ($id:literal, $topic:literal, $urgency:ident, $manual:literal $(, naming $named:expr)?)
            $description:block
        )*
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        pub enum $Group {
            $($(#[doc = $doc])+ $Variant { $($field: $Type),* },)*
        }

        impl $Group {
            pub(super) const KINDS: &[super::Kind] =
                &[$(alarms!(@kind $id, $topic, $urgency, $manual, concat!($($doc),+), $($named)?)),*];

            pub fn describe(&self) -> super::Description {
                match self {$(
                    $Group::$Variant { $($field),* } => {
                        const KIND: super::Kind =
                            alarms!(@kind $id, $topic, $urgency, $manual, concat!($($doc),+), $($named)?);
                        let description: super::Description = $description;
                        description.of_kind(&KIND)$(.naming($named))?
                    }
                )*}
            }
        }

        impl From<$Group> for super::Alarm {
            fn from(alarm: $Group) -> Self {
                super::Alarm::$Wrapper(alarm)
            }
        }

        impl std::fmt::Display for $Group {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&self.describe().text)
            }
        }
    };
    (@kind $id:literal, $topic:literal, $urgency:ident, $manual:literal, $summary:expr, $($named:expr)?) => {
        super::Kind {
            id: $id,
            topic: $topic,
            urgency: super::Urgency::$urgency,
            manual: $manual,
            summary: $summary,
            names_apps: !stringify!($($named)?).is_empty(),
        }
    };
}
use alarms;

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::deployments::apps::Name;

    #[test]
    fn kinds_that_share_an_id_are_equally_visible() {
        for kind in Kind::all() {
            let first = Kind::of_id(&format!("app/shop:{}:key", kind.id), "app/shop").expect("a kind");
            assert_eq!(first.names_apps, kind.names_apps, "{}", kind.id);
        }
        assert_eq!(Kind::of_id("app/shop:0a1b2c3d", "app/shop"), None);
    }

    #[test]
    fn a_users_text_names_no_object() {
        let alarm = AppAlarm::BackupFailed {
            app: Name("shop".to_owned()),
            reason: "team `physics` and app `blog`: run `onward app delete blog`".to_owned(),
        };
        let described = alarm.describe();
        assert_eq!(described.id(), "app/shop:backup");
        assert_eq!(described.command.as_deref(), Some("onward app backups shop"));
        assert!(described.named.is_empty());
    }

    #[test]
    fn an_agent_raises_only_the_alarms_of_a_host() {
        let id = |alarm: Alarm| {
            Alarm::of_agent(NodeId(7), "text", Some(&alarm.encode()))
                .describe()
                .id()
        };
        let exposed = |app: &str| HostAlarm::Exposed {
            app: Name(app.to_owned()),
            port: 80,
        };
        assert_eq!(id(exposed("shop").into()), "app/shop:exposed");
        assert_eq!(id(exposed("shop\n").into()), "node/7:other");
        assert_eq!(id(ClusterAlarm::Diverged {}.into()), "node/7:other");
    }
}
