//! `make bench ONLY=fleet`: scheduling with simulated agents, and with real agents beside Nomad.

mod agent;
mod cluster;
mod large;
mod nomad;
mod processes;
mod simulated;
mod starting;
mod waking;

use anyhow::{Result, ensure};
use clap::{Parser, ValueEnum};
use onward_bench::machine;
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(600);

/// Benchmark Onward's scheduler. `scripts/bench-fleet` runs it in a network namespace of its own
#[derive(Debug, Parser)]
struct Options {
    /// Path to a release build of `onward`
    #[arg(long, value_name = "FILE")]
    onward: PathBuf,
    /// Path to `nomad`, as printed by scripts/install-nomad. If omitted, Nomad is not measured
    #[arg(long, value_name = "FILE")]
    nomad: Option<PathBuf>,
    /// Update the results in this Markdown file
    #[arg(long, value_name = "FILE", conflicts_with_all = ["only", "quick"])]
    write: Option<PathBuf>,
    /// Run only these parts
    #[arg(long, value_delimiter = ',')]
    only: Vec<Part>,
    /// Use a tenth of the size, as a smoke test
    #[arg(long)]
    quick: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    Simulated,
    Starting,
    Waking,
    Large,
}

struct Row {
    test: String,
    result: String,
    target: &'static str,
    is_met: bool,
}

/// Polls until `condition` holds, and returns how long that took.
fn until(what: &str, mut condition: impl FnMut() -> Result<bool>) -> Result<Duration> {
    let start = Instant::now();
    while !condition()? {
        ensure!(start.elapsed() < TIMEOUT, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(start.elapsed())
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn main() -> Result<()> {
    let options = Options::parse();
    onward_access::use_ring();
    processes::adopt_orphans()?;
    let divisor = if options.quick { 10 } else { 1 };
    let includes = |part| options.only.is_empty() || options.only.contains(&part);
    let mut rows = Vec::new();
    if includes(Part::Simulated) {
        rows.extend(simulated::measure(&options.onward, divisor)?);
    }
    if let Some(nomad) = options.nomad.as_deref().filter(|_| includes(Part::Starting)) {
        rows.extend(starting::measure(&options.onward, nomad, divisor)?);
    }
    if includes(Part::Waking) {
        rows.push(waking::measure(&options.onward, divisor)?);
    }
    if includes(Part::Large) {
        rows.extend(large::measure(&options.onward, divisor)?);
    }

    let mut text = "| Test | Result | Target | Met |\n|---|---|---|---|\n".to_owned();
    for Row {
        test,
        result,
        target,
        is_met,
    } in rows
    {
        text += &format!(
            "| {test} | {result} | {target} | {} |\n",
            if is_met { "yes" } else { "**no**" }
        );
    }
    text += &format!(
        "\nMeasured on {} with {}.\n",
        chrono::Utc::now().date_naive(),
        machine::describe()?
    );
    write!(std::io::stdout(), "{text}")?;
    options
        .write
        .map_or(Ok(()), |path| machine::write_between_markers(&path, &text))
}
