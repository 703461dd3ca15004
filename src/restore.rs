//! `onward restore`: the data directory of the first member of a new cluster, out of a backup.

mod files;
mod source;
mod target;

use crate::founding;
use anyhow::{Context, Result, bail};
use clap::Args;
use onward_access::Keys;
use onward_api::wire::recovery::PausedWork;
use onward_cli::Global;
use onward_cli::MORE;
use onward_raft::{Restore, Restored};
use onward_statemachine::backup::{Header, Reader};
use onward_statemachine::{Command, View, access, recovery, secrets, system};
use serde::Serialize;
use source::{S3Options, Source};
use std::fs::File;
use std::io::{IsTerminal, Read, Write};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use target::Target;

/// Arguments of `onward restore`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The backup: a file, or s3://BUCKET/PREFIX/NAME. A directory, or s3://BUCKET/PREFIX, selects the latest scheduled backup
    #[arg(value_name = "BACKUP")]
    file: PathBuf,
    /// The IP address that clients and other servers use to reach this server
    ///
    /// As with `onward init`, the address and the cluster name are written to the configuration file (by default
    /// ONWARD_CONFIG, or /etc/onward.toml).
    #[arg(long, value_name = "IP", conflicts_with_all = ["peer_advertise", "http_advertise"])]
    address: Option<IpAddr>,
    /// The data directory to restore into; must be empty or not exist. Defaults to `data_dir` in the configuration file
    #[arg(
        long,
        visible_alias = "data-dir",
        value_name = "DIR",
        required_unless_present_any = ["config", "address"]
    )]
    dir: Option<PathBuf>,
    /// The server's configuration file, which provides the data directory, cluster name and addresses. The file is
    /// modified only if you pass --address
    #[arg(long, short, value_name = "FILE")]
    config: Option<PathBuf>,
    /// A new name for the cluster. Defaults to the name in the backup
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// The address that other servers use to reach this server
    #[arg(long, value_name = "HOST:PORT", help_heading = MORE)]
    peer_advertise: Option<String>,
    /// The URL that clients and other servers use to reach the HTTP API
    #[arg(long, value_name = "URL", help_heading = MORE)]
    http_advertise: Option<String>,
    /// Create a test copy that cannot act on the site while the original cluster is running
    ///
    /// Apps are stopped. The copy does not serve DHCP or service addresses, control BMCs, use external databases or send
    /// notifications. It has a new CA and rejects the tokens in the backup. `onward recovery end-drill` turns it into a
    /// normal cluster.
    #[arg(long)]
    drill: bool,
    /// Like --drill, but keep the CA, for a cluster that will replace the original one
    #[arg(long, help_heading = MORE)]
    stop_apps: bool,
    /// Restore without the recovery key: all secrets lose their values, and the cluster gets a new CA
    #[arg(long, help_heading = MORE)]
    without_secrets: bool,
    /// Create a new CA instead of keeping the one in the backup, for example after a server was stolen
    #[arg(long, help_heading = MORE)]
    new_ca: bool,
    /// Do not restore file contents from the directory next to the backup; you must upload the files again
    #[arg(long, help_heading = MORE)]
    without_files: bool,
    /// Skip files whose contents are missing from the directory next to the backup
    #[arg(long, conflicts_with = "without_files", help_heading = MORE)]
    allow_missing_files: bool,
    /// Leave offloaded data in the S3 bucket instead of copying it to this server's disk
    #[arg(long)]
    from_bucket: bool,
    #[command(flatten)]
    s3: S3Options,
}

impl Arguments {
    /// Clients of the original cluster must not mistake a drill for it.
    fn wants_new_ca(&self) -> bool {
        self.new_ca || self.drill
    }
}

/// The result of a restore, as machine-readable output.
#[derive(Debug, Serialize)]
struct Done {
    dir: String,
    cluster_id: String,
    cluster_name: String,
    node: u64,
    revision: u64,
    from_cluster_id: String,
    from_cluster_name: String,
    from_revision: u64,
    rows: u64,
    state_hash: String,
    services_renewed: usize,
    instances_ended: usize,
    apps_stopped: usize,
    /// Whether the cluster does not act on the site until `onward recovery end-drill`.
    drill: bool,
    /// Whether the tokens in the backup are rejected until `onward recovery resume tokens`, or the end of a drill.
    tokens_suspended: bool,
    /// The destructive work that was unfinished in the backup.
    paused: Vec<PausedWork>,
    /// How many files' contents were restored.
    files: usize,
    /// How many file contents `--allow-missing-files` skipped.
    files_missing: usize,
    /// How many file contents the cluster reads from the offload bucket.
    files_in_bucket: usize,
    /// The address at which other servers reach this one.
    peer_address: String,
    /// Whether the cluster still has the CA of the backup, if it requires access.
    #[serde(skip_serializing_if = "Option::is_none")]
    ca_kept: Option<bool>,
    /// The fingerprint of the authority of the new cluster, where it requires access.
    #[serde(skip_serializing_if = "Option::is_none")]
    authority: Option<String>,
    /// The key that decrypts the secrets in the cluster's backups, if it is new.
    #[serde(skip_serializing_if = "Option::is_none")]
    recovery_key: Option<String>,
}

/// How often the progress is drawn.
const DRAW_INTERVAL: Duration = Duration::from_millis(100);

/// Restores. This blocks, and downloads on the current runtime.
pub fn run(global: &Global, arguments: &Arguments) -> Result<()> {
    let source = Source::open(&arguments.file, &arguments.s3)?;
    let shown = source.describe(&source.name);
    if Path::new(&shown) != arguments.file && !global.quiet {
        let _ = writeln!(std::io::stderr(), "restoring {shown}");
    }
    let backup = source.fetch(&source.name, &std::env::temp_dir())?;
    let backup = backup.with_context(|| format!("{shown}: No such file or directory"))?;
    let header = read_header(backup.path()).context(shown)?;
    let target = Target::plan(arguments, &header.cluster_name)?;
    let options = Restore {
        file: backup.path().to_owned(),
        data_dir: target.config.data_dir.clone(),
        cluster_name: Some(target.config.cluster.clone()),
        peer_address: target.config.peer_advertise(),
        http_url: target.config.http_advertise(),
        drill: arguments.drill || arguments.stop_apps,
        suspend_tokens: arguments.drill,
    };
    let animated = std::io::stderr().is_terminal() && !global.quiet;
    let mut drawn = Instant::now();
    let mut draw = |rows: u64| {
        if animated && drawn.elapsed() >= DRAW_INTERVAL {
            drawn = Instant::now();
            // A line that cannot be drawn is no reason to fail.
            let _ = write!(std::io::stderr(), "\r\x1b[K  {rows} rows");
        }
    };
    let mut keys = RestoredKeys::new()?;
    let mut contents = files::Counts::default();
    let mut feature_level = header.feature_level;
    let mut prepare = |view: &dyn View| -> Result<Vec<Command>> {
        let mut commands = keys.restore(view, global, arguments, &header, &options.data_dir)?;
        let (counts, recalls) =
            files::restore(view, arguments, &source, &options.data_dir, header.cluster_id)?;
        contents = counts;
        feature_level = system::gate(view)?.feature_level;
        commands.extend(recalls);
        // Last, so that a wrong key or a missing file leaves the configuration unchanged.
        target.write_configuration()?;
        Ok(commands)
    };
    let mut fit = |view: &dyn View| prepare(view).map_err(|error| format!("{error:#}"));
    let restored = onward_raft::restore(&options, &mut fit, &mut draw);
    if animated {
        let _ = write!(std::io::stderr(), "\r\x1b[K");
    }
    let restored = restored?;
    target.hand_over()?;
    if keys.recovery_key.is_some() {
        onward_cli::warn_of_readers(global);
    }
    let next = Next::after(arguments, target.file.as_deref());
    let done = done(&options, &restored, keys, &contents);
    onward_cli::show(global, &done, |done| text(done, &next))?;
    for warning in warnings(&done, arguments, &header, feature_level) {
        // The restore has succeeded, even if this cannot be written.
        let _ = writeln!(std::io::stderr(), "warning: {warning}");
    }
    Ok(())
}

/// Reads the header of a backup.
fn read_header(path: &Path) -> Result<Header> {
    let mut file = File::open(path)?;
    let mut reader = Reader::new();
    let mut chunk = [0; 4096];
    loop {
        let count = file.read(&mut chunk)?;
        if count == 0 {
            reader.finish()?;
            bail!("the backup has no header");
        }
        reader.feed(&chunk[..count]);
        reader.next_part()?;
        if let Some(header) = reader.header() {
            return Ok(header.clone());
        }
    }
}

/// The keys of the restored cluster.
struct RestoredKeys {
    keys: Keys,
    requires_access: bool,
    ca_kept: bool,
    /// The new recovery key, if the old one was not given.
    recovery_key: Option<String>,
}

impl RestoredKeys {
    fn new() -> Result<Self> {
        Ok(RestoredKeys {
            keys: Keys::new()?,
            requires_access: false,
            ca_kept: false,
            recovery_key: None,
        })
    }

    /// Saves the keys if the backup is of a cluster with keys. Returns the commands that let them decrypt its secrets.
    fn restore(
        &mut self,
        view: &dyn View,
        global: &Global,
        arguments: &Arguments,
        header: &Header,
        data_dir: &Path,
    ) -> Result<Vec<Command>> {
        self.requires_access = access::is_required(view)?;
        if !self.requires_access && secrets::sealing_key(view)?.is_none() {
            return Ok(Vec::new());
        }
        let sealed_ca = if arguments.wants_new_ca() {
            None
        } else {
            header.sealed_ca.as_deref()
        };
        let has_secrets = !secrets::all(view)?.is_empty();
        let mut recovery = None;
        if !arguments.without_secrets && (has_secrets || sealed_ca.is_some()) {
            recovery = ask_for_recovery_key(global, has_secrets)?;
        }
        let vault = self.keys.vault();
        let command = if let Some(recovery) = recovery {
            if let Some(sealed_ca) = sealed_ca {
                self.keys.restore_ca(view, sealed_ca, &recovery)?;
                self.ca_kept = true;
            }
            vault.take_over(view, &recovery)?
        } else {
            let (command, recovery) = vault.start_over(view)?;
            self.recovery_key = Some(recovery);
            Some(command)
        };
        self.keys.save(data_dir)?;
        if self.requires_access {
            Keys::require(data_dir)?;
        }
        let mut commands = Vec::from_iter(command.map(Command::Secrets));
        // The alarms then name the stolen keys that came back with the backup.
        if arguments.new_ca && self.recovery_key.is_none() {
            commands.push(Command::Access(access::Command::NoteKeyRenewal));
        }
        Ok(commands)
    }
}

/// Reads the recovery key from standard input. A script may omit the key if the backup has no secrets to lose.
fn ask_for_recovery_key(global: &Global, has_secrets: bool) -> Result<Option<String>> {
    match onward_cli::secret(global, "recovery key for the backup") {
        Ok(key) => Ok(Some(key)),
        Err(_) if !has_secrets && !std::io::stdin().is_terminal() => Ok(None),
        Err(error) => bail!("{error}; to restore without the secrets and the CA, add `--without-secrets`"),
    }
}

/// The results of a restore that the user may not expect.
fn warnings(done: &Done, arguments: &Arguments, header: &Header, feature_level: u32) -> Vec<String> {
    let mut warnings = Vec::new();
    if arguments.address.is_none() && founding::is_loopback(&done.peer_address) {
        warnings.push(format!(
            "the server's recorded address is {} (loopback), so servers on other hosts cannot join, even \
             if you edit the configuration later. To allow them to join, empty {} and restore again with \
             `--address IP`",
            done.peer_address, done.dir
        ));
    }
    if done.ca_kept == Some(false) && !arguments.wants_new_ca() {
        let reason = if header.sealed_ca.is_some() {
            "no recovery key was given"
        } else {
            "this backup does not include the old CA"
        };
        warnings.push(format!(
            "the cluster has a new CA because {reason}. Clients that trust the old CA cannot connect until they get the new one"
        ));
    }
    if header.feature_level < feature_level {
        warnings.push(format!(
            "the feature level was raised from {} to {feature_level}, so older versions of Onward cannot run this cluster",
            header.feature_level
        ));
    }
    if done.files_in_bucket > 0 {
        warnings.push(format!(
            "offloaded files that were left in the bucket, and not checked: {}. The cluster copies them to its own \
             directory there; do not delete the old directory until `onward offload status` no longer mentions it",
            done.files_in_bucket
        ));
    }
    if done.files_missing > 0 {
        warnings.push(format!(
            "file contents missing from the backup: {}. Upload those files again",
            done.files_missing
        ));
    }
    warnings
}

/// How members are started after a restore: `serve` with the arguments of the restore.
struct Next {
    /// The configuration, which has the cluster's name unless that was given, too.
    config: Option<String>,
    cluster: Option<String>,
    /// Further arguments for the first member.
    first: String,
}

impl Next {
    fn after(arguments: &Arguments, config: Option<&Path>) -> Next {
        let config = config.map(|path| path.display().to_string());
        if arguments.address.is_some() {
            // The configuration file has everything.
            return Next {
                config,
                cluster: None,
                first: String::new(),
            };
        }
        let path = |path: &PathBuf| path.display().to_string();
        let flags = [
            ("--data-dir", arguments.dir.as_ref().map(path)),
            ("--peer-advertise", arguments.peer_advertise.clone()),
            ("--http-advertise", arguments.http_advertise.clone()),
        ];
        let given = flags
            .into_iter()
            .filter_map(|(flag, value)| Some(format!(" {flag} {}", word(&value?))));
        Next {
            config,
            cluster: arguments.cluster.clone(),
            first: given.collect(),
        }
    }

    /// The command that starts the first member, and the one for each of the others.
    fn commands(&self, cluster: &str, join: &str) -> [String; 2] {
        let named = format!(" --cluster {}", word(cluster));
        let (own, other) = match &self.config {
            Some(file) => {
                let named = self.cluster.as_ref().map_or("", |_| &named);
                (
                    format!(" --config {}{named}", word(file)),
                    format!(" --config FILE{named}"),
                )
            }
            None => (named.clone(), format!("{named} --data-dir DIR")),
        };
        [
            format!("onward serve{own}{}", self.first),
            format!("onward serve{other} --join {join}"),
        ]
    }
}

/// A word of a command line, in quotes where a shell needs them.
fn word(text: &str) -> String {
    let plain = |c: char| c.is_alphanumeric() || "-_./:=@%+,[]".contains(c);
    match !text.is_empty() && text.chars().all(plain) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

fn done(options: &Restore, restored: &Restored, keys: RestoredKeys, contents: &files::Counts) -> Done {
    let of = &restored.backup;
    Done {
        dir: options.data_dir.display().to_string(),
        cluster_id: restored.cluster_id.to_string(),
        cluster_name: restored.cluster_name.clone(),
        node: restored.node.0,
        revision: restored.revision.0,
        from_cluster_id: of.header.cluster_id.to_string(),
        from_cluster_name: of.header.cluster_name.clone(),
        from_revision: of.header.revision,
        rows: of.trailer.rows,
        state_hash: of.trailer.state_hash.clone(),
        services_renewed: restored.services_renewed,
        instances_ended: restored.instances_ended,
        apps_stopped: restored.apps_stopped,
        drill: options.drill,
        tokens_suspended: (options.suspend_tokens && keys.requires_access)
            || restored.paused.iter().any(|work| work.id() == recovery::TOKENS),
        paused: Vec::from_iter(restored.paused.iter().map(|work| PausedWork {
            id: work.id(),
            description: work.to_string(),
        })),
        files: contents.restored,
        files_missing: contents.missing,
        files_in_bucket: contents.in_bucket,
        peer_address: options.peer_address.clone(),
        ca_kept: keys.requires_access.then_some(keys.ca_kept),
        authority: keys.requires_access.then(|| keys.keys.fingerprint()),
        recovery_key: keys.recovery_key,
    }
}

fn text(done: &Done, next: &Next) -> String {
    let Done {
        dir,
        cluster_id,
        cluster_name,
        node,
        revision,
        from_cluster_name,
        from_revision,
        rows,
        peer_address,
        ..
    } = done;
    let mut text = format!(
        "restored {rows} rows from cluster `{from_cluster_name}` at revision {from_revision} into \
         {dir}\ncluster {cluster_name} ({cluster_id}) starts at revision {revision}, with this server as \
         node {node} at {peer_address}\n"
    );
    let changes = [
        (done.services_renewed, "service instances whose TTL was reset"),
        (
            done.instances_ended,
            "app instances from the old cluster marked as ended",
        ),
        (done.apps_stopped, "apps stopped until you start them"),
        (done.files, "files restored"),
    ];
    for (count, what) in changes.into_iter().filter(|(count, _)| *count > 0) {
        text.push_str(&format!("{what}: {count}\n"));
    }
    let unfinished = Vec::from_iter(done.paused.iter().filter(|work| work.id != recovery::TOKENS));
    if !unfinished.is_empty() {
        text.push_str(
            "\nThis work was unfinished in the backup, and is paused until you run `onward recovery resume ID` or \
             `onward recovery cancel ID`:\n",
        );
        let width = unfinished.iter().map(|work| work.id.len()).max().unwrap_or(0);
        for PausedWork { id, description } in unfinished {
            text.push_str(&format!("  {id:width$}   {description}\n"));
        }
    }
    if done.drill {
        text.push_str(
            "\nThis cluster is a restore drill. It does not serve DHCP or service addresses, control BMCs, use \
             external databases, send notifications or take scheduled backups until you run `onward recovery \
             end-drill`.\n",
        );
    }
    if let Some(key) = &done.recovery_key {
        text.push_str(&format!(
            "\nStore this new recovery key in a safe place outside the cluster. It decrypts the secrets \
             and the CA in future backups:\n  {key}\n"
        ));
    }
    let [first, others] = next.commands(cluster_name, peer_address);
    text.push_str(&format!("\nStart the server:\n  {first}\n"));
    if first == format!("onward serve --config {}", crate::init::CONFIG_FILE) {
        text.push_str("or, if you installed the package:\n  systemctl enable --now onward\n");
    }
    let Some(authority) = &done.authority else {
        text.push_str(&format!(
            "\nStart each additional server with an empty data directory:\n  {others}\n"
        ));
        return text;
    };
    let local = format!("onward --server unix:{dir}/onward.sock");
    if done.drill && done.ca_kept == Some(false) {
        text.push_str(&format!(
            "\nThe drill has its own CA, and rejects the tokens of the original cluster. Use its Unix socket:\n  \
             {local} status\n\nIf you end the drill, sign in again:\n  onward login URL --ca-fingerprint {authority}\n"
        ));
        return text;
    }
    if done.tokens_suspended {
        text.push_str(&format!(
            "\nThe tokens in the backup are suspended, because some may have been revoked since. Revoke those again, and \
             then accept the others:\n  {local} token list\n  {local} recovery resume tokens\n"
        ));
    }
    let clients = if done.ca_kept == Some(true) {
        "The CA is unchanged. If the server's address has changed, sign in again"
    } else {
        "The CA is new. Sign in again"
    };
    text.push_str(&format!(
        "\n{clients}:\n  onward login URL --ca-fingerprint {authority}\n\nTo add a server, create an invitation and run the \
         printed command on the new server:\n  {local} cluster invite\n"
    ));
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Program {
        #[command(flatten)]
        arguments: Arguments,
    }

    pub(super) fn arguments(flags: &str) -> Arguments {
        let line = format!("restore north.backup {flags}");
        Program::parse_from(line.split_whitespace()).arguments
    }

    #[test]
    fn what_comes_next_names_what_was_given() {
        for (given, first, others) in [
            (
                "--config /etc/onward.toml",
                "onward serve --config /etc/onward.toml",
                "onward serve --config FILE --join a:1",
            ),
            (
                "--config c.toml --cluster trial --dir D",
                "onward serve --config c.toml --cluster trial --data-dir D",
                "onward serve --config FILE --cluster trial --join a:1",
            ),
            (
                "--dir D --peer-advertise a:1",
                "onward serve --cluster trial --data-dir D --peer-advertise a:1",
                "onward serve --cluster trial --data-dir DIR --join a:1",
            ),
        ] {
            let arguments = arguments(given);
            let commands = Next::after(&arguments, arguments.config.as_deref()).commands("trial", "a:1");
            assert_eq!(commands, [first, others], "{given}");
        }
        assert_eq!(word("it's here"), r"'it'\''s here'");
    }
}
