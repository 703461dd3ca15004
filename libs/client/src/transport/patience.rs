//! How long a client waits for servers that do not answer, and how it reports the wait.

use super::Client;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// How a client waits.
#[derive(Debug, Clone, Default)]
pub(super) struct Patience {
    /// How long servers are tried that all refuse connections; without it, until the deadline.
    grace: Option<Duration>,
    tell: Option<Tell>,
    /// Whether any server has answered. Such a cluster comes back: a restart, or a new leader, is worth waiting for.
    answered: Arc<AtomicBool>,
}

/// A callback that gets a status line for the waiting user.
#[derive(Clone)]
struct Tell(Arc<dyn Fn(&str) + Send + Sync>);

impl fmt::Debug for Tell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tell")
    }
}

impl Patience {
    /// How long a request that began at `began` goes on where every server refuses connections.
    pub(super) fn while_refused(&self, began: Instant, deadline: Instant) -> Instant {
        match self.grace {
            Some(grace) if !self.answered.load(Relaxed) => deadline.min(began + grace),
            _ => deadline,
        }
    }

    pub(super) fn is_answered(&self) {
        self.answered.store(true, Relaxed);
    }

    pub(super) fn tells(&self) -> bool {
        self.tell.is_some()
    }

    pub(super) fn tell(&self, line: &str) {
        if let Some(Tell(tell)) = &self.tell {
            tell(line);
        }
    }

    /// The same settings for other servers, which have not answered yet.
    pub(super) fn anew(&self) -> Self {
        Patience {
            answered: Arc::default(),
            ..self.clone()
        }
    }
}

impl Client {
    /// Giving up after `grace` where every server refuses connections and none has answered yet. Without this they are tried
    /// until the deadline, since one that restarts comes back.
    #[must_use]
    pub fn with_grace(mut self, grace: Duration) -> Self {
        self.patience.grace = Some(grace);
        self
    }

    /// With `tell` called to name the servers that a request waits for, once it has waited for a second or two.
    #[must_use]
    pub fn with_teller(mut self, tell: impl Fn(&str) + Send + Sync + 'static) -> Self {
        self.patience.tell = Some(Tell(Arc::new(tell)));
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_answered_once_is_waited_for_until_the_deadline() {
        let began = Instant::now();
        let (grace, deadline) = (Duration::from_secs(3), began + Duration::from_secs(30));
        let mut patience = Patience::default();
        assert_eq!(patience.while_refused(began, deadline), deadline);
        patience.grace = Some(grace);
        assert_eq!(patience.while_refused(began, deadline), began + grace);
        assert_eq!(
            patience.while_refused(began, began + grace / 2),
            began + grace / 2
        );
        patience.clone().is_answered();
        assert_eq!(patience.while_refused(began, deadline), deadline);
        assert_eq!(patience.anew().while_refused(began, deadline), began + grace);
    }
}
