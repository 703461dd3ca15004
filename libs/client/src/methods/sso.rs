//! Single sign-on, for clients.

use crate::endpoints::{SSO_FINISH, SSO_GET, SSO_POLL, SSO_SIGN_OUT, SSO_START, SSO_VISIT};
use crate::transport::{Answer, Client, Done};
use crate::wire::sso::{Finish, Finished, Poll, Polled, Start, Started, Status, Visit, Visited};

/// Single sign-on.
impl Client {
    /// Where people sign in, if the site has single sign-on.
    pub async fn sso_status(&self) -> Answer<Status> {
        self.call(SSO_GET.call()).await
    }

    /// Starts a sign-in at the identity provider.
    pub async fn sso_start(&self, start: &Start) -> Answer<Started> {
        self.call(SSO_START.call().read_only().json(start)).await
    }

    /// Exchanges the identity provider's response for a session.
    pub async fn sso_finish(&self, finish: &Finish) -> Answer<Finished> {
        self.call(SSO_FINISH.call().read_only().json(finish)).await
    }

    /// Exchanges the identity provider's response for a visitor's token for an app.
    pub async fn sso_visit(&self, visit: &Visit) -> Answer<Visited> {
        self.call(SSO_VISIT.call().read_only().json(visit)).await
    }

    /// Checks whether a person has approved this client's sign-in.
    pub async fn sso_poll(&self, poll: &Poll) -> Answer<Polled> {
        self.call(SSO_POLL.call().read_only().json(poll)).await
    }

    /// Ends this client's session. An ordinary token is not revoked.
    pub async fn sso_sign_out(&self) -> Done {
        self.call(SSO_SIGN_OUT.call()).await
    }
}
