//! Repositories over ssh, with the keys that secrets have.

use super::*;
use onward_node::{BoxFuture, CallError, Secrets, Unsealed};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command};

/// The SSH server of `ssh_server.py`.
struct Server {
    process: Child,
    port: u16,
}

impl Server {
    fn start(host_key: &Path, authorized_keys: &Path) -> Server {
        // Tests run in the folder of their crate.
        let root = Path::new("../../..");
        let python = Command::new(root.join("scripts/install-test-servers"))
            .output()
            .unwrap();
        assert!(python.status.success(), "{python:?}");
        let mut process = Command::new(String::from_utf8(python.stdout).unwrap().trim())
            .args(["-c", include_str!("ssh_server.py")])
            .args([host_key, authorized_keys])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut port = String::new();
        BufReader::new(process.stdout.take().unwrap())
            .read_line(&mut port)
            .unwrap();
        let port = port.trim().parse().unwrap();
        Server { process, port }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Secrets of a cluster, by their names.
pub(super) struct FixedSecrets(pub(super) BTreeMap<String, String>);

impl Secrets for FixedSecrets {
    fn read(
        &self,
        names: Vec<String>,
        _: String,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Unsealed>, CallError>> {
        let value = |name: String| {
            let value = self.0[&name].clone();
            (name, Unsealed(value.into_bytes()))
        };
        Box::pin(async move { Ok(names.into_iter().map(value).collect()) })
    }

    fn keep(&self, _: &str, _: &[u8]) -> Result<onward_statemachine::secrets::Command, CallError> {
        unreachable!("nothing stores a secret")
    }

    fn own(&self, name: &str) -> Result<Unsealed, CallError> {
        Err(CallError::Permanent(format!("nothing here is called {name}")))
    }
}

/// Makes a pair of keys, and returns the private and the public one.
fn key(file: &Path, passphrase: &str) -> (String, String) {
    let made = Command::new("ssh-keygen")
        .args(["-q", "-t", "ed25519", "-N", passphrase, "-f"])
        .arg(file)
        .status();
    assert!(made.unwrap().success());
    let read = |file: PathBuf| std::fs::read_to_string(file).unwrap();
    (read(file.to_owned()), read(file.with_extension("pub")))
}

#[tokio::test]
async fn a_key_comes_from_a_secret_and_is_written_nowhere() {
    let bed = Bed::new();
    bed.repository("app.git").commit(&[("a", "1")]);
    let [host, ours, foreign, locked] = ["host", "ours", "foreign", "locked"].map(|name| bed.path(name));
    let (_, host_key) = key(&host, "");
    let (private, public) = key(&ours, "");
    std::fs::write(bed.path("authorized"), public).unwrap();
    let server = Server::start(&host, &bed.path("authorized"));
    let address = format!("127.0.0.1:{}", server.port);
    let url = format!("ssh://git@{address}{}", bed.path("app.git").display());
    let secrets = [
        ("ours", private.clone()),
        ("foreign", key(&foreign, "").0),
        ("locked", key(&locked, "passphrase").0),
        ("password", "hush".to_owned()),
    ];
    let secrets = secrets.map(|(name, value)| (name.to_owned(), value));
    let secrets = Arc::new(FixedSecrets(secrets.into()));
    let resolve = async |secret: &str, known_hosts: Option<String>| {
        let keys = BTreeMap::from([(address.clone(), secret.to_owned())]);
        bed.git.log_in_with(
            None,
            Ssh {
                keys,
                secrets: Some(secrets.clone()),
                known_hosts,
            },
        );
        let commit = bed.git.resolve(&url, "main").await;
        commit.map_err(|error| error.to_string())
    };
    let known = Some(format!("[127.0.0.1]:{} {host_key}", server.port));
    for (secret, known, words) in [
        ("ours", None, "The host key is unknown"),
        ("foreign", known.clone(), "Permission denied"),
        ("locked", known.clone(), "without a passphrase"),
        (
            "password",
            known.clone(),
            "secret `password`: expected a private key",
        ),
    ] {
        let error = resolve(secret, known).await.unwrap_err();
        assert!(error.contains(words) && !error.contains("hush"), "{error}");
    }
    resolve("ours", known).await.unwrap();
    assert_eq!(read(&bed.deploy(&url, "main").await.unwrap(), "a"), "1");

    let line = private.lines().nth(2).unwrap();
    std::fs::remove_file(&ours).unwrap();
    let kept = Command::new("grep")
        .args(["-rF", line])
        .arg(bed.scratch.path())
        .output();
    assert_eq!(kept.unwrap().stdout, b"");
}
