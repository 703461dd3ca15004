//! One try to get an answer from one instance.

use crate::headers;
use crate::hints::Hints;
use crate::link::{Link, Outcome};
use crate::reach::Reach;
use crate::respond::Refusal;
use crate::upload::{Progress, Upload};
use crate::upstream::{GivesUp, Upstream};
use http::{Method, Request, Response, StatusCode, header};
use hyper::body::Incoming;
use onward_statemachine::deployments::apps::Name;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

/// The head of an answer, and the connection that brings the rest unless that is shared.
pub(crate) type Answer = (Response<Incoming>, Option<Link>);

/// Why there is no answer of an instance.
pub(crate) enum Failed {
    NotConnected(Box<Request<Upload>>, std::io::Error),
    Answered(Refusal),
}

pub(crate) struct Attempt<'a> {
    pub(crate) upstream: &'a Arc<Upstream>,
    pub(crate) reach: &'a Reach,
    pub(crate) gives_up: GivesUp<'a>,
    pub(crate) upload: &'a Arc<Progress>,
    /// Where early hints go, if the client takes them.
    pub(crate) hints: Option<&'a Hints>,
    /// How long the connection may carry no byte before the answer begins.
    pub(crate) timeout: Duration,
}

impl Attempt<'_> {
    /// Tries idle connections for as long as they turn out closed, and then a new one.
    pub(crate) async fn by_http1(&self, mut request: Request<Upload>) -> Result<Answer, Failed> {
        while let Some(mut link) = self.upstream.reuse() {
            let spare = repeatable(&request);
            let mut failure = match self.over(&mut link, request).await? {
                Ok(response) => return Ok((response, Some(link))),
                Err(failure) => failure,
            };
            // The instance closed the connection just as the request went out.
            let again = failure
                .take_message()
                .or(spare.filter(|_| lost_race(failure.error())));
            request = again.ok_or_else(|| self.broken(failure.error()))?;
        }
        // Boxed, so that the future of a request stays small.
        let mut link = match Box::pin(self.upstream.connect(self.reach, self.gives_up)).await {
            Ok(link) => link,
            Err(error) => return Err(Failed::NotConnected(Box::new(request), error)),
        };
        let spare = repeatable(&request);
        let outcome = self.over(&mut link, request).await?;
        Ok((self.last(outcome, spare)?, Some(link)))
    }

    pub(crate) async fn by_http2(&self, mut request: Request<Upload>) -> Result<Answer, Failed> {
        let (mut sender, last_byte) = match self.upstream.connect_shared(self.reach, self.gives_up).await {
            Ok(link) => link,
            Err(error) => return Err(Failed::NotConnected(Box::new(request), error)),
        };
        self.upload.go_on();
        headers::for_http2(&mut request);
        let spare = repeatable(&request);
        let outcome = last_byte
            .within(self.timeout, sender.try_send_request(request))
            .await;
        Ok((self.last(outcome.ok_or_else(|| self.timed_out())?, spare)?, None))
    }

    async fn over(&self, link: &mut Link, mut request: Request<Upload>) -> Result<Outcome, Failed> {
        let (upload, hints) = (Arc::clone(self.upload), self.hints.cloned());
        hyper::ext::on_informational(&mut request, move |interim| {
            match (interim.status().as_u16(), &hints) {
                (100, _) => upload.go_on(),
                (103, Some(hints)) => hints.send(interim.headers()),
                _ => {}
            }
        });
        link.send(request, self.timeout)
            .await
            .ok_or_else(|| self.timed_out())
    }

    /// What comes of the last try at this instance.
    fn last(&self, outcome: Outcome, spare: Option<Request<Upload>>) -> Result<Response<Incoming>, Failed> {
        outcome.map_err(|mut failure| {
            // An instance that hung is ended with the requests that it had.
            match failure
                .take_message()
                .or(spare.filter(|_| self.upstream.is_retired()))
            {
                Some(request) => Failed::NotConnected(Box::new(request), ErrorKind::ConnectionReset.into()),
                None => self.broken(failure.error()),
            }
        })
    }

    fn app(&self) -> &Name {
        self.upstream.app()
    }

    fn broken(&self, error: &hyper::Error) -> Failed {
        Failed::Answered(match self.upload.is_too_large() {
            true => too_large(self.app()),
            false => (
                StatusCode::BAD_GATEWAY,
                format!("app `{}`: the request to the replica failed: {error}", self.app()),
            ),
        })
    }

    /// The status says whether the client or the instance timed out (RFC 9110 sections 15.5.9, 15.6.5).
    fn timed_out(&self) -> Failed {
        let seconds = self.timeout.as_secs_f64();
        Failed::Answered(if self.upload.waits_for_client() {
            let detail = format!("timed out after {seconds} s waiting for the rest of the request body");
            (StatusCode::REQUEST_TIMEOUT, detail)
        } else {
            let detail = format!(
                "app `{}`: the replica timed out after {seconds} s of inactivity; raise \
                 `ingress.timeout_s` to wait longer",
                self.app()
            );
            (StatusCode::GATEWAY_TIMEOUT, detail)
        })
    }
}

pub(crate) fn too_large(app: &Name) -> Refusal {
    let detail = format!("app `{app}`: the request body exceeds the route's `body_mib` limit");
    (StatusCode::PAYLOAD_TOO_LARGE, detail)
}

/// A copy of a request that may be sent twice: one without effect and without a body.
fn repeatable(request: &Request<Upload>) -> Option<Request<Upload>> {
    let safe = matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS);
    let bare =
        hyper::body::Body::is_end_stream(request.body()) && !request.headers().contains_key(header::UPGRADE);
    if !safe || !bare {
        return None;
    }
    let mut copy = Request::new(Upload::default());
    *copy.method_mut() = request.method().clone();
    *copy.uri_mut() = request.uri().clone();
    *copy.version_mut() = request.version();
    *copy.headers_mut() = request.headers().clone();
    Some(copy)
}

/// Whether the instance closed the connection before it answered.
fn lost_race(error: &hyper::Error) -> bool {
    use std::error::Error;
    let reset = |cause: &(dyn Error + 'static)| {
        cause.downcast_ref::<std::io::Error>().is_some_and(|error| {
            // TLS to another node reports `UnexpectedEof` if that node was killed.
            matches!(
                error.kind(),
                ErrorKind::ConnectionReset | ErrorKind::BrokenPipe | ErrorKind::UnexpectedEof
            )
        })
    };
    error.is_incomplete_message()
        || error.is_canceled()
        || error.is_closed()
        || error.source().is_some_and(reset)
}
