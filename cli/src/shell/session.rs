//! The context of a command: the cluster client and the streams.

use super::failure::{Failure, Result};
use super::global::{Consistency, Global, Typed};
use super::login::Environment;
use super::output::Output;
use crate::shell::platform;
use chrono::Utc;
use onward_api_client::client::{self, Client, Error, Paging, Stream, Trust};
use onward_api_client::wire::{Invalid, Page, Problem, Stamped, Time};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::pin::pin;
use std::time::Duration;

/// The context of a command.
pub(crate) struct Session<'a> {
    pub(crate) client: Client,
    pub(crate) output: &'a mut Output,
    pub(crate) typed: Typed,
    pub(crate) trust: Trust,
    /// The value of `--timeout`, if given.
    pub(crate) timeout: Option<Duration>,
    /// The moment at which the command began, for ages.
    pub(crate) now: Time,
    pub(crate) interrupt: super::interrupt::Interrupt,
}

/// A whole list, or as much of it as was asked for.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub(crate) struct Listed<T> {
    pub(crate) items: Vec<T>,
    /// The revision of the first page.
    pub(crate) revision: u64,
}

/// The most items of one page.
const PAGE_ITEMS: usize = 1000;

impl<'a> Session<'a> {
    /// A session with the cluster that `global` and the environment name. Nothing is sent yet.
    pub(crate) fn open(
        global: &Global,
        typed: Typed,
        environment: &Environment,
        output: &'a mut Output,
    ) -> Result<Self> {
        let consistency = match global.consistency {
            Consistency::Linearizable => client::Consistency::Linearizable,
            Consistency::AtLeast(revision) => client::Consistency::AtLeast(revision),
            Consistency::Local => client::Consistency::Local,
        };
        let trust = environment.trust(global)?;
        let client = output
            .telling(global.patient(environment.client(global, trust.clone())?))
            .with_consistency(consistency)
            .as_of(global.at)
            .with_actor(actor());
        Ok(Session {
            interrupt: Default::default(),
            client,
            output,
            typed,
            trust,
            timeout: global.timeout,
            now: Time(Utc::now()),
        })
    }

    /// The revision that a write expects. A command that was typed as `create` or `add` expects a new object.
    pub(crate) fn expected(&self, expect: Option<u64>) -> Option<u64> {
        expect.or(self.typed.creates().then_some(0))
    }

    /// Names the server that answered, for data that differs between servers, if the user did not choose one.
    pub(crate) fn say_whose(&mut self) {
        if let Some(server) = self.client.answered_by() {
            let server = server.as_str().trim_end_matches('/');
            let line = format!("showing data from {server}; use --server to query another server");
            self.output.message(&line);
        }
    }

    /// Prints the messages of a stream as they come, until the reader of the output is gone.
    pub(crate) async fn follow<T: DeserializeOwned + Serialize>(
        &mut self,
        mut stream: Stream<T>,
        lines: fn(&T) -> String,
    ) -> Result {
        let mut closed = pin!(self.output.closed());
        loop {
            let message = tokio::select! {
                biased;
                message = stream.next() => message?,
                () = &mut closed => None,
            };
            let Some(message) = message else {
                return Ok(());
            };
            self.output.item(&message, lines)?;
        }
    }

    /// A list from its first page on, as far as `limit`; `read` reads one page.
    pub(crate) async fn list<T>(
        &self,
        limit: Option<usize>,
        read: impl AsyncFn(&Client, Paging) -> std::result::Result<Stamped<Page<T>>, Error>,
    ) -> Result<Listed<T>> {
        let mut listed = Listed {
            items: Vec::new(),
            revision: 0,
        };
        let mut cursor = None;
        loop {
            let wanted = limit.map_or(PAGE_ITEMS, |limit| (limit - listed.items.len()).min(PAGE_ITEMS));
            let page = read(
                &self.client,
                Paging {
                    limit: Some(wanted.max(1)),
                    cursor,
                },
            )
            .await?;
            if listed.revision == 0 {
                listed.revision = page.revision;
            }
            listed.items.extend(page.value.items);
            cursor = page.value.next;
            let full = limit.is_some_and(|limit| listed.items.len() >= limit);
            if full || cursor.is_none() {
                listed.items.truncate(limit.unwrap_or(usize::MAX));
                return Ok(listed);
            }
        }
    }
}

/// The user and the host, for the event log: `cli:alice@rack-1`.
pub(crate) fn actor() -> String {
    let user = ["USER", "LOGNAME"]
        .iter()
        .find_map(|name| std::env::var(name).ok());
    let user = user
        .filter(|user| !user.is_empty())
        .unwrap_or_else(platform::user_id);
    let name = match platform::host_name().trim() {
        "" => format!("cli:{user}"),
        host => format!("cli:{user}@{host}"),
    };
    // The name is sent in an HTTP header.
    name.chars()
        .map(|c| if c.is_ascii_graphic() { c } else { '?' })
        .collect()
}

/// Users do not see the batches that commands send.
pub(crate) fn without_batch(message: &str) -> &str {
    match message.split_once(" of the batch: ") {
        Some((prefix, cause)) if prefix.starts_with("command ") => cause,
        _ => message,
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let message = without_batch(&error.to_string()).to_owned();
        match error {
            Error::Refused(problem) if MISUSE.contains(&problem.code.as_str()) => Failure::Usage(message),
            Error::Refused(problem) => Failure::Refused(message + remedy(&problem)),
            Error::Usage(_) => Failure::Usage(message),
            Error::Unreachable(_) | Error::Unreadable { .. } => Failure::Unreachable(message),
            Error::OutcomeUnknown { .. } => Failure::Unknown(message),
        }
    }
}

/// The hint for an authentication or authorization error.
fn remedy(problem: &Problem) -> &'static str {
    match (problem.status, problem.code.as_str()) {
        // This error's message already has a hint.
        (_, "not_signed_in") => "",
        (_, "session_suspended") => "; run `onward login URL --sso` to sign in again",
        (401, _) => "; set ONWARD_TOKEN to a valid token, or run `onward login`",
        (_, "forbidden") => "; run `onward whoami` to see your permissions",
        _ => "",
    }
}

/// The problem codes that mean a malformed request, not a conflict with the state.
const MISUSE: [&str; 5] = [
    "body_invalid",
    "field_invalid",
    "query_invalid",
    "path_invalid",
    "header_invalid",
];

/// `1 key`, `2 keys`.
pub(crate) fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// The failure for a response with invalid content.
pub(crate) fn unreadable(invalid: &Invalid) -> Failure {
    Failure::Refused(format!("invalid response from the cluster: {invalid}"))
}
