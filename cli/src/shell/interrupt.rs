//! Explains on Ctrl-C what continues without the command.

use super::Failure;
use tokio::sync::watch;

/// The exit status of a program that SIGINT has ended.
const INTERRUPTED: u8 = 130;

#[derive(Default)]
pub(crate) struct Interrupt(watch::Sender<Option<String>>);

impl Interrupt {
    /// With `None`, Ctrl-C ends the command silently again.
    pub(crate) fn explain(&self, message: Option<String>) {
        self.0.send_replace(message);
    }

    /// Completes on Ctrl-C, once there has been a message. Tokio never uninstalls a signal handler, so this must be awaited
    /// for as long as the command runs.
    pub(crate) fn heard(&self) -> impl Future<Output = Failure> + use<> {
        let mut message = self.0.subscribe();
        async move {
            if message.changed().await.is_err() || tokio::signal::ctrl_c().await.is_err() {
                return std::future::pending().await;
            }
            let message = message.borrow().clone();
            message.map_or(Failure::Exited(INTERRUPTED), Failure::Unknown)
        }
    }
}
