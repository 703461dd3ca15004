//! `onward certificate`: for programs that sign in with a certificate instead of a token's secret.

use anyhow::Context;
use clap::Args;
use onward_access::Keys;
use onward_cli::Global;
use onward_cli::units::days;
use serde::Serialize;
use std::path::PathBuf;
use std::time::Duration;

/// Arguments of `onward certificate`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The name of the token that the certificate authenticates as
    token: String,
    /// The server's data directory, which contains the cluster's keys
    #[arg(
        long,
        env = "ONWARD_DATA_DIR",
        value_name = "DIR",
        default_value = "/var/lib/onward"
    )]
    data_dir: PathBuf,
    /// How long the certificate is valid
    #[arg(long = "expires", alias = "days", value_name = "TIME", default_value = "365d", value_parser = lifetime)]
    days: u16,
}

fn lifetime(text: &str) -> std::result::Result<u16, String> {
    Some(days(text)?)
        .filter(|days| *days > 0)
        .ok_or_else(|| "expected at least 1d".to_owned())
}

/// The issued certificate, as machine-readable output.
#[derive(Serialize)]
struct Issued {
    token: String,
    /// The certificate and its private key.
    pem: String,
}

/// Issues a certificate, and prints it with its private key.
pub fn run(global: &Global, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments {
        token,
        data_dir,
        days,
    } = arguments;
    let keys = Keys::load(&data_dir)?;
    let keys = keys.with_context(|| {
        format!(
            "no cluster keys found in {}; run this command on a server in a secured cluster, or pass --data-dir",
            data_dir.display()
        )
    })?;
    let life = Duration::from_secs(u64::from(days) * 24 * 60 * 60);
    let pem = keys.client_certificate(&token, life)?;
    onward_cli::warn_of_readers(global);
    Ok(onward_cli::show(global, &Issued { token, pem }, |issued| {
        issued.pem.clone()
    })?)
}
