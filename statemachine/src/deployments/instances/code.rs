//! Which code a deploy takes: the newest, that which serves, or that of another app.

use super::command::{Refusal, refuse};
use super::query;
use super::request::existing_release;
use super::types::*;
use crate::core::{Context, Fault, Revision, Stop, View};
use crate::deployments::apps::{self, ForeignBuild, Lineage, Name, SourceId, Spec};
use crate::deployments::knows_processes;
use crate::deployments::releases::{self, Release};
use crate::teams;
use serde::{Deserialize, Serialize};

/// The code of a new release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Code {
    /// That which serves, or is on its way to. The newest where there is none, or another source was declared since.
    Present,
    /// That of a ref, built anew even if it was built before.
    Anew { reference: Option<String> },
    /// The build of another app's release; by default of the one that serves.
    Of {
        app: Name,
        release: Option<releases::Number>,
    },
}

/// The code that was chosen.
pub(super) struct Chosen {
    pub(super) reference: String,
    /// `None` where the ref is still to be resolved.
    pub(super) commit: Option<SourceId>,
    pub(super) lineage: Lineage,
}

/// The code of a ref; by default of the declared one.
pub(super) fn newest(
    view: &dyn View,
    app: &Name,
    spec: &Spec,
    named: Option<&str>,
) -> Result<Chosen, Stop<Refusal>> {
    let reference = named.unwrap_or(spec.source.reference());
    let checked = spec.source.check_reference(reference);
    checked.map_err(|refusal| Stop::Refuse(Refusal::Reference(refusal)))?;
    let mut lineage = inherited(view, app)?;
    lineage.avoids = named.is_none() && !lineage.rolled_back.is_empty();
    Ok(Chosen {
        reference: reference.to_owned(),
        commit: None,
        lineage,
    })
}

pub(super) fn choose(
    view: &dyn View,
    ctx: &Context,
    app: &Name,
    spec: &Spec,
    code: &Code,
) -> Result<Chosen, Stop<Refusal>> {
    match code {
        Code::Present => present(view, app, spec),
        Code::Anew { reference } => {
            let mut chosen = newest(view, app, spec, reference.as_deref())?;
            chosen.lineage.rebuilt = Some(ctx.revision);
            Ok(chosen)
        }
        Code::Of { app: from, release } => {
            if apps::get(view, from)?.is_none() {
                return refuse(Refusal::AppNotFound { app: from.clone() });
            }
            let serves = query::serving(view, from)?.and_then(|serving| serving.release);
            let Some(number) = release.or(serves) else {
                return refuse(Refusal::NoRelease { app: from.clone() });
            };
            let release = existing_release(view, from, number)?;
            if !spec.runs_builds_of(&release.spec) {
                let (app, from) = (app.clone(), from.clone());
                return refuse(Refusal::Unlike { app, from });
            }
            Ok(same_as(inherited(view, app)?, Some(from), release))
        }
    }
}

fn present(view: &dyn View, app: &Name, spec: &Spec) -> Result<Chosen, Stop<Refusal>> {
    let serving = query::serving(view, app)?.unwrap_or_default();
    let coming = serving
        .rollout
        .map(|number| ROLLOUTS.expect(view, &(app.clone(), number)));
    let coming = coming.transpose()?;
    if let Some(Rollout {
        kind: Kind::Deploy {
            reference,
            spec: Some(asked),
        },
        commit,
        ..
    }) = coming
    {
        return match asked.source == spec.source && spec.runs_builds_of(&asked) {
            true => Ok(Chosen {
                reference,
                commit,
                lineage: asked.lineage,
            }),
            false => newest(view, app, spec, None),
        };
    }
    let is_declared = releases::newest(view, app)?.is_some_and(|(_, last)| last.spec.source == spec.source);
    let number = coming.and_then(|rollout| rollout.release).or(serving.release);
    let Some(number) = number.filter(|_| is_declared) else {
        return newest(view, app, spec, None);
    };
    let release = existing_release(view, app, number)?;
    let is_foreign =
        release.spec.lineage.taken.is_some() || !spec.source.has_commits_of(&release.spec.source);
    if is_foreign && !spec.runs_builds_of(&release.spec) {
        return newest(view, app, spec, None);
    }
    let lineage = Lineage {
        rebuilt: release.spec.lineage.rebuilt,
        // New settings keep the build that serves, even one that has no owner.
        build_owner: release.spec.lineage.build_owner.clone(),
        ..inherited(view, app)?
    };
    Ok(same_as(lineage, is_foreign.then_some(app), release))
}

/// The code of a release; with `of`, the app that has it, its very build.
fn same_as(lineage: Lineage, of: Option<&Name>, release: Release) -> Chosen {
    let taken = of.map(|app| {
        let app = release
            .spec
            .lineage
            .taken
            .as_ref()
            .map_or(app, |taken| &taken.app);
        Box::new(ForeignBuild {
            app: app.clone(),
            source: release.spec.origin().clone(),
            inputs: release.inputs(),
        })
    });
    // A build that is taken over is not detected again.
    let detection = release.spec.lineage.detection.filter(|_| taken.is_some());
    Chosen {
        reference: release.reference,
        commit: Some(release.commit),
        lineage: Lineage {
            taken,
            detection,
            ..lineage
        },
    }
}

/// When the name of an app last changed hands. Nodes may still have the builds of its former owner, which must not be reused.
fn owned_since(view: &dyn View, app: &Name) -> Result<Option<Revision>, Fault> {
    let since = teams::owner(view, &teams::Object::new(teams::Owned::App, &app.0))?.since;
    Ok((since > Revision(0) && teams::has_safeguards(view)?).then_some(since))
}

/// What the next release of an app has from those before it.
pub(super) fn inherited(view: &dyn View, app: &Name) -> Result<Lineage, Fault> {
    let mut lineage = Lineage::default();
    if !knows_processes(view)? {
        return Ok(lineage);
    }
    lineage.heeds_source = true;
    lineage.build_owner = apps::enforces_isolation(view)?.then(|| app.clone());
    lineage.rebuilt = match releases::newest(view, app)? {
        Some((_, last)) => last.spec.lineage.rebuilt,
        None => owned_since(view, app)?,
    };
    let serving = query::serving(view, app)?.unwrap_or_default();
    let Some(present) = serving.release else {
        return Ok(lineage);
    };
    lineage.replaces = Some(present).filter(|present| serving.good.last() != Some(present));
    let mut serves = None;
    for number in serving.good.range(present..) {
        let Some(release) = releases::get(view, app, *number)? else {
            continue;
        };
        if *number == present {
            serves = Some(release.commit.clone());
        }
        for commit in release
            .spec
            .lineage
            .rolled_back
            .into_iter()
            .chain([release.commit])
        {
            if serves.as_ref() != Some(&commit) && !lineage.rolled_back.contains(&commit) {
                lineage.rolled_back.push(commit);
            }
        }
    }
    let surplus = lineage.rolled_back.len().saturating_sub(GOOD_KEPT_MAX);
    lineage.rolled_back.drain(..surplus);
    Ok(lineage)
}

/// The code of an app that was rolled back, and that a deploy takes only where it is named.
pub fn rolled_back(view: &dyn View, app: &Name) -> Result<Vec<SourceId>, Fault> {
    Ok(inherited(view, app)?.rolled_back)
}
