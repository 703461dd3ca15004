//! `onward cluster add`, `replace`, `remove` and `transfer`: the members of the cluster, and its leader.

use super::status::{MemberDetail, as_leader_sees, step};
use super::{invite, keys};
use crate::deployments::node::data::{DataOptions, stranded};
use crate::shell::{Failure, Result, Session, count, duration};
use clap::Args;
use onward_api_client::client::Error;
use onward_api_client::wire::Stamped;
use onward_api_client::wire::cluster::{Member, Status};
use onward_api_client::wire::members::{AdmittedMember, UnderWay};
use std::time::{Duration, Instant};

/// Arguments of `cluster add`.
#[derive(Debug, Args)]
pub struct Add {
    /// The new node's peer address: its `peer.advertise` setting, or `peer.listen` if that is not set
    #[arg(value_name = "HOST:PORT")]
    peer_address: String,
    #[command(flatten)]
    wait: Wait,
}

/// Arguments of `cluster replace`.
#[derive(Debug, Args)]
pub struct Replace {
    /// The ID of the member to remove
    #[arg(value_name = "ID")]
    node: u64,
    /// The new node's peer address. Defaults to the old node's address
    #[arg(value_name = "HOST:PORT")]
    peer_address: Option<String>,
    /// Rotate the cluster's keys first; use this if the old node's disk was stolen or compromised
    #[arg(long)]
    stolen: bool,
    #[command(flatten)]
    data: DataOptions,
    #[command(flatten)]
    wait: Wait,
}

/// Arguments of `cluster remove`.
#[derive(Debug, Args)]
pub struct Remove {
    /// The ID of the member to remove
    #[arg(value_name = "ID")]
    node: u64,
    #[command(flatten)]
    data: DataOptions,
    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,
}

/// Arguments of `cluster transfer`.
#[derive(Debug, Args)]
pub struct Transfer {
    /// The ID of the voter that should become leader. Defaults to the most up-to-date voter
    #[arg(long, value_name = "ID")]
    to: Option<u64>,
}

/// Whether to follow a node on its way.
#[derive(Debug, Args)]
pub struct Wait {
    /// Exit as soon as the node is added, without waiting for it to become a voter
    #[arg(long)]
    no_wait: bool,
    /// How long to wait for the node to become a voter; after this timeout it keeps catching up in the background
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = duration)]
    wait: Duration,
}

/// Admits a node and follows its progress until it is a voter.
pub(crate) async fn add(session: &mut Session<'_>, arguments: Add) -> Result {
    let admitted = session.client.cluster_add(&arguments.peer_address).await?;
    let admitted = with_invitation(session, admitted).await;
    follow(session, admitted, &arguments.wait, false).await
}

/// Admits a node to replace a member, and follows its progress until it is a voter.
pub(crate) async fn replace(session: &mut Session<'_>, arguments: Replace) -> Result {
    let Replace {
        node,
        peer_address,
        stolen,
        mut data,
        wait,
    } = arguments;
    let peer_address = match peer_address {
        Some(peer_address) => peer_address,
        None => address_of(session, node).await?,
    };
    // Nothing may delay the new keys, and the data of a stolen disk cannot be moved.
    data.leave_data |= stolen;
    data.prepare(session, node, &format!("replace node {node}"), true)
        .await?;
    if stolen {
        keys::rotate_without(session, node).await?;
    }
    // Servers of earlier releases reject the parameter.
    let leaves_data = data.leave_data
        && !stranded(&session.client, node)
            .await
            .is_ok_and(|apps| apps.is_empty());
    let admitted = if leaves_data {
        session
            .client
            .cluster_replace_leaving_data(node, &peer_address)
            .await?
    } else {
        session.client.cluster_replace(node, &peer_address).await?
    };
    let admitted = with_invitation(session, admitted).await;
    follow(session, admitted, &wait, leaves_data).await
}

async fn address_of(session: &mut Session<'_>, node: u64) -> Result<String> {
    let members = session.client.cluster().await?.value.members;
    let member = members.into_iter().find(|member| member.id == node);
    let missing = || {
        Failure::Refused(format!(
            "node {node} is not a member of the cluster; run `onward cluster status` to list members"
        ))
    };
    Ok(member.ok_or_else(missing)?.peer_address)
}

/// If the new server needs the cluster's keys, adds an invitation for them to its join command.
async fn with_invitation(
    session: &mut Session<'_>,
    mut admitted: Stamped<AdmittedMember>,
) -> Stamped<AdmittedMember> {
    let command = &mut admitted.value.command;
    // Scripts create their own invitations.
    if session.output.structured() || !command.starts_with("onward join") {
        return admitted;
    }
    match invite::secret(&session.client, INVITATION_VALID).await {
        // With `--serve`, the server would run as root and outside the packaged unit.
        Ok(secret) => {
            let join = command.replace(" --serve", "");
            *command = format!("echo {secret} | sudo {join}\n  sudo systemctl enable --now onward");
        }
        // A token that may change members need not be allowed to hand out keys.
        Err(error) => session.output.message(&format!(
            "the new server needs an invitation secret, but your token could not create one ({error}); ask \
             an administrator to run `onward cluster invite`\n"
        )),
    }
    admitted
}

/// Removes a member.
pub(crate) async fn remove(session: &mut Session<'_>, arguments: Remove) -> Result {
    let Remove { node, data, yes } = arguments;
    let action = format!("permanently remove node {node} from the cluster");
    data.prepare(session, node, &action, yes).await?;
    let done = if data.leave_data {
        session.client.cluster_remove_leaving_data(node).await?
    } else {
        session.client.cluster_remove(node).await?
    };
    let left = session.client.cluster().await.ok();
    session.output.done(&done, |_| {
        let left = left.map(|status| format!("; the cluster has {}", voters(&status.value)));
        format!(
            "removed node {node}, which will shut down automatically{}",
            left.unwrap_or_default()
        )
    })
}

/// Makes another voter the leader.
pub(crate) async fn transfer(session: &mut Session<'_>, arguments: Transfer) -> Result {
    let began = Instant::now();
    let leader = session.client.cluster_transfer(arguments.to).await?;
    let took = began.elapsed().as_millis();
    session.output.done(&leader, |leader| {
        format!("node {} is now the leader (took {took} ms)", leader.value.leader)
    })
}

/// How long the invitation of an admitted server is valid.
const INVITATION_VALID: Duration = Duration::from_secs(60 * 60);

/// The interval between polls of a joining node.
const LOOK_EVERY: Duration = Duration::from_millis(300);

/// Prints how to start a node, and follows it until it is a voter: a line for each step, and progress on a terminal.
async fn follow(
    session: &mut Session<'_>,
    admitted: Stamped<AdmittedMember>,
    wait: &Wait,
    leaves_data: bool,
) -> Result {
    let AdmittedMember {
        peer_address,
        command,
        node,
        ..
    } = &admitted.value;
    if wait.no_wait {
        return session.output.show(&admitted, |admitted| {
            let AdmittedMember { node, command, .. } = &admitted.value;
            format!(
                "added node {node}; it becomes a voter after it catches up. Start it with:\n\n  {command}\n"
            )
        });
    }
    session.output.message(&format!(
        "added node {node}; it becomes a voter after it catches up. If it is not running yet, start it \
         with:\n\n  {command}\n"
    ));
    let began = Instant::now();
    let mut told = String::new();
    let mut unreached = None;
    loop {
        match look(session, &mut unreached).await {
            Ok(status) if status.revision < admitted.revision => {}
            Ok(status) => match arrival(&status.value, &admitted.value) {
                Arrival::Votes(id) => return arrived(session, &admitted, &status.value, id),
                Arrival::Gone => {
                    clear(session);
                    let why = format!("the node at {peer_address} was removed before it became a voter");
                    return Err(Failure::Refused(why));
                }
                Arrival::UnderWay(step, far) => {
                    if step != told {
                        clear(session);
                        session.output.message(&format!("  {step}"));
                        told = step;
                    }
                    draw(session, &far, began.elapsed());
                }
                // The node was started without naming the member that it replaces.
                Arrival::Beside(gone) => {
                    let removed = match session.client.cluster_remove(gone).await {
                        Err(Error::Refused(problem)) if problem.code == "node_has_data" && leaves_data => {
                            session.client.cluster_remove_leaving_data(gone).await
                        }
                        removed => removed,
                    };
                    if let Err(error @ Error::Refused(_)) = removed {
                        return Err(error.into());
                    }
                }
            },
            // The node continues to catch up without this command.
            Err(Failure::Unreachable(why)) => draw(session, &why, began.elapsed()),
            Err(failure) => return Err(failure),
        }
        if began.elapsed() > wait.wait {
            clear(session);
            let waited = wait.wait.as_secs();
            return Err(Failure::Unknown(format!(
                "timed out after {waited} s waiting for the node at {peer_address} to become a voter; the \
                 join continues in the background. Check it with `onward cluster status`, or cancel it \
                 with `onward cluster remove {node}`"
            )));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// The leader's view of the cluster, whichever node answers; an unreachable leader is reported once.
async fn look(session: &mut Session<'_>, unreached: &mut Option<String>) -> Result<Stamped<Status>> {
    let asked = session.client.cluster().await?;
    let (status, why) = as_leader_sees(&session.client, asked, MemberDetail::No).await;
    if let Some(why) = why
        && unreached.is_none()
    {
        clear(session);
        session.output.message(&format!("  {why}"));
        *unreached = Some(why);
    }
    Ok(status)
}

/// The progress of a joining node.
enum Arrival {
    /// A voter, with this id.
    Votes(u64),
    /// Not a member.
    Gone,
    /// Still joining: the step, and the progress within it.
    UnderWay(String, String),
    /// A voter, but the member that it replaces is still a voter too.
    Beside(u64),
}

fn arrival(status: &Status, admitted: &AdmittedMember) -> Arrival {
    let of_old = |id: u64| Some(id) == admitted.replaces;
    let here = |member: &&Member| member.peer_address == admitted.peer_address && !of_old(member.id);
    // A node that lost its data meanwhile has come back under another id.
    let Some(member) = status.members.iter().find(here) else {
        return Arrival::Gone;
    };
    let old_is_gone = !status.members.iter().any(|member| of_old(member.id));
    let own = status.under_way.as_ref().filter(|under_way| match under_way {
        UnderWay::Awaited { node } | UnderWay::Snapshot { node, .. } | UnderWay::CatchingUp { node, .. } => {
            *node == member.id
        }
        UnderWay::Voting { from, .. } => !from.contains(&member.id) || !old_is_gone,
    });
    match own {
        Some(under_way) => {
            let (step, far) = step(under_way);
            Arrival::UnderWay(step, far)
        }
        None if member.voter => match admitted.replaces.filter(|_| !old_is_gone) {
            None => Arrival::Votes(member.id),
            Some(gone) => Arrival::Beside(gone),
        },
        None => Arrival::UnderWay("waiting for the node to become a voter".to_owned(), String::new()),
    }
}

fn arrived(
    session: &mut Session<'_>,
    admitted: &Stamped<AdmittedMember>,
    status: &Status,
    id: u64,
) -> Result {
    clear(session);
    let mut arrived = admitted.clone();
    arrived.value.node = id;
    let place = admitted
        .value
        .replaces
        .map(|gone| format!(", replacing node {gone}"));
    session.output.done(&arrived, |_| {
        format!(
            "node {id} is now a voter{}; the cluster has {}",
            place.unwrap_or_default(),
            voters(status)
        )
    })
}

/// The number of voters, and how many of them may fail.
fn voters(status: &Status) -> String {
    let voters = status.members.iter().filter(|member| member.voter).count() as u64;
    let spare = voters.saturating_sub(1) / 2;
    let spared = match spare {
        0 => "cannot tolerate any failures".to_owned(),
        spare => format!("can tolerate {}", count(spare, "failure")),
    };
    format!("{} and {spared}", count(voters, "voter"))
}

fn draw(session: &mut Session<'_>, far: &str, elapsed: Duration) {
    if session.output.animated() {
        let elapsed = elapsed.as_secs();
        session.output.redraw(&format!("  {far} ({elapsed} s)"));
    }
}

fn clear(session: &mut Session<'_>) {
    if session.output.animated() {
        session.output.redraw("");
    }
}
