//! `onward certificate`: for programs that sign in with a certificate instead of a token's secret.

use anyhow::Context;
use clap::Args;
use onward_access::Keys;
use onward_cli::Global;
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
    /// The number of days until the certificate expires
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u16).range(1..))]
    days: u16,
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
