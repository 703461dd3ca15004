//! The apps that a push deploys.

use super::types::BRANCHES;
use crate::core::{Fault, View};
use crate::deployments::apps::{self, Name, Spec, preview_name};

/// Whether `reference`, a full ref name, is the branch or tag that an app declares.
pub fn runs_ref(spec: &Spec, reference: &str) -> bool {
    let prefix = reference.strip_suffix(spec.source.reference());
    prefix.is_some_and(|prefix| ["", BRANCHES, "refs/tags/"].contains(&prefix))
}

/// Whether an app deploys what is pushed to `reference`.
pub fn follows_ref(spec: &Spec, reference: &str) -> bool {
    spec.follows() && runs_ref(spec, reference)
}

/// The branch that `reference` names, if the app's declaration allows a preview of it.
pub fn previewed_branch<'a>(spec: &Spec, reference: &'a str) -> Option<&'a str> {
    reference
        .strip_prefix(BRANCHES)
        .filter(|branch| spec.previews(branch))
}

/// The apps whose source is the repository that the cluster stores for `repository`.
pub fn users(view: &dyn View, repository: &Name) -> Result<Vec<(Name, apps::App)>, Fault> {
    let mut all = apps::list(view, None, usize::MAX)?.items;
    all.retain(|(_, row)| !row.deleting && row.spec.source.pushed_to().as_ref() == Some(repository));
    Ok(all)
}

/// An app that a push deploys, now or when the app is next started.
pub(crate) struct Follower {
    pub(crate) app: Name,
    /// The secrets that a preview gets, which may not exist as an app yet.
    pub(crate) preview_secrets: Vec<String>,
}

/// The apps that a push to `reference` of a repository deploys, including the previews that it would create.
pub(crate) fn followers(view: &dyn View, repository: &Name, reference: &str) -> Result<Vec<Follower>, Fault> {
    let mut found = Vec::new();
    for (app, row) in users(view, repository)? {
        let mut spec = row.spec;
        if let Some(branch) = previewed_branch(&spec, reference) {
            spec.delivery.environments.clear();
            found.push(Follower {
                app: preview_name(&app, branch),
                preview_secrets: spec.all_secrets().map(|(_, name)| name.to_owned()).collect(),
            });
        }
        if follows_ref(&spec, reference) {
            found.push(Follower {
                app,
                preview_secrets: Vec::new(),
            });
        }
    }
    Ok(found)
}

/// The other app whose pushes deploy an app with this declaration, or one of its environments or previews.
pub(crate) fn followed_repository(app: &Name, spec: &Spec) -> Option<Name> {
    let mut environments = spec.delivery.environments.values();
    if !spec.watches() && !environments.any(|environment| environment.deploy == Some(true)) {
        return None;
    }
    spec.source.pushed_to().filter(|other| other != app)
}
