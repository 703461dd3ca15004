//! Private names: apps find each other as `NAME.internal`, and by `NAME_HOST` and `NAME_PORT` in their environment.
//!
//! Plain processes see a `hosts` file of the node's in the place of the machine's, in a namespace of mounts of their own. Where
//! the system allows none, the variables have the address. Containers get the names from their engine.

use crate::Assignment;
use onward_runner_host::user::User;
use onward_statemachine::deployments::apps::{Name, Spec};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tokio::sync::Mutex;

/// The private names of this node.
pub(crate) struct PrivateNames {
    /// Of loopback, and another for each node: several may share a machine.
    pub(crate) address: Ipv4Addr,
    hosts: PathBuf,
    /// The zone of the site, whose names are not an app's.
    zone: String,
    /// Whether the system lets a user see `hosts`, by the user's name.
    allowed: Mutex<BTreeMap<String, bool>>,
}

impl PrivateNames {
    /// `scope` tells the node from all others.
    pub(crate) fn new(instances: &Path, scope: &str, zone: &str) -> Self {
        let digest = Sha256::digest(scope);
        PrivateNames {
            address: Ipv4Addr::new(127, digest[0] | 128, digest[1], digest[2].clamp(1, 254)),
            hosts: instances.join(".hosts"),
            zone: zone.trim_end_matches('.').to_owned(),
            allowed: Mutex::default(),
        }
    }

    /// The private ports of all apps.
    fn ports(&self, assignment: &Assignment) -> Vec<(Name, u16)> {
        let named = assignment
            .catalog
            .iter()
            .filter(|(app, _)| name_of(app) != self.zone);
        named
            .filter_map(|(app, entry)| Some((app.clone(), entry.private_port?)))
            .collect()
    }

    /// The apps whose variables a program of the app `own` gets, with their ports.
    pub(crate) fn used_apps(&self, assignment: &Assignment, own: &Name, spec: &Spec) -> Vec<(Name, u16)> {
        let mut apps = self.ports(assignment);
        apps.retain(|(app, _)| {
            let is_valid_name = !app.0.starts_with(|first: char| first.is_ascii_digit());
            is_valid_name
                && !assignment.serves_addon(app)
                && assignment.knows(own, app)
                && spec.uses.as_ref().is_none_or(|uses| uses.contains(app))
        });
        apps
    }

    /// The names that the containers of the app `own` can resolve.
    pub(crate) fn known_to(&self, assignment: &Assignment, own: &Name) -> Vec<String> {
        let apps = self.ports(assignment).into_iter();
        apps.filter(|(app, _)| assignment.knows(own, app))
            .map(|(app, _)| name_of(&app))
            .collect()
    }

    fn all(&self, assignment: &Assignment) -> Vec<String> {
        self.ports(assignment)
            .iter()
            .map(|(app, _)| name_of(app))
            .collect()
    }

    /// Shows new apps, and changes to the machine's own names, to running processes.
    pub(crate) fn refresh(&self, assignment: &Assignment) -> io::Result<()> {
        if self.hosts.exists() {
            self.write(&self.all(assignment))?;
        }
        Ok(())
    }

    /// The same user, who sees the private names if the system allows that.
    pub(crate) async fn show_to(&self, assignment: &Assignment, user: User) -> User {
        let names = self.all(assignment);
        if names.is_empty() || self.write(&names).is_err() {
            return user;
        }
        let seeing = user.seeing(self.hosts.clone());
        let mut allowed = self.allowed.lock().await;
        if !allowed.contains_key(user.name()) {
            let tried = seeing.try_out().await;
            if let Err(why) = &tried {
                tracing::info!(
                    why,
                    "apps outside containers cannot resolve NAME.internal; use the NAME_HOST environment \
                     variable to reach other apps"
                );
            }
            allowed.insert(user.name().to_owned(), tried.is_ok());
        }
        if allowed[user.name()] { seeing } else { user }
    }

    /// Writes the names of the machine and these. The file stays the same one, since processes have it mounted.
    fn write(&self, names: &[String]) -> io::Result<()> {
        let own = fs::read_to_string("/etc/hosts").unwrap_or_default();
        let lines = names.iter().map(|name| format!("{} {name}\n", self.address));
        let text = format!("{own}\n{}", lines.collect::<String>());
        if fs::read_to_string(&self.hosts).is_ok_and(|written| written == text) {
            return Ok(());
        }
        self.hosts.parent().map_or(Ok(()), fs::create_dir_all)?;
        let mut file = File::options()
            .create(true)
            .write(true)
            .truncate(false)
            .open(&self.hosts)?;
        file.set_permissions(Permissions::from_mode(0o644))?;
        file.write_all(text.as_bytes())?;
        file.set_len(text.len() as u64)
    }
}

/// The host name at which other apps reach an app.
pub fn name_of(app: &Name) -> String {
    format!("{app}.internal")
}

/// The variables that hold the host and the port of an app.
pub(crate) fn variables_of(app: &Name) -> [String; 2] {
    let stem = app.0.to_ascii_uppercase().replace('-', "_");
    [format!("{stem}_HOST"), format!("{stem}_PORT")]
}
