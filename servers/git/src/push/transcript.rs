//! What the client of a push is shown: the deploys that follow, warnings and a summary.

use super::{Push, SEE_ABOVE};
use crate::detect;
use crate::packets::Update;
use crate::progress::{self, Outcome, Sideband};
use crate::repositories::Contents;
use crate::summary::{Summary, preview_branch};
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::pushes::{self, Refs};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long the leader may take to act on a push.
const LEADER_TIMEOUT: Duration = Duration::from_secs(20);

impl Push {
    /// Waits until the leader has acted on the updates, and shows the rollouts that began from `since` on.
    pub(super) async fn show_deploys(
        &self,
        updates: &[&Update],
        since: Revision,
        transcript: &mut Transcript,
        sideband: &Sideband,
    ) {
        let refs = self.refs();
        let is_noted = |(app, row): &(Name, apps::App)| {
            let heads = self.read(|view| pushes::watch(view, app)).heads;
            updates.iter().all(|Update { reference, to, .. }| {
                let is_concerned = (row.running && pushes::follows_ref(&row.spec, &refs, reference))
                    || pushes::previewed_branch(&row.spec, reference).is_some();
                !is_concerned || heads.get(reference).map(|head| &head.commit) == to.as_ref()
            })
        };
        let noted = async {
            while !self.users().iter().all(is_noted) {
                tokio::time::sleep(progress::POLL_INTERVAL).await;
            }
        };
        if tokio::time::timeout(LEADER_TIMEOUT, noted).await.is_err() {
            sideband
                .write_line(
                    "the push was saved, but the leader has not processed it yet; check `onward status` \
                     for alarms",
                )
                .await;
        }
        for (app, row) in self.users() {
            let is_pushed = updates
                .iter()
                .any(|update| pushes::follows_ref(&row.spec, &refs, &update.reference));
            if !is_pushed || transcript.shown.contains(&app) {
                continue;
            }
            let Some(outcome) = progress::rollout(&self.context, &app, since, sideband).await else {
                continue;
            };
            if matches!(outcome, Outcome::Failed | Outcome::Superseded) && preview_branch(&row).is_none() {
                let line = format!(
                    "{app}: the deploy failed, but the push was accepted, so git reports success. To reject \
                     a push when its deploy fails: `onward app set {} --refuse-failed`",
                    declared_by(&app, &row)
                );
                sideband.write_line(&line).await;
            }
            transcript.shown.insert(app);
        }
    }

    pub(super) async fn summarize(
        &self,
        updates: &[&Update],
        before: &[(Name, apps::App)],
        shown: &BTreeSet<Name>,
        sideband: &Sideband,
    ) {
        let visible = |mut users: Vec<(Name, apps::App)>| {
            users.retain(|(app, _)| self.context.may_read(app));
            users
        };
        let before = visible(before.to_vec());
        let users = visible(self.users());
        let summary = Summary {
            repository: &self.name,
            updates,
            before: &before,
            users: &users,
            shown,
            now: self.context.api.now(),
        };
        let lines = self.read(|view| summary.lines(view));
        for line in lines {
            sideband.write_line(&line).await;
        }
    }
}

/// What a push has shown so far, and what it shows at its end.
#[derive(Default)]
pub(super) struct Transcript {
    /// The apps whose rollouts were shown.
    pub(super) shown: BTreeSet<Name>,
    pub(super) warnings: BTreeSet<String>,
}

impl Transcript {
    /// Compares a commit with the declarations that it would be deployed with. A serious mismatch counts as a failed deploy.
    pub(super) fn review(
        &mut self,
        users: &[(Name, apps::App)],
        refs: &Refs,
        reference: &str,
        contents: &Contents,
    ) -> Result<(), String> {
        for (app, row) in users {
            // A preview is reviewed through its parent, since it may not exist yet.
            let is_deployed = (pushes::follows_ref(&row.spec, refs, reference)
                && preview_branch(row).is_none())
                || pushes::previewed_branch(&row.spec, reference).is_some();
            if !is_deployed {
                continue;
            }
            let Some(mismatch) = detect::review(declared_by(app, row), &row.spec, contents) else {
                continue;
            };
            if mismatch.is_serious && row.spec.delivery.push.refuse_failed {
                self.warnings
                    .insert(format!("error: {}\nThen push again.", mismatch.message));
                return Err(SEE_ABOVE.to_owned());
            }
            self.warnings.insert(format!("warning: {}", mismatch.message));
        }
        Ok(())
    }
}

/// The app whose declaration defines this one.
fn declared_by<'a>(app: &'a Name, row: &'a apps::App) -> &'a Name {
    row.spec
        .delivery
        .parent
        .as_ref()
        .map_or(app, |parent| &parent.app)
}
