//! Limits the CPU, memory and processes of each team with a control group below the node's own (cgroups(7), v1 and v2).

use nix::unistd::Uid;
use procfs::process::Process;
use rustix::fs::getxattr;
use serde::{Deserialize, Serialize};
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// The v2 group for the node's own processes. A group whose children have limits cannot contain processes.
const OWN_GROUP: &str = "node";
const CPU_PERIOD_US: u64 = 100_000;
/// The kernel's smallest CPU quota.
const CPU_QUOTA_US_MIN: u64 = 1000;
/// The kernel's largest process limit.
const PIDS_MAX: u64 = 1 << 22;

/// The limits of one team on one machine.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    pub cpu_milli: Option<u64>,
    pub memory_mib: Option<u64>,
    /// Threads count too.
    pub processes: Option<u64>,
}

/// How often the kernel has enforced a group's limits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Violations {
    pub killed_for_memory: u64,
    pub refused_forks: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Controller {
    Cpu,
    Memory,
    Pids,
}

impl Controller {
    const ALL: [Controller; 3] = [Controller::Cpu, Controller::Memory, Controller::Pids];

    fn name(self) -> &'static str {
        match self {
            Controller::Cpu => "cpu",
            Controller::Memory => "memory",
            Controller::Pids => "pids",
        }
    }

    fn limit(self, limits: Limits) -> Option<u64> {
        match self {
            Controller::Cpu => limits
                .cpu_milli
                .map(|milli| (milli.saturating_mul(CPU_PERIOD_US) / 1000).max(CPU_QUOTA_US_MIN)),
            Controller::Memory => limits.memory_mib.map(|mib| mib.saturating_mul(1 << 20)),
            Controller::Pids => limits.processes.map(|count| count.min(PIDS_MAX)),
        }
    }

    /// The file with the limit, and the text that removes the limit.
    fn file(self, is_v2: bool) -> (&'static str, &'static str) {
        match (self, is_v2) {
            (Controller::Cpu, true) => ("cpu.max", "max"),
            (Controller::Cpu, false) => ("cpu.cfs_quota_us", "-1"),
            (Controller::Memory, true) => ("memory.max", "max"),
            (Controller::Memory, false) => ("memory.limit_in_bytes", "-1"),
            (Controller::Pids, _) => ("pids.max", "max"),
        }
    }
}

/// The directory in which a controller's groups are created.
#[derive(Debug)]
struct Parent {
    controller: Controller,
    directory: PathBuf,
    is_v2: bool,
}

/// The control groups of one cluster's teams.
#[derive(Debug)]
pub struct Cgroups {
    prefix: String,
    /// Found at the first use, so that a node without teams never touches its control group.
    parents: OnceLock<Vec<Result<Parent, (Controller, String)>>>,
}

/// The result of [`Cgroups::apply`].
#[derive(Debug, Default)]
pub struct Applied {
    /// The files to which a process writes its ID to join the team's groups.
    pub joins: Vec<PathBuf>,
    /// Why a limit is not in force.
    pub error: Option<String>,
}

impl Cgroups {
    pub fn new(cluster: uuid::Uuid) -> Self {
        Cgroups {
            prefix: format!("onward-{:08x}-", cluster.as_fields().0),
            parents: OnceLock::new(),
        }
    }

    /// Creates a team's groups if necessary, and sets their limits.
    pub fn apply(&self, team: &str, limits: Limits) -> Applied {
        let parents =
            self.parents.get_or_init(|| {
                Vec::from_iter(Controller::ALL.map(|controller| {
                    find_parent(controller).map_err(|error| (controller, error.to_string()))
                }))
            });
        let mut applied = Applied::default();
        for parent in parents {
            let (controller, result) = match parent {
                Ok(parent) => {
                    let group = self.group(parent, team);
                    let result = configure(parent, &group, limits)
                        .map_err(|error| format!("{}: {error}", group.display()));
                    let join = group.join("cgroup.procs");
                    if join.exists() && !applied.joins.contains(&join) {
                        applied.joins.push(join);
                    }
                    (parent.controller, result)
                }
                Err((controller, error)) => (*controller, Err(error.clone())),
            };
            if let (Err(error), Some(_)) = (result, controller.limit(limits)) {
                applied
                    .error
                    .get_or_insert(format!("cannot set the `{}` limit: {error}", controller.name()));
            }
        }
        applied
    }

    pub fn violations(&self, team: &str) -> Violations {
        let mut violations = Violations::default();
        for parent in self.known_parents() {
            let count = |file: &str, key: &str| {
                let text = fs::read_to_string(self.group(parent, team).join(file)).unwrap_or_default();
                text.lines()
                    .find_map(|line| line.strip_prefix(key)?.parse().ok())
                    .unwrap_or(0)
            };
            match parent.controller {
                Controller::Cpu => {}
                Controller::Memory if parent.is_v2 => {
                    violations.killed_for_memory = count("memory.events", "oom_kill ");
                }
                Controller::Memory => violations.killed_for_memory = count("memory.oom_control", "oom_kill "),
                Controller::Pids => violations.refused_forks = count("pids.events", "max "),
            }
        }
        violations
    }

    /// Removes a team's groups, unless they still have processes.
    pub fn remove(&self, team: &str) {
        for parent in self.known_parents() {
            let _ = fs::remove_dir(self.group(parent, team));
        }
    }

    fn known_parents(&self) -> impl Iterator<Item = &Parent> {
        self.parents.get().into_iter().flatten().flatten()
    }

    fn group(&self, parent: &Parent, team: &str) -> PathBuf {
        parent.directory.join(format!("{}{team}", self.prefix))
    }
}

fn configure(parent: &Parent, group: &Path, limits: Limits) -> io::Result<()> {
    fs::create_dir_all(group)?;
    // Language runtimes read their limits to size heaps and thread pools.
    fs::set_permissions(group, Permissions::from_mode(0o755))?;
    let (file, unlimited) = parent.controller.file(parent.is_v2);
    let limit = parent.controller.limit(limits);
    fs::write(
        group.join(file),
        limit.map_or(unlimited.to_owned(), |limit| limit.to_string()),
    )?;
    if parent.controller == Controller::Memory && limit.is_some() {
        // Swapping would get around the limit. The file is missing if the kernel has no swap accounting.
        let file = if parent.is_v2 {
            "memory.swap.max"
        } else {
            "memory.swappiness"
        };
        let _ = fs::write(group.join(file), "0");
    }
    Ok(())
}

fn find_parent(controller: Controller) -> io::Result<Parent> {
    let name = controller.name();
    let me = Process::myself().map_err(io::Error::other)?;
    let groups = me.cgroups().map_err(io::Error::other)?.0;
    let v1 = groups
        .iter()
        .find(|group| group.controllers.iter().any(|it| it == name));
    let is_v2 = v1.is_none();
    let own = v1.or(groups.iter().find(|group| group.hierarchy == 0));
    let mut mounts = me.mountinfo().map_err(io::Error::other)?.into_iter();
    let found = mounts.find_map(|mount| {
        let has_controller = if is_v2 {
            mount.fs_type == "cgroup2"
        } else {
            mount.fs_type == "cgroup" && mount.super_options.contains_key(name)
        };
        let below = Path::new(&own?.pathname).strip_prefix(&mount.root).ok()?;
        has_controller.then(|| (mount.mount_point.join(below), mount.mount_point.clone()))
    });
    let (mut directory, root) =
        found.ok_or_else(|| io::Error::other("the cgroup file system is not mounted"))?;
    if is_v2 {
        if directory.ends_with(OWN_GROUP) {
            directory.pop();
        }
        enable(&directory, &root, name)?;
    }
    Ok(Parent {
        controller,
        directory,
        is_v2,
    })
}

/// Makes a v2 controller available to the children of a group.
fn enable(group: &Path, root: &Path, controller: &str) -> io::Result<()> {
    let is_delegated = ["user.delegate", "trusted.delegate"]
        .iter()
        .any(|name| getxattr(group, *name, &mut [0; 8]).is_ok());
    // Before version 251, systemd shows delegation to an unprivileged service only by giving it the group.
    let own = Uid::effective();
    let is_delegated = is_delegated || (!own.is_root() && fs::metadata(group)?.uid() == own.as_raw());
    let available = fs::read_to_string(group.join("cgroup.controllers"))?;
    // systemd can no longer start processes in a group that has been divided without its consent.
    if !(is_delegated || group == root) || !available.split_whitespace().any(|name| name == controller) {
        return Err(io::Error::other(format!(
            "the controller is not delegated to {}; run Onward from a systemd unit with `Delegate=yes`",
            group.display()
        )));
    }
    // Only the machine's root group has no type, and it may keep its processes.
    if !group.join("cgroup.type").exists() {
        return fs::write(group.join("cgroup.subtree_control"), format!("+{controller}"));
    }
    let own = group.join(OWN_GROUP);
    fs::create_dir_all(&own)?;
    fs::set_permissions(&own, Permissions::from_mode(0o755))?;
    let mut attempts = 10;
    loop {
        for pid in fs::read_to_string(group.join("cgroup.procs"))?.lines() {
            // The process may have exited.
            let _ = fs::write(own.join("cgroup.procs"), pid);
        }
        match fs::write(group.join("cgroup.subtree_control"), format!("+{controller}")) {
            // A process has forked before it was moved.
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy && attempts > 0 => attempts -= 1,
            result => return result,
        }
    }
}
