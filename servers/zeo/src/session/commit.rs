//! A client's transaction: its commands to the log, and the replies to the client.

use super::{Done, Session, TOLD_MAX};
use crate::bytes;
use crate::conflicts::Conflicting;
use crate::exception::PythonException;
use crate::session::Answer;
use crate::storages::count;
use crate::transaction::{Log, Transaction, VoteOutcome, VoteReply};
use onward_statemachine::Revision;
use onward_statemachine::objects::Tid;
use onward_zodb::Value;
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::Instant;

impl Session {
    /// Sends data ahead of the vote where there are many.
    pub fn store_part(&mut self, log: Log) {
        if let Some(command) = self.transaction.as_mut().and_then(|open| open.part(&log)) {
            self.log = Some(Box::pin(async move { Done::Stored(log.store(command).await) }));
        }
    }

    pub fn vote(&mut self, id: Value, log: Log) -> Answer {
        let Some(open) = &mut self.transaction else {
            return Err(PythonException::transaction_error(
                "no transaction is in progress",
            ));
        };
        if let Some(exception) = open.failed.take() {
            self.give_up();
            return Err(exception);
        }
        let (began, opened, command) = (open.began, open.opened, open.vote(&log));
        self.log = Some(Box::pin(async move {
            Done::Voted(id, log.vote(began, opened, command).await)
        }));
        Ok(None)
    }

    pub fn finish(&mut self, id: Value, log: Log, transaction: Revision) {
        self.is_finishing = true;
        self.log = Some(Box::pin(async move {
            Done::Finished(id, log.finish(transaction).await)
        }));
    }

    /// Aborts the transaction: here at once, and in the log as soon as possible.
    pub fn give_up(&mut self) {
        self.deadline = None;
        let Some(Transaction {
            began: Some(began), ..
        }) = self.transaction.take()
        else {
            return;
        };
        if let Some(storage) = &self.storage {
            tokio::spawn(self.transactions_of(storage).abort(began));
        }
    }

    pub(super) fn voted(&mut self, id: Value, VoteReply { began, answer }: VoteReply) {
        let (Some(open), Some(storage)) = (&mut self.transaction, self.storage.clone()) else {
            return self.reply(
                id,
                Err(PythonException::transaction_error(
                    "no transaction is in progress",
                )),
            );
        };
        open.began = began;
        open.is_ready = matches!(answer, Ok(VoteOutcome::Ready(_)));
        if open.is_ready && open.had_conflicts {
            count(&storage.counts.resolved);
        }
        open.had_conflicts = matches!(answer, Ok(VoteOutcome::Conflicts(_)));
        let answer = match answer {
            Ok(VoteOutcome::Ready(mut written)) => {
                written.append(&mut open.merged);
                written.into_iter().map(bytes::oid).collect()
            }
            Ok(VoteOutcome::Conflicts(conflicts)) => {
                count(&storage.counts.conflicts);
                let left = open.merge(conflicts);
                if left.is_empty() {
                    if let Err(exception) = self.vote(id.clone(), self.transactions_of(&storage)) {
                        self.reply(id, Err(exception));
                    }
                    return;
                }
                left.into_iter().map(Conflicting::into_value).collect()
            }
            Err(exception) => {
                self.give_up();
                return self.reply(id, Err(exception));
            }
        };
        let patience = self.server.transaction_patience();
        self.deadline = patience.map(|patience| Instant::now() + patience);
        self.reply(id, Ok(Value::List(answer)));
    }

    pub(super) fn finished(&mut self, id: Value, finished: Result<Tid, PythonException>) {
        self.is_finishing = false;
        self.deadline = None;
        match finished {
            Ok(tid) => {
                self.transaction = None;
                while self.tell_before(tid) == TOLD_MAX {}
                self.told = tid;
                if let Some(storage) = self.storage.clone() {
                    count(&storage.counts.commits);
                    self.notify("info", vec![self.server.sizes(&storage)]);
                }
                self.reply(id, Ok(bytes::tid(tid)));
            }
            Err(exception) => {
                self.give_up();
                self.reply(id, Err(exception));
            }
        }
    }

    /// Cleans up after a client: its transaction is aborted, unless it is being committed.
    pub(super) fn leave(&mut self) {
        if let Some(number) = self.number {
            self.server.connected.remove(number);
        }
        if let Some(storage) = self.storage.clone() {
            storage.counts.connections.fetch_sub(1, Relaxed);
            if let Some(log) = self.log.take() {
                let transactions = self.transactions_of(&storage);
                tokio::spawn(async move {
                    let began = match log.await {
                        Done::Stored(Ok(began)) => Some(began),
                        Done::Voted(_, voted) => voted.began,
                        _ => None,
                    };
                    if let Some(began) = began {
                        transactions.abort(began).await;
                    }
                });
                if self.is_finishing {
                    return;
                }
            }
        }
        self.give_up();
    }
}
