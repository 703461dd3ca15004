//! `onward-jepsen`: runs a workload while injecting faults, and checks the result.

// Part of the binary, because cargo can select its tests without building those of every library in the workspace.
#[cfg(feature = "simulation")]
mod sim;

use anyhow::Context;
use clap::{Args, Parser, Subcommand, ValueEnum};
use onward_jepsen::nemesis::Kind;
use onward_jepsen::net::Isolation;
use onward_jepsen::run::{self, Directory, Options, Ran};
use onward_jepsen::verdict::{Finding, overall};
use onward_jepsen::{access, judge, matrix, print, report, standby, workload};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// Test Onward's guarantees by injecting faults into a cluster of real processes.
///
/// Exits with status 0 if all checks pass, and 1 if any check fails or is inconclusive.
#[derive(Debug, Parser)]
#[command(name = "onward-jepsen", version, after_help = EXAMPLES)]
struct Cli {
    #[command(subcommand)]
    command: Demand,
}

const EXAMPLES: &str = "Examples:
  onward-jepsen run --workload register --nemesis kill,partition --nodes 3 --time 30 --seed 7
  onward-jepsen run --workload bank --nodes 5 --binary target/release/onward
  onward-jepsen matrix --smoke --dir jepsen/store/smoke
  onward-jepsen check jepsen/store/20260101T120000.000-register-kill-7
  onward-jepsen workloads";

#[derive(Debug, Subcommand)]
enum Demand {
    /// Run a workload while injecting faults, and check the result
    #[command(
        after_help = "Example:\n  onward-jepsen run --workload register --nemesis kill,partition --seed 7"
    )]
    Run(Run),
    /// Check the stored results of an earlier run again
    #[command(after_help = "Example:\n  onward-jepsen check jepsen/store/RUN")]
    Check {
        /// The directory of the run
        dir: PathBuf,
    },
    /// Regenerate the HTML report of a run, or the reports and index of a directory of runs
    #[command(after_help = "Examples:
  onward-jepsen report jepsen/store/RUN
  onward-jepsen report jepsen/store")]
    Report {
        /// The directory of a run, or a directory that contains runs
        dir: PathBuf,
    },
    /// Run and check many combinations of workloads and faults, skipping those already completed
    #[command(after_help = "Examples:
  onward-jepsen matrix --smoke --dir jepsen/store/smoke
  onward-jepsen matrix --nightly --time 60 --dir jepsen/store/nightly --markdown matrix.md")]
    Matrix(Box<Matrix>),
    /// Cut an active site off from its standby site during writes, switch sites, and check what was kept
    #[command(after_help = "Example:\n  onward-jepsen standby forced --seed 7")]
    Standby {
        switch: standby::Switch,
        #[command(flatten)]
        cluster: Cluster,
        /// The random seed
        #[arg(long, default_value_t = 1)]
        seed: u64,
    },
    /// Inject known bugs one at a time, and verify that the checks catch each
    #[cfg(feature = "mutants")]
    Mutants(onward_jepsen::mutants::Options),
    /// Run deterministic cluster simulations, one per seed
    #[cfg(feature = "simulation")]
    #[command(after_help = "Examples:
  onward-jepsen sim --seeds 1000
  onward-jepsen sim --seed 7 --trace sim-7.trace")]
    Sim(sim::Options),
    /// List the workloads
    Workloads,
    /// List the nemeses (fault types)
    Nemeses,
}

#[derive(Debug, Args)]
struct Run {
    /// The client workload; see `onward-jepsen workloads`
    #[arg(long)]
    workload: String,
    /// The faults to inject, comma-separated; see `onward-jepsen nemeses`. `random` picks two or three
    #[arg(long, value_delimiter = ',', value_name = "A,B")]
    nemesis: Vec<String>,
    #[command(flatten)]
    cluster: Cluster,
    /// How long to run the workload and inject faults, in seconds
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=86_400), value_name = "S")]
    time: u64,
    /// The random seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The name of the run's directory. Defaults to the time, the workload, the faults and the seed
    #[arg(long)]
    name: Option<String>,
}

#[derive(Debug, Args)]
struct Cluster {
    /// Number of nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=7))]
    nodes: u64,
    /// Number of clients
    #[arg(long, default_value_t = 12, value_parser = clap::value_parser!(u64).range(1..=1000))]
    clients: u64,
    /// Operations per second across all clients. The default depends on the workload
    #[arg(long)]
    rate: Option<f64>,
    /// The binary to test. Defaults to `onward` in the same directory as this program
    #[arg(long)]
    binary: Option<PathBuf>,
    /// The binary that the `rolling` nemesis upgrades nodes to and downgrades them from
    #[arg(long, value_name = "BINARY")]
    other_binary: Option<PathBuf>,
    /// Network isolation between nodes. Defaults to the best mode that this host supports
    #[arg(long)]
    isolation: Option<Apart>,
    /// Test secured clusters, with TLS and a token on every request
    #[arg(long)]
    access: bool,
    /// Directory for the results
    #[arg(long, default_value = "jepsen/store")]
    dir: PathBuf,
}

/// As [`Isolation`], for the command line.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Apart {
    /// One network namespace per node; requires root
    Namespaces,
    /// All nodes on loopback; some faults are unavailable
    Loopback,
}

impl Cluster {
    fn isolation(&self) -> Isolation {
        match self.isolation {
            Some(Apart::Namespaces) => Isolation::Namespaces,
            Some(Apart::Loopback) => Isolation::Loopback,
            None => {
                let (isolation, obstacle) = Isolation::best();
                if let Some(obstacle) = obstacle {
                    eprintln!(
                        "running on loopback and skipping faults that require network namespaces: \
                         {obstacle}"
                    );
                }
                isolation
            }
        }
    }
}

impl Cluster {
    fn binary(&self) -> anyhow::Result<PathBuf> {
        match &self.binary {
            Some(binary) => Ok(binary.clone()),
            None => {
                let own = std::env::current_exe().context("cannot determine the path of this executable")?;
                Ok(own.with_file_name("onward"))
            }
        }
    }
}

#[derive(Debug, Args)]
struct Matrix {
    /// Run three combinations for 30 seconds each
    #[arg(long, required_unless_present = "nightly")]
    smoke: bool,
    /// Run every workload with every predefined fault combination, for 60 seconds each
    #[arg(long, conflicts_with = "smoke")]
    nightly: bool,
    #[command(flatten)]
    cluster: Cluster,
    /// Override the duration of each run, in seconds
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=86_400), value_name = "S")]
    time: Option<u64>,
    /// The seed of the first run; it increases by one for each run
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Run only every Nth combination, starting with the Kth, to split the matrix across processes or hosts. When all
    /// shards have finished, repeat the command without this flag to get the full table
    #[arg(long, value_name = "K/N")]
    shard: Option<matrix::Shard>,
    /// Also write the results table to this Markdown file
    #[arg(long, value_name = "FILE")]
    markdown: Option<PathBuf>,
}

impl Cluster {
    fn options(&self, seconds: u64, seed: u64) -> anyhow::Result<Options> {
        if self.access {
            access::require()?;
        }
        Ok(Options {
            workload: String::new(),
            nemeses: Vec::new(),
            nodes: self.nodes,
            time: Duration::from_secs(seconds),
            seed,
            binary: self.binary()?,
            other_binary: self.other_binary.clone(),
            isolation: self.isolation(),
            dir: self.dir.clone(),
            name: None,
            clients: self.clients,
            rate: self.rate,
        })
    }
}

impl Run {
    fn options(self) -> anyhow::Result<Options> {
        let mut nemeses = self.nemesis;
        nemeses.retain(|name| name != "none");
        Ok(Options {
            workload: self.workload,
            nemeses,
            name: self.name,
            ..self.cluster.options(self.time, self.seed)?
        })
    }
}

impl Matrix {
    async fn run(self) -> anyhow::Result<ExitCode> {
        let (mut combinations, seconds) = if self.nightly {
            (matrix::nightly(self.seed), 60)
        } else {
            (matrix::smoke(self.seed), 30)
        };
        if let Some(shard) = self.shard {
            combinations = shard.share(combinations);
        }
        let base = self.cluster.options(self.time.unwrap_or(seconds), self.seed)?;
        std::fs::create_dir_all(&base.dir)?;
        print::matrix_head();
        let rows = matrix::run(&base, &combinations, print::matrix_row).await?;
        let page = report::matrix::write(&base.dir)?;
        if let Some(path) = &self.markdown {
            std::fs::copy(base.dir.join("matrix.md"), path)
                .with_context(|| format!("cannot write {}", path.display()))?;
        }
        let worst = rows.iter().map(|row| row.overall).max();
        print::matrix_end(&rows, &page);
        Ok(exit(worst.unwrap_or(Finding::Unknown)))
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<ExitCode> {
    #[cfg(feature = "mutants")]
    onward_jepsen::mutants::plant()?;
    match Cli::parse().command {
        Demand::Run(run) => {
            let ran = unless_told(run::run(&run.options()?)).await?;
            tell(&ran)
        }
        Demand::Check { dir } => {
            let directory = Directory::open(&dir)?;
            let verdicts = judge::judge(&directory);
            directory.save_verdicts(&verdicts)?;
            tell(&Ran { directory, verdicts })
        }
        Demand::Report { dir } => {
            print::path(&report::write(&dir)?);
            Ok(ExitCode::SUCCESS)
        }
        Demand::Matrix(matrix) => unless_told(matrix.run()).await,
        Demand::Standby {
            switch,
            cluster,
            seed,
        } => {
            let verdicts = unless_told(standby::run(switch, &cluster.options(0, seed)?)).await?;
            print::switch(seed, &verdicts);
            Ok(exit(overall(&verdicts)))
        }
        #[cfg(feature = "mutants")]
        Demand::Mutants(options) => {
            print::hunt_head();
            let all = options.hunt(print::hunted)?;
            Ok(ExitCode::from(u8::from(!all)))
        }
        #[cfg(feature = "simulation")]
        Demand::Sim(options) => options.run(),
        Demand::Workloads => {
            print::workloads(workload::NAMES);
            Ok(ExitCode::SUCCESS)
        }
        Demand::Nemeses => {
            let all = Kind::ALL.map(|kind| (kind.name(), kind.about()));
            print::workloads(&all);
            Ok(ExitCode::SUCCESS)
        }
    }
}

/// Runs `work` until this program gets a signal to stop. Dropping a run removes its processes, its network and its
/// mounts.
async fn unless_told<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        done = work => done,
        _ = interrupt.recv() => anyhow::bail!("interrupted"),
        _ = terminate.recv() => anyhow::bail!("terminated by SIGTERM"),
    }
}

/// Writes the page of a judged run, and prints its result.
fn tell(ran: &Ran) -> anyhow::Result<ExitCode> {
    let page = report::write(ran.directory.path())?;
    print::verdicts(ran, &page);
    Ok(exit(overall(&ran.verdicts)))
}

fn exit(finding: Finding) -> ExitCode {
    match finding {
        Finding::Pass => ExitCode::SUCCESS,
        Finding::Unknown | Finding::Fail => ExitCode::FAILURE,
    }
}
