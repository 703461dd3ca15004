//! `/v1/invitations`: the open invitations of servers and agents, in one list.

use crate::convert::time;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Now;
use crate::server::problem::NOT_FOUND;
use crate::server::request::{Call, Fresh, Params, Path};
use crate::wire::access::{Invitation, InvitationKind, Invitations};
use onward_access::AuthorizedView;
use onward_statemachine::access::{self, Hash, Kind, Objects, OpenInvitation, Verb};
use onward_statemachine::deployments::agents;
use onward_statemachine::{Command, Fault, Millis, View};

const ID_BYTES: usize = 6;

endpoints! {
    tag "access";

    /// List the open invitations of servers and agents, without their secrets
    INVITATION_LIST => list,
        Any(Read), query<Now>, answer<Invitations>;

    /// Revoke an invitation of a server or an agent
    INVITATION_REVOKE => revoke,
        Any(Write), writes, done;
}

fn describe<T>(open: &OpenInvitation<T>, kind: InvitationKind) -> Invitation {
    Invitation {
        id: open.hash[..ID_BYTES]
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect(),
        kind,
        expires: time(open.expires),
        created_by: open.issuer.token.clone(),
        used: false,
        name: None,
        machine: None,
        replaces: None,
    }
}

/// All open invitations with the hashes of their secrets, in the order in which they expire.
pub(super) fn open(view: &dyn View, now: Millis) -> Result<Vec<(Hash, Invitation)>, Fault> {
    let mut all = Vec::new();
    for open in access::open_invitations(view, now)? {
        let invitation = Invitation {
            used: open.invitation.used_by.is_some(),
            ..describe(&open, InvitationKind::Server)
        };
        all.push((open.hash, invitation));
    }
    for open in agents::open_invitations(view, now)? {
        let invitation = Invitation {
            name: open.invitation.name.clone(),
            machine: open.invitation.machine.as_ref().map(|serial| serial.0.clone()),
            replaces: open.invitation.replaces.map(|node| node.0),
            ..describe(&open, InvitationKind::Agent)
        };
        all.push((open.hash, invitation));
    }
    all.sort_by_key(|(_, invitation)| invitation.expires.0);
    Ok(all)
}

/// The open invitations that the caller may read, or could have created.
fn visible(view: &AuthorizedView<'_>, now: Millis) -> Result<Vec<(Hash, Invitation)>, Fault> {
    let may_write = |kind| view.grants().allow(Verb::Write, kind, Objects::One(b""));
    let mut all = open(view, now)?;
    if !view.may_read(Kind::Invitation, b"") {
        all.retain(|(_, invitation)| match invitation.kind {
            InvitationKind::Server => may_write(Kind::Invitation),
            InvitationKind::Agent => may_write(Kind::Cluster),
        });
    }
    Ok(all)
}

async fn list(app: App, Params(Now { fresh }): Params<Now>) -> Answer {
    let now = app.dependencies.proposer.now();
    let found = app.read(fresh.0, |view| visible(view, now)).await?;
    found
        .map(|all| Invitations {
            items: all.into_iter().map(|(_, invitation)| invitation).collect(),
        })
        .answer()
}

async fn revoke(app: App, Path(id): Path<String>, call: Call) -> Answer {
    let now = app.dependencies.proposer.now();
    let all = app.read(Fresh::default(), |view| visible(view, now)).await?.value;
    let Some((hash, invitation)) = all.into_iter().find(|(_, invitation)| invitation.id == id) else {
        // The ID is not repeated, because it may be a secret that was pasted by mistake.
        return Err(NOT_FOUND.because("no open invitation has this ID; see `onward invitation list`"));
    };
    let command = match invitation.kind {
        InvitationKind::Server => Command::Access(access::Command::RevokeInvitation { hash }),
        InvitationKind::Agent => Command::Agents(agents::Command::Revoke { token: hash }),
    };
    app.propose(call, command).await?.answer()
}
