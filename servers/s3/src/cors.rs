//! Which pages may use a bucket from a browser.

use crate::bucket::Bucket;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, header};
use onward_statemachine::deployments::buckets::{self, CorsRule};
use onward_statemachine::{Fault, View};
use s3s::dto::CORSRule;
use s3s::{Body, S3Result, s3_error};

const METHODS: [&str; 5] = ["GET", "HEAD", "PUT", "POST", "DELETE"];
const DEFAULT_MAX_AGE_S: i32 = 600;

pub(crate) fn from_s3(rule: CORSRule) -> S3Result<CorsRule> {
    if let Some(method) = rule
        .allowed_methods
        .iter()
        .find(|it| !METHODS.contains(&it.as_str()))
    {
        return Err(s3_error!(
            InvalidRequest,
            "unsupported method in a CORS rule: {method}"
        ));
    }
    let rule = CorsRule {
        id: rule.id,
        origins: rule.allowed_origins,
        methods: rule.allowed_methods,
        headers: rule.allowed_headers.unwrap_or_default(),
        exposed_headers: rule.expose_headers.unwrap_or_default(),
        max_age_s: rule.max_age_seconds,
    };
    if rule
        .origins
        .iter()
        .chain(&rule.headers)
        .any(|it| it.matches('*').count() > 1)
    {
        return Err(s3_error!(
            InvalidRequest,
            "an origin or a header can have only one wildcard"
        ));
    }
    Ok(rule)
}

pub(crate) fn to_s3(rule: CorsRule) -> CORSRule {
    CORSRule {
        id: rule.id,
        allowed_origins: rule.origins,
        allowed_methods: rule.methods,
        allowed_headers: Some(rule.headers),
        expose_headers: Some(rule.exposed_headers),
        max_age_seconds: rule.max_age_s,
    }
}

fn matches(pattern: &str, text: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => text.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => pattern == text,
    }
}

/// Without rules, the pages of the apps that have the bucket's key may send any request.
fn default_rule(bucket: &Bucket, view: &dyn View, origin: &str) -> Result<Option<CorsRule>, Fault> {
    let Some((_, authority)) = origin.split_once("://") else {
        return Ok(None);
    };
    let host = authority.split_once(':').map_or(authority, |(host, _)| host);
    let domain = bucket.server.apps.ingress().1;
    for (name, app) in bucket.apps(view)? {
        if app.spec.routes.iter().any(|it| it.host == host)
            || domain.as_ref().is_some_and(|it| host == format!("{name}.{it}"))
        {
            return Ok(Some(CorsRule {
                id: None,
                origins: vec![origin.to_owned()],
                methods: METHODS.map(str::to_owned).into(),
                headers: vec!["*".to_owned()],
                // A multipart upload needs the tags of its parts.
                exposed_headers: vec!["ETag".to_owned()],
                max_age_s: Some(DEFAULT_MAX_AGE_S),
            }));
        }
    }
    Ok(None)
}

fn text(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    headers.get(name)?.to_str().ok()
}

/// The headers of the first rule that allows a request.
fn allow(bucket: &Bucket, origin: &str, method: &str, asked_headers: &str) -> Option<HeaderMap> {
    let rules = bucket.server.context.reader.read(|view| {
        let rules = buckets::get(view, &bucket.name)?
            .map(|it| it.cors)
            .unwrap_or_default();
        Ok(if rules.is_empty() {
            Vec::from_iter(default_rule(bucket, view, origin)?)
        } else {
            rules
        })
    });
    let asked = asked_headers.to_ascii_lowercase();
    let rule = rules.iter().find(|rule| {
        let allows = |name: &str| {
            rule.headers
                .iter()
                .any(|it| matches(&it.to_ascii_lowercase(), name))
        };
        rule.origins.iter().any(|it| matches(it, origin))
            && rule.methods.iter().any(|it| it == method)
            && asked
                .split(',')
                .map(str::trim)
                .filter(|it| !it.is_empty())
                .all(allows)
    })?;
    let origin = if rule.origins.iter().any(|it| it == "*") {
        "*"
    } else {
        origin
    };
    let values = [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.to_owned()),
        (header::ACCESS_CONTROL_ALLOW_METHODS, method.to_owned()),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, asked),
        (
            header::ACCESS_CONTROL_EXPOSE_HEADERS,
            rule.exposed_headers.join(", "),
        ),
        (
            header::ACCESS_CONTROL_MAX_AGE,
            rule.max_age_s.map(|it| it.to_string()).unwrap_or_default(),
        ),
    ];
    let values = values.into_iter().filter(|(_, value)| !value.is_empty());
    Some(
        values
            .filter_map(|(name, value)| Some((name, HeaderValue::try_from(value).ok()?)))
            .collect(),
    )
}

pub(crate) fn preflight(bucket: &Bucket, request: &HeaderMap) -> S3Result<Response<Body>> {
    let (Some(origin), Some(method)) = (
        text(request, header::ORIGIN),
        text(request, header::ACCESS_CONTROL_REQUEST_METHOD),
    ) else {
        return Err(s3_error!(
            InvalidRequest,
            "a preflight request needs an origin and a method"
        ));
    };
    let asked = text(request, header::ACCESS_CONTROL_REQUEST_HEADERS).unwrap_or_default();
    let allowed = allow(bucket, origin, method, asked);
    let mut response = Response::new(Body::empty());
    *response.headers_mut() =
        allowed.ok_or_else(|| s3_error!(AccessDenied, "no CORS rule allows this request"))?;
    Ok(response)
}

pub(crate) fn response_headers(bucket: &Bucket, method: &Method, request: &HeaderMap) -> HeaderMap {
    let method = text(request, header::ACCESS_CONTROL_REQUEST_METHOD).unwrap_or(method.as_str());
    let allowed = text(request, header::ORIGIN).and_then(|origin| allow(bucket, origin, method, ""));
    let mut headers = allowed.unwrap_or_default();
    // Otherwise a cache would give a script the response that an image has got without an origin.
    headers.insert(header::VARY, HeaderValue::from_static("Origin"));
    headers
}
