//! Discards the entries of the trash that have expired or fill a disk, and destroys the discarded ones.

use crate::addons::{Operations, delete_copy};
use crate::archives::release_backups;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::deployments::trash::{self, Entry, Id, Part, Reason, Subject};
use onward_statemachine::deployments::{apps, data, nodes};
use onward_statemachine::{Command, Fault, Outcome, View};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long a disk gets to show the space that an entry has freed, and how long a failed destruction waits.
const PAUSE: Duration = Duration::from_secs(15);

pub(crate) struct TrashCleanup(pub(crate) Arc<Operations>);

impl Applier for TrashCleanup {
    const NAME: &'static str = "trash";
    const ACTOR: &'static str = crate::ACTOR;
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Outside;
    const INTERVAL: Duration = Duration::from_secs(2);
    const PROPOSE_DEADLINE: Duration = crate::PROPOSE_DEADLINE;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let mut due = Vec::new();
        for (id, entry) in pass.read(trash::all) {
            if entry.discarded.is_none() && pass.read(|view| trash::expires_at(view, &entry)) <= pass.now() {
                due.push((id, Reason::Expired));
            }
        }
        let mut must_pause = false;
        if due.is_empty() {
            let is_store_full = pass
                .status
                .servers()
                .any(|it| it.disk.is_some_and(|disk| disk.nearly_full));
            let victim = victim(&pass.read(|view| users_of_full_disks(view, is_store_full)));
            due.extend(victim.map(|id| (id, Reason::DiskFull)));
            must_pause = victim.is_some();
        }
        for (id, reason) in due {
            let discard = trash::Command::Discard {
                id,
                app: None,
                reason,
                abandon: false,
            };
            pass.propose(Command::Trash(discard)).await?;
        }
        for (id, entry) in pass.read(trash::all) {
            if entry.discarded.is_some()
                && entry.is_complete
                && let Err(error) = self.destroy(pass, id, &entry).await
            {
                pass.failed(format!("cannot destroy trash entry {id} (will retry): {error}"));
                must_pause = true;
            }
        }
        Ok(Next::new("waiting").after(if must_pause { PAUSE } else { Self::INTERVAL }))
    }
}

impl TrashCleanup {
    async fn destroy(&self, pass: &Pass, id: Id, entry: &Entry) -> Result<(), PassError> {
        let parts = pass.read(|view| trash::parts(view, id));
        let mut commands = vec![Command::Trash(trash::Command::Destroy { id })];
        for part in &parts {
            match (part, &entry.subject) {
                (Part::Addon(row, options), Subject::Addon(addon)) if !parts.contains(&Part::Abandoned) => {
                    let dropped = self.0.drop_database(pass, addon, row, options).await;
                    dropped.map_err(|error| {
                        format!("{error}; if the server is permanently unavailable, run `onward trash empty {id} --abandon`")
                    })?;
                }
                (Part::Directories { app, .. }, Subject::Addon(_))
                    if pass.read(|view| lacks_identity(view, app)) =>
                {
                    if let Err(error) = self.0.delete_data(pass, app.clone()).await {
                        tracing::warn!(%app, %error, "cannot delete the data directory of a removed add-on");
                    }
                    commands.push(Command::AppData(data::Command::GiveUp { app: app.clone() }));
                }
                _ => {}
            }
        }
        let directories = pass.read(|view| trash::directories(view, entry, &parts));
        commands.extend(directories.iter().map(|(app, copy)| delete_copy(pass, app, copy)));
        if let Outcome::Refused { refusal, .. } = pass.propose(Command::Batch(commands)).await? {
            return Err(refusal.into());
        }
        for part in &parts {
            if let Part::Backups(app, _) = part {
                release_backups(pass, app).await?;
            }
        }
        Ok(())
    }
}

/// Whether a deleted app has data that no order can name, as on Kubernetes and on agents of earlier releases.
fn lacks_identity(view: &dyn View, app: &apps::Name) -> Result<bool, Fault> {
    Ok(apps::get(view, app)?.is_none()
        && data::get(view, app)?.is_some()
        && data::directories(view, app)?.current.is_none())
}

/// An entry that occupies space on a full disk.
struct User {
    id: Id,
    team: String,
    bytes: u64,
}

/// Oldest first.
fn users_of_full_disks(view: &dyn View, is_store_full: bool) -> Result<Vec<User>, Fault> {
    let full = nodes::full(view)?;
    let mut users = Vec::new();
    if full.is_empty() && !is_store_full {
        return Ok(users);
    }
    for (id, entry) in trash::all(view)? {
        if entry.discarded.is_some() || !entry.is_complete {
            continue;
        }
        let parts = trash::parts(view, id)?;
        let mut bytes = if is_store_full {
            trash::stored_bytes(view, &parts)?
        } else {
            0
        };
        for (_, copy) in trash::directories(view, &entry, &parts)? {
            if full.contains(&copy.node) {
                bytes += copy.observed.usage.map_or(0, |it| it.bytes).max(1);
            }
        }
        if bytes > 0 {
            let team = entry.team;
            users.push(User { id, team, bytes });
        }
    }
    Ok(users)
}

/// The oldest entry of the team that occupies the most.
fn victim(users: &[User]) -> Option<Id> {
    let mut teams = BTreeMap::new();
    for user in users {
        teams.entry(&user.team).or_insert((0, user.id)).0 += user.bytes;
    }
    teams
        .into_values()
        .max_by_key(|(bytes, _)| *bytes)
        .map(|(_, oldest)| oldest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_team_loses_its_oldest_entry() {
        let user = |id, team: &str, bytes| User {
            id: Id(id),
            team: team.to_owned(),
            bytes,
        };
        let users = [user(1, "red", 50), user(2, "blue", 20), user(3, "blue", 40)];
        assert_eq!(victim(&users), Some(Id(2)));
        assert_eq!(victim(&[]), None);
    }
}
