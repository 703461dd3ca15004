use crate::core::{Millis, Revision, Table};
use crate::deployments::apps::Name;
use crate::deployments::data::SAFEGUARDS_FEATURE_LEVEL;
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// With fewer members, a commit would have one copy after a failure, or would have to wait for the repair.
pub const MEMBERS: u32 = 3;
pub const KEYS_MAX: usize = 16;
pub const VALUE_BYTES_MAX: usize = 256 << 10;
/// The names of Patroni's keys.
pub const LEADER: &str = "leader";
pub const SYNC: &str = "sync";
pub const SWITCHOVER: &str = "failover";
pub const INITIALIZE: &str = "initialize";
pub const FAILSAFE: &str = "failsafe";
/// A key of Onward's own, which Patroni ignores.
pub const PROMOTED: &str = "promoted";

/// Onward's key for a member that has started without archived writes, and has not followed a primary since.
pub(super) fn behind_key(member: &Name) -> String {
    format!("behind/{member}")
}

/// The row of an add-on that is or was replicated.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replication {
    pub group: Option<Group>,
    pub retired: Vec<Retired>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// The service app first.
    pub members: Vec<Name>,
    /// Identifies the group. Each member's directory records it.
    pub formed: Revision,
    /// The major version of the data.
    pub version: String,
    pub keys: BTreeMap<String, Entry>,
    /// The member that gets the app's connections. It stays when its leader key expires: Patroni lets a primary continue that
    /// is cut off from the servers but not from its standbys.
    pub primary: Option<Name>,
    /// Whether a commit requires a standby. That begins with the first one, so that the app can write while it is cloned.
    pub is_strict: bool,
    /// The keys were restored from a backup, so they do not show which members have every commit.
    pub is_unverified: bool,
    /// When the primary, a member's state or the synchronous standbys last changed.
    pub changed_at: Millis,
    /// When a primary last took over from one that had failed.
    pub failed_over_at: Option<Millis>,
}

/// A member of a dissolved group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retired {
    pub app: Name,
    /// It stays until a replica of the service app serves that started after this revision.
    pub after: Revision,
    /// Whether the service app had every commit. Otherwise, only a user deletes this member's data.
    pub is_redundant: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub value: Value,
    pub modified: Revision,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Value {
    /// As Patroni wrote it.
    pub text: String,
    pub meaning: Meaning,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Meaning {
    Other,
    Leader(Name),
    Member(Name, MemberState),
    /// The members that have every acknowledged commit, including the primary.
    InSync(BTreeSet<Name>),
    SwitchoverRequested,
    /// When a user last promoted a member, and thereby gave up the others.
    PromotedAt(Millis),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberState {
    /// PostgreSQL does not run, for example while the member is cloned.
    Starting,
    /// A standby that receives no WAL.
    Detached,
    Streaming,
    Primary,
}

impl Replication {
    /// The members and the retired members.
    pub fn apps(&self) -> impl Iterator<Item = &Name> {
        let members = self.group.iter().flat_map(|group| &group.members);
        members.chain(self.retired.iter().map(|it| &it.app))
    }
}

impl Group {
    pub fn service(&self) -> &Name {
        &self.members[0]
    }

    fn meaning(&self, key: &str) -> Option<&Meaning> {
        self.keys.get(key).map(|entry| &entry.value.meaning)
    }

    pub fn leader(&self) -> Option<&Name> {
        match self.meaning(LEADER)? {
            Meaning::Leader(member) => Some(member),
            _ => None,
        }
    }

    /// `None` if the member's Patroni has stopped reporting.
    pub fn state(&self, member: &Name) -> Option<MemberState> {
        self.keys.values().find_map(|entry| match &entry.value.meaning {
            Meaning::Member(name, state) if name == member => Some(*state),
            _ => None,
        })
    }

    /// Whether a member's Patroni reports that it has no data directory.
    pub(super) fn is_uninitialized(&self, member: &Name) -> bool {
        self.keys.values().any(|Entry { value, .. }| {
            matches!(&value.meaning, Meaning::Member(name, _) if name == member)
                && value.text.contains(r#""role":"uninitialized""#)
        })
    }

    /// Whether a member has every acknowledged commit.
    pub fn is_in_sync(&self, member: &Name) -> bool {
        match self.meaning(SYNC) {
            Some(Meaning::InSync(members)) if !members.is_empty() => members.contains(member),
            _ => !self.is_strict && !self.is_unverified && member == self.service(),
        }
    }

    pub fn is_switching(&self) -> bool {
        self.meaning(SWITCHOVER) == Some(&Meaning::SwitchoverRequested)
    }

    pub fn standbys(&self) -> impl Iterator<Item = &Name> {
        let members = self.members.iter();
        members.filter(|member| self.state(member) == Some(MemberState::Streaming))
    }

    /// Whether a primary holds the leader key.
    pub fn is_led(&self) -> bool {
        self.primary.is_some() && self.primary.as_ref() == self.leader()
    }

    pub fn accepts_writes(&self) -> bool {
        self.is_led() && (!self.is_strict || self.standbys().any(|member| self.is_in_sync(member)))
    }

    /// Whether all members work, and the database would survive the loss of any of them.
    pub fn is_whole(&self) -> bool {
        self.is_strict && self.accepts_writes() && self.standbys().count() + 1 == self.members.len()
    }

    /// Whether the members have not continued since the cluster was restored. The group may have been dissolved after that backup.
    pub fn is_orphaned(&self) -> bool {
        self.is_unverified && self.leader().is_none()
    }

    /// The only member that runs, if it has no primary and cannot be elected because it may lack commits.
    pub fn survivor(&self) -> Option<&Name> {
        let mut running = self
            .members
            .iter()
            .filter(|it| self.state(it).is_some_and(|it| it != MemberState::Starting));
        running.next().filter(|member| {
            running.next().is_none()
                && self.leader().is_none()
                && self.state(member) == Some(MemberState::Detached)
                && !self.is_in_sync(member)
        })
    }

    /// Whether a user has promoted a member since this time.
    pub fn is_promoted_since(&self, since: Millis) -> bool {
        matches!(self.meaning(PROMOTED), Some(Meaning::PromotedAt(at)) if *at >= since)
    }

    /// The members that are neither the primary nor receive its WAL.
    pub fn failed(&self) -> impl Iterator<Item = &Name> {
        self.members.iter().filter(|member| {
            !matches!(
                self.state(member),
                Some(MemberState::Primary | MemberState::Streaming)
            )
        })
    }

    /// Whether a member can be cloned again without the loss of a commit.
    pub fn can_rebuild(&self, member: &Name, feature_level: u32) -> bool {
        // Until the first standby works, only the service app has any commits.
        let is_spare =
            self.is_strict || (feature_level >= SAFEGUARDS_FEATURE_LEVEL && member != self.service());
        is_spare && self.is_led() && self.leader() != Some(member) && !self.is_in_sync(member)
    }
}

pub(in crate::deployments) const REPLICATION: Table<(Name, String), Replication> =
    Table::new(keys::ADDON_REPLICATION, "addon replication");
