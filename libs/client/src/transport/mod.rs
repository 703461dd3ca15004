//! The [`Client`] and how it sends requests: server selection, retries, TLS and streams. It knows no area.

mod ask;
mod authority;
mod clock;
mod connect;
mod error;
mod key;
mod live;
pub(crate) mod path;
mod patience;
mod send;
mod stream;
mod tls;
mod transfer;

use crate::wire::{Nothing, Page, Stamped};
pub use authority::authority;
pub use connect::Trust;
use connect::{ConnectionOptions, is_exposed};
pub use error::Error;
use http::HeaderValue;
pub(crate) use live::Live;
use patience::Patience;
pub use reqwest::Url;
pub(crate) use send::Call;
pub use send::innermost;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
pub use stream::Stream;
pub(crate) use transfer::Broken;

/// How fresh the reads of a client are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Consistency {
    /// Reads see every write that was acknowledged anywhere before.
    #[default]
    Linearizable,
    /// Reads see whatever the server that is asked has applied.
    Local,
    /// Reads see at least this revision.
    AtLeast(u64),
}

/// Selects a page of a list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Paging {
    /// The most items; the server's default where it is missing.
    pub limit: Option<usize>,
    /// The `next` of the page before.
    pub cursor: Option<String>,
}

pub(crate) type Answer<T> = Result<Stamped<T>, Error>;
pub(crate) type Done = Answer<Nothing>;
pub(crate) type List<T> = Answer<Page<T>>;

/// A client of a cluster. Cheap to clone; clones share their connections.
#[derive(Debug, Clone)]
pub struct Client {
    http: reqwest::Client,
    way: ConnectionOptions,
    trust: Trust,
    servers: Arc<[Url]>,
    /// The server that answered last.
    preferred: Arc<AtomicUsize>,
    has_written: Arc<AtomicBool>,
    ahead: key::Ahead,
    actor: Option<String>,
    /// The `Authorization` header, marked as sensitive so that nothing prints it.
    token: Option<HeaderValue>,
    deadline: Duration,
    patience: Patience,
    /// How long a stream may be silent before it resumes at another server.
    silence_max: Duration,
    consistency: Consistency,
    at: Option<u64>,
}

/// How long a request may take over all its tries, unless said otherwise.
pub const DEADLINE_DEFAULT: Duration = Duration::from_secs(30);

impl Client {
    /// A client of the cluster behind these servers, of which one is enough and all are better: `http://`, `https://`, or
    /// one `unix:/PATH`, a socket.
    pub fn new(servers: Vec<Url>) -> Result<Self, Error> {
        Client::trusting(servers, Trust::default())
    }

    /// As [`Client::new`], with the authorities whose certificates are accepted.
    pub fn trusting(servers: Vec<Url>, trust: Trust) -> Result<Self, Error> {
        if servers.is_empty() {
            return Err(Error::Usage("no server specified".to_owned()));
        }
        let way = ConnectionOptions::to(&servers)?;
        Ok(Client {
            http: way.client(&trust)?,
            way,
            trust,
            servers: servers.into(),
            preferred: Arc::default(),
            has_written: Arc::default(),
            ahead: key::Ahead::default(),
            actor: None,
            token: None,
            deadline: DEADLINE_DEFAULT,
            patience: Patience::default(),
            silence_max: stream::SILENCE_MAX,
            consistency: Consistency::default(),
            at: None,
        })
    }

    /// Whether a server has accepted a request other than `GET` from this client or one of its clones.
    pub fn has_written(&self) -> bool {
        self.has_written.load(Ordering::Relaxed)
    }

    /// With this deadline for a request over all its tries.
    #[must_use]
    pub fn with_deadline(mut self, deadline: Duration) -> Self {
        self.deadline = deadline;
        self
    }

    /// Sets how long a stream may be idle before it resumes at another server.
    #[must_use]
    pub fn with_silence_max(mut self, silence_max: Duration) -> Self {
        self.silence_max = silence_max;
        self
    }

    /// In the name of `actor`, which the journal shows.
    #[must_use]
    pub fn with_actor(mut self, actor: impl Into<String>) -> Self {
        self.actor = Some(actor.into());
        self
    }

    /// With the rights of this token. Refused where a server would be sent it over a network in plain text.
    pub fn with_token(mut self, token: impl Into<String>) -> Result<Self, Error> {
        let token = token.into();
        let is_token = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
        let value = HeaderValue::try_from(format!("Bearer {token}"));
        let mut value = value.ok().filter(|_| is_token).ok_or_else(|| {
            Error::Usage(
                "invalid token: expected ASCII letters, digits and punctuation, without spaces".to_owned(),
            )
        })?;
        value.set_sensitive(true);
        self.token = Some(value);
        self.guard_token()?;
        Ok(self)
    }

    fn guard_token(&self) -> Result<(), Error> {
        let exposed = self.servers.iter().find(|server| is_exposed(server));
        match exposed.filter(|_| self.token.is_some()) {
            None => Ok(()),
            Some(server) => Err(Error::Usage(format!(
                "refusing to send the token to `{server}` in plain text; use `https://`"
            ))),
        }
    }

    /// With reads as of this revision; `None` for the present. Everything but a read is refused then.
    #[must_use]
    pub fn as_of(mut self, at: Option<u64>) -> Self {
        self.at = at;
        self
    }

    /// With reads of this freshness.
    #[must_use]
    pub fn with_consistency(mut self, consistency: Consistency) -> Self {
        self.consistency = consistency;
        self
    }

    /// A client of this server alone, otherwise the same.
    pub fn of(&self, server: Url) -> Result<Self, Error> {
        let servers = vec![server];
        let way = ConnectionOptions::to(&servers)?;
        let client = Client {
            http: if way == self.way {
                self.http.clone()
            } else {
                way.client(&self.trust)?
            },
            way,
            servers: servers.into(),
            preferred: Arc::default(),
            patience: self.patience.anew(),
            ..self.clone()
        };
        client.guard_token()?;
        Ok(client)
    }

    /// The server at an index of the list.
    pub(crate) fn server(&self, index: usize) -> String {
        self.servers[index].to_string()
    }

    /// The server that answered last; the first before any did.
    pub fn last_server(&self) -> &Url {
        self.answered_by().unwrap_or(&self.servers[0])
    }

    /// The server that answered last, where there are several.
    pub fn answered_by(&self) -> Option<&Url> {
        let index = self.preferred.load(Ordering::Relaxed);
        self.servers.get(index).filter(|_| self.servers.len() > 1)
    }

    /// The revision that it reads, if not the present.
    pub(crate) fn as_of_revision(&self) -> Option<u64> {
        self.at
    }

    /// How fresh its reads are.
    pub fn consistency(&self) -> Consistency {
        self.consistency
    }
}
