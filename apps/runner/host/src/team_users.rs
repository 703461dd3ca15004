//! Gives each team a Unix user, temporary directories and a control group of its own.

use crate::cgroups::{Cgroups, Limits};
use crate::files::write_in_place;
use crate::user::{Mount, User, UserError};
use crate::{environment, private_tmp};
use nix::unistd::{Gid, Group, Uid, User as Entry};
use serde::{Deserialize, Serialize};
use std::fs;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};
use tokio::sync::OnceCell;

/// The prefix of the names of team users. An administrator may create accounts with such names.
const NAME_PREFIX: &str = "onward-";

/// A team other than `default`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Team {
    pub name: String,
    /// The team's position in the range of user IDs.
    pub number: u32,
    pub limits: Limits,
}

#[derive(Debug)]
pub struct TeamUsers {
    pub uids: RangeInclusive<u32>,
    /// The directory of the apps' data.
    data: PathBuf,
    /// The `apps` directory of the node.
    directory: PathBuf,
    pub cgroups: Arc<Cgroups>,
    /// Set once a team user has got a mount namespace.
    has_mounted: OnceCell<()>,
    mount_warning: Once,
}

impl TeamUsers {
    pub fn new(uids: RangeInclusive<u32>, directory: PathBuf, data: PathBuf, cgroups: Cgroups) -> Self {
        TeamUsers {
            data,
            uids,
            directory,
            cgroups: Arc::new(cgroups),
            has_mounted: OnceCell::new(),
            mount_warning: Once::new(),
        }
    }

    /// The user of a team's builds and apps. `default` is the user of the team `default`.
    pub async fn ready(&self, team: &Team, default: User) -> Result<User, UserError> {
        // A node whose apps run as its own user cannot switch users, or has chosen not to.
        let uid = if default.is_own() {
            None
        } else {
            Some(self.uid(team)?)
        };
        let (team, directory, cgroups) = (team.clone(), self.directory.clone(), Arc::clone(&self.cgroups));
        let data = self.data.clone();
        let prepare = move || {
            let (user, mounts) = match uid {
                Some(uid) => {
                    let (user, mut mounts) = create(&team.name, uid, &directory)?;
                    let programs = Vec::from_iter(std::env::split_paths(&environment::path()));
                    let kept = [&directory, &data].into_iter().chain(&programs);
                    let kept = Vec::from_iter(kept.map(PathBuf::as_path));
                    mounts.extend(private_tmp::prepare(&directory, team.number, uid, &kept)?);
                    (user, mounts)
                }
                None => (default, Vec::new()),
            };
            Ok::<_, UserError>((user, mounts, cgroups.apply(&team.name, team.limits).joins))
        };
        let (mut user, mounts, joins) = tokio::task::spawn_blocking(prepare)
            .await
            .map_err(io::Error::other)??;
        if !mounts.is_empty() {
            let listed = mounts
                .into_iter()
                .fold(user.clone(), |user, (file, target)| user.seeing(file, target));
            if self.may_mount(&listed).await {
                user = listed;
            }
        }
        Ok(user.joining(joins))
    }

    /// A failure may be temporary, so only success is remembered.
    async fn may_mount(&self, user: &User) -> bool {
        let tried = self.has_mounted.get_or_try_init(|| user.try_out()).await;
        if let Err(why) = &tried {
            self.mount_warning.call_once(|| {
                tracing::warn!(
                    why,
                    "teams share /tmp, /var/tmp and /dev/shm, and their users have no entry in /etc/passwd, which programs such as \
                     PostgreSQL require; allow user namespaces, or create an account named `onward-TEAM` for each team's user ID"
                );
            });
        }
        tried.is_ok()
    }

    fn uid(&self, team: &Team) -> Result<u32, UserError> {
        let uid = self.uids.start().checked_add(team.number);
        uid.filter(|uid| self.uids.contains(uid))
            .ok_or_else(|| UserError::RangeExhausted {
                team: team.name.clone(),
                needed: u64::from(team.number) + 1,
            })
    }
}

/// A team's user, and the files that list it in place of the machine's.
fn create(team: &str, uid: u32, directory: &Path) -> Result<(User, Vec<Mount>), UserError> {
    let account = Entry::from_uid(Uid::from_raw(uid))
        .map_err(io::Error::from)?
        .map(|entry| entry.name);
    let group = Group::from_gid(Gid::from_raw(uid))
        .map_err(io::Error::from)?
        .map(|entry| entry.name);
    if let Some(name) = account
        .iter()
        .chain(&group)
        .find(|name| !name.starts_with(NAME_PREFIX))
    {
        return Err(UserError::IdTaken {
            team: team.to_owned(),
            uid,
            name: name.clone(),
        });
    }
    let name = format!("{NAME_PREFIX}{team}");
    let user = User::of_ids(&name, uid, uid);
    user.admit(directory)?;
    let mut files = Vec::new();
    if account.is_none() {
        let lines = [
            (
                "passwd",
                "/etc/passwd",
                format!("{name}:x:{uid}:{uid}::/nonexistent:/usr/sbin/nologin"),
            ),
            ("group", "/etc/group", format!("{name}:x:{uid}:")),
        ];
        for (kind, target, line) in lines {
            let file = directory.join(format!("instances/.{kind}-{uid}"));
            let text = format!("{}\n{line}\n", fs::read_to_string(target)?.trim_end());
            write_in_place(&file, &text, &user)?;
            files.push((file, target.into()));
        }
    }
    Ok((user, files))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_failed_mount_is_tried_again() {
        let cgroups = Cgroups::new(uuid::Uuid::nil());
        let users = TeamUsers::new(1..=1, PathBuf::new(), PathBuf::new(), cgroups);
        let failing = User::own().seeing("/nonexistent".into(), "/etc/passwd");
        assert!(!users.may_mount(&failing).await);
        assert!(users.may_mount(&User::own()).await);
    }
}
