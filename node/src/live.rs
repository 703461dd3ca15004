//! Values that settings change while a node runs.

use std::fmt;
use std::sync::Arc;
use tokio::sync::watch;

/// A value that all its clones share, and that is replaced as a whole.
pub struct Live<T>(watch::Sender<Arc<T>>);

impl<T> Live<T> {
    pub fn new(value: T) -> Self {
        Live(watch::Sender::new(Arc::new(value)))
    }

    /// The present value.
    pub fn get(&self) -> Arc<T> {
        Arc::clone(&self.0.borrow())
    }

    pub fn set(&self, value: T) {
        self.0.send_replace(Arc::new(value));
    }

    /// Waits until the value is such.
    pub async fn until(&self, mut is_such: impl FnMut(&T) -> bool) {
        // The sender is in `self`, and so is not dropped meanwhile.
        drop(self.0.subscribe().wait_for(|value| is_such(value)).await);
    }

    /// Does `work` with the value, and begins it anew whenever that is replaced. Ends when the work does.
    pub async fn with<F: Future>(&self, mut work: impl FnMut(Arc<T>) -> F) -> F::Output {
        let mut changes = self.0.subscribe();
        loop {
            let value = Arc::clone(&changes.borrow_and_update());
            tokio::select! {
                done = work(value) => return done,
                _ = changes.changed() => {}
            }
        }
    }

    /// Does `work` with a part of the value, and begins it anew whenever that part changes; never ends. Nothing is done
    /// while there is no such part.
    pub async fn follow<P, F>(&self, part: impl Fn(&T) -> Option<P>, mut work: impl FnMut(P) -> F)
    where
        P: Clone + PartialEq,
        F: Future<Output = ()>,
    {
        loop {
            let current = part(&self.get());
            let working = current.clone().map(&mut work);
            let working = async {
                if let Some(working) = working {
                    working.await;
                }
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = working => {}
                () = self.until(|value| part(value) != current) => {}
            }
        }
    }
}

impl<T> Clone for Live<T> {
    fn clone(&self) -> Self {
        Live(self.0.clone())
    }
}

impl<T: Default> Default for Live<T> {
    fn default() -> Self {
        Live::new(T::default())
    }
}

impl<T: fmt::Debug> fmt::Debug for Live<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use std::time::Duration;

    #[tokio::test(start_paused = true)]
    async fn work_begins_anew_when_its_part_changes_and_only_then() {
        let (live, (sender, begun)) = (Live::new((1, "a")), mpsc::channel());
        let followed = live.clone();
        tokio::spawn(async move {
            let work = |number| {
                sender.send(number).expect("the test listens");
                std::future::pending()
            };
            followed
                .follow(|value| (value.0 > 0).then_some(value.0), work)
                .await;
        });
        for (value, expected) in [
            ((1, "a"), Some(1)),
            ((1, "b"), None),
            ((0, "b"), None),
            ((2, "b"), Some(2)),
        ] {
            live.set(value);
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert_eq!(begun.try_recv().ok(), expected, "{value:?}");
        }
    }
}
