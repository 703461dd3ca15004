//! Reads the keys and leases of a running etcd.

use crate::shell::{Failure, Output, Result};
use clap::Args;
use onward_formats::pem;
use onward_servers_etcd_protocol::auth::Credentials;
use onward_servers_etcd_protocol::client::Client;
use onward_servers_etcd_protocol::kv::{Empty, RangeRequest, prefix_range};
use onward_servers_etcd_protocol::leases::LeaseTimeToLiveRequest;
use onward_servers_etcd_protocol::methods::{AUTHENTICATE, LEASE_TIME_TO_LIVE, Method, RANGE, USER_LIST};
use onward_servers_etcd_protocol::snapshot::Contents;
use onward_servers_etcd_protocol::{Code, Message};
use rustls::{ClientConfig, RootCertStore};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::timeout;

const HEADING: &str = "Connection to etcd";
const WRONG_PORT_HINT: &str =
    "check that this is etcd's client port, and whether it needs https:// or --etcd-cert";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// A page of the largest values stays below gRPC's limit of 2 GiB.
const PAGE_KEYS: i64 = 1000;

/// The options for connecting to etcd. The variables are the ones that `etcdctl` reads.
#[derive(Debug, Args)]
pub struct Options {
    /// The CA certificate of etcd [default: the system's CAs]
    #[arg(long, value_name = "FILE", env = "ETCDCTL_CACERT", hide_env_values = true, help_heading = HEADING)]
    etcd_ca: Option<PathBuf>,
    /// The client certificate for etcd
    #[arg(long, value_name = "FILE", env = "ETCDCTL_CERT", hide_env_values = true, requires = "etcd_key", help_heading = HEADING)]
    etcd_cert: Option<PathBuf>,
    /// The private key of the client certificate
    #[arg(long, value_name = "FILE", env = "ETCDCTL_KEY", hide_env_values = true, requires = "etcd_cert", help_heading = HEADING)]
    etcd_key: Option<PathBuf>,
    /// The etcd user; the password is read from standard input
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    etcd_user: Option<String>,
}

fn parse_file<T, E: std::fmt::Display>(
    path: &Path,
    parse: fn(&[u8]) -> std::result::Result<T, E>,
) -> Result<T> {
    let bytes = std::fs::read(path)
        .map_err(|error| Failure::usage(format!("cannot read {}: {error}", path.display())))?;
    parse(&bytes).map_err(|error| Failure::usage(format!("{}: {error}", path.display())))
}

impl Options {
    fn tls(&self) -> Result<ClientConfig> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(match &self.etcd_ca {
            Some(path) => parse_file(path, pem::certificates)?,
            None => rustls_native_certs::load_native_certs().certs,
        });
        let invalid = |error| Failure::usage(format!("cannot use --etcd-cert with --etcd-key: {error}"));
        let builder = ClientConfig::builder_with_provider(onward_formats::tls::provider());
        let builder = builder
            .with_safe_default_protocol_versions()
            .map_err(invalid)?
            .with_root_certificates(roots);
        match self.etcd_cert.as_ref().zip(self.etcd_key.as_ref()) {
            Some((chain, key)) => builder
                .with_client_auth_cert(
                    parse_file(chain, pem::certificates)?,
                    parse_file(key, pem::private_key)?,
                )
                .map_err(invalid),
            None => Ok(builder.with_no_client_auth()),
        }
    }
}

pub(super) struct Etcd {
    client: Client,
    url: String,
}

impl Etcd {
    /// `url` starts with `http://` or `https://`. Of several URLs, the first is used.
    pub(super) async fn connect(url: &str, options: &Options, output: &mut Output) -> Result<Self> {
        if url.contains('@') || options.etcd_user.as_ref().is_some_and(|user| user.contains(':')) {
            return Err(Failure::usage(
                "pass only the user's name in --etcd-user, and the password on standard input",
            ));
        }
        let url = url.split(',').next().unwrap_or_default().trim_end_matches('/');
        let (scheme, address) = url.split_once("://").unwrap_or_default();
        let has_port = address
            .rsplit_once(':')
            .is_some_and(|(_, port)| !port.ends_with(']'));
        let address = if has_port {
            address.to_owned()
        } else {
            format!("{address}:2379")
        };
        if scheme == "http" && (options.etcd_ca.is_some() || options.etcd_cert.is_some()) {
            return Err(Failure::usage(
                "--etcd-ca and --etcd-cert (or ETCDCTL_CACERT and ETCDCTL_CERT) require an https:// URL",
            ));
        }
        let tls = (scheme == "https").then(|| options.tls()).transpose()?;
        let client = timeout(CONNECT_TIMEOUT, Client::connect(&address, tls))
            .await
            .unwrap_or_else(|elapsed| Err(elapsed.into()));
        let client = client.map_err(|error| {
            let hint = if error.to_string().contains("UnknownIssuer") {
                "; pass etcd's CA certificate with --etcd-ca"
            } else {
                ""
            };
            Failure::Unreachable(format!("cannot connect to etcd at {url}: {error}{hint}"))
        })?;
        let mut etcd = Etcd {
            client,
            url: url.to_owned(),
        };
        if let Some(name) = options.etcd_user.clone() {
            let password = output.secret("etcd password")?;
            let token = etcd
                .call(AUTHENTICATE, Credentials { name, password })
                .await?
                .token;
            etcd.client = etcd.client.with_token(&token)?;
        }
        Ok(etcd)
    }

    async fn call<Q: Message, R: Message>(&self, method: &Method<Q, R>, request: Q) -> Result<R> {
        let response = timeout(CALL_TIMEOUT, self.client.call(method, request)).await;
        let response =
            response.map_err(|_| Failure::Unreachable(format!("etcd at {} is not responding", self.url)))?;
        response.map_err(|status| {
            let message = format!("cannot read from etcd at {}: {}", self.url, status.message());
            let hint = match status.code() {
                Code::InvalidArgument if message.ends_with("user name is empty") => "; pass --etcd-user",
                Code::PermissionDenied => "; use etcd's root user, or a --prefix that this user may read",
                _ if status.message().starts_with("etcdserver:") => "",
                _ => return Failure::Unreachable(format!("{message}; {WRONG_PORT_HINT}")),
            };
            Failure::Refused(message + hint)
        })
    }

    /// The keys with a prefix at one revision, with their leases.
    pub(super) async fn read(&self, prefix: &[u8]) -> Result<Contents> {
        let mut contents = Contents::default();
        let (key, range_end) = prefix_range(prefix);
        let mut request = RangeRequest {
            key,
            range_end,
            limit: PAGE_KEYS,
            ..RangeRequest::default()
        };
        loop {
            let page = self.call(RANGE, request.clone()).await?;
            if request.revision == 0 {
                request.revision = page.header.map_or(0, |header| header.revision);
            }
            contents.entries.extend(page.kvs);
            match contents.entries.last().filter(|_| page.more) {
                Some(last) => request.key = [&last.key[..], b"\0"].concat(),
                None => break,
            }
        }
        contents.revision = request.revision;
        for id in BTreeSet::from_iter(
            contents
                .entries
                .iter()
                .map(|entry| entry.lease)
                .filter(|id| *id != 0),
        ) {
            let lease = self
                .call(LEASE_TIME_TO_LIVE, LeaseTimeToLiveRequest { id, keys: false })
                .await?;
            if lease.granted_ttl > 0 {
                contents.leases.insert(id, lease.granted_ttl);
            }
        }
        // Only `root` may list the users, and they are needed only for a warning.
        contents.users = self
            .call(USER_LIST, Empty {})
            .await
            .map(|list| list.users)
            .unwrap_or_default();
        Ok(contents)
    }

    /// Whether a key with the prefix was written or deleted after `contents` was read.
    pub(super) async fn has_changed(&self, prefix: &[u8], contents: &Contents) -> Result<bool> {
        let (key, range_end) = prefix_range(prefix);
        let request = RangeRequest {
            key,
            range_end,
            limit: 1,
            keys_only: true,
            min_mod_revision: contents.revision + 1,
            ..RangeRequest::default()
        };
        let response = self.call(RANGE, request).await?;
        Ok(!response.kvs.is_empty() || response.count != contents.entries.len() as i64)
    }
}
