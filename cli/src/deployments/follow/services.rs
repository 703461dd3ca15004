//! Shows the services of a group while its rollout waits for them.

use super::{clear, newest_failure, tell_notes, what_next};
use crate::deployments::reason::brief;
use crate::shell::{Session, printable};
use onward_api_client::client::{Client, Paging};
use onward_api_client::wire::rollouts::Rollout;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Services {
    /// By app, its rollout as it was last shown.
    shown: BTreeMap<String, Option<Rollout>>,
    /// Whether the group has a release to return to.
    has_served: bool,
    next_poll: Instant,
}

impl Services {
    /// `None` unless the app is a group.
    pub(super) async fn of(client: &Client, app: &str) -> Option<Services> {
        let app = client.app_get(app).await.ok()?.value;
        (!app.spec.services.is_empty()).then(|| Services {
            shown: app.children.into_iter().map(|name| (name, None)).collect(),
            has_served: app.serving.release.is_some(),
            next_poll: Instant::now(),
        })
    }

    pub(super) async fn tell(&mut self, session: &mut Session<'_>, group: &Rollout) {
        if Instant::now() < self.next_poll && !group.ended {
            return;
        }
        for (app, shown) in &mut self.shown {
            let listed = session
                .client
                .rollout_list(
                    app,
                    Paging {
                        limit: Some(5),
                        cursor: None,
                    },
                )
                .await;
            let Some(own) = listed
                .into_iter()
                .flat_map(|it| it.value.items)
                .find(|it| it.requested_at == group.requested_at)
            else {
                continue;
            };
            clear(session);
            if own.failures > shown.as_ref().map_or(0, |it| it.failures)
                && !own.ended
                && let Some(failure) = newest_failure(session, &own).await
            {
                session.output.message(&format!(
                    "  {app}: attempt {} failed: {}",
                    own.failures,
                    printable(&brief(&failure.reason))
                ));
            }
            if own.step != "queued" && shown.as_ref().is_none_or(|it| it.step != own.step) {
                session.output.step(&format!("  {app}: {}", own.step));
            }
            *shown = Some(own);
        }
        self.next_poll = Instant::now() + INTERVAL;
        if group.step == "done" {
            for (app, rollout) in &self.shown {
                tell_notes(session, app, rollout.as_ref()).await;
            }
        }
    }

    /// What to type after the group's rollout has failed.
    pub(super) async fn what_next(&self, client: &Client, group: &str) -> Option<String> {
        let mut lines = Vec::new();
        if let Some(first) = self
            .shown
            .values()
            .flatten()
            .filter(|it| it.step == "failed")
            .min_by_key(|it| it.modified)
        {
            lines.extend(what_next(client, first).await);
        }
        if self.has_served {
            lines.push(format!(
                "to return all services to the last successful deploy: onward rollback {group}"
            ));
        }
        (!lines.is_empty()).then(|| lines.join("\n"))
    }
}
