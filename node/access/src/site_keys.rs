//! The keys behind HTTPS and hooks: an authority for hosts without a better certificate, and a key that seals private keys.
//!
//! Where access is required, these are the authority of the API, and a key derived from a secret that the servers keep. A
//! cluster that requires none has neither. Its servers share one authority instead, in a file of each, from whose private key the
//! sealing key is derived; the log has only its certificate. Whoever reaches such a cluster may do everything, so its members hand
//! that key to each other as they do the log. What it sealed is sealed anew once access is required.

use crate::certificates::{Authority, hex};
use crate::keys::write_file;
use crate::vault::{self, Key, VaultError};
use crate::{KeyRing, Required};
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_node::{Freshness, Members, NodeContext, Proposal, Stream};
use onward_statemachine::certificates::{self, Command};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::secrets::seeds::CERTIFICATES;
use onward_statemachine::{Actor, Command as AnyCommand, NodeId, Outcome, Revision};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const FILE: &str = "ingress-authority.pem";
const ROLE: &str = "ingress";
const SERVICE: &str = "ingress-authority";
const PURPOSE: &str = "onward certificates";
const DEADLINE: Duration = Duration::from_secs(5);

/// The keys of one server. Clones share them.
#[derive(Clone)]
pub struct SiteKeys(Arc<Inner>);

struct Inner {
    ring: Option<KeyRing>,
    required: Required,
    file: PathBuf,
    /// What the file has.
    shared: Mutex<Option<Arc<Authority>>>,
    /// Held while the keys are made or fetched.
    preparing: tokio::sync::Mutex<()>,
    members: Arc<dyn Members>,
    context: NodeContext,
}

/// What was sealed.
pub struct Unsealed {
    pub bytes: Vec<u8>,
    /// Whether its key is that from before access was required.
    pub is_outdated: bool,
}

impl SiteKeys {
    /// Hands the shared authority to members from now on, for as long as no access is required.
    pub fn serve(
        ring: Option<KeyRing>,
        required: Required,
        data_dir: &Path,
        members: Arc<dyn Members>,
        context: NodeContext,
    ) -> Self {
        let file = data_dir.join(FILE);
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        let keys = SiteKeys(Arc::new(Inner {
            // A damaged file is fetched again, as a missing one is.
            shared: Mutex::new(Authority::from_pem(ROLE, &text).ok().map(Arc::new)),
            preparing: tokio::sync::Mutex::default(),
            ring,
            required,
            file,
            members,
            context,
        }));
        let weak = Arc::downgrade(&keys.0);
        let serve = move |mut stream: Stream| {
            let keys = weak.upgrade().map(SiteKeys).filter(|keys| !keys.0.required.get());
            let text = keys.and_then(|keys| keys.shared().as_ref().map(|it| it.to_pem()));
            Box::pin(async move {
                // The member that asks notices a failure.
                let _ = stream
                    .write_all(format!("{}.", text.unwrap_or_default()).as_bytes())
                    .await;
                let _ = stream.shutdown().await;
            }) as _
        };
        keys.0.members.serve(SERVICE, Arc::new(serve));
        keys
    }

    /// Whether this server knows that access is required.
    pub fn is_required(&self) -> bool {
        self.0.required.get()
    }

    pub(crate) fn context(&self) -> &NodeContext {
        &self.0.context
    }

    fn shared(&self) -> MutexGuard<'_, Option<Arc<Authority>>> {
        self.0.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn keep_shared(&self, authority: Authority) -> Result<Arc<Authority>, String> {
        let (file, new) = (&self.0.file, self.0.file.with_extension("new"));
        let written = write_file(&new, &authority.to_pem()).and_then(|()| std::fs::rename(&new, file));
        written.map_err(|error| format!("{}: {error}", file.display()))?;
        Ok(self.shared().insert(Arc::new(authority)).clone())
    }

    /// The shared authority; before the log names one, that which this server would propose.
    fn own(&self) -> Result<Arc<Authority>, String> {
        let known = self.shared().clone();
        known.map_or_else(
            || self.keep_shared(Authority::new(ROLE).map_err(|error| error.to_string())?),
            Ok,
        )
    }

    fn named_authority(&self) -> Option<String> {
        self.0.context.reader.read(certificates::issuers).authority
    }

    /// The authority that signs for hosts without a better certificate.
    pub(crate) async fn authority(&self) -> Result<Arc<Authority>, String> {
        if let Some(ring) = &self.0.ring {
            return Ok(ring.shown().api);
        }
        self.settle().await;
        self.own()
    }

    /// The certificates of the authorities that a client of the ingress has to trust, as PEM.
    ///
    /// # Errors
    /// As [`SiteKeys::prepare`].
    pub async fn authority_pem(&self) -> Result<String, String> {
        match &self.0.ring {
            Some(ring) => Ok(ring.api_authorities_pem()),
            None => self
                .prepare()
                .await
                .and_then(|()| Ok(self.own()?.certificate_pem().to_owned())),
        }
    }

    /// Gives the shared authority a moment to arrive; a handshake goes on without it.
    pub(crate) async fn settle(&self) {
        if !self.0.required.get() {
            let _ = tokio::time::timeout(Duration::from_secs(1), self.prepare()).await;
        }
    }

    fn shared_key(&self) -> Option<Key> {
        let authority = self.shared().clone()?;
        let is_named = self.named_authority()? == authority.certificate_pem();
        is_named.then(|| vault::derive(&authority.key_der(), PURPOSE))
    }

    fn seed_key(&self, generation: u32) -> Option<Key> {
        let vault = self.0.ring.as_ref()?.vault();
        let name = CERTIFICATES.secret(generation);
        let seed = self
            .0
            .context
            .reader
            .read(|view| match vault.kept(view, &name, false) {
                Err(VaultError::Fault(fault)) => Err(fault),
                seed => Ok(seed.ok().flatten()),
            });
        Some(vault::derive(&seed?, PURPOSE))
    }

    fn key(&self, generation: u32) -> Option<Key> {
        if self.0.required.get() {
            self.seed_key(generation)
        } else {
            self.shared_key()
        }
    }

    /// The generation of the seed that no earlier backup reveals.
    fn current_generation(&self) -> u32 {
        self.0.context.reader.read(|view| CERTIFICATES.for_new_keys(view))
    }

    /// Ensures that this server can seal: it makes the key if the cluster has none, and fetches one that it lacks.
    ///
    /// # Errors
    /// Why it cannot, for now.
    pub async fn prepare(&self) -> Result<(), String> {
        self.prepared_key(self.current_generation()).await.map(drop)
    }

    async fn prepared_key(&self, generation: u32) -> Result<Key, String> {
        if let Some(key) = self.key(generation) {
            return Ok(key);
        }
        let _alone = self.0.preparing.lock().await;
        let reader = &self.0.context.reader;
        if !reader.read(certificates::are_known) {
            return Err(
                "some servers run a version without certificate support; upgrade all servers".to_owned(),
            );
        }
        reader
            .barrier(Freshness::Linearizable)
            .await
            .map_err(|error| error.to_string())?;
        match &self.0.ring {
            _ if self.key(generation).is_some() => {}
            Some(ring) if self.0.required.get() => {
                let (name, seed) = (CERTIFICATES.secret(generation), rand::random::<[u8; 32]>());
                let keep = reader.read(|view| Ok(ring.vault().keep(view, &name, &seed)));
                self.propose(AnyCommand::Secrets(keep.map_err(|error| error.to_string())?))
                    .await?;
            }
            _ => self.share().await?,
        }
        self.key(generation).ok_or_else(|| {
            "this server has not received the certificate encryption key yet; try again".to_owned()
        })
    }

    async fn share(&self) -> Result<(), String> {
        if self.named_authority().is_none() {
            self.name_own(None).await?;
        }
        let Some(named) = self.named_authority().filter(|_| self.shared_key().is_none()) else {
            return Ok(());
        };
        let status = self.0.context.cluster.status();
        let mut silent = None;
        for member in status.servers().filter(|member| member.id != status.node) {
            match tokio::time::timeout(DEADLINE, self.ask(member.id))
                .await
                .ok()
                .flatten()
            {
                None => silent = Some(member.id),
                Some(text) => match Authority::from_pem(ROLE, &text) {
                    Ok(authority) if authority.certificate_pem() == named => {
                        return self.keep_shared(authority).map(drop);
                    }
                    _ => {}
                },
            }
        }
        match silent {
            Some(node) => Err(format!(
                "no reachable server has the certificate encryption key; server {node} may have it, but is \
                 not responding"
            )),
            // As after a restore: backups do not have it.
            None => self.name_own(Some(named)).await,
        }
    }

    /// The file of a member; a dot behind it tells an empty answer from none.
    async fn ask(&self, node: NodeId) -> Option<String> {
        let (stream, mut text) = (self.0.members.connect(node, SERVICE).await.ok()?, String::new());
        // A stream that is closed without notice has brought its bytes all the same.
        let _ = stream.take(64 << 10).read_to_string(&mut text).await;
        text.strip_suffix('.').map(str::to_owned)
    }

    async fn name_own(&self, instead_of: Option<String>) -> Result<(), String> {
        let certificate = self.own()?.certificate_pem().to_owned();
        self.propose(AnyCommand::Certificates(Command::SetAuthority {
            certificate,
            instead_of,
        }))
        .await
    }

    async fn propose(&self, command: AnyCommand) -> Result<(), String> {
        let NodeContext { proposer, reader, .. } = &self.0.context;
        let proposal = Proposal::new(Actor::new("node:certificates"), command);
        match proposer
            .propose(proposal, DEADLINE.as_millis() as u64)
            .await
            .map_err(|error| error.to_string())?
        {
            Outcome::Refused { refusal, .. } => Err(refusal.to_string()),
            Outcome::Accepted { revision, .. } => reader
                .barrier(Freshness::AtLeast(revision))
                .await
                .map(drop)
                .map_err(|error| error.to_string()),
        }
    }

    /// Seals a private key.
    ///
    /// # Errors
    /// As [`SiteKeys::prepare`].
    pub async fn seal(&self, plain: &[u8]) -> Result<Vec<u8>, String> {
        let key = self.prepared_key(self.current_generation()).await?;
        Ok(vault::seal(&key, PURPOSE, plain))
    }

    /// `None` if no key of this server opens it.
    pub fn open(&self, sealed: &[u8]) -> Option<Unsealed> {
        let by = |key: Option<Key>| vault::open(&key?, PURPOSE, sealed);
        let newest = self.0.context.reader.read(|view| CERTIFICATES.newest(view));
        let opened = (0..=newest)
            .rev()
            .find_map(|generation| by(self.seed_key(generation)));
        let present = opened.map(|bytes| Unsealed {
            bytes,
            is_outdated: false,
        });
        present.or_else(|| {
            Some(Unsealed {
                bytes: by(self.shared_key())?,
                is_outdated: self.0.required.get(),
            })
        })
    }

    /// The secret of an app's webhook since a revision, at which the app was created or the secret was rotated.
    ///
    /// # Errors
    /// As [`SiteKeys::prepare`].
    pub async fn hook_secret(&self, app: &Name, since: Revision) -> Result<String, String> {
        let generation = self
            .0
            .context
            .reader
            .read(|view| CERTIFICATES.newest_at(view, since));
        let key = self.prepared_key(generation).await?;
        let secret = vault::derive(&key, &format!("onward hook {app} {since}"));
        Ok(hex(&secret[..24]))
    }
}

/// Fetches the shared authority soon after the log has named it, so that it outlives any one server.
pub struct SharedAuthority(pub SiteKeys);

impl Applier for SharedAuthority {
    const NAME: &'static str = "ingress authority";
    const ACTOR: &'static str = "node:certificates";
    const SCOPE: Scope = Scope::EveryNode;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(2);

    async fn run_once(&mut self, _: &Pass) -> Result<Next, PassError> {
        if self.0.0.required.get() {
            return Ok(Next::new("using the cluster CA").after(Duration::from_secs(24 * 3600)));
        }
        if self.0.named_authority().is_none() {
            return Ok(Next::new("not needed yet"));
        }
        self.0.prepare().await?;
        Ok(Next::new(
            "the certificate encryption key is shared by all servers",
        ))
    }
}
