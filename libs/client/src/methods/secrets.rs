//! Secrets, for clients.

use crate::endpoints::{
    SEALING_KEY_ROTATE, SECRET_LIST, SECRET_PUT, SECRET_REMOVE, SECRET_REVEAL, SECRET_USER_LIST,
    SECRET_USER_PUT, SECRET_USER_REMOVE,
};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::secrets::{Password, Revealed, Rotated, Secret, Users, Value};

/// Secrets.
impl Client {
    /// Lists secrets, without their values.
    pub async fn secret_list(&self, page: Paging) -> List<Secret> {
        self.read(SECRET_LIST.call().page(page)).await
    }

    /// Creates or updates a secret.
    pub async fn secret_put(&self, name: &str, value: Vec<u8>) -> Done {
        let call = SECRET_PUT.with(&[&name])?;
        self.call(call.json(&Value::from(value))).await
    }

    /// As [`Client::secret_put`], for a secret of a team that the caller is not a member of.
    pub async fn secret_put_for_team(&self, name: &str, team: &str, value: Vec<u8>) -> Done {
        let call = SECRET_PUT.with(&[&name])?.query("team", team);
        self.call(call.json(&Value::from(value))).await
    }

    /// Retrieves the value of a secret, which the event log records.
    pub async fn secret_reveal(&self, name: &str) -> Answer<Revealed> {
        self.call(SECRET_REVEAL.with(&[&name])?).await
    }

    /// Deletes a secret.
    pub async fn secret_remove(&self, name: &str) -> Done {
        self.call(SECRET_REMOVE.with(&[&name])?).await
    }

    /// Lists the users in a secret that is a password file.
    pub async fn secret_users(&self, name: &str) -> Answer<Users> {
        self.read(SECRET_USER_LIST.with(&[&name])?).await
    }

    /// Adds a user to a password file, or changes the user's password. Creates the secret if it does not exist.
    pub async fn secret_user_put(&self, name: &str, user: &str, password: String) -> Done {
        let call = SECRET_USER_PUT.with(&[&name, &user])?;
        self.call(call.json(&Password { password })).await
    }

    /// Removes a user from a password file.
    pub async fn secret_user_remove(&self, name: &str, user: &str) -> Done {
        self.call(SECRET_USER_REMOVE.with(&[&name, &user])?).await
    }

    /// Seals all secrets with a new key; returns its recovery key.
    pub async fn sealing_key_rotate(&self) -> Answer<Rotated> {
        self.call(SEALING_KEY_ROTATE.call()).await
    }
}
