//! `/v1/cluster/members` and `/v1/cluster/transfer`: membership and leadership.
//!
//! The engine has its own entries for these changes, and repeating a request is harmless without a key; the command log
//! records only who asked.

mod convert;

use crate::deployments::data::stranded::LeaveData;
use crate::server::answer::{Answer, Done};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::problem::{self, FIELD_INVALID, PATH_INVALID, Problem, codes};
use crate::server::request::{Call, Json, MaybeJson, Params, Path};
use crate::wire::members::{AdmittedMember, Leader, NewMember, Transfer};
use convert::admitted_member;
use onward_node::membership::{self, Change, ChangeError, Changed};
use onward_node::{Proposal, ProposeError};
use onward_statemachine::{Command, NodeId, Reply, system};
use std::net::IpAddr;

/// The longest address that is taken: a DNS name and a port.
const ADDRESS_BYTES_MAX: usize = 260;

codes!(membership::ChangeRefusal {
    /// The node is not a member of the cluster.
    NotMember => 404 "member_not_found",
    /// The only voter cannot be removed.
    LastVoter => 409 "member_last_voter",
    /// The change would leave the cluster without a quorum.
    QuorumLost => 409 "member_quorum_lost",
    /// Another node is still joining the cluster.
    Joining => 409 "member_change_under_way",
    /// Another membership change is in progress.
    Voting => 409 "member_voters_changing",
    /// Another member uses the address.
    AddressTaken => 409 "member_address_taken",
    /// The joining node is configured with a different cluster name.
    OtherCluster => 409 "member_other_cluster",
    /// The node is still a learner and cannot become the leader.
    NotVoter => 409 "member_not_voter",
    /// No other voter is available to take over leadership.
    NoTransferTarget => 409 "member_no_heir",
    /// The node that should become the leader is not responding.
    Silent => 409 "member_silent",
    /// The leadership transfer timed out.
    NotTakenOver => 409 "member_not_taken_over",
    /// Too few of the voters after the change are up to date.
    Behind => 409 "member_behind",
    /// The cluster already has the maximum number of observers.
    TooManyObservers => 409 "member_too_many_observers",
    /// The operation does not apply to an observer.
    IsObserver => 409 "member_is_observer",
    /// The nodes in the request are not the standby site.
    NotTheStandbySite => 409 "standby_mismatch",
    /// An activation cannot be forced while the active site is reachable.
    ActiveSiteReachable => 409 "standby_active_site_reachable",
});

endpoints! {
    tag "cluster";

    /// Add a member as a learner, to be promoted to voter once it has caught up
    CLUSTER_ADD => add,
        Only(Write, Cluster), logs_who, body<NewMember>, answer<AdmittedMember>;

    /// Replace a member, removing the old one when the new one becomes a voter
    CLUSTER_REPLACE => replace,
        Only(Write, Cluster), logs_who, query<LeaveData>, body<NewMember>, answer<AdmittedMember>;

    /// Remove a member permanently
    CLUSTER_REMOVE => remove,
        Only(Write, Cluster), logs_who, query<LeaveData>, done;

    /// Transfer leadership to another voter
    CLUSTER_TRANSFER => transfer,
        Only(Write, Cluster), logs_who, body<Transfer>, answer<Leader>;
}

async fn add(app: App, call: Call, Json(body): Json<NewMember>) -> Answer {
    admit(&app, &call, body, None).await
}

async fn replace(
    app: App,
    Path(node): Path<String>,
    call: Call,
    Params(leave): Params<LeaveData>,
    Json(body): Json<NewMember>,
) -> Answer {
    let gone = node_id(&node)?;
    check_data(&app, gone, &leave).await?;
    admit(&app, &call, body, Some(gone)).await
}

async fn admit(app: &App, call: &Call, body: NewMember, replaces: Option<NodeId>) -> Answer {
    let peer_address = address(body.peer_address)?;
    let change = Change::Add {
        peer_address: peer_address.clone(),
        replaces,
    };
    let changed = make(app, call, change).await?;
    let admitted = admitted_member(changed, peer_address, replaces.map(|gone| gone.0));
    let mut admitted = admitted.expect("an addition is answered with an admission");
    if let Some(command) = join_command(app, &admitted) {
        admitted.command = command;
    }
    done(app, &admitted)
}

/// The command that starts a node where access is required: the node needs the keys of the cluster first.
fn join_command(app: &App, admitted: &AdmittedMember) -> Option<String> {
    let keys = app
        .dependencies
        .keys
        .as_ref()
        .filter(|_| app.dependencies.required.get())?;
    let status = app.dependencies.cluster.status();
    let own = status.members.iter().find(|member| member.id == status.node)?;
    let mut command = format!(
        "onward join {} --authority {} --serve",
        own.http_url,
        keys.shown().fingerprint()
    );
    let (host, _) = admitted.peer_address.rsplit_once(':')?;
    if let Ok(address) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
        command.push_str(&format!(" --address {address}"));
    }
    if let Some(gone) = admitted.replaces {
        command.push_str(&format!(" --replaces {gone}"));
    }
    Some(command)
}

/// A request about a node that is not a member gets another refusal, or repeats one that has succeeded.
async fn check_data(app: &App, node: NodeId, leave: &LeaveData) -> Result<(), Problem> {
    if app
        .dependencies
        .cluster
        .status()
        .servers()
        .any(|member| member.id == node)
    {
        leave.check(app, node).await?;
    }
    Ok(())
}

async fn remove(app: App, Path(node): Path<String>, call: Call, Params(leave): Params<LeaveData>) -> Answer {
    let id = node_id(&node)?;
    check_data(&app, id, &leave).await?;
    if !leave.is_set() {
        super::standby::check_files_remain(&app, id).await?;
    }
    make(&app, &call, Change::Remove { id }).await?;
    done(&app, &())
}

async fn transfer(app: App, call: Call, MaybeJson(body): MaybeJson<Transfer>) -> Answer {
    let change = Change::Transfer {
        to: body.to.map(NodeId),
    };
    let Changed::Leads { id } = make(&app, &call, change).await? else {
        unreachable!("internal error: the leadership transfer did not return the new leader");
    };
    done(&app, &Leader { leader: id.0 })
}

async fn make(app: &App, call: &Call, change: Change) -> Result<Changed, Problem> {
    tracing::info!(actor = %call.actor, ?change, "cluster membership change requested");
    let deadline_ms = app.dependencies.limits.deadline_ms;
    let note = Command::System(system::Command::NoteMembers {
        change: change.clone(),
    });
    let note = Proposal::new(call.actor.clone(), note);
    match app.dependencies.proposer.propose(note, deadline_ms).await {
        // Until every member knows this command, only the log line above records who asked.
        Ok(_) | Err(ProposeError::TooNew { .. }) => {}
        Err(error) => return Err(problem::not_proposed(&error)),
    }
    let changed = app.dependencies.cluster.change(change, deadline_ms).await;
    changed.map_err(|error: ChangeError| problem::not_changed(&error))
}

pub(super) fn done<T: serde::Serialize>(app: &App, value: &T) -> Answer {
    let done = Done {
        revision: app.dependencies.reader.stamp().applied,
        reply: Reply::None,
    };
    done.answer_with(value)
}

fn node_id(text: &str) -> Result<NodeId, Problem> {
    let id = text.parse().ok().filter(|id| *id > 0).map(NodeId);
    id.ok_or_else(|| PATH_INVALID.because(format!("invalid node ID `{text}`: expected a positive integer")))
}

/// An address that can be advertised to other machines.
fn address(text: String) -> Result<String, Problem> {
    let invalid = |rule: &str| {
        Err(FIELD_INVALID.because(format!(
            "peer_address: `{text}` {rule}; expected the HOST:PORT at which other members can reach the \
             node, such as 10.0.0.4:7401"
        )))
    };
    let Some((host, port)) = text.rsplit_once(':') else {
        return invalid("has no port");
    };
    if port.parse::<u16>().ok().is_none_or(|port| port == 0) {
        return invalid("has an invalid port (must be 1 to 65535)");
    }
    let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let plain = |host: &str| {
        !host.is_empty()
            && host
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_'))
    };
    let v6 = |host: &str| host.parse::<std::net::Ipv6Addr>();
    match bracketed {
        Some(host) if v6(host).is_err() => return invalid("has an invalid IPv6 address in brackets"),
        Some(host) if v6(host).is_ok_and(|host| host.is_unspecified()) => {
            return invalid("is a wildcard address");
        }
        None if !plain(host) || text.len() > ADDRESS_BYTES_MAX => {
            return invalid("has an invalid host name or address");
        }
        None if host == "0.0.0.0" => return invalid("is a wildcard address"),
        _ => {}
    }
    Ok(text)
}
