//! Secrets. Only one route returns a value, and it requires the `reveal` permission.

mod convert;
pub(crate) mod routes;
mod users;

use crate::convert::{ConvertFrom, shown};
use crate::server::access::Kind;
use crate::server::problem::{Problem, codes};
use crate::subjects::{AffectedObjects, HistoryObject, Life, Secret, Subject, named};
use crate::wire::secrets as wire;
use onward_statemachine::deployments::{addons, apps};
use onward_statemachine::secrets::{self, Event as Happening};
use onward_statemachine::{Event as Logged, Fault, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(secrets::Refusal {
    /// The secret name is invalid.
    Name => 400 "secret_name",
    /// The cluster has no sealing key.
    NoKey => 409 "secret_no_key",
    /// The secrets or the sealing key were modified concurrently.
    Outdated => 409 "secret_outdated",
    /// The secret does not exist.
    NotFound => 404 "secret_not_found",
    /// An app uses the secret.
    InUse => 409 "secret_in_use",
    /// A node pool uses the secret.
    UsedByPool => 409 "secret_used_by_node_pool",
    /// A notification channel uses the secret.
    UsedByChannel => 409 "secret_used_by_channel",
    /// A log drain uses the secret.
    UsedByLogDrain => 409 "secret_used_by_log_drain",
    /// The total size of all secrets would exceed the limit.
    TooMuch => 413 "secret_too_much",
    /// The request names too many secrets.
    TooMany => 400 "secret_too_many",
    /// DNS keys are derived from the secret, so it cannot be changed or deleted.
    KeysOfZones => 409 "secret_of_zones",
    /// The secret's name is reserved for Onward.
    Kept => 409 "secret_kept",
});

fn names(event: &Happening) -> Vec<&String> {
    match event {
        Happening::Put { name, .. } | Happening::Removed { name } | Happening::Kept { name, .. } => {
            vec![name]
        }
        Happening::Read { names, .. } => names.iter().collect(),
        Happening::Named { names, .. } => names.iter().collect(),
        Happening::KeySet { .. } | Happening::KeyHandedOver { .. } => Vec::new(),
    }
}

impl AffectedObjects for Happening {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.extend(
            names(self)
                .into_iter()
                .map(|name| Subject::Secret(Secret(name.clone()))),
        );
        // The name of an add-on's secret reveals its app.
        let services = names(self)
            .into_iter()
            .filter_map(|name| name.strip_prefix(addons::SECRETS));
        found.extend(services.map(|service| Subject::App(apps::Name(service.to_owned()))));
    }
}

impl HistoryObject for Secret {
    const FORM: &'static str = "secret/NAME";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok(named(text, "secret").map(Secret))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "secret/{}", self.0)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::Secret, self.0.as_bytes().into())
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        matches!(event, Logged::Secrets(event) if names(event).contains(&&self.0))
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        // Reads of a secret are events after its last change, so the range has no end.
        Ok(secrets::get(view, &self.0)?.map(|secret| (secret.created, None)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        Ok(secrets::get(view, &self.0)?.map(|row| shown(&wire::Secret::convert_from((self.0.clone(), row)))))
    }
}
