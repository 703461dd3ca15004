//! The `sso.*` settings.

use onward_access::visitors::site_url;
use onward_statemachine::deployments::apps::is_attribute;
use onward_statemachine::{check_label, settings, teams};
use reqwest::Url;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::net::IpAddr;

const SESSION_S_MIN: u64 = 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Protocol {
    Oidc,
    Github,
}

/// The settings of single sign-on. The catalog in `onward_node::settings` describes each field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SsoConfig {
    pub(super) issuer: Option<String>,
    pub(super) protocol: Protocol,
    pub(super) url: Option<String>,
    pub(super) client_id: Option<String>,
    pub credentials_secret: Option<String>,
    pub(super) scopes: Vec<String>,
    pub(super) groups_claim: String,
    pub(super) roles: BTreeMap<String, Vec<String>>,
    pub(super) session_s: u64,
    pub(super) ca: Option<String>,
}

impl Default for SsoConfig {
    fn default() -> Self {
        SsoConfig {
            issuer: None,
            protocol: Protocol::Oidc,
            url: None,
            client_id: None,
            credentials_secret: None,
            scopes: vec!["email".to_owned(), "profile".to_owned()],
            groups_claim: "groups".to_owned(),
            roles: BTreeMap::new(),
            session_s: 8 * 3600,
            ca: None,
        }
    }
}

/// Parses a URL that credentials may be sent to.
pub(super) fn secure_url(text: &str) -> Result<Url, &'static str> {
    let url = Url::parse(text).map_err(|_| "must be a URL that starts with https://")?;
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    if !(url.scheme() == "https" || (url.scheme() == "http" && is_loopback)) {
        return Err("must be a URL that starts with https://");
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err("must not contain a username or password");
    }
    Ok(url)
}

fn check_role_key(key: &str) -> Result<(), String> {
    if is_attribute(key) {
        return Ok(());
    }
    Err(format!(
        "sso.roles: invalid key `{key}`; expected `group:NAME`, or `email:ADDRESS` or `domain:DOMAIN` in lowercase"
    ))
}

impl SsoConfig {
    /// The site's settings; `None` if single sign-on is disabled.
    pub(super) fn of(values: &settings::Values) -> Option<Self> {
        let field = |(name, json): (&String, &String)| {
            Some((
                name.strip_prefix("sso.")?.to_owned(),
                serde_json::from_str(json).ok()?,
            ))
        };
        let fields: Map<String, Value> = values.iter().filter_map(field).collect();
        let config: SsoConfig = serde_json::from_value(fields.into()).ok()?;
        config.issuer.is_some().then_some(config)
    }

    pub fn is_default(&self) -> bool {
        *self == SsoConfig::default()
    }

    /// # Errors
    /// If a setting is invalid or missing.
    pub fn check(&self) -> Result<(), String> {
        for (setting, text) in [("sso.issuer", &self.issuer), ("sso.url", &self.url)] {
            let Some(text) = text else { continue };
            let url = secure_url(text).map_err(|rule| format!("{setting}: {rule}"))?;
            if url.query().is_some() || url.fragment().is_some() {
                return Err(format!("{setting}: must not have a query or a fragment"));
            }
        }
        if self.issuer.is_some() && (self.url.is_none() || self.client_id.is_none()) {
            return Err("sso.issuer: requires both sso.url and sso.client_id".to_owned());
        }
        if self.session_s < SESSION_S_MIN {
            return Err(format!("sso.session_s: must be at least {SESSION_S_MIN}"));
        }
        for (key, roles) in &self.roles {
            check_role_key(key)?;
            for role in roles {
                check_label("role", role.strip_prefix(teams::ROLE_PREFIX).unwrap_or(role))
                    .map_err(|error| format!("sso.roles: {error}"))?;
            }
        }
        if let Some(ca) = &self.ca {
            onward_access::certificates_in(ca.as_bytes()).map_err(|error| format!("sso.ca: {error}"))?;
        }
        Ok(())
    }

    pub(super) fn issuer(&self) -> &str {
        self.issuer.as_deref().unwrap_or_default()
    }

    pub(super) fn client_id(&self) -> &str {
        self.client_id.as_deref().unwrap_or_default()
    }

    /// The redirect URI.
    pub(super) fn console_url(&self) -> String {
        format!("{}/ui/", site_url(self.url.as_deref().unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn invalid_settings_are_named() {
        for (settings, expected) in [
            (
                json!({"issuer": "http://id.example"}),
                "sso.issuer: must be a URL",
            ),
            (
                json!({"issuer": "https://a:b@id.example"}),
                "username or password",
            ),
            (json!({"issuer": "https://id.example"}), "requires both sso.url"),
            (json!({"url": "https://onward.example/#/apps"}), "fragment"),
            (json!({"roles": {"staff": ["admin"]}}), "invalid key `staff`"),
            (
                json!({"roles": {"email:Ann@north.example": ["admin"]}}),
                "in lowercase",
            ),
            (
                json!({"roles": {"domain:@north.example": ["admin"]}}),
                "invalid key",
            ),
            (json!({"session_s": 5}), "at least 60"),
            (json!({"ca": "/etc/ca.pem"}), "sso.ca"),
        ] {
            let config: SsoConfig = serde_json::from_value(settings).expect("settings");
            let error = config.check().expect_err(expected);
            assert!(error.contains(expected), "{error}");
        }
    }
}
