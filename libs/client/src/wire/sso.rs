//! Single sign-on as JSON.

use crate::secret::hash_digits;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Whether the site has single sign-on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SsoStatus)]
pub struct Status {
    /// The URL of the console at which people sign in. Omitted if single sign-on is disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub console_url: Option<String>,
}

/// Starts a sign-in.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SsoStart)]
pub struct Start {
    /// To sign in another client, such as the CLI: the hex-encoded SHA-256 hash of the secret that it has generated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hash: Option<String>,
    /// The confirmation code that the other client shows. Required with `hash`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
}

/// A sign-in in progress.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SsoStarted)]
pub struct Started {
    /// The identity provider's sign-in page.
    pub url: String,
    /// A secret that the browser needs to finish the sign-in. Valid for ten minutes on any server.
    pub flow: String,
}

/// Finishes a sign-in.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SsoFinish)]
pub struct Finish {
    /// The secret from the start of the sign-in.
    pub flow: String,
    /// The `code` parameter of the identity provider's redirect.
    pub code: String,
    /// The `state` parameter of the identity provider's redirect.
    pub state: String,
}

/// A new session.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SsoFinished)]
pub struct Finished {
    /// The name of the session's token: the person, a colon and a random ID.
    pub name: String,
    /// The token's secret. Omitted if the session is for another client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}

/// Finishes a sign-in to an app.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SsoVisit)]
pub struct Visit {
    /// The identity provider's response.
    pub response: Finish,
    /// The page of the app, from the `app` parameter of the ingress's redirect.
    pub app: String,
    /// The `browser` parameter of the ingress's redirect.
    pub browser: String,
}

/// A finished sign-in to an app.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SsoVisited)]
pub struct Visited {
    /// The URL on the app's host that the browser must open next. Its fragment contains the visitor's token.
    pub url: String,
}

/// Asks whether a sign-in has finished.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SsoPoll)]
pub struct Poll {
    /// The hex-encoded SHA-256 hash of the client's secret.
    pub hash: String,
}

/// The state of a sign-in for another client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SsoPolled)]
pub struct Polled {
    /// Whether the secret can now be used as a token.
    pub approved: bool,
}

/// The code that a person copies from the terminal to the browser, so that opening somebody else's link approves nothing.
pub fn confirmation_code(hash: &str) -> String {
    let digits = hash_digits(&format!("confirmation code {hash}")).to_uppercase();
    format!("{}-{}", &digits[..4], &digits[4..8])
}
