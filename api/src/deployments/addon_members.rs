//! The members of replicated add-ons, and their sizes and lag, which are not in the log.

use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::request::{Call, Json, Path};
use crate::wire::addons::{Addon, AddonMember, Promote, SwitchOver};
use onward_statemachine::deployments::addons::Id;
use onward_statemachine::deployments::addons::replication::{self, Event, Group, Meaning, MemberState};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data;
use onward_statemachine::{Fault, View};

endpoints! {
    tag "deployments";
    /// Make a standby of a replicated add-on its primary
    ADDON_SWITCH_OVER => switch_over, Named(Write, App), writes, body<SwitchOver>, done;
    /// Make the only remaining member of a replicated add-on its primary, and give up any commits that it lacks
    ADDON_PROMOTE => promote, Named(Write, App), writes, body<Promote>, done;
}

async fn switch_over(
    app: App,
    Path((name, kind)): Path<(String, String)>,
    call: Call,
    Json(request): Json<SwitchOver>,
) -> Answer {
    let id = Id {
        app: Name(name),
        kind,
    };
    let to = request.to.map(Name);
    let command = replication::Command::SwitchOver { to }.on(&id);
    app.propose(call, command).await?.answer()
}

async fn promote(
    app: App,
    Path((name, kind)): Path<(String, String)>,
    call: Call,
    Json(request): Json<Promote>,
) -> Answer {
    let id = Id {
        app: Name(name),
        kind,
    };
    let member = Name(request.member);
    let command = replication::Command::Promote { member }.on(&id);
    app.propose(call, command).await?.answer()
}

pub(super) fn role(view: &dyn View, group: &Group, member: &Name) -> Result<&'static str, Fault> {
    Ok(match group.state(member) {
        _ if replication::is_empty(view, group, member)? => "empty",
        Some(MemberState::Primary) if group.leader() == Some(member) => "primary",
        Some(MemberState::Streaming) if group.is_in_sync(member) => "synchronous",
        Some(MemberState::Streaming) => "standby",
        Some(MemberState::Primary | MemberState::Detached) => "detached",
        Some(MemberState::Starting) => "starting",
        None => "unknown",
    })
}

pub(super) fn members(view: &dyn View, id: &Id) -> Result<Vec<AddonMember>, Fault> {
    let row = replication::get(view, id)?.unwrap_or_default();
    let member = |name: &Name| {
        let group = row.group.as_ref().filter(|group| group.members.contains(name));
        Ok(AddonMember {
            name: name.0.clone(),
            node: data::get(view, name)?.map(|data| data.node.0),
            role: group
                .map_or(Ok("retired"), |group| role(view, group, name))?
                .to_owned(),
            lag_bytes: None,
            size_bytes: None,
        })
    };
    row.apps().map(member).collect()
}

/// The health of a replicated add-on with the reason, unless all of its members work.
pub(super) fn trouble(group: &Group) -> Option<(&'static str, String)> {
    let failed = Vec::from_iter(group.failed().map(|member| format!("`{member}`"))).join(", ");
    if group.is_whole() {
        None
    } else if !group.is_strict {
        Some(("starting", "its standbys are being cloned".to_owned()))
    } else if group.accepts_writes() {
        Some(("degraded", format!("not all members work: {failed}")))
    } else if group.is_led() {
        Some(("down", "commits wait for a synchronous standby".to_owned()))
    } else {
        Some(("down", "no member is known to be the primary".to_owned()))
    }
}

/// Asks the nodes for the sizes of a managed add-on, and the leader for its lag.
pub(super) async fn add_usage(app: &App, addon: &mut Addon) {
    let Some(service) = addon.service_app.clone().filter(|_| !addon.external) else {
        return;
    };
    let lag = async {
        let databases = app
            .dependencies
            .databases
            .as_ref()
            .filter(|_| !addon.members.is_empty())?;
        Some(databases.lag(Name(service.clone())).await)
    };
    let names = addon.members.iter().map(|member| &member.name);
    let sizes = futures::future::join_all(names.map(|name| size(app, name)));
    let (lag, sizes) = tokio::join!(lag, sizes);
    for (member, size) in addon.members.iter_mut().zip(sizes) {
        member.size_bytes = size;
        member.lag_bytes = lag
            .as_ref()
            .and_then(|lag| lag.get(&Name(member.name.clone())).copied());
    }
    let primary = addon.members.iter().find(|member| member.role == "primary");
    addon.size_bytes = match primary {
        Some(primary) => primary.size_bytes,
        None => size(app, &service).await,
    };
}

async fn size(app: &App, name: &str) -> Option<u64> {
    let name = Name(name.to_owned());
    let reader = &app.dependencies.reader;
    let (data, current) =
        reader.read(|view| Ok(data::get(view, &name)?.zip(data::directories(view, &name)?.current)))?;
    let usage = app.dependencies.apps.as_ref()?.data_usage(data.node, name).await;
    Some(usage.get(&current.id)?.bytes)
}

/// The step and the details of an event.
pub(super) fn describe(event: Event) -> (&'static str, Option<String>) {
    let list = |names: Vec<Name>| Vec::from_iter(names.into_iter().map(|name| name.0)).join(", ");
    match event {
        Event::Formed { members, .. } => ("replicating", Some(list(members))),
        Event::Dissolved { .. } => ("replication_ended", None),
        Event::Reset => ("members_reset", None),
        Event::Forgotten { member } => ("member_removed", Some(member.0)),
        Event::Promoted { member } => ("member_promoted", Some(member.0)),
        Event::FellBehind { member } => ("member_behind_archive", Some(member.0)),
        Event::Expired { key } => ("lease_expired", Some(key)),
        Event::Written { key, value } => match value.map(|value| value.meaning) {
            Some(Meaning::Leader(member)) => ("primary_elected", Some(member.0)),
            Some(Meaning::InSync(members)) => ("members_in_sync", Some(list(Vec::from_iter(members)))),
            Some(Meaning::SwitchoverRequested) => ("switchover_requested", None),
            Some(Meaning::Member(member, state)) => {
                let state = match state {
                    MemberState::Starting => "not running",
                    MemberState::Detached => "detached",
                    MemberState::Streaming => "streaming",
                    MemberState::Primary => "primary",
                };
                ("member_reported", Some(format!("{member}: {state}")))
            }
            Some(Meaning::Other | Meaning::PromotedAt(_)) => ("key_written", Some(key)),
            None => ("key_deleted", Some(key)),
        },
    }
}
