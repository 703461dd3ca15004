//! A server that is cut off from the majority does not learn of revocations, so it soon stops trusting tokens with anything
//! confidential. The routes for diagnosis and recovery, and the data that local readers depend on, stay available.

use crate::server::access::{Allow, Kind, own_token};
use crate::server::app::App;
use crate::server::problem::{Problem, SERVER_CUT_OFF};
use onward_access::Session;
use onward_api_client::endpoints::{self, Endpoint};
use onward_statemachine::Span;

/// The routes that show objects of any kind, or a key.
const REVEALING: [Endpoint; 13] = [
    endpoints::DIFF,
    endpoints::DNS_KEY_SECRET,
    endpoints::EVENTS,
    endpoints::EXPORT,
    endpoints::GROUP_PLAN,
    endpoints::JOURNAL,
    endpoints::MACHINE_RECOVERY_KEY,
    endpoints::PLAN,
    endpoints::REVERT_PLAN,
    endpoints::SEARCH,
    endpoints::STORAGE_EXPORT,
    endpoints::TIMELINE,
    endpoints::WHY,
];

pub(super) fn is_confidential(template: &str, allow: Allow) -> bool {
    let kind = match allow {
        Allow::Anybody | Allow::Any(_) => None,
        Allow::Some(_, kind) | Allow::Named(_, kind) | Allow::All(_, kind) | Allow::Only(_, kind) => {
            Some(kind)
        }
    };
    matches!(kind, Some(Kind::App | Kind::Secret | Kind::File | Kind::Backup))
        || REVEALING.iter().any(|it| it.path == template)
}

/// Refuses a token that may have been revoked long ago.
pub(crate) fn check(app: &App, session: &Session) -> Result<(), Problem> {
    let age_ms = own_token(session).map_or(0, |_| app.dependencies.reader.cut_off_ms());
    let max_ms = app.dependencies.limits.cut_off_ms;
    if age_ms <= max_ms {
        return Ok(());
    }
    Err(SERVER_CUT_OFF.because(format!(
        "this server has had no contact with a majority of the cluster for more than {}, so it cannot tell whether your token \
         is still valid; use another server, or run the command on this one with `--server unix:DATA_DIR/onward.sock`",
        Span(max_ms)
    )))
}
