//! The rules with which the ingress responds itself: allowed addresses, redirects, maintenance and passwords.

use super::passwords::Denial;
use super::{AmbiguousPath, RequestRules, Rule, contains};
use crate::answer::Body;
use crate::clients::Client;
use crate::paths::covers;
use crate::respond::{Reader, Refusal};
use crate::{Ingress, headers};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, Response, StatusCode, Uri, header};
use http_body_util::Full;
use onward_statemachine::deployments::apps::{Name, RedirectTarget};
use std::collections::BTreeSet;
use std::net::IpAddr;

const RETRY_AFTER_S: u32 = 300;

/// Where a request comes from.
pub(crate) struct Origin<'a> {
    pub(crate) client: &'a Client,
    /// What a trusted proxy says.
    pub(crate) forwarded: headers::Forwarded,
    pub(crate) reader: Reader,
}

impl From<AmbiguousPath> for Refusal {
    fn from(_: AmbiguousPath) -> Self {
        let detail = "the path must not contain `.` or `..` segments";
        (StatusCode::BAD_REQUEST, detail.to_owned())
    }
}

impl Ingress {
    /// The address of the visitor, unless a proxy has hidden it.
    fn visitor(
        &self,
        Origin {
            client, forwarded, ..
        }: &Origin<'_>,
    ) -> Option<IpAddr> {
        // The machine itself is trusted by default, but the apps of its teams are not.
        let is_app = || {
            let callers = self.shared.callers.get().zip(client.ends);
            callers.is_some_and(|(callers, (local, peer))| callers.may_be_app(local, peer))
        };
        match forwarded {
            headers::Forwarded::No => Some(client.address),
            _ if *client.is_app.get_or_init(is_app) => Some(client.address),
            headers::Forwarded::For(address) => Some(*address),
            headers::Forwarded::Unreadable => None,
        }
    }

    pub(crate) fn check_address(&self, place: &RequestRules<'_>, origin: &Origin<'_>) -> Result<(), Refusal> {
        for rule in place.restricting(|rule| rule.allow_from.is_some())? {
            let visitor = self.visitor(origin);
            if !contains(rule.allowed.as_deref(), visitor) {
                let address = visitor.map(|it| format!(" ({it})")).unwrap_or_default();
                let detail = format!("this page is not available from your address{address}");
                return Err((StatusCode::FORBIDDEN, detail));
            }
        }
        Ok(())
    }

    pub(crate) fn maintenance(
        &self,
        place: &RequestRules<'_>,
        origin: &Origin<'_>,
    ) -> Result<Option<Response<Body>>, Refusal> {
        let rules = place.binding([place.host], |rule| rule.maintenance.is_some())?;
        let applies = |rule: &&Rule| !contains(rule.exempt.as_deref(), self.visitor(origin));
        let maintenance = rules
            .into_iter()
            .find(applies)
            .and_then(|it| it.declared.maintenance.as_ref());
        Ok(maintenance.map(|maintenance| {
            let page = place.literal().find_map(|rule| rule.maintenance_page.clone());
            let page = page.or_else(|| self.shared.settings.get().maintenance_page.clone());
            let mut response = origin.reader.maintenance(maintenance.message.as_deref(), page);
            let seconds = maintenance.retry_after_s.unwrap_or(RETRY_AFTER_S);
            response.headers_mut().insert(header::RETRY_AFTER, seconds.into());
            response
        }))
    }

    /// Checks the password of a request, and then removes it from `headers`. Returns the response that asks for one.
    pub(crate) async fn check_password(
        &self,
        (app, place): (&Name, &RequestRules<'_>),
        origin: &Origin<'_>,
        headers: &mut HeaderMap,
    ) -> Result<Option<Response<Body>>, Refusal> {
        let rules = place.restricting(|rule| rule.basic_auth.is_some())?;
        let secrets = BTreeSet::from_iter(rules.iter().filter_map(|rule| rule.declared.password_secret()));
        if secrets.is_empty() {
            return Ok(None);
        }
        let credentials = headers.remove(header::AUTHORIZATION);
        let visitor = self.visitor(origin).unwrap_or(origin.client.address);
        for secret in secrets {
            let passwords = &self.shared.passwords;
            let checked = passwords.check(&*self.shared.routes, (app, secret), visitor, credentials.as_ref());
            let (status, detail, header) = match checked.await {
                Ok(()) => continue,
                Err(Denial::Wrong) => {
                    let challenge = HeaderValue::from_static(r#"Basic realm="Restricted", charset="UTF-8""#);
                    let detail = "this page requires a user name and a password";
                    (
                        StatusCode::UNAUTHORIZED,
                        detail,
                        (header::WWW_AUTHENTICATE, challenge),
                    )
                }
                Err(Denial::Blocked { for_s }) => {
                    let detail = "too many wrong passwords came from your address; try again in a minute";
                    (
                        StatusCode::TOO_MANY_REQUESTS,
                        detail,
                        (header::RETRY_AFTER, for_s.into()),
                    )
                }
                Err(Denial::Unavailable(cause)) => {
                    let detail = format!("app `{app}`: cannot check passwords: {cause}");
                    return Err((StatusCode::SERVICE_UNAVAILABLE, detail));
                }
            };
            let mut response = origin.reader.problem(status, detail, None);
            response.headers_mut().extend([header]);
            return Ok(Some(response));
        }
        Ok(None)
    }
}

impl RequestRules<'_> {
    /// The redirect for a prepared request. Its location is always absolute, so that no path can turn into a host.
    pub(crate) fn redirect(&self, uri: &Uri, headers: &HeaderMap) -> Option<Response<Body>> {
        let (rule, target) = self
            .literal()
            .find_map(|rule| Some((rule, RedirectTarget::parse(rule.declared.redirect.as_deref()?)?)))?;
        let asked = Authority::try_from(headers.get(header::HOST)?.as_bytes()).ok()?;
        let own_scheme = if headers::is_https(headers) {
            "https"
        } else {
            "http"
        };
        let scheme = target.scheme.unwrap_or(own_scheme);
        let authority = match (target.authority, asked.port()) {
            (None, _) => asked.to_string(),
            // Only a bare host is known to be on this ingress.
            (Some(host), Some(port)) if target.scheme.is_none() && !host.contains(':') => {
                format!("{host}:{port}")
            }
            (Some(authority), _) => authority.to_owned(),
        };
        let prefix = target.path.trim_end_matches('/');
        let target_host = authority
            .split(':')
            .next()
            .unwrap_or_default()
            .trim_end_matches('.');
        let is_same_host = target.authority.is_none() || target_host.eq_ignore_ascii_case(self.host);
        // A rule may cover its own target, as with `/` to `/docs`, or all hosts to one of them.
        let has_arrived = is_same_host && prefix.len() >= rule.prefix_bytes() && covers(prefix, self.path);
        let path = match &self.path[rule.prefix_bytes()..] {
            _ if has_arrived && (scheme == own_scheme || scheme == "http") => return None,
            _ if has_arrived => self.path.to_owned(),
            "" if prefix.is_empty() => "/".to_owned(),
            "" => target.path.to_owned(),
            rest => format!("{prefix}{rest}"),
        };
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        let location = HeaderValue::try_from(format!("{scheme}://{authority}{path}{query}")).ok()?;
        let mut response = Response::new(Body::Left(Full::default()));
        *response.status_mut() = StatusCode::from_u16(rule.declared.redirect_status.unwrap_or(308)).ok()?;
        response.headers_mut().insert(header::LOCATION, location);
        Some(response)
    }
}
