//! Converts a data directory in place after a forced activation of the standby site, before the node starts.
//!
//! The activated node keeps its state and its ID, and continues as a new cluster, much as after a restore. Its revisions skip
//! ahead, so that none of them can be mistaken for a revision of the old site. The other observers discard their
//! state. A marker file is deleted last, and an interrupted conversion is repeated.

use super::restore::{RestoreError, begin_log};
use super::restore_fixups::{Origin, Settling};
use crate::membership::markers::{Following, OwnMembership};
use crate::membership::standby::{Roles, node_ids};
use crate::node::StartError;
use crate::node::environment::Environment;
use crate::node::identity::{self, Identity};
use crate::platform::files::Files;
use crate::platform::marker_file;
use crate::platform::runtime::blocking;
use crate::types::Membership;
use onward_statemachine::mutant::{self, Mutant};
use onward_statemachine::recovery::{self, Cause};
use onward_statemachine::standby::{self, Fork};
use onward_statemachine::{Actor, Command, NodeId, Revision, system};
use std::io::{self, ErrorKind};
use std::path::Path;
use uuid::Uuid;

const ACTIVATING: &str = "activating";
/// What belongs to the former cluster, apart from the state.
const DIRECTORIES: [&str; 3] = ["log", "snap", "history"];
const FILES: [&str; 6] = [
    "watermark",
    "generation",
    "joining",
    "reserved",
    "catching-up",
    "founded",
];

/// Has a stopped node become a new cluster at its next start.
pub(crate) fn request(standing: &OwnMembership, actor: &Actor) -> io::Result<()> {
    let text = format!("cluster_id = {}\nactor = {actor}\n", Uuid::new_v4());
    standing
        .files
        .replace(&standing.dir.join(ACTIVATING), text.as_bytes())
}

/// Converts the directory if it has a marker.
pub(crate) async fn complete(dir: &Path, environment: &Environment) -> Result<(), StartError> {
    let exists = |name: &&str| environment.files.exists(&dir.join(name));
    let Some(marker) = [Following::NOTE, ACTIVATING].into_iter().find(exists) else {
        return Ok(());
    };
    let (dir, environment) = (dir.to_owned(), environment.clone());
    let converted =
        blocking(move || convert(&environment, &dir, marker).map_err(|error| error.to_string())).await;
    converted
        .map_err(|error| error.to_string())
        .flatten()
        .map_err(StartError::Activation)
}

fn convert(environment: &Environment, dir: &Path, marker: &str) -> Result<(), Box<dyn std::error::Error>> {
    let files = &*environment.files;
    let text = files.read_text(&dir.join(marker))?.unwrap_or_default();
    let corrupt = || format!("the file `{marker}` in the data directory is corrupt");
    let former = identity::read(files, dir)?.ok_or("the data directory has no identity")?;
    let cluster_id = marker_file::field(&text, "cluster_id")
        .ok_or_else(corrupt)?
        .parse()?;
    if former.cluster_id != cluster_id {
        if marker == ACTIVATING {
            let actor = Actor::new(marker_file::field(&text, "actor").ok_or_else(corrupt)?);
            activate(environment, dir, &former, cluster_id, actor)?;
        } else {
            remove_log(files, dir)?;
            ignore_missing(files.remove_dir(&dir.join("state")))?;
            Following::parse(&text)
                .ok_or_else(corrupt)?
                .begin_joining(files, dir)?;
        }
        identity::write(files, dir, &Identity { cluster_id, ..former })?;
    }
    // A node that was asked to do both follows the cluster that already exists.
    for marker in [ACTIVATING, Following::NOTE] {
        ignore_missing(files.remove_file(&dir.join(marker)))?;
        files.sync_dir(dir)?;
    }
    Ok(())
}

fn ignore_missing(removed: io::Result<()>) -> io::Result<()> {
    removed.or_else(|error| {
        if error.kind() == ErrorKind::NotFound {
            Ok(())
        } else {
            Err(error)
        }
    })
}

fn remove_log(files: &dyn Files, dir: &Path) -> io::Result<()> {
    for name in DIRECTORIES {
        ignore_missing(files.remove_dir(&dir.join(name)))?;
    }
    for name in FILES {
        ignore_missing(files.remove_file(&dir.join(name)))?;
    }
    files.sync_dir(dir)
}

fn activate(
    environment: &Environment,
    dir: &Path,
    former: &Identity,
    cluster_id: Uuid,
    actor: Actor,
) -> Result<(), Box<dyn std::error::Error>> {
    let files = &*environment.files;
    let states = dir.join("state");
    let current = files.read_text(&states.join("CURRENT"))?.unwrap_or_default();
    let disk = environment.stores.open_state(&states.join(current.trim()))?;
    let standing = disk.standing()?;
    let membership = standing.membership.membership();
    let origin = Origin {
        actor,
        reason: "the standby site was activated",
        last: standing.applied.ok_or("this node has no data")?,
        copied_at: None,
    };
    let mut settling = Settling::new(dir, &*disk, environment.clock.now(), origin, former.node)?;
    let cluster = cluster_id.to_string();
    let fork = match disk.read(|view| standby::origin(view, &cluster))? {
        Some((_, fork)) => fork,
        None => record_fork(&mut settling, membership, former, cluster)?,
    };
    settling.adapt()?;
    let stays = |id: u64| id == former.node.0 || fork.followers.contains(&NodeId(id));
    let nodes = membership.nodes().filter(|(id, _)| stays(**id));
    settling.become_member(nodes.map(|(id, node)| (*id, node.clone())).collect())?;
    disk.flush()?;
    let (last, vote) = (settling.last, settling.vote());
    drop(disk);
    remove_log(files, dir)?;
    Ok(begin_log(environment, dir, last, vote)?)
}

fn record_fork(
    settling: &mut Settling<'_>,
    membership: &Membership,
    former: &Identity,
    cluster: String,
) -> Result<Fork, RestoreError> {
    let node = former.node;
    let roles = Roles::of(membership, &settling.disk.read(standby::get)?);
    let mut followers = roles.forcible_site_of(node.0).map(node_ids).unwrap_or_default();
    followers.remove(&node);
    let others = membership.nodes().filter(|(id, _)| **id != node.0);
    if mutant::on(Mutant::ForkLacksEntries) {
        settling.last.index += 10;
    }
    let fork = Fork {
        former_cluster: former.cluster_id.to_string(),
        cluster,
        shared: Revision(settling.last.index),
        node,
        followers,
        former_members: others
            .map(|(id, member)| (NodeId(*id), member.peer.clone()))
            .collect(),
    };
    let drill = settling.disk.read(recovery::drill)?;
    let record = Command::System(system::Command::Fork { fork: fork.clone() });
    settling.skip_revisions(Cause::ForcedActivation, drill, vec![record])?;
    Ok(fork)
}
