//! The apps that a push deploys.

use super::types::{BRANCHES, Refs};
use crate::core::{Fault, View};
use crate::deployments::apps::{self, Name, Spec, preview_name};

/// The full names that a ref may stand for, in order of precedence: a branch hides a tag of the same name.
pub fn full_names(reference: &str) -> Vec<String> {
    if reference == "HEAD" || reference.starts_with("refs/") {
        return vec![reference.to_owned()];
    }
    vec![format!("{BRANCHES}{reference}"), format!("refs/tags/{reference}")]
}

/// The full name of the branch or tag that an app runs, among the refs that exist.
pub fn declared_ref(spec: &Spec, exists: impl Fn(&str) -> bool) -> Option<String> {
    full_names(spec.source.reference())
        .into_iter()
        .find(|name| exists(name))
}

/// Whether an app runs `reference`, a full ref name. It need not be among `refs`: a push may be creating or deleting it.
pub fn runs_ref(spec: &Spec, refs: &Refs, reference: &str) -> bool {
    declared_ref(spec, |name| name == reference || refs.contains_key(name))
        .is_some_and(|name| name == reference)
}

/// Whether an app deploys what is pushed to `reference` of a repository with these refs.
pub fn follows_ref(spec: &Spec, refs: &Refs, reference: &str) -> bool {
    spec.follows() && runs_ref(spec, refs, reference)
}

/// Whether a push to `reference` requires the right to deploy an app. This is wider than [`follows_ref`], because a hidden
/// tag is deployed once its branch is deleted. All members must agree on the result, so a change needs a feature level.
fn may_follow(spec: &Spec, reference: &str) -> bool {
    let prefix = reference.strip_suffix(spec.source.reference());
    spec.follows() && prefix.is_some_and(|prefix| ["", BRANCHES, "refs/tags/"].contains(&prefix))
}

/// The branch that `reference` names, if the app's declaration allows a preview of it.
pub fn previewed_branch<'a>(spec: &Spec, reference: &'a str) -> Option<&'a str> {
    reference
        .strip_prefix(BRANCHES)
        .filter(|branch| spec.previews(branch))
}

/// The apps whose source is the repository that the cluster stores for `repository`.
pub fn users(view: &dyn View, repository: &Name) -> Result<Vec<(Name, apps::App)>, Fault> {
    let mut all = Vec::new();
    for name in apps::indexes::users(view, apps::indexes::Use::Repository(repository))? {
        all.extend(apps::get(view, &name)?.map(|row| (name, row)));
    }
    Ok(all)
}

/// An app that a push deploys, now or when the app is next started.
pub(crate) struct Follower {
    pub(crate) app: Name,
    /// For a preview, the app that it is derived from.
    pub(crate) preview_of: Option<Name>,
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
                preview_of: Some(app.clone()),
                preview_secrets: spec.all_secrets().map(|(_, name)| name.to_owned()).collect(),
            });
        }
        if may_follow(&spec, reference) {
            found.push(Follower {
                app,
                preview_of: None,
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::deployments::apps::{Source, SourceId};

    const BRANCH: &str = "refs/heads/main";
    const TAG: &str = "refs/tags/main";

    #[test]
    fn a_branch_hides_a_tag_of_the_same_name() {
        let commit = SourceId::parse(&"1".repeat(40)).unwrap();
        for (declared, existing, pushed, is_followed) in [
            ("main", &[BRANCH][..], TAG, false),
            ("main", &[BRANCH, TAG], TAG, false),
            ("main", &[BRANCH, TAG], BRANCH, true),
            ("main", &[TAG], BRANCH, true),
            ("main", &[], TAG, true),
            (TAG, &[BRANCH], TAG, true),
            (TAG, &[], BRANCH, false),
        ] {
            let spec = Spec::of(Source::of_pushes(&Name("shop".to_owned()), declared));
            let refs = Refs::from_iter(existing.iter().map(|name| ((*name).to_owned(), commit.clone())));
            assert_eq!(
                follows_ref(&spec, &refs, pushed),
                is_followed,
                "{declared} {existing:?} {pushed}"
            );
            assert!(may_follow(&spec, TAG));
        }
    }
}
