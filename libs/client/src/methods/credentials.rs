//! The inventory of credentials, their owners and their rotation, for clients.

use crate::endpoints::{
    ADDON_ROTATE_PASSWORD, CREDENTIAL_LIST, CREDENTIAL_ROTATE, HOOK_ROTATE, PERSON_REVOKE, TOKEN_ASSIGN,
    TOKEN_CREATE,
};
use crate::transport::{Answer, Client, Done};
use crate::wire::access::{CreateToken, Dependents};
use crate::wire::credentials::{CredentialRotation, Credentials, TokenOwner};

impl Client {
    /// Lists the credentials that the caller may see, without their secrets.
    pub async fn credential_list(&self) -> Answer<Credentials> {
        self.read_present(CREDENTIAL_LIST.call()).await
    }

    /// Replaces those exposed credentials that the cluster can replace by itself.
    pub async fn credential_rotate(&self) -> Answer<CredentialRotation> {
        self.call(CREDENTIAL_ROTATE.call().one_at_a_time()).await
    }

    /// As [`Client::token_create`], for the person with this email address.
    pub async fn token_create_for(&self, token: &CreateToken, person: &str) -> Done {
        self.call(TOKEN_CREATE.call().query("person", person).json(token))
            .await
    }

    /// Records that a token belongs to the person with this email address.
    pub async fn token_assign(&self, name: &str, person: &str) -> Done {
        let person = person.to_owned();
        self.call(TOKEN_ASSIGN.with(&[&name])?.json(&TokenOwner { person }))
            .await
    }

    /// Revokes all tokens and sessions of a person, and ends the person's sign-ins to apps.
    pub async fn person_revoke(&self, person: &str) -> Answer<Dependents> {
        self.call(PERSON_REVOKE.with(&[&person])?).await
    }

    /// Starts to change the password of an add-on. The app is then deployed again.
    pub async fn addon_rotate_password(&self, app: &str, addon: &str) -> Done {
        self.call(ADDON_ROTATE_PASSWORD.with(&[&app, &addon])?).await
    }

    /// Replaces an app's webhook secret, which [`Client::hook_get`] then returns.
    pub async fn hook_rotate(&self, app: &str) -> Done {
        self.call(HOOK_ROTATE.with(&[&app])?).await
    }
}
