//! `make bench`: compares Onward with etcd in one run on one machine, and measures its other performance targets.

mod client;
mod comparisons;
mod disk;
mod figure;
mod fill;
mod growth;
mod grpc;
mod handover;
mod idle_restart;
mod journaled;
mod load;

mod measure;
mod metrics;
mod objects;
mod overload;
mod plan;
mod rejoin;
mod report;
mod system;
mod values;

use anyhow::{Context, Result, bail};
use clap::{Parser, ValueEnum};
use load::Work;
use measure::Bench;
use onward_bench::machine;
use plan::{Part, Plan};
use report::Report;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use system::{Kind, Programs};
use tokio::signal::unix::{SignalKind, signal};

// The load generator shares the cores with the servers; with glibc's allocator it took a third of them at 36,000
// writers. All systems get the same generator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Benchmark Onward against etcd, ZEO and its own performance targets
#[derive(Debug, Parser)]
#[command(after_help = "Examples:\n  \
    onward-bench --onward target/release/onward --only growth --write docs/benchmarks/report.md\n  \
    onward-bench --onward target/release/onward --nodes 3 --clients 64 --work put\n  \
    onward-bench --render docs/benchmarks/report.md")]
struct Options {
    /// Path to a release build of `onward`
    #[arg(long, value_name = "FILE", required_unless_present_any = ["render", "render_comparisons"])]
    onward: Option<PathBuf>,
    /// Path to `etcd`, as printed by scripts/install-etcd. If omitted, etcd is not measured
    #[arg(long, value_name = "FILE")]
    etcd: Option<PathBuf>,
    /// Path to a Python interpreter with ZEO installed, required by the `objects` part
    #[arg(long, value_name = "FILE")]
    python: Option<PathBuf>,
    /// Directory for temporary data, on the disk that you want to measure
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Update the measured parts in this Markdown report, and in the data and plots next to it
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
    /// Regenerate this Markdown report from its stored data, without measuring
    #[arg(long, value_name = "FILE", conflicts_with_all = ["onward", "write"])]
    render: Option<PathBuf>,
    /// Regenerate the tables and the chart of this page from the samples of scripts/bench
    #[arg(long, value_name = "FILE", exclusive = true)]
    render_comparisons: Option<PathBuf>,
    /// Measure these parts only
    #[arg(long, value_name = "PART,PART", value_delimiter = ',')]
    only: Vec<Part>,
    /// Measure one system only
    #[arg(long, value_name = "SYSTEM", conflicts_with = "write")]
    system: Option<Kind>,
    /// Run for a few minutes instead of an hour, as a smoke test. The results are not reliable
    #[arg(long)]
    quick: bool,
    /// In the load part, measure only clusters of these sizes
    #[arg(long, value_name = "N,N", value_delimiter = ',', conflicts_with_all = ["write", "only"])]
    nodes: Vec<usize>,
    /// In the load part, measure only these client counts
    #[arg(long, value_name = "N,N", value_delimiter = ',', conflicts_with_all = ["write", "only"])]
    clients: Vec<usize>,
    /// In the load part, measure only these request types
    #[arg(long, value_name = "WORK,WORK", value_delimiter = ',', conflicts_with_all = ["write", "only"])]
    work: Vec<Work>,
}

impl Options {
    fn plan(&self) -> Plan {
        let mut plan = if self.quick { Plan::quick() } else { Plan::full() };
        if !self.nodes.is_empty() {
            plan.nodes.clone_from(&self.nodes);
        }
        if !self.clients.is_empty() {
            for (_, clients) in &mut plan.work {
                clients.clone_from(&self.clients);
            }
        }
        if !self.work.is_empty() {
            plan.work.retain(|(work, _)| self.work.contains(work));
        }
        plan
    }

    /// The named parts, or all if none is named.
    fn parts(&self) -> Vec<Part> {
        if !(self.nodes.is_empty() && self.clients.is_empty() && self.work.is_empty()) {
            vec![Part::Load, Part::Shared]
        } else if self.only.is_empty() {
            Part::value_variants().to_vec()
        } else {
            self.only.clone()
        }
    }

    fn programs(&self) -> Result<Programs> {
        Ok(Programs {
            onward: self.onward.clone().context("--onward is required")?,
            etcd: self.etcd.clone(),
            python: self.python.clone(),
        })
    }
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(&Options::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            progress(format_args!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}

async fn run(options: &Options) -> Result<()> {
    if let Some(page) = &options.render {
        return Report::read(page)?.write(page);
    }
    if let Some(page) = &options.render_comparisons {
        return comparisons::write(page);
    }
    let programs = options.programs()?;
    let dir = match &options.dir {
        Some(dir) => tempfile::tempdir_in(dir),
        None => tempfile::tempdir(),
    };
    let dir = dir.context("cannot create a temporary data directory")?;
    let mut kinds = match options.system {
        Some(only) => vec![only],
        None => vec![Kind::Onward, Kind::Etcd, Kind::OnwardShared, Kind::EtcdShared],
    };
    if programs.etcd.is_none() {
        progress(format_args!(
            "skipping etcd because --etcd is not set (scripts/install-etcd prints the path to use)"
        ));
        kinds.retain(|kind| kind.is_ours());
    }
    let (plan, parts) = (options.plan(), options.parts());
    let bench = Bench {
        plan: &plan,
        quick: options.quick,
        kinds: &kinds,
        programs: &programs,
        dir: dir.path(),
        commit: &measure::commit(),
    };
    let mut terminate = signal(SignalKind::terminate())?;
    let last = options.write.as_deref().map(Report::read).transpose()?;
    let mut report = Report::default();
    for part in parts {
        let found = tokio::select! {
            found = bench.measure(part) => found?,
            // Dropping the measurement stops the processes that it started.
            _ = tokio::signal::ctrl_c() => bail!("interrupted"),
            _ = terminate.recv() => bail!("terminated by SIGTERM"),
        };
        report.renew(found);
        // Written part by part, so that results survive the failure of a later part.
        if let Some(page) = &options.write {
            let mut whole = Report::read(page)?;
            whole.renew(report.clone());
            whole.write(page)?;
        }
    }
    std::io::stdout().write_all(report.markdown().as_bytes())?;
    let Some(last) = last else { return Ok(()) };
    let losses = report.losses(&last);
    for loss in &losses {
        progress(format_args!("regression of 10% or more: {loss}"));
    }
    if losses.is_empty() {
        progress(format_args!("no comparable result regressed by 10% or more"));
    }
    Ok(())
}

fn progress(arguments: std::fmt::Arguments<'_>) {
    eprintln!("bench: {arguments}");
}
