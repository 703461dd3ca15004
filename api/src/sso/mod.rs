//! Single sign-on with OpenID Connect or GitHub, by the authorization code flow with PKCE.
//!
//! The console starts a sign-in, keeps the [`flow`] secret, and passes the provider's response back to any server. No server
//! stores anything until the provider has confirmed the person. The result is a token that expires.

mod config;
mod flow;
mod github;
mod http;
mod id_token;
mod oidc;
mod provider;
mod routes;

pub use config::SsoConfig;

pub(crate) use routes::routes;

/// A person as the provider describes them.
#[derive(Debug, PartialEq, Eq)]
struct Person {
    subject: String,
    /// For display only. The person may be able to change it.
    name: String,
    verified_email: Option<String>,
    groups: Vec<String>,
    /// Whether the provider left out the groups because there are too many.
    are_groups_omitted: bool,
}

impl Person {
    /// The keys of `sso.roles` that would apply to this person.
    fn attributes(&self) -> Vec<String> {
        let mut attributes = Vec::from_iter(self.groups.iter().map(|group| format!("group:{group}")));
        if let Some(email) = self.verified_email.as_deref().map(str::to_ascii_lowercase)
            && let Some((_, domain)) = email.rsplit_once('@')
        {
            attributes.extend([format!("email:{email}"), format!("domain:{domain}")]);
        }
        attributes
    }
}
