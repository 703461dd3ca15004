//! `/v1/certificates`: certificates for HTTPS, whose keys no route returns.

mod convert;

use crate::convert::{ConvertFrom, shown, time};
use crate::server::access::Kind;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::endpoints::endpoints;
use crate::server::params::List;
use crate::server::problem::{CERTIFICATE_INVALID, NO_KEYS, NOT_READY, Problem, codes};
use crate::server::request::{Call, Fresh, Json, Params, Path};
use crate::subjects::{AffectedObjects, CertificateName, HistoryObject, Subject, named};
use crate::wire::certificates::{Authority, Certificate, GivenCertificate, Upload};
use onward_access::{NotACertificate, SealedCertificate, SiteCertificates};
use onward_statemachine::certificates::{self, Command};
use onward_statemachine::{Command as AnyCommand, Event as AnyEvent, Fault, Span, View};
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

const CERTIFICATES: Cursors = Cursors("certificates");

codes!(certificates::Refusal {
    /// The certificate name is invalid.
    Name => 400 "certificate_name",
    /// The certificate does not exist.
    NotFound => 404 "certificate_not_found",
    /// An uploaded certificate cannot be renewed.
    Given => 409 "certificate_given",
    /// The certificate has no DNS names, or too many.
    Hosts => 400 "certificate_hosts",
});

/// The certificate that an event stores or removes.
fn changed(event: &certificates::Event) -> Option<&String> {
    match event {
        certificates::Event::Put { name, .. } | certificates::Event::Removed { name } => Some(name),
        _ => None,
    }
}

impl AffectedObjects for certificates::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.extend(changed(self).map(|name| Subject::Certificate(CertificateName(name.clone()))));
    }
}

impl HistoryObject for CertificateName {
    const FORM: &'static str = "certificate/NAME";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok(named(text, "certificate").map(CertificateName))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "certificate/{}", self.0)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::Settings, Cow::Borrowed(b""))
    }
    fn is_affected_by(&self, event: &AnyEvent) -> bool {
        matches!(event, AnyEvent::Certificates(event) if changed(event) == Some(&self.0))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        let row = certificates::get(view, &self.0)?.filter(|row| row.issued.is_some());
        Ok(row.map(|row| shown(&Certificate::convert_from((self.0.clone(), row)))))
    }
}

endpoints! {
    tag "deployments";

    /// List HTTPS certificates and failed certificate orders
    CERTIFICATE_LIST => list,
        All(Read, App), query<List>, list<Certificate>;

    /// Upload an HTTPS certificate for the ingress
    CERTIFICATE_PUT => put,
        All(Write, Cluster), writes, body<GivenCertificate>, answer<Upload>;

    /// Delete a certificate
    CERTIFICATE_REMOVE => remove,
        All(Write, Cluster), writes, done;

    /// Order or renew a certificate now
    CERTIFICATE_RENEW => renew,
        All(Write, Cluster), writes, done;

    /// Get the ingress CA, which issues certificates for hosts that have no other certificate
    INGRESS_AUTHORITY => authority,
        Any(Read), answer<Authority>;
}

/// The certificates of this node.
pub(crate) fn of(app: &App) -> Result<&SiteCertificates, Problem> {
    let https = app.dependencies.https.as_deref();
    https.ok_or_else(|| {
        NO_KEYS.because(
            "certificates and webhooks are unavailable on this node because it does not have the keys that \
         they require",
        )
    })
}

async fn list(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = CERTIFICATES.text(which.cursor.as_deref())?;
    let listing = app
        .read(fresh, |view| {
            let rows = certificates::list(view, after.as_ref(), which.limit)?;
            let mut items = Vec::new();
            for row in rows.items {
                let mut item = Certificate::convert_from(row);
                if item.failure.is_none()
                    && let Some(at) = certificates::renewal_time(view, &item.name)?
                {
                    item.ordered_at = Some(time(at));
                }
                items.push(item);
            }
            Ok((items, rows.next))
        })
        .await?;
    let cursor = |name: String| CERTIFICATES.cursor(name.as_bytes());
    listing
        .map(|(items, next)| page(items, next.map(cursor), |item| item))
        .answer()
}

async fn put(app: App, Path(name): Path<String>, call: Call, Json(given): Json<GivenCertificate>) -> Answer {
    let sealed = of(&app)?
        .seal(given.certificate.as_bytes(), given.key.as_bytes(), None)
        .await;
    let SealedCertificate {
        issued,
        pair,
        warnings,
    } = sealed.map_err(|error| match error {
        NotACertificate::NotSealed(why) => NOT_READY.because(why),
        other => CERTIFICATE_INVALID.because(other.to_string()),
    })?;
    let now = app.dependencies.proposer.now();
    let is_premature = now < issued.begins;
    if is_premature {
        let current = app
            .read(Fresh::default(), |view| certificates::get(view, &name))
            .await?;
        if current
            .value
            .and_then(|row| row.issued)
            .is_some_and(|it| it.is_valid(now))
        {
            return Err(CERTIFICATE_INVALID.because(format!(
                "the certificate is not yet valid (it starts in {}) and would replace the valid certificate \
                 `{name}`; upload it under another name, and Onward will use it once it becomes valid",
                Span(issued.begins.since(now))
            )));
        }
    }
    let upload = Upload {
        hosts: issued.hosts.clone(),
        valid_from: is_premature.then(|| time(issued.begins)),
        warnings,
    };
    app.propose(
        call,
        AnyCommand::Certificates(Command::Put { name, issued, pair }),
    )
    .await?
    .answer_with(&upload)
}

async fn remove(app: App, Path(name): Path<String>, call: Call) -> Answer {
    app.propose(call, AnyCommand::Certificates(Command::Remove { name }))
        .await?
        .answer()
}

async fn renew(app: App, Path(name): Path<String>, call: Call) -> Answer {
    app.propose(call, AnyCommand::Certificates(Command::Renew { name }))
        .await?
        .answer()
}

async fn authority(app: App) -> Answer {
    let certificate = of(&app)?
        .keys()
        .authority_pem()
        .await
        .map_err(|why| NOT_READY.because(why))?;
    app.read(Fresh::default(), |_| Ok(Authority { certificate }))
        .await?
        .answer()
}
