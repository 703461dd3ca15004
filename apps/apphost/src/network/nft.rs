//! A node's tables in nftables.

use sha2::{Digest, Sha256};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Stdio;
use tokio::io::AsyncWriteExt;

/// A table, with its family.
pub(super) struct Table(String);

impl Table {
    /// The table is named after the node's directory, because a machine may have several nodes.
    pub(super) fn of_node(family: &str, directory: &Path) -> Self {
        let digest = Sha256::digest(directory.as_os_str().as_bytes());
        let suffix = String::from_iter(digest[..4].iter().map(|byte| format!("{byte:02x}")));
        Table(format!("{family} onward_{suffix}"))
    }

    /// Replaces the content in one transaction.
    pub(super) async fn replace(&self, content: &str) -> Result<(), String> {
        let script = format!("{}table {} {{\n{content}\n}}\n", self.removal(), self.0);
        nft(&["--file", "-"], &script).await.map(drop)
    }

    /// Empties some chains and sets, and adds `content`, in one transaction. Fails if the table is gone.
    pub(super) async fn refill(&self, chains: &[&str], sets: &[String], content: &str) -> Result<(), String> {
        let table = &self.0;
        let mut script = String::from_iter(chains.iter().map(|it| format!("flush chain {table} {it}\n")));
        script.extend(sets.iter().map(|it| format!("flush set {table} {it}\n")));
        script += &format!("table {table} {{\n{content}\n}}\n");
        nft(&["--file", "-"], &script).await.map(drop)
    }

    pub(super) async fn remove(&self) -> Result<(), String> {
        nft(&["--file", "-"], &self.removal()).await.map(drop)
    }

    /// Deleting a table that does not exist would fail.
    fn removal(&self) -> String {
        format!("add table {0}\ndelete table {0}\n", self.0)
    }

    /// A set as JSON. Fails if the table is gone, as after `nft flush ruleset`.
    pub(super) async fn list_set(&self, set: &str) -> Result<String, String> {
        nft(&["--json", &format!("list set {} {set}", self.0)], "").await
    }
}

/// The `elements` of a set, which nftables does not accept if there are none.
pub(super) fn elements(all: impl IntoIterator<Item = impl ToString>) -> String {
    match Vec::from_iter(all.into_iter().map(|it| it.to_string())).join(", ") {
        list if list.is_empty() => list,
        list => format!("elements = {{ {list} }};"),
    }
}

async fn nft(arguments: &[&str], script: &str) -> Result<String, String> {
    let path = std::env::var("PATH").unwrap_or_default();
    let run = async {
        let mut child = tokio::process::Command::new("nft")
            .env("PATH", format!("{path}:/usr/sbin:/sbin"))
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        if let Some(mut input) = child.stdin.take() {
            // If `nft` has exited, its own message is the better one.
            let _ = input.write_all(script.as_bytes()).await;
        }
        child.wait_with_output().await
    };
    let output = run
        .await
        .map_err(|error| format!("cannot run `nft` ({error}); install the package nftables"))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    let advice = if errors.contains("not permitted") {
        "; the service needs CAP_NET_ADMIN"
    } else {
        ""
    };
    Err(format!(
        "`nft` failed: {}{advice}",
        errors.lines().next().unwrap_or_default()
    ))
}
