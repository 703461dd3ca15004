use super::types::*;
use crate::core::{Context, Fault, Txn};
use crate::deployments::apps::{Name, SourceId};
use crate::files::Digest;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Events of pushes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    Hinted {
        app: Name,
        delivery: String,
        request: Option<PullRequest>,
    },
    Noted {
        app: Name,
        heads: BTreeMap<String, Option<SourceId>>,
    },
    Forgotten {
        app: Name,
    },
    Stored {
        app: Name,
        digest: Digest,
        instead_of: Vec<Digest>,
    },
    Moved {
        app: Name,
        reference: String,
        to: Option<SourceId>,
    },
    Dropped {
        app: Name,
    },
    PullRequestHinted {
        app: Name,
        delivery: String,
        update: PullRequestUpdate,
    },
    WebhookRotated {
        app: Name,
    },
}

impl Event {
    /// The app that it happened to.
    pub fn app(&self) -> &Name {
        let (Event::Hinted { app, .. }
        | Event::PullRequestHinted { app, .. }
        | Event::Noted { app, .. }
        | Event::Forgotten { app }
        | Event::Stored { app, .. }
        | Event::Moved { app, .. }
        | Event::WebhookRotated { app }
        | Event::Dropped { app }) = self;
        app
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    crate::deployments::touch(txn, ctx);
    match event.clone() {
        Event::Hinted {
            app,
            delivery,
            request,
        } => {
            let mut row = hinted(txn, ctx, &app, delivery)?;
            match request {
                Some(PullRequest {
                    branch,
                    is_open: true,
                }) => drop(row.requested.insert(branch)),
                Some(PullRequest { branch, .. }) => drop(row.requested.remove(&branch)),
                None => {}
            }
            WATCHES.put(txn, &app, &row);
        }
        Event::PullRequestHinted {
            app,
            delivery,
            update,
        } => {
            let mut row = hinted(txn, ctx, &app, delivery)?;
            let mut open = pull_requests(txn, &app)?;
            track(&mut row, &mut open, update, ctx);
            WATCHES.put(txn, &app, &row);
            PULL_REQUESTS.put(txn, &app, &open);
        }
        Event::Noted { app, heads } => {
            let mut row = watch(txn, &app)?;
            for (name, commit) in heads {
                match commit {
                    Some(commit) => row.heads.insert(
                        name,
                        Head {
                            commit,
                            since: ctx.now,
                        },
                    ),
                    None => row.heads.remove(&name),
                };
            }
            WATCHES.put(txn, &app, &row);
        }
        Event::Forgotten { app } => {
            WATCHES.delete(txn, &app);
            if PULL_REQUESTS.contains(txn, &app)? {
                PULL_REQUESTS.delete(txn, &app);
            }
        }
        Event::Stored {
            app,
            digest,
            instead_of,
        } => {
            let mut row = repository(txn, &app)?;
            row.packs
                .retain(|pack| *pack != digest && !instead_of.contains(pack));
            row.packs.push(digest);
            REPOSITORIES.put(txn, &app, &row);
        }
        Event::Moved { app, reference, to } => {
            let mut row = repository(txn, &app)?;
            match to {
                Some(commit) => row.refs.insert(reference, commit),
                None => row.refs.remove(&reference),
            };
            REPOSITORIES.put(txn, &app, &row);
        }
        Event::Dropped { app } => REPOSITORIES.delete(txn, &app),
        Event::WebhookRotated { app } => WEBHOOK_ROTATIONS.put(txn, &app, &ctx.revision),
    }
    Ok(())
}

/// An app's watch after a webhook delivery.
fn hinted(txn: &Txn<'_>, ctx: &Context, app: &Name, delivery: String) -> Result<Watch, Fault> {
    let mut row = watch(txn, app)?;
    row.hinted = ctx.revision;
    row.deliveries.push(delivery);
    row.deliveries
        .drain(..row.deliveries.len().saturating_sub(DELIVERIES_KEPT));
    Ok(row)
}

fn track(watch: &mut Watch, open: &mut BTreeMap<u64, String>, update: PullRequestUpdate, ctx: &Context) {
    let PullRequestUpdate {
        number,
        branch,
        action,
    } = update;
    let was_tracked = open.remove(&number).is_some();
    if action == PullRequestAction::Opened {
        // Restarts the preview's lifetime, or a branch without a recent push would get no preview.
        if let Some(head) = watch.heads.get_mut(&format!("{BRANCHES}{branch}")) {
            head.since = ctx.now;
        }
    } else if !was_tracked {
        // It was open before, so it is the pull request that was recorded without a number.
        watch.requested.remove(&branch);
    }
    if action != PullRequestAction::Closed {
        // The oldest entry is the most likely to be left over from a lost webhook.
        if open.len() >= REFS_MAX {
            open.pop_first();
        }
        open.insert(number, branch);
    }
}
