//! `onward agent` and `onward agent join`.

use crate::{config, launcher, manager, private, serve};
use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use onward_agent::{Agent, Config, JoinOutcome};
use onward_cli::Global;
use onward_cli::units::seconds;
use onward_upgrade::Installation;
use sd_notify::NotifyState;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The configuration file that is used if it exists.
const CONFIG: &str = "/etc/onward-agent.toml";
/// The exit code of an agent that was removed, which its systemd unit does not restart.
pub const REMOVED_EXIT_CODE: u8 = 65;

/// Arguments of `onward agent`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    paths: Paths,
    /// Exit when the parent process exits
    #[arg(long, hide = true)]
    exit_with_parent: bool,
}

#[derive(Debug, Args)]
struct Paths {
    /// The agent's TOML configuration file. Defaults to /etc/onward-agent.toml, if that exists
    #[arg(long, short, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The directory for the agent's key, builds and logs. Defaults to `data_dir` in the file, or /var/lib/onward
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Join this machine to a cluster as an agent
    ///
    /// Reads the join token from standard input. Run `onward node invite` to create one. If the machine has already
    /// joined, nothing is changed.
    #[command(after_help = JOIN_EXAMPLES)]
    Join(Join),
}

#[derive(Debug, Args)]
struct Join {
    /// The API URL of one or more servers. The agent learns the others when it connects
    #[arg(required = true, value_name = "URL", value_delimiter = ',')]
    urls: Vec<String>,
    /// Stop the apps and join again, even if this machine belongs to another cluster or has missed a key rotation
    #[arg(long)]
    force: bool,
    /// How long to retry while no server is available
    #[arg(long, value_name = "TIME", value_parser = seconds::<u32>, default_value = "10s")]
    wait: u32,
    #[command(flatten)]
    paths: Paths,
}

const JOIN_EXAMPLES: &str = "Examples:
  echo TOKEN | onward agent join https://10.0.0.1:7400                then run `systemctl enable --now onward-agent`
  echo TOKEN | onward agent join https://10.0.0.1:7400 --data-dir D   use a custom data directory";

pub fn read_config(path: &Path) -> anyhow::Result<Config> {
    toml::from_str(&config::text_of(path)?)
        .with_context(|| format!("invalid agent configuration file {}", path.display()))
}

impl Arguments {
    /// The data directory of the agent to run, even if the file has settings that only a newer release knows.
    pub fn data_dir(&self) -> Option<PathBuf> {
        let configured = self
            .paths
            .data_dir
            .clone()
            .or_else(|| config::data_dir_in(self.paths.file()?));
        self.command
            .is_none()
            .then(|| configured.unwrap_or_else(|| Config::default().data_dir))
    }
}

impl Paths {
    fn file(&self) -> Option<&Path> {
        self.config
            .as_deref()
            .or(Some(Path::new(CONFIG)).filter(|path| path.exists()))
    }

    fn load(&self) -> anyhow::Result<Config> {
        let mut config = self.file().map(read_config).transpose()?.unwrap_or_default();
        config.data_dir = std::path::absolute(self.data_dir.as_ref().unwrap_or(&config.data_dir))?;
        ensure!(
            onward_raft::cluster_of(&config.data_dir)?.is_none(),
            "{} is the data directory of a server, which runs apps without an agent; to run an agent on the same machine, choose another directory with --data-dir",
            config.data_dir.display()
        );
        Ok(config)
    }
}

pub async fn run(global: &Global, arguments: Arguments) -> anyhow::Result<()> {
    if let Some(Command::Join(arguments)) = arguments.command {
        return join(global, &arguments).await;
    }
    let mut signals = crate::signals()?;
    if arguments.exit_with_parent {
        serve::exit_with_parent()?;
    }
    #[cfg(feature = "mutants")]
    crate::mutants::plant()?;
    let config = arguments.paths.load()?;
    let installation = Installation::new(&config.data_dir);
    let agent = Agent::open(config, launcher::process())?;
    manager::tell(&[NotifyState::Ready]);
    tokio::spawn(manager::warn_of_kill_mode());
    let shutdown = async {
        signals.recv().await;
        tracing::info!("received a shutdown signal; apps keep running");
        manager::tell(&[NotifyState::Stopping]);
        installation.record_stable();
    };
    Box::pin(agent.run(shutdown)).await
}

async fn join(global: &Global, arguments: &Join) -> anyhow::Result<()> {
    let data_dir = arguments.paths.load()?.data_dir;
    let token = onward_cli::secret(global, "join token")?.parse()?;
    if !data_dir.exists() {
        private::make_above(&data_dir).with_context(|| format!("cannot create {}", data_dir.display()))?;
    }
    let patience = Duration::from_secs(arguments.wait.into());
    let outcome = onward_agent::join(&data_dir, &arguments.urls, &token, arguments.force, patience).await?;
    Ok(onward_cli::show(global, &outcome, |outcome| {
        text(outcome, &arguments.paths)
    })?)
}

fn text(outcome: &JoinOutcome, paths: &Paths) -> String {
    let JoinOutcome { node, cluster, .. } = outcome;
    let result = match (&outcome.name, outcome.changed) {
        (Some(name), true) => format!("This machine has joined as agent {node} ({name})."),
        (Some(name), false) => format!(
            "This machine is already agent {node} ({name}). Nothing was changed, and the token was not used."
        ),
        (None, _) => format!(
            "This machine has already joined cluster {cluster} as agent {node}. Nothing was changed. No server responded, so Onward could not confirm that the agent is still accepted."
        ),
    };
    let flags = [("--config", &paths.config), ("--data-dir", &paths.data_dir)];
    let flags = String::from_iter(
        flags
            .iter()
            .filter_map(|(flag, path)| Some(format!(" {flag} {}", path.as_ref()?.display()))),
    );
    let start = if flags.is_empty() {
        "systemctl enable --now onward-agent".to_owned()
    } else {
        format!("onward agent{flags}")
    };
    format!("{result}\n\nStart the agent:\n  {start}\n")
}
