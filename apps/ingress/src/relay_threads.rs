//! Where a node relays the connections to apps.

use std::sync::{Arc, LazyLock};
use tokio_util::task::LocalPoolHandle;

const THREADS_MAX: usize = 8;

/// By default, the caller's runtime.
#[derive(Clone, Default)]
pub struct RelayThreads(Option<Arc<LazyLock<LocalPoolHandle>>>);

impl RelayThreads {
    /// For a server, on whose runtime a database query would wait behind the queued API requests.
    pub fn dedicated() -> Self {
        let start = || {
            let cores = std::thread::available_parallelism().map_or(1, usize::from);
            LocalPoolHandle::new(cores.min(THREADS_MAX))
        };
        RelayThreads(Some(Arc::new(LazyLock::new(start))))
    }

    /// The task has to register its sockets itself, so that no other thread is woken for them.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        match &self.0 {
            Some(threads) => threads.spawn_pinned(|| task),
            None => tokio::spawn(task),
        };
    }

    /// As [`RelayThreads::spawn`], but on the caller's runtime the task ends with its caller.
    pub(crate) async fn run(&self, task: impl Future<Output = ()> + Send + 'static) {
        if self.0.is_some() {
            self.spawn(task);
        } else {
            task.await;
        }
    }
}
