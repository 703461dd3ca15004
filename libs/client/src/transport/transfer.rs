//! Bodies too large to send twice: they go to one server, once. The caller decides how to recover from a break.

use super::Client;
use super::ask::AttemptResult;
use super::error::Error;
use super::send::{Call, is_ours, is_page, judge};
use crate::decode::Decode;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// Why a body did not get there.
pub(crate) enum Broken {
    /// A retry would fail in the same way.
    Final(Error),
    /// A transient failure.
    Passing(String),
}

impl Client {
    /// As [`Client::call`], with the index of the server that answered.
    pub(crate) async fn call_at<T: Decode>(&self, call: Call) -> Result<(usize, T), Error> {
        self.only_now()?;
        let (index, body) = self.send(call).await?;
        Ok((index, self.read_json(index, &body)?))
    }

    /// Sends a body to one server, which may stall reading or answering for `silence_max`. `sent` counts the bytes
    /// taken from the body so far.
    pub(crate) async fn transfer<T: Decode>(
        &self,
        index: usize,
        call: &Call,
        body: reqwest::Body,
        (sent, silence_max): (&AtomicU64, Duration),
    ) -> Result<T, Broken> {
        let request = async {
            let response = match self.request(call, index).body(body).send().await {
                Ok(response) => response,
                Err(error) => return self.unanswered(index, &error).await,
            };
            let (status, ours, page) = (response.status(), is_ours(&response), is_page(&response));
            match response.bytes().await {
                Ok(body) if status.is_success() && !page => AttemptResult::Answered(body.to_vec()),
                Ok(body) => judge(status, ours, &body),
                Err(error) => self.unanswered(index, &error).await,
            }
        };
        let silent = async {
            let mut before = sent.load(Relaxed);
            loop {
                tokio::time::sleep(silence_max).await;
                let now = sent.load(Relaxed);
                if now == before {
                    return;
                }
                before = now;
            }
        };
        let tried = tokio::select! {
            tried = request => tried,
            () = silent => AttemptResult::Lost { reason: format!("upload stalled: the server accepted no data for {silence_max:?}") },
        };
        match tried {
            AttemptResult::Answered(body) => self.read_json(index, &body).map_err(Broken::Final),
            AttemptResult::Refused(problem) => Err(Broken::Final(Error::Refused(problem))),
            AttemptResult::Observer(problem) => Err(Broken::Passing(problem.detail)),
            AttemptResult::NotDone { reason, .. }
            | AttemptResult::NoLeader { reason, .. }
            | AttemptResult::Closed { reason }
            | AttemptResult::Lost { reason } => Err(Broken::Passing(reason)),
            AttemptResult::Foreign { reason } | AttemptResult::Distrusted { reason } => {
                let server = self.server(index);
                Err(Broken::Final(Error::Unreadable { server, reason }))
            }
        }
    }
}
