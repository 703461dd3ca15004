//! OpenID Connect: discovery, and the claims that describe a person.

use super::Person;
use super::config::{SsoConfig, secure_url};
use super::http::{Http, failed, quoted};
use super::id_token::{self, Expected};
use super::provider::Tokens;
use crate::server::problem::{Problem, SSO_REJECTED};
use onward_statemachine::Millis;
use reqwest::Url;
use serde::Deserialize;
use serde_json::Value;

/// The provider's discovery document.
#[derive(Deserialize)]
pub(super) struct Metadata {
    issuer: String,
    pub(super) authorization_endpoint: String,
    pub(super) token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Value>,
}

pub(super) fn endpoint(text: &str) -> Result<Url, Problem> {
    secure_url(text).map_err(|rule| failed(format!("the endpoint `{}` {rule}", quoted(text))))
}

impl Metadata {
    pub(super) async fn discover(http: &Http, issuer: &str) -> Result<Self, Problem> {
        let issuer = issuer.trim_end_matches('/');
        let url = endpoint(&format!("{issuer}/.well-known/openid-configuration"))?;
        let metadata: Metadata = http.get(&url, None).await?;
        if metadata.issuer.trim_end_matches('/') != issuer {
            return Err(failed(format!(
                "its issuer is `{}`, but sso.issuer is `{issuer}`",
                quoted(&metadata.issuer)
            )));
        }
        Ok(metadata)
    }

    pub(super) fn accepts_basic_auth(&self) -> bool {
        let methods = self.token_endpoint_auth_methods_supported.as_ref();
        methods.is_none_or(|methods| methods.iter().any(|method| method == "client_secret_basic"))
    }

    pub(super) async fn person(
        &self,
        http: &Http,
        config: &SsoConfig,
        tokens: &Tokens,
        nonce: &str,
        now: Millis,
    ) -> Result<Person, Problem> {
        // Sign-ins are rare, so the keys are not cached and a rotation takes effect immediately.
        let KeySet { keys } = http.get(&endpoint(&self.jwks_uri)?, None).await?;
        let expected = Expected {
            issuer: &self.issuer,
            client_id: config.client_id(),
            nonce,
            now,
        };
        let token = tokens
            .id_token
            .as_deref()
            .ok_or_else(|| failed("it returned no ID token"))?;
        let claims = id_token::verify(token, &keys, &expected).map_err(|why| {
            SSO_REJECTED.because(format!("the identity provider's ID token is invalid: {why}"))
        })?;
        let mut sources = vec![claims];
        if let Some(url) = &self.userinfo_endpoint {
            let userinfo: Value = http.get(&endpoint(url)?, Some(&tokens.access_token)).await?;
            if userinfo["sub"] != sources[0]["sub"] {
                return Err(failed(
                    "its userinfo endpoint describes another person than its ID token",
                ));
            }
            sources.push(userinfo);
        }
        Ok(person(&sources, &config.groups_claim))
    }
}

/// A claim's name may itself contain dots, as a URL does.
fn claim<'a>(claims: &'a Value, name: &str) -> &'a Value {
    claims
        .get(name)
        .unwrap_or_else(|| name.split('.').fold(claims, |value, key| &value[key]))
}

/// Combines the claims of the ID token and of the userinfo endpoint. Providers differ in which has what.
fn person(sources: &[Value], groups_claim: &str) -> Person {
    let text = |name: &str| sources.iter().find_map(|claims| claims[name].as_str());
    let mut groups = Vec::new();
    for claims in sources {
        let listed = match claim(claims, groups_claim) {
            Value::Array(listed) => listed.as_slice(),
            single => std::slice::from_ref(single),
        };
        groups.extend(listed.iter().filter_map(Value::as_str).map(str::to_owned));
    }
    // Amazon Cognito sends the flag as a string.
    let is_verified =
        |claims: &&Value| claims["email_verified"] == true || claims["email_verified"] == "true";
    let verified_email = sources
        .iter()
        .filter(is_verified)
        .find_map(|claims| claims["email"].as_str());
    let subject = text("sub").unwrap_or_default();
    Person {
        subject: subject.to_owned(),
        name: verified_email
            .or(text("preferred_username"))
            .unwrap_or(subject)
            .to_owned(),
        verified_email: verified_email.map(str::to_owned),
        groups,
        are_groups_omitted: sources
            .iter()
            .any(|claims| !claims["_claim_names"][groups_claim].is_null()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_address_counts_only_if_its_own_source_verifies_it() {
        let unverified = json!({"sub": "7", "email": "boss@north.example"});
        let found = person(&[unverified.clone(), json!({"email_verified": true})], "groups");
        assert_eq!((found.name.as_str(), found.attributes()), ("7", vec![]));
        let found = person(
            &[
                unverified,
                json!({"email": "Ann@South.example", "email_verified": true}),
            ],
            "groups",
        );
        assert_eq!(
            found.attributes(),
            ["email:ann@south.example", "domain:south.example"]
        );
    }

    #[test]
    fn groups_come_from_lists_strings_and_nested_claims() {
        let claims = [json!({
            "hd": "north.example",
            "realm_access": {"roles": ["ops", 7]},
            "https://north.example/groups": ["staff"],
            "_claim_names": {"groups": "src1"},
        })];
        for (name, group) in [
            ("hd", "north.example"),
            ("realm_access.roles", "ops"),
            ("https://north.example/groups", "staff"),
        ] {
            assert_eq!(person(&claims, name).groups, [group]);
        }
        assert!(person(&claims, "groups").are_groups_omitted);
    }
}
