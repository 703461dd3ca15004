//! Checks HTTP Basic credentials (RFC 7617) against the password files of apps.
//!
//! A hash is slow on purpose. So one is computed at a time, its result is cached, and each client has only a few failures.

use crate::rates::subscriber;
use crate::routes::Routes;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderValue;
use onward_access::htpasswd::{self, Htpasswd};
use onward_node::CallError;
use onward_statemachine::deployments::apps::Name;
use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

/// How long a password file is used before it is read again.
const FILE_TIME: Duration = Duration::from_secs(1);
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// How many different wrong passwords a client may send to an app within [`WINDOW`].
const FAILURES_MAX: usize = 10;
const WINDOW: Duration = Duration::from_secs(60);
/// After a wrong password, hashing pauses for so many times as long as it took. Strangers get a quarter of one core.
const PAUSE_FACTOR: u32 = 3;
/// How long a request waits for its turn to be hashed.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);
const CREDENTIALS_BYTES_MAX: usize = 1024;
/// The maximum size of each of the caches.
const ENTRIES_MAX: usize = 65_536;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Denial {
    /// The credentials are missing or wrong.
    Wrong,
    Blocked {
        for_s: u64,
    },
    Unavailable(String),
}

/// A digest of credentials and of the hash that they were compared with.
type Digest = [u8; 32];
type Client = (Name, IpAddr);
/// A password file, and when it was last requested.
type Slot = tokio::sync::Mutex<Option<(Instant, Result<Arc<Htpasswd>, String>)>>;

pub(crate) struct Passwords {
    /// By app and secret.
    files: Mutex<HashMap<(Name, String), Arc<Slot>>>,
    verdicts: Arc<Mutex<Verdicts>>,
    hashing: Arc<Semaphore>,
}

#[derive(Default)]
struct Verdicts {
    correct: HashSet<Digest>,
    /// Since when, and which. A browser repeats an outdated password with every request, which counts once.
    failures: HashMap<Client, (Instant, Vec<Digest>)>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Verdicts {
    /// `None` if the password has to be hashed. A blocked client is refused even with a correct one, or it could go on guessing.
    fn known(&self, client: &Client, digest: &Digest) -> Option<Result<(), Denial>> {
        match self
            .failures
            .get(client)
            .filter(|(since, _)| since.elapsed() < WINDOW)
        {
            Some((since, wrong)) if wrong.len() >= FAILURES_MAX => Some(Err(Denial::Blocked {
                for_s: WINDOW.saturating_sub(since.elapsed()).as_secs() + 1,
            })),
            Some((_, wrong)) if wrong.contains(digest) => Some(Err(Denial::Wrong)),
            _ => self.correct.contains(digest).then_some(Ok(())),
        }
    }

    fn record(&mut self, client: Client, digest: Digest, is_correct: bool) {
        if is_correct {
            if self.correct.len() >= ENTRIES_MAX {
                self.correct.clear();
            }
            self.correct.insert(digest);
            return;
        }
        if self.failures.len() >= ENTRIES_MAX {
            self.failures.retain(|_, (since, _)| since.elapsed() < WINDOW);
            // Otherwise, each further failure would scan the map again.
            if self.failures.len() >= ENTRIES_MAX / 2 {
                self.failures.clear();
            }
        }
        let first = || (Instant::now(), Vec::new());
        let failures = self.failures.entry(client).or_insert_with(first);
        if failures.0.elapsed() >= WINDOW {
            *failures = first();
        }
        failures.1.push(digest);
    }
}

/// The user and the password in an `Authorization` header.
fn parse(header: &HeaderValue) -> Option<(String, Vec<u8>)> {
    let (scheme, encoded) = header.to_str().ok()?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") || encoded.len() > CREDENTIALS_BYTES_MAX {
        return None;
    }
    let decoded = STANDARD.decode(encoded.trim()).ok()?;
    let colon = decoded.iter().position(|byte| *byte == b':')?;
    let user = String::from_utf8_lossy(&decoded[..colon]).into_owned();
    Some((user, decoded[colon + 1..].to_vec()))
}

impl Default for Passwords {
    fn default() -> Self {
        Passwords {
            files: Mutex::default(),
            verdicts: Arc::default(),
            hashing: Arc::new(Semaphore::new(1)),
        }
    }
}

impl Passwords {
    pub(super) async fn check(
        &self,
        routes: &dyn Routes,
        (app, secret): (&Name, &str),
        visitor: IpAddr,
        header: Option<&HeaderValue>,
    ) -> Result<(), Denial> {
        // The file is read even without credentials, so that an agent has it when it is cut off.
        let file = self
            .file(routes, app, secret)
            .await
            .map_err(Denial::Unavailable)?;
        let (user, password) = header.and_then(parse).ok_or(Denial::Wrong)?;
        let own = file.hashes.get(&user);
        // An unknown user takes as long as a known one.
        let hash = own.or(file.hashes.values().next()).ok_or(Denial::Wrong)?.clone();
        let is_user = own.is_some();
        let digest = onward_access::hash(&format!("{is_user}:{hash}:{user}:{}", password.escape_ascii()));
        let client = (app.clone(), subscriber(visitor));
        if let Some(verdict) = lock(&self.verdicts).known(&client, &digest) {
            return verdict;
        }
        let overloaded = || Denial::Unavailable("too many are waiting to be checked".to_owned());
        let turn = timeout(QUEUE_TIMEOUT, Arc::clone(&self.hashing).acquire_owned()).await;
        let turn = turn.map_err(|_| overloaded())?;
        if let Some(verdict) = lock(&self.verdicts).known(&client, &digest) {
            return verdict;
        }
        let (verdicts, (done, result)) = (Arc::clone(&self.verdicts), tokio::sync::oneshot::channel());
        // It runs to its end even if the client hangs up, so that every failure counts.
        tokio::task::spawn_blocking(move || {
            let began = std::time::Instant::now();
            let is_correct = htpasswd::verify(&password, &hash) && is_user;
            lock(&verdicts).record(client, digest, is_correct);
            let _ = done.send(is_correct);
            if !is_correct {
                std::thread::sleep(began.elapsed() * PAUSE_FACTOR);
            }
            drop(turn);
        });
        (result.await == Ok(true)).then_some(()).ok_or(Denial::Wrong)
    }

    async fn file(&self, routes: &dyn Routes, app: &Name, secret: &str) -> Result<Arc<Htpasswd>, String> {
        let slot = Arc::clone(
            lock(&self.files)
                .entry((app.clone(), secret.to_owned()))
                .or_default(),
        );
        let mut slot = slot.lock().await;
        if let Some((_, file)) = slot.as_ref().filter(|(at, _)| at.elapsed() < FILE_TIME) {
            return file.clone();
        }
        let read = timeout(READ_TIMEOUT, routes.passwords(app, secret)).await;
        let file = match (
            read.unwrap_or(Err(CallError::transient("no server responds"))),
            slot.take(),
        ) {
            (Ok(value), _) => Ok(Arc::new(Htpasswd::parse(&value.0))),
            // An agent that is cut off keeps serving.
            (Err(CallError::Transient(_)), Some((_, Ok(last)))) => Ok(last),
            (Err(error), last) => {
                if last.is_none_or(|(_, file)| file.is_ok()) {
                    tracing::warn!(%app, secret, %error, "cannot read the app's passwords, so its requests are refused");
                }
                Err(error.to_string())
            }
        };
        *slot = Some((Instant::now(), file.clone()));
        file
    }

    /// Drops the files of the apps that no longer exist.
    pub(crate) fn retain(&self, exists: impl Fn(&Name) -> bool) {
        lock(&self.files).retain(|(app, _), _| exists(app));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn different_wrong_passwords_block_one_client_for_a_minute() {
        let client = |address: &str| (Name("web".to_owned()), address.parse().unwrap());
        let (guesser, other, correct) = (client("192.0.2.1"), client("192.0.2.2"), [255; 32]);
        let mut verdicts = Verdicts::default();
        verdicts.record(other.clone(), correct, true);
        for guess in 0..FAILURES_MAX as u8 {
            assert_eq!(verdicts.known(&guesser, &correct), Some(Ok(())));
            assert_eq!(verdicts.known(&guesser, &[guess; 32]), None);
            verdicts.record(guesser.clone(), [guess; 32], false);
        }
        assert_eq!(
            verdicts.known(&guesser, &correct),
            Some(Err(Denial::Blocked { for_s: 61 }))
        );
        assert_eq!(verdicts.known(&other, &correct), Some(Ok(())));
        tokio::time::advance(WINDOW).await;
        verdicts.record(guesser.clone(), [0; 32], false);
        assert_eq!(verdicts.known(&guesser, &[0; 32]), Some(Err(Denial::Wrong)));
        assert_eq!(verdicts.known(&guesser, &correct), Some(Ok(())));
    }
}
