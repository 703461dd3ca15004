//! `onward restore`: the data directory of the first member of a new cluster, out of a backup.

mod files;

use crate::config;
use anyhow::{Context, Result};
use clap::Args;
use onward_access::Keys;
use onward_cli::Global;
use onward_raft::{Restore, Restored};
use onward_statemachine::{Command, View, access, secrets};
use serde::Serialize;
use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Arguments of `onward restore`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The backup
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Where to make the data directory: empty, or not there yet
    #[arg(
        long,
        visible_alias = "data-dir",
        value_name = "DIR",
        required_unless_present = "config"
    )]
    dir: Option<PathBuf>,
    /// Take the directory, the cluster's name and the addresses from the configuration of the member-to-be
    #[arg(long, short, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The name of the new cluster; that of the backup without
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// The address under which peers will reach the member
    #[arg(long, value_name = "HOST:PORT")]
    peer_advertise: Option<String>,
    /// The URL under which others will reach its HTTP API
    #[arg(long, value_name = "URL")]
    http_advertise: Option<String>,
    /// Stop all apps: nothing is started until somebody starts it
    #[arg(long)]
    stop_apps: bool,
    /// Restore without the recovery key, which opens the secrets: they lose their values, and are put anew
    #[arg(long)]
    without_secrets: bool,
    /// Restore without the content of files, which lies in a folder beside the backup: they are put anew
    #[arg(long)]
    without_files: bool,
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
    /// How many files' contents were restored.
    files: usize,
    /// The fingerprint of the authority of the new cluster, where it requires access.
    #[serde(skip_serializing_if = "Option::is_none")]
    authority: Option<String>,
    /// The key that decrypts the secrets in the cluster's backups, if it is new.
    #[serde(skip_serializing_if = "Option::is_none")]
    recovery_key: Option<String>,
}

/// How often the progress is drawn.
const DRAW_INTERVAL: Duration = Duration::from_millis(100);

/// Restores.
pub fn run(global: &Global, arguments: Arguments) -> Result<()> {
    let next = Next::after(&arguments);
    let (without_secrets, without_files) = (arguments.without_secrets, arguments.without_files);
    let options = options(arguments)?;
    let animated = std::io::stderr().is_terminal() && !global.quiet;
    let mut drawn = Instant::now();
    let mut draw = |rows: u64| {
        if animated && drawn.elapsed() >= DRAW_INTERVAL {
            drawn = Instant::now();
            // A line that cannot be drawn is no reason to fail.
            let _ = write!(std::io::stderr(), "\r\x1b[K  {rows} rows");
        }
    };
    let mut own = Own::new()?;
    let mut fit = |view: &dyn View| {
        let fitted = own.fit(view, &options.data_dir, without_secrets, || {
            onward_cli::secret(global, "recovery key of the backup")
        });
        if !without_files {
            own.files = files::restore(view, &options).map_err(|error| format!("{error:#}"))?;
        }
        fitted.map_err(|error| format!("{error:#}"))
    };
    let restored = onward_raft::restore(&options, &mut fit, &mut draw);
    if animated {
        let _ = write!(std::io::stderr(), "\r\x1b[K");
    }
    let restored = restored?;
    if own.recovery_key.is_some() {
        onward_cli::warn_of_readers(global);
    }
    onward_cli::show(global, &done(&options, &restored, own), |done| {
        text(done, &options, &next)
    })?;
    Ok(())
}

/// The new cluster's own keys, and perhaps a recovery key.
struct Own {
    keys: Keys,
    requires_access: bool,
    recovery_key: Option<String>,
    files: usize,
}

impl Own {
    fn new() -> Result<Self> {
        Ok(Own {
            keys: Keys::new()?,
            requires_access: false,
            recovery_key: None,
            files: 0,
        })
    }

    /// Gives the data directory keys that open its secrets, if the backup is of a cluster with keys.
    fn fit(
        &mut self,
        view: &dyn View,
        data_dir: &Path,
        without_secrets: bool,
        ask: impl FnOnce() -> std::io::Result<String>,
    ) -> Result<Vec<Command>> {
        self.requires_access = access::is_required(view)?;
        let has_key = secrets::sealing_key(view)?.is_some();
        if !self.requires_access && !has_key {
            return Ok(Vec::new());
        }
        self.keys.save(data_dir)?;
        if self.requires_access {
            Keys::require(data_dir)?;
        }
        let vault = self.keys.vault();
        let command = match has_key {
            true if !without_secrets && !secrets::all(view)?.is_empty() => {
                let recovery = ask().context("or restore `--without-secrets`")?;
                vault.take_over(view, &recovery)?
            }
            _ => {
                let (command, recovery) = vault.start_over(view)?;
                self.recovery_key = Some(recovery);
                Some(command)
            }
        };
        Ok(command.into_iter().map(Command::Secrets).collect())
    }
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
    fn after(arguments: &Arguments) -> Next {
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
            config: arguments.config.as_ref().map(path),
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

fn options(arguments: Arguments) -> Result<Restore> {
    let configured = arguments
        .config
        .map(|path| config::Config::load(&config::Flags::file(path)));
    let config = configured.transpose()?;
    let default = config::Config::default();
    let addresses = config.as_ref().unwrap_or(&default);
    Ok(Restore {
        file: arguments.file,
        data_dir: arguments.dir.unwrap_or_else(|| addresses.data_dir.clone()),
        cluster_name: arguments
            .cluster
            .or_else(|| config.as_ref().map(|config| config.cluster.clone())),
        peer_address: arguments
            .peer_advertise
            .unwrap_or_else(|| addresses.peer_advertise()),
        http_url: arguments
            .http_advertise
            .unwrap_or_else(|| addresses.http_advertise()),
        stop_apps: arguments.stop_apps,
    })
}

fn done(options: &Restore, restored: &Restored, own: Own) -> Done {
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
        files: own.files,
        authority: own.requires_access.then(|| own.keys.fingerprint()),
        recovery_key: own.recovery_key,
    }
}

fn text(done: &Done, options: &Restore, next: &Next) -> String {
    let Done {
        dir,
        cluster_id,
        cluster_name,
        node,
        revision,
        from_cluster_name,
        from_revision,
        rows,
        ..
    } = done;
    let mut text = format!(
        "restored {rows} rows of `{from_cluster_name}` as of revision {from_revision} into {dir}\n\
         cluster {cluster_name} ({cluster_id}), node {node}, at revision {revision}\n"
    );
    let changes = [
        (
            done.services_renewed,
            "instances of services have their whole TTL to renew",
        ),
        (
            done.instances_ended,
            "instances of apps ran in the old cluster and are ended here",
        ),
        (done.apps_stopped, "apps are stopped until they are started"),
        (done.files, "contents of files are restored"),
    ];
    for (count, what) in changes.into_iter().filter(|(count, _)| *count > 0) {
        text.push_str(&format!("{count} {what}\n"));
    }
    if let Some(key) = &done.recovery_key {
        text.push_str(&format!(
            "\nKeep this recovery key away from the servers. It opens the secrets in backups of the new cluster:\n  {key}\n"
        ));
    }
    let [first, others] = next.commands(cluster_name, &options.peer_address);
    if let Some(authority) = &done.authority {
        text.push_str(&format!(
            "\nStart it:\n  {first}\n\nThe cluster has keys of its own. Tokens are good as before; sign in to the new \
             authority with them:\n  onward login URL --authority {authority}\n\nFor each further server, print the line to \
             paste there:\n  onward --server unix:{dir}/onward.sock cluster invite\n"
        ));
        return text;
    }
    text.push_str(&format!(
        "\nStart it, and let the others join it with empty directories:\n  {first}\n  {others}\n"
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
            let line = format!("restore north.backup {given}");
            let program = Program::parse_from(line.split(' '));
            let commands = Next::after(&program.arguments).commands("trial", "a:1");
            assert_eq!(commands, [first, others], "{given}");
        }
        assert_eq!(word("it's here"), r"'it'\''s here'");
    }
}
