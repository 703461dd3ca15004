//! Private names: apps find each other as `NAME.internal`, and by `NAME_HOST` and `NAME_PORT` in their environment.
//!
//! Plain processes see their team's `hosts` file in the place of the machine's, in a namespace of mounts of their own. Where
//! the system allows none, the variables have the address. Containers get the names from their engine.

use crate::platform::Platform;
use crate::{Assignment, CatalogEntry};
use onward_node::name_addresses;
use onward_runner_host::files::write_in_place;
use onward_runner_host::team_users::Team;
use onward_runner_host::user::{HOSTS, User};
use onward_statemachine::deployments::apps::{Name, Spec};
use onward_statemachine::teams;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::Mutex;

/// The private names of this node.
pub(crate) struct PrivateNames {
    /// The loopback address at which all private ports are open, for processes that cannot resolve the names.
    pub(crate) address: Ipv4Addr,
    /// The directory with the `hosts` file of each team.
    instances: PathBuf,
    /// The zone of the site, whose names are not an app's.
    zone: String,
    platform: Arc<dyn Platform>,
    /// Whether the system lets a user see `hosts`, by the user's name.
    allowed: Mutex<BTreeMap<String, bool>>,
}

impl PrivateNames {
    /// `scope` tells the node from all others.
    pub(crate) fn new(instances: &Path, scope: &str, zone: &str, platform: Arc<dyn Platform>) -> Self {
        PrivateNames {
            address: name_addresses::loopback(scope),
            instances: instances.to_owned(),
            zone: zone.trim_end_matches('.').to_owned(),
            platform,
            allowed: Mutex::default(),
        }
    }

    /// The apps that a team knows, by their stored and their short names: its own, and the ones that are shared with it.
    fn known<'a>(
        &self,
        assignment: &'a Assignment,
        team: &str,
    ) -> BTreeMap<Name, (&'a Name, &'a CatalogEntry)> {
        // Pods cannot reach private ports.
        if !self.platform.isolates_apps() {
            return BTreeMap::new();
        }
        let open = || {
            assignment
                .catalog
                .iter()
                .filter(|(_, entry)| entry.is_open_to(team) && entry.private_port.is_some())
        };
        let mut known = BTreeMap::from_iter(open().map(|(app, entry)| (app.clone(), (app, entry))));
        let is_own = |app: &Name| assignment.team_name(app) == team;
        for (app, entry) in open().filter(|(app, _)| is_own(app)) {
            let short = teams::short_name(team, &app.0).map(|name| Name(name.to_owned()));
            known.extend(
                short
                    .filter(|name| !is_own(name))
                    .map(|name| (name, (app, entry))),
            );
        }
        known.retain(|app, _| name_of(app) != self.zone);
        known
    }

    /// The apps whose variables a program of the app `own` gets, with their ports.
    pub(crate) fn used_apps(&self, assignment: &Assignment, own: &Name, spec: &Spec) -> Vec<(Name, u16)> {
        let team = assignment.team_name(own);
        let mut apps = self.known(assignment, team);
        apps.retain(|app, (_, entry)| {
            let is_valid_name = !app.0.starts_with(|first: char| first.is_ascii_digit());
            // Variables override the app's own defaults, so sharing an app must not add any.
            let is_used = spec
                .uses
                .as_ref()
                .map_or(entry.team == team, |uses| uses.contains(app));
            is_valid_name && !entry.serves_addon && is_used
        });
        apps.into_iter()
            .filter_map(|(app, (_, entry))| Some((app, entry.private_port?)))
            .collect()
    }

    /// The names that the containers of a team can resolve, with their addresses.
    pub(crate) fn for_containers(&self, assignment: &Assignment, team: &str) -> Vec<(String, Ipv4Addr)> {
        let address = |entry: &CatalogEntry| match entry.private_port {
            Some(port) if !entry.serves_addon => name_addresses::for_containers(port),
            _ => name_addresses::CONTAINER_ADDONS,
        };
        let known = self.known(assignment, team).into_iter();
        known
            .map(|(name, (_, entry))| (name_of(&name), address(entry)))
            .collect()
    }

    fn hosts_file(&self, team: Option<&Team>) -> PathBuf {
        self.instances
            .join(team.map_or(".hosts".to_owned(), |team| format!(".hosts-{}", team.number)))
    }

    /// The apps on this node whose team's `hosts` file is out of date: one app for each team.
    pub(crate) fn outdated<'a>(&self, assignment: &'a Assignment) -> Vec<&'a Name> {
        let teams = BTreeMap::from_iter(assignment.apps.keys().map(|app| (assignment.team_name(app), app)));
        let is_outdated = |app: &&Name| {
            let written = fs::read_to_string(self.hosts_file(assignment.team(app)));
            written.is_ok_and(|written| written != self.hosts_text(assignment, app))
        };
        teams.into_values().filter(is_outdated).collect()
    }

    /// The machine's names, and the private names that an app may know.
    fn hosts_text(&self, assignment: &Assignment, app: &Name) -> String {
        let own = fs::read_to_string(HOSTS).unwrap_or_default();
        let address = |app: &Name, entry: &CatalogEntry| {
            if entry.serves_addon {
                name_addresses::addons_for_processes(self.address)
            } else {
                name_addresses::for_processes(self.address, app)
            }
        };
        let known = self.known(assignment, assignment.team_name(app)).into_iter();
        let lines = known.map(|(name, (app, entry))| format!("{} {}\n", address(app, entry), name_of(&name)));
        format!("{own}\n{}", lines.collect::<String>())
    }

    /// Updates the `hosts` file of an app's team, which its running processes see too.
    pub(crate) fn write(&self, assignment: &Assignment, app: &Name, user: &User) -> io::Result<PathBuf> {
        let file = self.hosts_file(assignment.team(app));
        fs::create_dir_all(&self.instances)?;
        write_in_place(&file, &self.hosts_text(assignment, app), user)?;
        Ok(file)
    }

    /// The same user, who sees the app's private names if the system allows that.
    pub(crate) async fn show_to(&self, assignment: &Assignment, app: &Name, user: User) -> User {
        if !self.platform.isolates_apps()
            || assignment
                .catalog
                .values()
                .all(|entry| entry.private_port.is_none())
        {
            return user;
        }
        let Ok(file) = self.write(assignment, app, &user) else {
            return user;
        };
        let seeing = user.clone().seeing(file, HOSTS);
        let mut allowed = self.allowed.lock().await;
        // A failure may be temporary, so it is tried again, but logged only once.
        let known = allowed.get(user.name()).copied();
        if known != Some(true) {
            let tried = seeing.try_out().await;
            if let (Err(why), None) = (&tried, known) {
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
