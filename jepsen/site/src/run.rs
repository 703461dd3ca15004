//! One run: set up the site, take the steps of the plan, and report.

use crate::operator::pause;
use crate::plan::{self, Step};
use crate::setup::Programs;
use crate::site::{OUTSIDE, Site};
use crate::timeline::{Timeline, Topic};
use crate::{Options, checks, operations, report};
use anyhow::{Context, anyhow, ensure};
use futures::future::try_join_all;
use onward_jepsen::net::{Isolation, Network};
use rand::SeedableRng;
use rand::rngs::ChaCha8Rng;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

/// More than any run gets through.
const STEPS_MAX: usize = 20_000;

/// Returns whether all checks passed.
pub async fn run(options: &Options, disks: &Path) -> anyhow::Result<bool> {
    let (name, steps) = match &options.replay {
        Some(file) => {
            let steps = fs::read_to_string(file)
                .map_err(Into::into)
                .and_then(|text| plan::parse(&text));
            let name = format!("replay-{}", file.file_stem().unwrap_or_default().display());
            (
                name,
                steps.with_context(|| format!("cannot replay {}", file.display()))?,
            )
        }
        None => (
            options.seed.to_string(),
            plan::generate(options.seed, STEPS_MAX, options.upgrade_from.is_some()),
        ),
    };
    ensure!(!steps.is_empty(), "the replay file has no operations");
    ensure!(options.minutes > 0.0, "--minutes must be more than 0");
    let zeo = Command::new(&options.python).args(["-c", "import ZEO"]).output();
    ensure!(
        zeo.is_ok_and(|output| output.status.success()),
        "{} is not a Python interpreter that has ZEO",
        options.python.display()
    );
    let first = if steps
        .iter()
        .any(|step| step.operation.name == operations::UPGRADE)
    {
        options
            .upgrade_from
            .as_ref()
            .context("the plan has an upgrade, which requires --upgrade-from")?
    } else {
        &options.binary
    };
    // The hosts run copies, which a build cannot replace and the users of teams can reach.
    let install = |binary: &Path, name| {
        let copy = disks.join(name);
        fs::copy(binary, &copy).with_context(|| format!("cannot read {}", binary.display()))?;
        anyhow::Ok(copy)
    };
    let tested = install(&options.binary, "onward")?;
    let programs = Programs {
        first: &if *first == options.binary {
            tested.clone()
        } else {
            install(first, "onward-released")?
        },
        tested: &tested,
        python: &options.python,
    };

    // An earlier run's directory has its evidence, and often the file that is being replayed.
    let mut dir = std::path::absolute(options.dir.join(&name))?;
    let mut number = 1;
    while dir.exists() {
        number += 1;
        dir.set_file_name(format!("{name}-{number}"));
    }
    let logs = dir.join("logs");
    fs::create_dir_all(&logs).with_context(|| format!("cannot create {}", logs.display()))?;
    let timeline = Timeline::create(&dir.join("timeline.txt"))?;
    timeline.note(Topic::Step, format!("testing {}", options.binary.display()));
    let network = Network::new(Isolation::Namespaces, OUTSIDE, false).await?;
    let site = Site::new(&network, &timeline, programs, disks, &logs).await?;

    let mut taken = Vec::new();
    let seconds = options.replay.is_none().then_some(options.minutes * 60.0);
    let result = tokio::select! {
        result = Box::pin(operate(&site, &steps, seconds, &mut taken, &dir)) => result,
        result = supervise(&site) => result,
        _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
    };
    if let Err(error) = &result {
        timeline.note(Topic::Failure, format!("{error:#}"));
        site.run("status").await;
    }
    report::write(&site, &taken, &result, &dir, &options.binary)?;
    if options.hold && result.is_err() {
        eprintln!(
            "the site keeps running; use `onward --server unix:{}/HOST/data/onward.sock` in its mount namespace",
            disks.display()
        );
        tokio::select! {
            result = supervise(&site) => result?,
            _ = tokio::signal::ctrl_c() => {}
        }
    }
    Ok(result.is_ok())
}

async fn supervise(site: &Site<'_>) -> anyhow::Result<()> {
    loop {
        for host in &site.hosts {
            host.supervise(site.timeline).await?;
        }
        pause(100).await;
    }
}

async fn operate(
    site: &Site<'_>,
    steps: &[Step],
    seconds: Option<f64>,
    taken: &mut Vec<Step>,
    dir: &Path,
) -> anyhow::Result<()> {
    site.timeline.note(Topic::Step, "setting up the site");
    site.set_up(&dir.join("logs")).await?;
    let work = async {
        checks::after_step(site).await?;
        operations::take_first_backups(site).await?;
        let started = Instant::now();
        for step in steps {
            if seconds.is_some_and(|seconds| started.elapsed().as_secs_f64() >= seconds) {
                break;
            }
            taken.push(*step);
            fs::write(dir.join("operations.txt"), plan::text(taken))?;
            site.timeline
                .note(Topic::Step, format!("{}: {step}", taken.len()));
            take(site, step).await?;
        }
        ensure!(!taken.is_empty(), "no operation was run");
        site.timeline.note(Topic::Step, "restoring every listed backup");
        checks::backups::restore_all(site).await
    };
    tokio::select! {
        result = Box::pin(work) => result,
        result = try_join_all(site.stores().map(|store| store.write_forever(site))) => result.map(drop),
    }
}

async fn take(site: &Site<'_>, step: &Step) -> anyhow::Result<()> {
    let random = |stream: u64| ChaCha8Rng::seed_from_u64(u64::from(step.seed) << 1 | stream);
    let homes = try_join_all(site.apps_with_data().into_iter().map(|app| site.home_of(app))).await?;
    let before = checks::backups::Before::now(site);
    site.has_fault.set(step.fault.is_some());
    let fault = async {
        match step.fault {
            Some(fault) => fault.strike(site, &homes, random(1)).await,
            None => Ok(()),
        }
    };
    tokio::try_join!((step.operation.run)(site, random(0)), fault)?;
    checks::after_step(site).await?;
    site.has_fault.set(false);
    before.note_new_backups(site).await
}
