use super::types::*;
use super::{Event, query};
use crate::core::{Revision, Stop, View, check_label};
use crate::deployments::addons::{self, Id};
use crate::deployments::apps::{self, Name};
use crate::deployments::{data, instances};
use crate::log::system;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const TEXT_BYTES_MAX: usize = 128;

/// Only [`Command::SwitchOver`] and [`Command::Promote`] are for users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Have Patroni hand over to a synchronous standby.
    SwitchOver { to: Option<Name> },
    /// Begin a group of the service app and these new apps.
    Form { standbys: Vec<Name>, version: String },
    /// Let the service app continue alone.
    Dissolve,
    /// Set or delete a key of the group that was formed at this revision, if it was last modified at `expect`.
    Write {
        formed: Revision,
        key: String,
        expect: Option<Revision>,
        value: Option<Value>,
    },
    /// Delete a key that its member has not renewed.
    Expire { key: String, expect: Revision },
    /// Forget what a restored state knows about the members.
    Reset,
    /// The app and the data of a retired member are gone.
    Forget { member: Name },
    /// Let the only member that runs become the primary, and give up any commits that it lacks.
    Promote { member: Name },
    /// The member starts without writes that the database has archived. From feature level 13 on.
    ReportBehind { member: Name },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("the add-on is not replicated; use `onward addon set APP postgres --replicas {MEMBERS}`")]
    NoGroup,
    #[error("a restore, a backup or another change of the add-on is in progress; retry when it has finished")]
    Busy,
    #[error("the members or their keys have changed meanwhile")]
    Outdated,
    #[error("invalid or too many members or keys")]
    Invalid,
    #[error("no member can be elected until {} of them run", MEMBERS - 1)]
    TooFewMembers,
    #[error(
        "cannot switch over: that requires a primary, and a synchronous standby on a node that is not drained; see `onward addon members`"
    )]
    NoCandidate,
    #[error(
        "member `{member}` is the service app, and is unavailable or lacks the latest commits; retry when `onward addon members` shows it as the primary or a synchronous standby"
    )]
    Behind { member: Name },
    #[error(
        "cannot promote `{member}`: that requires a database without a primary, of which only this member runs and cannot be elected; see `onward addon members`"
    )]
    NotPromotable { member: Name },
}

fn refuse<T>(refusal: Refusal) -> Result<T, Stop<addons::Refusal>> {
    Err(Stop::Refuse(addons::Refusal::Replication(refusal)))
}

pub(in crate::deployments::addons) fn decide(
    view: &dyn View,
    id: &Id,
    command: &Command,
) -> Result<Event, Stop<addons::Refusal>> {
    let Some(addon) = addons::get(view, id)? else {
        return Err(Stop::Refuse(addons::Refusal::NotFound { id: id.clone() }));
    };
    let row = query::get(view, id)?.unwrap_or_default();
    match (command, &row.group) {
        (Command::Form { standbys, version }, None) => form(view, &addon, standbys, version),
        (Command::Form { .. }, Some(_)) => refuse(Refusal::Outdated),
        (Command::Forget { member }, _) => {
            if row.retired.iter().all(|it| it.app != *member) || apps::get(view, member)?.is_some() {
                return refuse(Refusal::Outdated);
            }
            let member = member.clone();
            Ok(Event::Forgotten { member })
        }
        (_, None) => refuse(Refusal::NoGroup),
        (Command::Reset, Some(_)) => Ok(Event::Reset),
        (Command::Dissolve, Some(group)) => dissolve(view, &addon, group),
        (Command::SwitchOver { to }, Some(group)) => switch_over(view, group, to.as_ref()),
        (Command::Promote { member }, Some(group)) => promote(view, group, member.clone()),
        (Command::ReportBehind { member }, Some(group)) => {
            if !group.members.contains(member) {
                return refuse(Refusal::Outdated);
            }
            let member = member.clone();
            Ok(Event::FellBehind { member })
        }
        (Command::Expire { key, expect }, Some(group)) => {
            if group.keys.get(key).map(|entry| entry.modified) != Some(*expect) {
                return refuse(Refusal::Outdated);
            }
            Ok(Event::Expired { key: key.clone() })
        }
        (
            Command::Write {
                formed,
                key,
                expect,
                value,
            },
            Some(group),
        ) => {
            if *formed != group.formed || group.keys.get(key).map(|entry| entry.modified) != *expect {
                return refuse(Refusal::Outdated);
            }
            write(view, group, key, value.as_ref())
        }
    }
}

fn form(
    view: &dyn View,
    addon: &addons::Addon,
    standbys: &[Name],
    version: &str,
) -> Result<Event, Stop<addons::Refusal>> {
    let Some(service) = addon.service.as_ref().filter(|it| !it.is_external()) else {
        return refuse(Refusal::Invalid);
    };
    let is_distinct = BTreeSet::from_iter(standbys).len() == standbys.len();
    if !is_distinct || standbys.len() + 1 != MEMBERS as usize || version.len() > TEXT_BYTES_MAX {
        return refuse(Refusal::Invalid);
    }
    for member in standbys {
        if check_label("member", &member.0).is_err()
            || apps::get(view, member)?.is_some()
            || addons::served_by(view, member)?.is_some()
        {
            return refuse(Refusal::Invalid);
        }
    }
    // The service app restarts under Patroni.
    if addon.is_removing() || !data::admits(view, &service.app, data::Work::Maintenance)? {
        return refuse(Refusal::Busy);
    }
    Ok(Event::Formed {
        members: [std::slice::from_ref(&service.app), standbys].concat(),
        version: version.to_owned(),
    })
}

fn dissolve(view: &dyn View, addon: &addons::Addon, group: &Group) -> Result<Event, Stop<addons::Refusal>> {
    let service = group.service();
    let is_superseded = query::is_superseded(view, group)?;
    let is_redundant = query::is_redundant(view, group)?;
    if !addon.is_removing() {
        if !data::admits(view, service, data::Work::DatabaseChange)? {
            return refuse(Refusal::Busy);
        }
        if !is_superseded && !is_redundant && !group.is_orphaned() {
            let member = service.clone();
            return refuse(Refusal::Behind { member });
        }
    }
    Ok(Event::Dissolved {
        is_redundant,
        is_superseded,
    })
}

fn switch_over(view: &dyn View, group: &Group, to: Option<&Name>) -> Result<Event, Stop<addons::Refusal>> {
    if query::is_frozen(view, group)? || group.is_switching() {
        return refuse(Refusal::Busy);
    }
    let successor = query::successor(view, group, |member, _| to.is_none_or(|to| to == member))?;
    let Some((from, to)) = group.leader().zip(successor) else {
        return refuse(Refusal::NoCandidate);
    };
    Ok(Event::Written {
        key: SWITCHOVER.to_owned(),
        value: Some(Value {
            text: format!(r#"{{"leader":"{from}","member":"{to}"}}"#),
            meaning: Meaning::SwitchoverRequested,
        }),
    })
}

fn promote(view: &dyn View, group: &Group, member: Name) -> Result<Event, Stop<addons::Refusal>> {
    if query::is_frozen(view, group)? {
        return refuse(Refusal::Busy);
    }
    if group.survivor() != Some(&member) {
        return refuse(Refusal::NotPromotable { member });
    }
    Ok(Event::Promoted { member })
}

fn write(
    view: &dyn View,
    group: &Group,
    key: &str,
    value: Option<&Value>,
) -> Result<Event, Stop<addons::Refusal>> {
    let is_new = value.is_some() && !group.keys.contains_key(key);
    if key.len() > TEXT_BYTES_MAX
        || value.is_some_and(|value| value.text.len() > VALUE_BYTES_MAX)
        || (is_new && group.keys.len() >= KEYS_MAX)
    {
        return refuse(Refusal::Invalid);
    }
    let elects = key == LEADER && value.is_some();
    // Patroni records a change of the synchronous standbys before it makes it. So nothing is committed without the service app
    // once that has stopped for a restore, and an undo loses nothing.
    if (elects || key == SYNC) && query::is_frozen(view, group)? {
        return refuse(Refusal::Busy);
    }
    // A former primary that has not noticed its successor yet must not begin to commit without it.
    if let Some(Meaning::InSync(members)) = value.map(|it| &it.meaning)
        && group.leader().is_none_or(|leader| !members.contains(leader))
        && system::gate(view)?.feature_level >= data::SAFEGUARDS_FEATURE_LEVEL
    {
        return refuse(Refusal::Outdated);
    }
    if let Some(Meaning::Leader(member)) = value.map(|it| &it.meaning)
        && query::is_behind_archive(view, group, member)?
    {
        return refuse(Refusal::NoCandidate);
    }
    // Any two members include one with every commit, and Patroni compares those that run.
    let runs = |member: &&Name| group.state(member).is_some_and(|it| it != MemberState::Starting);
    if elects && group.is_unverified && group.members.iter().filter(runs).count() + 1 < group.members.len() {
        return refuse(Refusal::TooFewMembers);
    }
    // Until the group has had a synchronous standby, the service app has committed alone. Its key outlasts its process.
    if elects
        && group.is_unverified
        && !group.is_strict
        && system::gate(view)?.feature_level >= data::SAFEGUARDS_FEATURE_LEVEL
    {
        let service = group.service();
        let is_elected = value.is_some_and(|it| it.meaning == Meaning::Leader(service.clone()));
        let has_replica = instances::serving(view, service)?.is_some_and(|it| !it.active.is_empty());
        if !runs(&service) || !(is_elected || has_replica) {
            return refuse(Refusal::TooFewMembers);
        }
    }
    Ok(Event::Written {
        key: key.to_owned(),
        value: value.cloned(),
    })
}

impl Command {
    /// This command for an add-on.
    pub fn on(self, id: &Id) -> crate::Command {
        crate::Command::Addons(addons::Command::Replication {
            id: id.clone(),
            command: self,
        })
    }
}
