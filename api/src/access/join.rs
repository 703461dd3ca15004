//! `/v1/cluster/invitations`, `/v1/cluster/join`: how a new server is given the keys of the cluster.

use super::convert::hash;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::problem::{NO_KEYS, Problem, refused};
use crate::server::request::{Call, Json, Peer};
use crate::wire::access::{Invite, Invited, Join, Joined};
use axum::Extension;
use onward_access::{Keys, Step};
use onward_node::Member;
use onward_statemachine::access::Command;
use onward_statemachine::apply::rehearse;
use onward_statemachine::{Command as AnyCommand, Stop, system};

endpoints! {
    tag "cluster";

    /// Create a server invitation from the hash of its secret
    CLUSTER_INVITE => invite,
        Only(Write, Invitation), writes, body<Invite>, answer<Invited>;

    /// Exchange an invitation secret for the cluster keys
    CLUSTER_JOIN => join,
        Anybody, writes, body<Join>, answer<Joined>;
}

/// The keys for a new server, and the member that hands them out.
fn own(app: &App) -> Result<(Keys, Member), Problem> {
    let keys = app.dependencies.keys.clone().ok_or_else(|| {
        NO_KEYS.because(
            "this is an open cluster, so no invitation is needed; join it with `onward serve --join`",
        )
    })?;
    if keys.step() != Step::Settled {
        return Err(NO_KEYS.because("the cluster keys are being renewed; retry in a few seconds"));
    }
    let status = app.dependencies.cluster.status();
    let own = status.own().cloned();
    let own = own.ok_or_else(|| NO_KEYS.because("this server is not a member of the cluster yet"))?;
    Ok((keys.shown(), own))
}

async fn invite(app: App, call: Call, Json(invite): Json<Invite>) -> Answer {
    let (keys, own) = own(&app)?;
    let command = Command::Invite {
        hash: hash("hash", &invite.hash)?,
        valid_ms: invite.valid_ms,
    };
    let done = app.propose(call, AnyCommand::Access(command)).await?;
    done.answer_with(&Invited {
        url: own.http_url.replacen("http://", "https://", 1),
        authority: keys.fingerprint(),
    })
}

async fn join(app: App, peer: Option<Extension<Peer>>, call: Call, Json(join): Json<Join>) -> Answer {
    let (keys, own) = own(&app)?;
    let command = AnyCommand::Access(Command::UseInvitation {
        hash: onward_access::hash(&join.secret),
        by: join.id,
    });
    let now = app.dependencies.proposer.now();
    // An unknown caller with a wrong secret writes nothing to the log.
    let refusal = app.look_up(|view| {
        let revision = system::clock(view)?.revision;
        Ok(match rehearse(view, now, &call.actor, &command) {
            Err(Stop::Refuse(refusal)) => Err((revision, refusal)),
            _ => Ok(()),
        })
    });
    if let Err((revision, refusal)) = refusal.await? {
        app.metrics.refused_sign_ins.add(peer.as_deref()).await;
        return Err(refused(revision, &refusal));
    }
    // The secret of the invitation authorizes the command.
    let app = app.trusted();
    let done = app.propose(call, command).await?;
    done.answer_with(&Joined {
        cluster: app.dependencies.cluster_name.clone(),
        peer_address: own.peer_address,
        keys: keys.to_text(),
    })
}
