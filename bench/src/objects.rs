//! Compares the time of a ZODB commit with that of a put, on each node of three.
//!
//! The client is in `tests/zeo`, so this part runs in a checkout.

use crate::client::Client;
use crate::load::{Summary, VALUE_BYTES};
use crate::plan::Plan;
use crate::progress;
use crate::system::{Kind, Programs, System};
use crate::values::Values;
use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Case {
    /// One client commits to the leader of three nodes.
    OnLeader,
    /// The same to each of the others; the slower one counts.
    OnFollower,
}

impl Case {
    pub fn name(self) -> &'static str {
        match self {
            Case::OnLeader => "three nodes, one client on the leader",
            Case::OnFollower => "three nodes, one client on the slower follower",
        }
    }
}

/// The rates of commits and of puts in each round.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Commits {
    pub case: Case,
    pub ours: Summary,
    pub beside: Summary,
}

pub async fn measure(plan: &Plan, programs: &Programs, dir: &Path) -> Result<Vec<Commits>> {
    let python = programs
        .python
        .as_deref()
        .context("--python is required; scripts/install-test-zodb prints the path to use")?;
    let mut found = Vec::new();

    let three = System::start(Kind::Onward, 3, programs, &dir.join("three")).await?;
    let mut of_followers = Vec::new();
    for (endpoint, zeo) in three.endpoints.iter().zip(&three.zeo) {
        let mut client = Client::of(&three, *endpoint).await?;
        let leads = client.leads().await?;
        let case = if leads { Case::OnLeader } else { Case::OnFollower };
        let measured = rounds(plan, case, async || {
            Ok((
                commits(python, *zeo, plan.measured)?,
                puts(&mut client, plan.measured).await?,
            ))
        })
        .await?;
        if leads { &mut found } else { &mut of_followers }.push(measured);
    }
    found.extend(of_followers.into_iter().min_by_key(|commits| commits.ours.rate()));
    Ok(found)
}

async fn rounds(
    plan: &Plan,
    case: Case,
    mut round: impl AsyncFnMut() -> Result<(u64, u64)>,
) -> Result<Commits> {
    let (mut ours, mut beside) = (Summary::default(), Summary::default());
    for _ in 0..plan.rounds {
        let rates = round().await?;
        progress(format_args!(
            "{}: {} commits/s, {} puts/s",
            case.name(),
            rates.0,
            rates.1
        ));
        ours.rates.push(rates.0);
        beside.rates.push(rates.1);
    }
    Ok(Commits { case, ours, beside })
}

/// Commits a second.
fn commits(python: &Path, address: SocketAddr, time: Duration) -> Result<u64> {
    #[derive(Deserialize)]
    struct Rate {
        per_second: f64,
    }
    let mut command = Command::new(python);
    command
        .args(["tests/zeo/load.py", "--json", "--mode", "wire1", "--clients", "1"])
        .args(["--address", &address.to_string()])
        .args(["--seconds", &time.as_secs_f64().to_string()]);
    let output = tokio::task::block_in_place(|| command.output())?;
    ensure!(
        output.status.success(),
        "tests/zeo/load.py: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(serde_json::from_slice::<Rate>(&output.stdout)?.per_second as u64)
}

/// Puts a second, by one client.
async fn puts(client: &mut Client, time: Duration) -> Result<u64> {
    let (values, began, mut count) = (Values::new(VALUE_BYTES), Instant::now(), 0);
    while began.elapsed() < time {
        client.put(&format!("put-{count}"), &values.of(count)).await?;
        count += 1;
    }
    Ok((count as f64 / began.elapsed().as_secs_f64()) as u64)
}
