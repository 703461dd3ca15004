//! Tokens, roles and invitations, for clients.

use crate::endpoints::{
    ACCESS_GET, ACCESS_REQUIRE, CLUSTER_INVITE, CLUSTER_JOIN, CLUSTER_RENEW_KEYS, INVITATION_LIST,
    INVITATION_REVOKE, ROLE_DELETE, ROLE_GET, ROLE_LIST, ROLE_SET, SESSION_OPEN, TICKET_ISSUE, TICKET_REDEEM,
    TOKEN_CREATE, TOKEN_DEPENDENTS, TOKEN_GET, TOKEN_LIST, TOKEN_REVOKE, WHOAMI,
};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::access::{
    CreateToken, Dependents, Invitations, Invite, Invited, Join, Joined, Policy, RenewKeys, RenewedKeys,
    Role, Rules, Session, Ticket, Token, WhoAmI,
};

/// Access.
impl Client {
    /// The caller, as the server sees them.
    pub async fn whoami(&self) -> Answer<WhoAmI> {
        self.read_present(WHOAMI.call()).await
    }

    /// Lists tokens.
    pub async fn token_list(&self, page: Paging) -> List<Token> {
        self.read(TOKEN_LIST.call().page(page)).await
    }

    /// Reads a token.
    pub async fn token_get(&self, name: &str) -> Answer<Token> {
        self.read(TOKEN_GET.with(&[&name])?).await
    }

    /// Creates a token for a secret; [`crate::client::new_secret`] makes a secret.
    pub async fn token_create(&self, token: &CreateToken) -> Done {
        self.call(TOKEN_CREATE.call().json(token)).await
    }

    /// Revokes a token.
    pub async fn token_revoke(&self, name: &str) -> Done {
        self.call(TOKEN_REVOKE.with(&[&name])?).await
    }

    /// Lists the tokens and invitations that a token has issued.
    pub async fn token_dependents(&self, name: &str) -> Answer<Dependents> {
        self.read(TOKEN_DEPENDENTS.with(&[&name])?).await
    }

    /// Revokes a token, and its descendants if asked to. Returns its descendants and the invitations that have ended.
    pub async fn token_revoke_with(&self, name: &str, descendants: bool) -> Answer<Dependents> {
        let mut call = TOKEN_REVOKE.with(&[&name])?;
        if descendants {
            call = call.query("descendants", "true");
        }
        self.call(call).await
    }

    /// Revokes a token, and all sessions and tokens that stem from the same person.
    pub async fn token_revoke_person(&self, name: &str) -> Answer<Dependents> {
        self.call(TOKEN_REVOKE.with(&[&name])?.query("person", "true"))
            .await
    }

    /// Lists the open invitations of servers and agents.
    pub async fn invitation_list(&self) -> Answer<Invitations> {
        self.read_present(INVITATION_LIST.call()).await
    }

    /// Revokes an invitation of a server or an agent.
    pub async fn invitation_revoke(&self, id: &str) -> Done {
        self.call(INVITATION_REVOKE.with(&[&id])?).await
    }

    /// Lists roles.
    pub async fn role_list(&self, page: Paging) -> List<Role> {
        self.read(ROLE_LIST.call().page(page)).await
    }

    /// Reads a role.
    pub async fn role_get(&self, name: &str) -> Answer<Role> {
        self.read(ROLE_GET.with(&[&name])?).await
    }

    /// Creates or replaces a role.
    pub async fn role_set(&self, name: &str, rules: &Rules, expect: Option<u64>) -> Done {
        let call = ROLE_SET.with(&[&name])?;
        self.call(call.json(rules).if_match(expect)).await
    }

    /// Deletes a role that no token has.
    pub async fn role_delete(&self, name: &str, expect: Option<u64>) -> Done {
        let call = ROLE_DELETE.with(&[&name])?;
        self.call(call.if_match(expect)).await
    }

    /// Requires a token for every request from now on.
    pub async fn access_require(&self) -> Done {
        self.call(ACCESS_REQUIRE.call()).await
    }

    /// Lets one server join.
    pub async fn cluster_invite(&self, invite: &Invite) -> Answer<Invited> {
        self.call(CLUSTER_INVITE.call().json(invite)).await
    }

    /// Asks for the keys of the cluster, with the secret of an invitation.
    pub async fn cluster_join(&self, join: &Join) -> Answer<Joined> {
        self.call(CLUSTER_JOIN.call().json(join)).await
    }

    /// Renews the keys of the cluster, without the member whose disk was stolen.
    pub async fn cluster_renew_keys(&self, without: Option<u64>) -> Answer<RenewedKeys> {
        let call = CLUSTER_RENEW_KEYS.call().one_at_a_time();
        self.call(call.json(&RenewKeys { without })).await
    }
}

/// Sessions.
impl Client {
    /// Whether requests need a token.
    pub async fn access_policy(&self) -> Answer<Policy> {
        self.call(ACCESS_GET.call()).await
    }

    /// Opens a session with the rights of this client's token.
    pub async fn session_open(&self) -> Answer<Session> {
        self.call(SESSION_OPEN.call().read_only()).await
    }

    /// Makes a ticket for a session, at the server that [`Client::last_server`] then names.
    pub async fn ticket_issue(&self) -> Answer<Ticket> {
        self.call(TICKET_ISSUE.call().read_only()).await
    }

    /// Exchanges a ticket for its session, at the server that made it.
    pub async fn ticket_redeem(&self, ticket: &Ticket) -> Answer<Session> {
        self.call(TICKET_REDEEM.call().read_only().json(ticket)).await
    }
}
