//! The ingress rules of an app.

use crate::wire::text;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use utoipa::ToSchema;

/// What the ingress does in front of an app, for a host and path. Omitted options are inherited from the closest less
/// specific rule.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct IngressRule {
    /// The addresses and networks that may connect, such as `10.0.0.0/8`, or `any`. The list for `/` also applies to the
    /// app's published ports. Default: `any`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_from: Option<Vec<String>>,
    /// The name of a secret in `htpasswd` format, whose users may open the path. An empty name requires no password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub basic_auth: Option<String>,
    /// Where to redirect requests, such as `example.com`, `https://example.com/docs` or `/docs`. The rest of the path and
    /// the query are kept. A redirected host is added to the app's routes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redirect: Option<String>,
    /// The status of the redirect: 301, 302, 303, 307 or 308. Default: 308.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redirect_status: Option<u16>,
    /// If set, the ingress responds with 503 instead of forwarding requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<Maintenance>,
    /// The HTML that browsers get during maintenance. Maximum: 32 KiB. Default: the setting `ingress.maintenance_page`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance_page: Option<String>,
    /// The HTML that browsers get if the app is unavailable. Maximum: 32 KiB. Default: the setting `ingress.error_page`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_page: Option<String>,
    /// Headers to set on the app's responses.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "text::map")]
    pub headers: BTreeMap<String, String>,
    /// Headers to remove from the app's responses.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub remove_headers: BTreeSet<String>,
    /// Whether to remove the path of this rule or of the route, whichever is longer, from requests. The app receives it in
    /// `X-Forwarded-Prefix`. Default: `false`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strip_prefix: Option<bool>,
    /// Whether to compress text responses with gzip. Default: `false`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compress: Option<bool>,
    /// A directory of the build or of a volume to serve at this path, such as `media` or `$DATA_DIR/uploads`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serve: Option<String>,
    /// Whether browsers may run the served files as pages and scripts. Default: `true` for a directory of the build, and
    /// `false` for one that the app can write to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serve_active: Option<bool>,
}

/// The maintenance of an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppMaintenance)]
pub struct Maintenance {
    /// The addresses and networks that still reach the app. Default: none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub allow_from: Vec<String>,
    /// The value of `Retry-After`, in seconds. Default: 300.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after_s: Option<u32>,
    /// The text on the built-in page, and in responses to clients that are not browsers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

impl IngressRule {
    /// The form in which the server stores the key of a rule: `/PATH` or `HOST/PATH`, without a final slash after a path.
    pub fn normalize_key(key: &str) -> String {
        let key = ["https://", "http://"]
            .iter()
            .find_map(|it| key.strip_prefix(it))
            .unwrap_or(key);
        let (host, path) = key.split_once('/').unwrap_or((key, ""));
        format!("{}/{}", host.to_ascii_lowercase(), path.trim_end_matches('/'))
    }
}
