//! The user that builds and apps run as. Where the cluster requires access it is another than the server's own, which could
//! read the cluster's keys.
//!
//! The server hands over the trees that they work in, and reads there what they may change meanwhile: so it follows no links.

use crate::limits::check_depth;
use crate::permissions::close_to_others;
use crate::{environment, permissions};
use nix::dir::Dir;
use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag};
use nix::sys::stat::Mode;
use nix::unistd::{Gid, Uid, User as Entry, fchown, fchownat};
use onward_access::Keys;
use onward_node::permissions::change_mode;
use std::ffi::CString;
use std::fmt;
use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

/// The users for apps where access is required and no user is set: the first that exists. Packages create the first
/// one.
const DEFAULTS: [&str; 2] = ["onward-apps", "nobody"];
/// The capability to listen on ports below 1024, which apps keep where the server has it.
const NET_BIND_SERVICE: u64 = 1 << 10;
/// Mounts each file, or a new [`TMPFS`], over the path that follows it, and runs the command after `--`.
const MOUNT: &str = r#"while [ "$1" != -- ]; do
    case $1 in tmpfs) how='-t tmpfs -o nosuid,nodev' ;; *) how=--rbind ;; esac
    PATH=/usr/bin:/bin mount -n $how "$1" "$2" || exit; shift 2
done; shift; exec "$@""#;
pub(crate) const TMPFS: &str = "tmpfs";
/// Joins the control group of each `cgroup.procs` file, and runs the command after `--`.
const JOIN: &str = r#"while [ "$1" != -- ]; do echo 0 >"$1" || exit; shift; done; shift; exec "$@""#;
pub const HOSTS: &str = "/etc/hosts";

/// A file or a directory, and the path at which a program sees it.
pub(crate) type Mount = (PathBuf, PathBuf);

/// Why builds and apps cannot run.
#[derive(Debug, thiserror::Error)]
pub enum UserError {
    #[error("cannot run apps as `{0}`: no such user; create the user, or set `user` in `[apps]`")]
    Unknown(String),
    #[error(
        "cannot run apps as `{user}`: this server is not permitted to switch users ({reason}); start it as \
         root or with the packaged systemd unit, or set `user` in `[apps]` to the server's own user (which \
         lets apps read the cluster's keys)"
    )]
    NotSwitched { user: String, reason: String },
    #[error("the app user `{user}` cannot access {}; run `chmod o+x` on its parent directories", .folder.display())]
    Shut { user: String, folder: PathBuf },
    #[error(
        "cannot run the apps of team `{team}`: its user ID {uid} belongs to `{name}`; set `apps.team_uids` to an unused range"
    )]
    IdTaken { team: String, uid: u32, name: String },
    #[error(
        "cannot run the apps of team `{team}`: `apps.team_uids` is too small; it needs at least {needed} user IDs"
    )]
    RangeExhausted { team: String, needed: u64 },
    #[error("cannot look up the app user: {0}")]
    Io(#[from] io::Error),
}

/// A user to run programs as.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    name: String,
    uid: Uid,
    gid: Gid,
    /// Whether the machine's user database determines its groups.
    has_account: bool,
    /// The files that its programs see in place of the machine's.
    mounts: Vec<Mount>,
    /// The `cgroup.procs` files of its control groups.
    cgroups: Vec<PathBuf>,
}

impl User {
    /// The user that this process runs as.
    pub fn own() -> User {
        let uid = Uid::effective();
        let entry = Entry::from_uid(uid).ok().flatten();
        User {
            name: entry.map_or_else(|| uid.to_string(), |entry| entry.name),
            uid,
            gid: Gid::effective(),
            mounts: Vec::new(),
            cgroups: Vec::new(),
            has_account: true,
        }
    }

    /// A user by ids, which this machine may not know, as with the users of images.
    pub fn of_ids(name: &str, uid: u32, gid: u32) -> User {
        User {
            name: name.to_owned(),
            uid: Uid::from_raw(uid),
            gid: Gid::from_raw(gid),
            mounts: Vec::new(),
            cgroups: Vec::new(),
            has_account: false,
        }
    }

    /// The user that is set; else the server's own, or another one where they have to be `apart`.
    fn choose(set: Option<&str>, apart: bool) -> Result<User, UserError> {
        let find = |name: &str| -> Result<Option<User>, UserError> {
            let entry = Entry::from_name(name).map_err(io::Error::from)?;
            Ok(entry.map(|entry| User {
                name: entry.name,
                uid: entry.uid,
                gid: entry.gid,
                mounts: Vec::new(),
                cgroups: Vec::new(),
                has_account: true,
            }))
        };
        match set {
            Some(name) => find(name)?.ok_or_else(|| UserError::Unknown(name.to_owned())),
            None if !apart => Ok(User::own()),
            None => {
                for name in DEFAULTS {
                    if let Some(user) = find(name)? {
                        return Ok(user);
                    }
                }
                Err(UserError::Unknown(DEFAULTS[0].to_owned()))
            }
        }
    }

    /// The chosen user, once it can reach `folder`, which is `apps` in the server's directory, and nothing else there.
    pub fn ready(set: Option<&str>, apart: bool, folder: &Path) -> Result<User, UserError> {
        let user = User::choose(set, apart)?;
        if !user.is_own() {
            user.admit(folder)?;
        }
        Ok(user)
    }

    /// Lets this user reach the builds and instances in `folder`.
    pub(crate) fn admit(&self, folder: &Path) -> Result<(), UserError> {
        permissions::open(folder, self.uid)?;
        self.check(folder)
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Makes a folder that this user passes through, as well as those between it and `top`, where only this user gets to.
    pub fn make_way(&self, top: &Path, folder: &Path) -> io::Result<()> {
        fs::create_dir_all(folder)?;
        if self.is_own() {
            return Ok(());
        }
        let mut between = folder
            .ancestors()
            .take_while(|above| above.starts_with(top) && *above != top);
        between.try_for_each(|folder| change_mode(folder, |mode| mode | 0o011))
    }

    /// Lets this user traverse a folder of the server's, in addition to those who already may.
    pub fn let_pass(&self, folder: &Path) -> io::Result<()> {
        match self.is_own() {
            true => Ok(()),
            false => permissions::let_pass(folder, self.uid),
        }
    }

    pub fn uid(&self) -> u32 {
        self.uid.as_raw()
    }

    pub fn is_own(&self) -> bool {
        self.uid == Uid::effective()
    }

    /// The same user, whose programs see `file` at the path `target`.
    pub fn seeing(mut self, file: PathBuf, target: impl Into<PathBuf>) -> User {
        self.mounts.push((file, target.into()));
        self
    }

    pub fn sees_names(&self) -> bool {
        self.mounts.iter().any(|(_, target)| target == Path::new(HOSTS))
    }

    /// The same user, whose programs run in the control groups of these `cgroup.procs` files.
    pub(crate) fn joining(self, cgroups: Vec<PathBuf>) -> User {
        User { cgroups, ..self }
    }

    /// Whether programs run as this user is described; if not, why.
    pub async fn try_out(&self) -> Result<(), String> {
        let is_kept =
            self.is_own() && !self.uid.is_root() && inherited_capabilities() & NET_BIND_SERVICE != 0;
        if is_kept {
            return Err("apps would lose permission to listen on ports below 1024".to_owned());
        }
        let mut command = environment::program("env");
        // Apps do not inherit the node's variables either, and a preloaded library may fail for another user.
        command
            .env_clear()
            .env("PATH", environment::path())
            .args(self.mount_and_switch())
            .arg("true");
        match command.stdin(Stdio::null()).output().await {
            Ok(output) if output.status.success() => Ok(()),
            Ok(output) => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// The command prefix that runs a command as this user.
    pub fn words(&self) -> Vec<String> {
        let mut words = Vec::new();
        if !self.cgroups.is_empty() {
            words = shell(
                JOIN,
                self.cgroups
                    .iter()
                    .map(|file| file.to_string_lossy().into_owned()),
            );
        }
        words.extend(self.mount_and_switch());
        words
    }

    fn mount_and_switch(&self) -> Vec<String> {
        if self.mounts.is_empty() {
            return self.switch();
        }
        let words = |words: &[&str]| Vec::from_iter(words.iter().map(|word| (*word).to_owned()));
        let pairs = self
            .mounts
            .iter()
            .flat_map(|(file, target)| [file, target].map(|path| path.to_string_lossy().into_owned()));
        let mount = [words(&["--mount", "--propagation=slave"]), shell(MOUNT, pairs)].concat();
        match Uid::effective().is_root() {
            true => [words(&["unshare"]), mount, self.switch()].concat(),
            // Others may mount only in a namespace of users of their own.
            false => [
                self.switch(),
                words(&["unshare", "--map-current-user", "--keep-caps"]),
                mount,
                words(&["setpriv", "--inh-caps=-all", "--ambient-caps=-all"]),
            ]
            .concat(),
        }
    }

    /// The command prefix that switches to this user, without this process's further privileges.
    fn switch(&self) -> Vec<String> {
        let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        if !self.is_own() {
            let groups = if self.has_account {
                "--init-groups"
            } else {
                "--clear-groups"
            };
            let mut all: Vec<String> = words(&["setpriv", groups, "--no-new-privs"]);
            all.push(format!("--reuid={}", self.uid));
            all.push(format!("--regid={}", self.gid));
            all.extend(words(&["--inh-caps=-all", "--ambient-caps=-all"]));
            return all;
        }
        match inherited_capabilities() & !NET_BIND_SERVICE {
            0 => Vec::new(),
            _ => words(&[
                "setpriv",
                "--inh-caps=-all,+net_bind_service",
                "--ambient-caps=-all,+net_bind_service",
            ]),
        }
    }

    /// Whether programs can run as this user, in `folder`.
    fn check(&self, folder: &Path) -> Result<(), UserError> {
        let words = self.words();
        let tried = Command::new(&words[0])
            .args(&words[1..])
            .args(["test", "-x"])
            .arg(folder)
            .stdin(Stdio::null())
            .output()?;
        let user = self.name.clone();
        let reason = String::from_utf8_lossy(&tried.stderr).trim().to_owned();
        match tried.status.success() {
            true => Ok(()),
            false if reason.is_empty() => Err(UserError::Shut {
                user,
                folder: folder.to_owned(),
            }),
            false => Err(UserError::NotSwitched { user, reason }),
        }
    }

    /// Gives this user a tree that may be large, and closes it to other users.
    pub async fn hand_over(&self, folder: &Path) -> io::Result<()> {
        let (user, folder) = (self.clone(), folder.to_owned());
        let given =
            tokio::task::spawn_blocking(move || close_to_others(&folder).and_then(|()| user.give(&folder)));
        given.await.unwrap_or_else(|error| Err(io::Error::other(error)))
    }

    /// Gives a folder with all that is in it to this user, unless it has that already.
    pub fn give(&self, folder: &Path) -> io::Result<()> {
        if self.is_own() || fs::metadata(folder)?.uid() == self.uid.as_raw() {
            return Ok(());
        }
        self.give_all(Dir::open(folder, FOLDER, Mode::empty())?, None, 0)
    }

    /// Gives this user what root owns in a folder.
    pub fn give_from_root(&self, folder: &Path) -> io::Result<()> {
        self.give_all(Dir::open(folder, FOLDER, Mode::empty())?, Some(0), 0)
    }

    /// Changes only what belongs to `former`, if that is given.
    fn give_all(&self, mut folder: Dir, former: Option<u32>, depth: usize) -> io::Result<()> {
        check_depth(depth)?;
        let (uid, gid) = (Some(self.uid), Some(self.gid));
        let names: nix::Result<Vec<CString>> = folder
            .iter()
            .map(|entry| Ok(entry?.file_name().to_owned()))
            .collect();
        for name in names? {
            if matches!(name.as_bytes(), b"." | b"..") {
                continue;
            }
            if let Some(former) = former
                && nix::sys::stat::fstatat(&folder, name.as_c_str(), AtFlags::AT_SYMLINK_NOFOLLOW)?.st_uid
                    != former
            {
                continue;
            }
            match Dir::openat(&folder, name.as_c_str(), FOLDER, Mode::empty()) {
                Ok(inner) => self.give_all(inner, former, depth + 1)?,
                Err(Errno::ENOTDIR | Errno::ELOOP) => {
                    fchownat(&folder, name.as_c_str(), uid, gid, AtFlags::AT_SYMLINK_NOFOLLOW)?;
                }
                Err(error) => return Err(error.into()),
            }
        }
        // Last, so that a folder which has its owner is done.
        Ok(fchown(&folder, uid, gid)?)
    }

    /// Lets this user read a file of the node, and no other user.
    pub(crate) fn let_read(&self, file: &fs::File) -> io::Result<()> {
        fchown(file, None, Some(self.gid))?;
        file.set_permissions(fs::Permissions::from_mode(0o640))
    }

    /// Lets this user reopen the file behind a descriptor, as programs do with `/dev/stderr`.
    pub fn give_file(&self, file: impl std::os::fd::AsFd) -> io::Result<()> {
        match self.is_own() {
            true => Ok(()),
            false => Ok(fchown(file, Some(self.uid), Some(self.gid))?),
        }
    }
}

/// Chooses the user of builds and apps: where access is required, one who cannot read the server's files.
#[derive(Clone)]
pub struct Users {
    /// The configured user.
    set: Option<String>,
    /// The folder of deployments in the server's directory.
    folder: PathBuf,
    /// Whether the cluster currently enforces access control.
    requires_access: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl fmt::Debug for Users {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Users")
            .field("set", &self.set)
            .finish_non_exhaustive()
    }
}

impl Users {
    pub fn new(
        set: Option<String>,
        folder: PathBuf,
        requires_access: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        Users {
            set,
            folder,
            requires_access: Arc::new(requires_access),
        }
    }

    pub fn requires_access(&self) -> bool {
        (self.requires_access)()
    }

    /// The user as of now, once programs can run as that.
    pub async fn ready(&self) -> Result<User, UserError> {
        // A new cluster requires access before its log says so.
        let here = self.folder.parent().map(Keys::are_required).transpose();
        let here = here.map_err(io::Error::other)?.unwrap_or_default();
        let apart = here || (self.requires_access)();
        let (set, folder) = (self.set.clone(), self.folder.clone());
        let found = tokio::task::spawn_blocking(move || User::ready(set.as_deref(), apart, &folder)).await;
        found.unwrap_or_else(|error| Err(io::Error::other(error).into()))
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Whether the server's own directory has what git would find at `path`, by links as well.
    pub fn own_folder_has(&self, path: &Path) -> bool {
        let own = self.folder.parent().and_then(|own| own.canonicalize().ok());
        let Some(own) = own else { return false };
        let suffixed = path.with_added_extension("git");
        let found = [path.to_owned(), path.join(".git"), suffixed].map(|path| path.canonicalize());
        // For a path that does not exist, the path itself decides.
        path.starts_with(&own) || found.iter().flatten().any(|path| path.starts_with(&own))
    }
}

/// The command prefix that runs a script with these arguments and `--`.
fn shell(script: &str, arguments: impl Iterator<Item = String>) -> Vec<String> {
    let start = ["/bin/sh", "-c", script, "sh"].map(str::to_owned);
    start
        .into_iter()
        .chain(arguments)
        .chain(["--".to_owned()])
        .collect()
}

/// Opens a folder, and no link to one.
const FOLDER: OFlag = OFlag::O_RDONLY
    .union(OFlag::O_DIRECTORY)
    .union(OFlag::O_NOFOLLOW)
    .union(OFlag::O_CLOEXEC);

/// The capabilities that every child of this process inherits.
fn inherited_capabilities() -> u64 {
    match procfs::process::Process::myself().and_then(|process| process.status()) {
        Ok(status) => status.capamb.unwrap_or_default(),
        // Assume that there are privileges to drop, so that no app inherits them by accident.
        Err(_) => !NET_BIND_SERVICE,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_user_that_is_set_comes_first() {
        assert_eq!(User::choose(None, false).unwrap(), User::own());
        let root = User::choose(Some("root"), true).unwrap();
        assert_eq!((root.uid.as_raw(), root.gid.as_raw()), (0, 0));
        let apart = User::choose(None, true).unwrap();
        assert!(DEFAULTS.contains(&apart.name.as_str()), "{apart:?}");
        let error = User::choose(Some("no such user"), false).unwrap_err();
        assert!(error.to_string().contains("`no such user`"), "{error}");
    }

    #[test]
    fn a_tree_is_handed_over_and_what_links_lead_to_is_not() {
        if !Uid::effective().is_root() {
            return onward_testing::skip("changing owners requires root");
        }
        let scratch = tempfile::tempdir().unwrap();
        let (tree, other) = (scratch.path().join("tree"), scratch.path().join("key"));
        fs::create_dir_all(tree.join("a/b")).unwrap();
        fs::write(tree.join("a/b/file"), "").unwrap();
        fs::write(&other, "").unwrap();
        std::os::unix::fs::symlink(&other, tree.join("a/link")).unwrap();
        std::os::unix::fs::symlink(scratch.path(), tree.join("a/folder")).unwrap();
        let user = User::choose(Some("nobody"), true).unwrap();
        user.give(&tree).unwrap();
        for path in [&tree, &tree.join("a/b/file"), &tree.join("a/link")] {
            let owner = fs::symlink_metadata(path).unwrap().uid();
            assert_eq!(owner, user.uid.as_raw(), "{}", path.display());
        }
        for path in [scratch.path(), &other] {
            assert_eq!(fs::metadata(path).unwrap().uid(), 0, "{}", path.display());
        }

        let ready = || User::ready(Some("nobody"), true, &scratch.path().join("data/apps"));
        fs::create_dir_all(scratch.path().join("data/apps/git")).unwrap();
        change_mode(scratch.path(), |_| 0o700).unwrap();
        let error = ready().unwrap_err().to_string();
        assert!(error.contains("chmod o+x"), "{error}");
        change_mode(scratch.path(), |_| 0o711).unwrap();
        assert_eq!(ready().unwrap(), user);
    }
}
