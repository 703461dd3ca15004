//! `onward cloud`: creates the first server of a site on EC2, and removes it (docs/design/scheduling.md).
//!
//! Every resource is tagged with the site's name in the call that creates it. Each step first looks for what an earlier run has
//! created, so both commands can be interrupted and run again.

mod account;
mod create;
mod destroy;
mod resources;
mod server;
mod ssh;
mod state;

use crate::shell::{Environment, Failure, Output, Result, examples};
use clap::Subcommand;
use onward_cloud::ec2;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The tag whose value is the name of a site.
const SITE_TAG: &str = "onward-site";
/// The filter that matches [`SITE_TAG`].
const SITE_FILTER: &str = "tag:onward-site";
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Commands on sites in a cloud account.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create the first server of a site on Amazon EC2, and sign in to it
    ///
    /// Creates a key pair, a security group, an Elastic IP address and an instance, and installs this executable on the
    /// instance. Run the command again to continue after an interruption, to sign in again or to change --allow.
    ///
    /// The AWS credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or from ~/.aws/credentials.
    #[command(after_help = examples![
        "cloud create lab --region eu-central-1 --allow 203.0.113.7",
        "cloud create lab --region eu-central-1 --allow 198.51.100.0/24 --instance-type m6i.large --disk 100",
        "cloud create lab   continue, or sign in again",
    ])]
    Create(create::Create),
    /// Remove a site from Amazon EC2, with all of its data
    ///
    /// Terminates the server and the machines of its node pools, and deletes everything else that `onward cloud create`
    /// created. Run the command again to continue after an interruption.
    #[command(after_help = examples!["cloud destroy lab", "cloud destroy lab --region eu-central-1 --yes"])]
    Destroy(destroy::Destroy),
}

pub(crate) async fn run(environment: &Environment, output: &mut Output, command: Command) -> Result {
    match command {
        Command::Create(arguments) => Box::pin(create::run(environment, output, arguments)).await,
        Command::Destroy(arguments) => Box::pin(destroy::run(environment, output, arguments)).await,
    }
}

impl From<ec2::Error> for Failure {
    fn from(error: ec2::Error) -> Self {
        if error.is_unconfirmed {
            Failure::Unknown(error.to_string())
        } else {
            Failure::Refused(error.to_string())
        }
    }
}

/// The outcome of one attempt at something that takes time.
enum Attempt<T> {
    Done(T),
    /// With the reason, which is reported if time runs out.
    NotYet(String),
}

/// Repeats an attempt for at most `seconds`.
async fn poll<T>(seconds: u32, mut attempt: impl AsyncFnMut() -> Result<Attempt<T>>) -> Result<T> {
    let deadline = Instant::now() + Duration::from_secs(seconds.into());
    loop {
        match attempt().await? {
            Attempt::Done(value) => return Ok(value),
            Attempt::NotYet(reason) if Instant::now() >= deadline => {
                return Err(Failure::Refused(format!("timed out after {seconds} s: {reason}")));
            }
            Attempt::NotYet(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

/// Repeats a call while it fails only because EC2 has not caught up with an earlier change.
async fn eventually<T>(
    seconds: u32,
    call: impl AsyncFn() -> std::result::Result<T, ec2::Error>,
) -> Result<T> {
    const LAGGING: [&str; 4] = [
        "DependencyViolation",
        "InvalidIPAddress.InUse",
        "IncorrectInstanceState",
        "InvalidInstanceID",
    ];
    poll(seconds, async || match call().await {
        Ok(value) => Ok(Attempt::Done(value)),
        Err(error) if error.is_not_found() || LAGGING.contains(&error.code.as_str()) => {
            Ok(Attempt::NotYet(error.to_string()))
        }
        Err(error) => Err(error.into()),
    })
    .await
}
