//! Changes an add-on's password in place.
//!
//! The new password is stored first, beside the old one. Servers read their password when they start, so the service app and
//! its members are deployed again. The hook's `rotate` and `ensure` then run with both passwords.

use super::hook::AddonHook;
use super::operations::{Operation, new_credentials};
use super::variables::Credentials;
use onward_statemachine::deployments::addons::{self, Report, Service};
use onward_statemachine::deployments::apps::{EnvValue, Spec};
use onward_statemachine::{Command, Revision};

/// The variable by which the declaration of a service app changes with its password.
const MARKER: &str = "ADDON_PASSWORD_REVISION";

impl Operation<'_> {
    /// The request that these credentials do not answer.
    pub(super) fn due_rotation(&self, credentials: &Credentials) -> Option<Revision> {
        let requested = self
            .pass
            .read(|view| addons::rotation(view, &self.task.id))
            .requested;
        requested.filter(|_| requested > credentials.rotation)
    }

    /// The commands that store a new password, if one is due and the last one is in use.
    pub(super) fn begin_rotation(
        &self,
        service: &Service,
        hook: Option<&AddonHook>,
    ) -> Result<Option<Vec<Command>>, String> {
        let stored = self.credentials(service)?;
        let Some(requested) = self
            .due_rotation(&stored)
            .filter(|_| stored.old_password.is_none())
        else {
            return Ok(None);
        };
        if !hook.is_some_and(|hook| hook.supports("rotate")) {
            return Ok(Some(vec![self.report(Report::RotationRefused)]));
        }
        let credentials = Credentials {
            password: new_credentials().password,
            old_password: Some(stored.password.clone()),
            rotation: Some(requested),
            ..stored
        };
        self.store_secret(service, &credentials).map(Some)
    }

    pub(super) fn mark_password(&self, spec: &mut Spec) {
        let credentials = self.row.service.as_ref().and_then(|it| self.credentials(it).ok());
        if let Some(rotation) = credentials.and_then(|it| it.rotation) {
            spec.env
                .insert(MARKER.to_owned(), EnvValue::Plain(rotation.to_string()));
        }
    }

    /// Runs the hook's `rotate`, if the server may have the old password.
    pub(super) async fn rotate(&self, service: &Service, credentials: &Credentials) -> Result<(), String> {
        let Some(rotation) = credentials
            .rotation
            .filter(|_| credentials.old_password.is_some())
        else {
            return Ok(());
        };
        if service.is_external() {
            return self.run_external("rotate", service, credentials).await.map(drop);
        }
        // A server that has not restarted would set the old password again, and report success.
        let script = format!(
            r#"[ "${MARKER}" = {rotation} ] || {{ echo 'the server has not restarted' >&2; exit 1; }}; exec ./hook rotate"#
        );
        let ran = self
            .run_in_instance(service, &["/bin/sh", "-c", &script], None)
            .await;
        ran.map(drop)
            .map_err(|how| format!("the hook's `rotate` failed: {how}"))
    }
}
