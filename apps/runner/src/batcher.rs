//! Combines concurrent calls into batches.

use onward_node::{BoxFuture, CallError};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

type Flush<T> = Box<dyn Fn(Vec<T>) -> BoxFuture<'static, Result<(), CallError>> + Send + Sync>;
type Waiting<T> = (Vec<T>, oneshot::Sender<Result<(), CallError>>);

/// Sends items as soon as the previous batch is done, so that batching adds no delay while it is idle.
pub struct Batcher<T> {
    shared: Arc<Shared<T>>,
    /// Dropping the batcher stops the task that sends.
    task: Mutex<JoinSet<()>>,
}

struct Shared<T> {
    /// `None` while no batch is in flight.
    queue: Mutex<Option<Vec<Waiting<T>>>>,
    batch_max: usize,
    flush: Flush<T>,
}

impl<T: Send + 'static> Batcher<T> {
    pub fn new<F>(batch_max: usize, flush: impl Fn(Vec<T>) -> F + Send + Sync + 'static) -> Arc<Self>
    where
        F: Future<Output = Result<(), CallError>> + Send + 'static,
    {
        let shared = Shared {
            queue: Mutex::default(),
            batch_max,
            flush: Box::new(move |items| Box::pin(flush(items))),
        };
        Arc::new(Batcher {
            shared: Arc::new(shared),
            task: Mutex::default(),
        })
    }

    /// Returns the result of the batch that has these items. They are sent even if the caller stops waiting.
    pub async fn submit(&self, items: Vec<T>) -> Result<(), CallError> {
        let (sender, result) = oneshot::channel();
        {
            let mut queue = self.shared.queue.lock().unwrap_or_else(PoisonError::into_inner);
            if queue.is_none() {
                let mut task = self.task.lock().unwrap_or_else(PoisonError::into_inner);
                task.detach_all();
                task.spawn(Arc::clone(&self.shared).run());
            }
            queue.get_or_insert_default().push((items, sender));
        }
        result.await.map_err(CallError::transient)?
    }
}

impl<T> Shared<T> {
    fn next_batch(&self) -> Option<Vec<Waiting<T>>> {
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        let mut waiting = queue.take().filter(|waiting| !waiting.is_empty())?;
        let mut size = 0;
        let fitting = waiting.iter().take_while(|(items, _)| {
            size += items.len();
            size <= self.batch_max
        });
        let count = fitting.count().max(1);
        *queue = Some(waiting.split_off(count));
        Some(waiting)
    }

    async fn run(self: Arc<Self>) {
        while let Some(batch) = self.next_batch() {
            let (items, senders): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
            let result = (self.flush)(items.into_iter().flatten().collect()).await;
            for sender in senders {
                let _ = sender.send(result.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn concurrent_items_share_batches_of_bounded_size() {
        let batches = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&batches);
        let batcher = Batcher::new(4, move |items: Vec<u32>| {
            seen.lock().unwrap().push(items);
            async { Ok(()) }
        });
        let submitted = futures::future::join_all((0..6).map(|item| batcher.submit(vec![item]))).await;
        assert!(submitted.iter().all(Result::is_ok));
        batcher.submit(vec![6]).await.unwrap();
        assert_eq!(*batches.lock().unwrap(), [vec![0, 1, 2, 3], vec![4, 5], vec![6]]);
    }
}
