//! Sends a request until a server answers it.

use super::ask::AttemptResult;
use super::connect::distrusted;
use super::error::Error;
use super::{Client, Consistency, Paging};
use crate::decode::Decode;
use crate::wire::{Problem, Stamped};
use futures::future::BoxFuture;
use http::{HeaderName, Method, StatusCode, header};
use reqwest::Url;
use serde::Serialize;
use std::time::Duration;
use uuid::Uuid;

/// The longest time that one server has for one try.
const ATTEMPT_MAX: Duration = Duration::from_secs(12);

/// A request, ready to be sent any number of times.
#[derive(Clone)]
pub(crate) struct Call {
    method: Method,
    path: String,
    query: Vec<(&'static str, String)>,
    body: Option<(&'static str, Vec<u8>)>,
    headers: Vec<(HeaderName, String)>,
    if_match: Option<u64>,
    accept: Option<&'static str>,
    /// The id of a write.
    pub(super) command_id: Option<Uuid>,
    /// How long one server has for one try.
    pub(super) attempt_max: Duration,
    /// Whether a server that is silent is waited for until its try is over.
    pub(super) one_at_a_time: bool,
}

impl Call {
    /// Any method but `GET` makes it a write.
    pub(super) fn new(method: Method, path: impl Into<String>) -> Self {
        Call {
            command_id: (method != Method::GET).then(Uuid::now_v7),
            method,
            path: path.into(),
            query: Vec::new(),
            body: None,
            headers: Vec::new(),
            if_match: None,
            accept: None,

            attempt_max: ATTEMPT_MAX,
            one_at_a_time: false,
        }
    }

    /// Marks a call that may take long: no other server is asked before the deadline.
    pub(crate) fn long(mut self) -> Self {
        self.attempt_max = Duration::MAX;
        self
    }

    /// Marks a call that two servers would both execute, because it does not go through the log.
    pub(crate) fn one_at_a_time(mut self) -> Self {
        self.one_at_a_time = true;
        self
    }

    pub(crate) fn get(path: impl Into<String>) -> Self {
        Call::new(Method::GET, path)
    }

    /// A `POST` that changes nothing: a question that needs a body.
    pub(crate) fn read_only(mut self) -> Self {
        self.command_id = None;
        self
    }

    pub(crate) fn json<T: Serialize + ?Sized>(mut self, body: &T) -> Self {
        let body = serde_json::to_vec(body).expect("wire types are maps with text keys");
        self.body = Some(("application/json", body));
        self
    }

    pub(crate) fn bytes(mut self, body: Vec<u8>) -> Self {
        self.body = Some(("application/octet-stream", body));
        self
    }

    pub(crate) fn if_match(mut self, expect: Option<u64>) -> Self {
        self.if_match = expect;
        self
    }

    pub(crate) fn accept(mut self, kind: &'static str) -> Self {
        self.accept = Some(kind);
        self
    }

    pub(crate) fn query(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.query.push((name, value.into()));
        self
    }

    /// With another value for a parameter that is there.
    pub(crate) fn replace(mut self, name: &'static str, value: String) -> Self {
        self.query.retain(|(known, _)| *known != name);
        self.query(name, value)
    }

    /// With this header, in the place of one that is there.
    pub(crate) fn header(mut self, name: HeaderName, value: impl Into<String>) -> Self {
        self.headers.retain(|(known, _)| *known != name);
        self.headers.push((name, value.into()));
        self
    }

    /// The id of a write.
    pub(crate) fn id(&self) -> Option<Uuid> {
        self.command_id
    }

    pub(crate) fn maybe(self, name: &'static str, value: Option<impl ToString>) -> Self {
        match value {
            Some(value) => self.query(name, value.to_string()),
            None => self,
        }
    }

    pub(crate) fn page(self, page: Paging) -> Self {
        self.maybe("limit", page.limit).maybe("cursor", page.cursor)
    }
}

impl Client {
    /// A read in the freshness of this client, as of its revision.
    pub(crate) async fn read<T>(&self, call: Call) -> Result<Stamped<T>, Error>
    where
        Stamped<T>: Decode,
    {
        let call = call.maybe("at", self.at);
        self.decode(self.fresh(call)).await
    }

    /// A read of data without history, with this client's consistency.
    pub(crate) async fn read_present<T>(&self, call: Call) -> Result<Stamped<T>, Error>
    where
        Stamped<T>: Decode,
    {
        self.call(self.fresh(call)).await
    }

    /// As [`Client::read`], for an answer that is not JSON.
    pub(crate) async fn read_bytes(&self, call: Call) -> Result<Vec<u8>, Error> {
        let call = self.fresh(call).maybe("at", self.at);
        let (_, body) = self.send(call).await?;
        Ok(body)
    }

    pub(crate) fn fresh(&self, call: Call) -> Call {
        match self.consistency {
            Consistency::Linearizable => call,
            Consistency::Local => call.query("consistency", "local"),
            Consistency::AtLeast(revision) => call.query("at_least", revision.to_string()),
        }
    }

    /// Sends a call about the current state and parses its JSON answer.
    pub(crate) async fn call<T: Decode>(&self, call: Call) -> Result<T, Error> {
        self.only_now()?;
        self.decode(call).await
    }

    /// Fails if this client reads as of an earlier revision.
    pub(crate) fn only_now(&self) -> Result<(), Error> {
        match self.at {
            None => Ok(()),
            Some(at) => Err(Error::Usage(format!(
                "cannot run this operation as of revision {at}: an earlier revision can be used only to \
                 read stored data"
            ))),
        }
    }

    async fn decode<T: Decode>(&self, call: Call) -> Result<T, Error> {
        let (index, body) = self.send(call).await?;
        self.read_json(index, &body)
    }

    /// Parses the answer of the server at an index of the list.
    pub(super) fn read_json<T: Decode>(&self, index: usize, body: &[u8]) -> Result<T, Error> {
        T::decode(body).map_err(|error| Error::Unreadable {
            server: self.server(index),
            reason: error.to_string(),
        })
    }

    /// Sends a call to one server after another until one answers or the deadline passes. A write whose key is too old, since the
    /// clock of this machine is behind, is sent once more under another.
    ///
    /// The future is boxed because the body of an `async fn` is compiled again in each crate that awaits it.
    pub(super) fn send(&self, call: Call) -> BoxFuture<'_, Result<(usize, Vec<u8>), Error>> {
        Box::pin(async move {
            let is_write = call.method != Method::GET;
            let response = self.send_keyed(call).await?;
            self.has_written
                .fetch_or(is_write, std::sync::atomic::Ordering::Relaxed);
            Ok(response)
        })
    }

    async fn send_keyed(&self, call: Call) -> Result<(usize, Vec<u8>), Error> {
        let call = self.keyed(call);
        let sent = self.ask(&call, |index, timeout| self.attempt(&call, index, timeout));
        match sent.await {
            Err(error) if self.learns_time(&error) => {}
            answered => return answered,
        }
        let call = self.keyed(call);
        self.ask(&call, |index, timeout| self.attempt(&call, index, timeout))
            .await
    }

    async fn attempt(&self, call: &Call, index: usize, timeout: Duration) -> AttemptResult<Vec<u8>> {
        let response = match self.request(call, index).timeout(timeout).send().await {
            Ok(response) => response,
            Err(error) => return self.unanswered(index, &error).await,
        };
        let (status, ours, page) = (response.status(), is_ours(&response), is_page(&response));
        let body = match response.bytes().await {
            Ok(body) => body.to_vec(),
            Err(error) => return self.unanswered(index, &error).await,
        };
        if status.is_success() && !page {
            return AttemptResult::Answered(body);
        }
        judge(status, ours, &body)
    }

    /// As [`Client::send`], for an answer whose body goes on for as long as it takes.
    pub(crate) fn open<'a>(
        &'a self,
        call: &'a Call,
    ) -> BoxFuture<'a, Result<(usize, reqwest::Response), Error>> {
        Box::pin(self.ask(call, move |index, timeout| self.begin(call, index, timeout)))
    }

    async fn begin(&self, call: &Call, index: usize, timeout: Duration) -> AttemptResult<reqwest::Response> {
        let begun = async {
            let response = match self.request(call, index).send().await {
                Ok(response) => response,
                Err(error) => return self.unanswered(index, &error).await,
            };
            let (status, ours) = (response.status(), is_ours(&response));
            let opened = status == StatusCode::SWITCHING_PROTOCOLS;
            if opened || (status.is_success() && !is_page(&response)) {
                return AttemptResult::Answered(response);
            }
            match response.bytes().await {
                Ok(body) => judge(status, ours, &body),
                Err(error) => self.unanswered(index, &error).await,
            }
        };
        let ended = tokio::time::timeout(timeout, begun).await;
        ended.unwrap_or_else(|_| AttemptResult::Lost {
            reason: format!("no response within {timeout:.1?}"),
        })
    }

    pub(super) fn request(&self, call: &Call, index: usize) -> reqwest::RequestBuilder {
        let url = self.url(index, &call.path);
        let mut request = self.http.request(call.method.clone(), url).query(&call.query);
        if let Some((kind, body)) = &call.body {
            request = request.header(header::CONTENT_TYPE, *kind).body(body.clone());
        }
        for (name, value) in &call.headers {
            request = request.header(name, value);
        }
        if let Some(expect) = call.if_match {
            request = request.header(header::IF_MATCH, expect);
        }
        if let Some(kind) = call.accept {
            request = request.header(header::ACCEPT, kind);
        }
        if let Some(actor) = self.actor.as_ref().filter(|_| call.command_id.is_some()) {
            request = request.header("onward-actor", actor);
        }
        if let Some(token) = &self.token {
            request = request.header(header::AUTHORIZATION, token);
        }
        if let Some(id) = call.command_id {
            request = request.header("idempotency-key", id.to_string());
        }
        request
    }

    /// Classifies an attempt that got no answer.
    pub(super) async fn unanswered<T>(&self, index: usize, error: &reqwest::Error) -> AttemptResult<T> {
        let reason = innermost(error);
        if error.is_connect() {
            if let Some(reason) = distrusted(&self.servers[index], error).await {
                return AttemptResult::Distrusted { reason };
            }
            let retry_after = Duration::ZERO;
            return match error.is_timeout() {
                true => AttemptResult::NotDone { reason, retry_after },
                false => AttemptResult::Closed { reason },
            };
        }
        AttemptResult::Lost { reason }
    }

    pub(super) fn url(&self, index: usize, path: &str) -> Url {
        let mut url = self.servers[index].clone();
        if url.scheme() == "unix" {
            // The path of such a URL is the socket's, which the HTTP client knows.
            url = Url::parse("http://localhost").expect("it is a URL");
        }
        // Whatever the server's URL says after its port is a prefix of a proxy in front of it.
        let prefix = url.path().trim_end_matches('/').to_owned();
        url.set_path(&format!("{prefix}{path}"));
        url
    }
}

/// Whether a server of this API answered: its answers carry a revision.
pub(super) fn is_ours(response: &reqwest::Response) -> bool {
    response.headers().contains_key("onward-revision")
}

/// Whether an answer is a web page, as from another server on the port or from a proxy.
pub(super) fn is_page(response: &reqwest::Response) -> bool {
    let kind = response.headers().get(header::CONTENT_TYPE);
    !is_ours(response) && kind.is_none_or(|kind| kind.as_bytes().starts_with(b"text/html"))
}

/// Classifies an unsuccessful answer. An answer that is `ours` carries a revision and is a deliberate refusal, even if
/// only in plain text that firmware can show.
pub(super) fn judge<T>(status: StatusCode, ours: bool, body: &[u8]) -> AttemptResult<T> {
    let busy = matches!(
        status,
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS
    );
    let Ok(problem) = Problem::decode(body) else {
        if ours && busy {
            let reason = plain(status, body).detail;
            let retry_after = Duration::ZERO;
            return AttemptResult::NotDone { reason, retry_after };
        }
        if ours && status.is_client_error() {
            return AttemptResult::Refused(Box::new(plain(status, body)));
        }
        let reason = format!("received HTTP status {status} in a response that is not from the Onward API");
        // A proxy also answers so while its backend is down, and may have passed the request on.
        return match status.is_server_error() {
            true => AttemptResult::Lost { reason },
            false => AttemptResult::Foreign { reason },
        };
    };
    let reason = problem.detail.clone();
    let retry_after = Duration::from_millis(problem.retry_after_ms.unwrap_or(0).min(5_000));
    match status {
        _ if busy && problem.code == "no_leader" => AttemptResult::NoLeader { reason, retry_after },
        _ if busy && problem.code == "observer_read_only" => AttemptResult::Observer(Box::new(problem)),
        _ if busy => AttemptResult::NotDone { reason, retry_after },
        StatusCode::GATEWAY_TIMEOUT => AttemptResult::Lost { reason },
        _ => AttemptResult::Refused(Box::new(problem)),
    }
}

/// Converts a plain-text refusal to a problem.
fn plain(status: StatusCode, text: &[u8]) -> Problem {
    let title = status.canonical_reason().unwrap_or("no");
    Problem {
        kind: "about:blank".to_owned(),
        title: title.to_owned(),
        status: status.as_u16(),
        code: title.to_ascii_lowercase().replace(' ', "_"),
        detail: String::from_utf8_lossy(text).trim().to_owned(),
        revision: None,
        command_id: None,
        command_index: None,
        retry_after_ms: None,
        floor: None,
        cluster_time: None,
    }
}

/// The message of the innermost error, which says what happened; the outer ones say where.
pub fn innermost(error: &reqwest::Error) -> String {
    let mut inner: &dyn std::error::Error = error;
    while let Some(source) = inner.source() {
        inner = source;
    }
    inner.to_string()
}
