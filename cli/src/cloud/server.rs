//! Installs and starts Onward on the first server, and signs in to it.

use super::resources::Server;
use super::ssh::Ssh;
use super::state::{Directory, State};
use super::{Attempt, poll};
use crate::shell::{Environment, Failure, Login, Output, Result, size, urls};
use onward_api_client::client::{self, Client, Trust};
use onward_cloud::install;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

pub(super) const RECOVERY_KEY_FILE: &str = "recovery-key";
const ONWARD: &str = "/usr/bin/onward";
/// The CLI on the server, with full access.
const LOCAL_CLI: &str = "/usr/bin/onward --server unix:/var/lib/onward/onward.sock";

/// The executable that is installed on the server.
pub(super) struct Executable {
    path: PathBuf,
    pub(super) is_arm: bool,
}

impl Executable {
    /// By default, the running one.
    pub(super) fn open(path: Option<PathBuf>) -> Result<Self> {
        let path = path.map_or_else(std::env::current_exe, Ok)?;
        let mut header = [0; 20];
        let read = File::open(&path).and_then(|mut file| file.read(&mut header));
        read.map_err(|error| unreadable(&path, &error))?;
        // The ELF header's `e_machine`.
        let is_arm = match (&header[..4], &header[18..]) {
            (b"\x7fELF", [0x3e, 0]) => false,
            (b"\x7fELF", [0xb7, 0]) => true,
            _ => {
                return Err(Failure::usage(format!(
                    "{} is not a Linux executable for x86-64 or ARM64",
                    path.display()
                )));
            }
        };
        Ok(Executable { path, is_arm })
    }

    async fn upload(&self, ssh: &Ssh<'_>, output: &mut Output) -> Result {
        let failed = |error| unreadable(&self.path, &error);
        let hash = install::file_sha256(&self.path).map_err(failed)?;
        let installed = ssh
            .run(
                "run sudo on the server",
                &format!("sha256sum {ONWARD} || true"),
                None,
            )
            .await?;
        if installed.starts_with(&hash) {
            return Ok(());
        }
        let file = File::open(&self.path).map_err(failed)?;
        output.message(&format!(
            "uploading Onward ({})",
            size(file.metadata().map_err(failed)?.len())
        ));
        let command = format!(
            "cat >{ONWARD}.new; echo '{hash}  {ONWARD}.new' | sha256sum --check --quiet >&2; chmod 755 {ONWARD}.new; mv {ONWARD}.new {ONWARD}"
        );
        ssh.run("upload Onward", &command, Some(file)).await.map(drop)
    }
}

fn unreadable(path: &Path, error: &std::io::Error) -> Failure {
    Failure::usage(format!("cannot read {}: {error}", path.display()))
}

/// The error does not quote the output, which contains a secret.
fn parse<T: DeserializeOwned>(command: &str, json: &str) -> Result<T> {
    serde_json::from_str(json)
        .map_err(|_| Failure::Refused(format!("unexpected output from `{command}` on the server")))
}

pub(super) fn url(address: &str) -> String {
    format!("https://{address}:7400")
}

/// A client for the saved login, if that is for the server at `address`.
pub(super) fn saved_client(environment: &Environment, address: &str) -> Option<Client> {
    let login = environment.login().ok()??;
    let servers = [url(address)];
    if !login.servers.contains(&servers[0]) {
        return None;
    }
    Client::trusting(urls(&servers).ok()?, Trust::Authority(login.ca?))
        .ok()?
        .with_token(login.token)
        .ok()
}

pub(super) struct Installer<'a> {
    pub(super) site: &'a str,
    pub(super) server: &'a Server,
    pub(super) ssh: &'a Ssh<'a>,
    pub(super) directory: &'a Directory,
    pub(super) state: &'a mut State,
    pub(super) output: &'a mut Output,
    /// The time limit of each step, in seconds.
    pub(super) wait: u32,
}

impl Installer<'_> {
    pub(super) async fn run(mut self, environment: &Environment, executable: &Executable) -> Result {
        let fingerprint = match self.state.fingerprint.clone() {
            Some(fingerprint) => fingerprint,
            None => self.initialize(executable).await?,
        };
        if !self.state.is_started {
            self.output.message("starting the server");
            let command = format!(
                "systemctl enable --now --no-block onward; {LOCAL_CLI} cluster status --wait --timeout {}s || {{ journalctl --no-pager -n 10 -u onward >&2; exit 1; }}; {LOCAL_CLI} settings set ingress.port=80 ingress.port_tls=443",
                self.wait.max(1)
            );
            self.ssh.run("start the server", &command, None).await?;
            self.state.is_started = true;
            self.directory.save(self.state)?;
        }
        self.sign_in(environment, &fingerprint).await
    }

    /// `onward init` prints a new recovery key each time until the server has started, so the key is saved before that.
    async fn initialize(&mut self, executable: &Executable) -> Result<String> {
        #[derive(Deserialize)]
        struct Initialized {
            authority: String,
            recovery_key: String,
        }
        self.output.message("waiting for the server to boot");
        self.ssh.verify_host(&self.state.nonce, self.wait).await?;
        executable.upload(self.ssh, self.output).await?;
        self.output.message("running the setup script and `onward init`");
        let Server {
            public_address,
            private_address,
            ..
        } = self.server;
        let arguments = [
            "--cluster",
            self.site,
            "--address",
            private_address,
            "--api-name",
            public_address,
        ];
        let script = install::server(&self.state.server.setup, &arguments);
        let printed = self.ssh.run_script("set up the server", &script).await;
        let hint = "\nIf the setup script failed, replace it with --setup FILE.";
        let initialized: Initialized = parse("onward init", &printed.map_err(|failure| failure.and(hint))?)?;
        self.directory
            .write(RECOVERY_KEY_FILE, &format!("{}\n", initialized.recovery_key))?;
        self.state.fingerprint = Some(initialized.authority.clone());
        self.directory.save(self.state)?;
        Ok(initialized.authority)
    }

    async fn sign_in(&mut self, environment: &Environment, fingerprint: &str) -> Result {
        #[derive(Deserialize)]
        struct Created {
            token: String,
        }
        let address = &self.server.public_address;
        let servers = vec![url(address)];
        let server = &urls(&servers)?[0];
        let ca = poll(self.wait.min(60), async || {
            Ok(match client::authority(server, fingerprint).await {
                Ok(ca) => Attempt::Done(ca),
                Err(error) => Attempt::NotYet(format!(
                    "{error}; check that --allow includes this computer's public address"
                )),
            })
        })
        .await?;
        if let Some(client) = saved_client(environment, address)
            && client.whoami().await.is_ok()
        {
            return Ok(());
        }
        // An earlier token may have been lost with an interrupted run, or may still be in use elsewhere.
        let name = format!("admin-{}", chrono::Utc::now().format("%Y%m%d-%H%M%S"));
        let command = format!("{LOCAL_CLI} token create {name} --role admin --output json");
        let Created { token } = parse(
            "onward token create",
            &self.ssh.run("create an admin token", &command, None).await?,
        )?;
        if let Ok(Some(other)) = environment.login()
            && other.servers != servers
        {
            self.output.message(&format!(
                "replacing the saved login for {}",
                other.servers.join(", ")
            ));
        }
        environment
            .keep(&Login {
                servers,
                ca: Some(ca),
                token,
                sso: false,
            })
            .map(drop)
    }
}
