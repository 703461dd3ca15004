use crate::core::{Fault, Millis, Range, Revision, Table, Tables, View};
use crate::deployments::apps::{self, Name, Parent, SourceId, Spec};
use crate::files::Digest;
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The feature level from which on apps follow pushes, and have environments.
pub const FEATURE_LEVEL: u32 = 10;
/// The feature level from which pull requests are tracked by number.
pub const PULL_REQUESTS_FEATURE_LEVEL: u32 = 12;
/// The most refs of a repository that the cluster keeps, and the most that are noted of another.
pub const REFS_MAX: usize = 2000;
/// How many of its last hooks an app remembers.
pub const DELIVERIES_KEPT: usize = 32;
/// How the full names of branches begin.
pub const BRANCHES: &str = "refs/heads/";

/// Commits by the full names of their refs.
pub type Refs = BTreeMap<String, SourceId>;

/// What was noted of an app's repository.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    /// By the full names of the refs that concern the app.
    pub heads: BTreeMap<String, Head>,
    /// The branches with an open pull request whose number is unknown. See [`requested_branches`].
    pub requested: BTreeSet<String>,
    /// The ids of the last hooks, oldest first.
    pub deliveries: Vec<String>,
    /// When the last hook came.
    pub hinted: Revision,
}

/// The commit of a ref.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub commit: SourceId,
    /// When it was noted.
    pub since: Millis,
}

/// What a hook says of a pull request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PullRequest {
    pub branch: String,
    pub is_open: bool,
}

/// What a webhook reports about a pull request that it identifies by number.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PullRequestUpdate {
    pub number: u64,
    pub branch: String,
    pub action: PullRequestAction,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PullRequestAction {
    /// It was opened or reopened.
    Opened,
    /// It was already open.
    Updated,
    /// It is closed or merged.
    Closed,
}

/// A git repository that the cluster keeps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repository {
    pub refs: Refs,
    /// Each is held by its [`holder`].
    pub packs: Vec<Digest>,
}

/// The name prefix of the holders of packs.
pub const HOLDERS: &str = "git/";

/// The holder of a pack.
pub fn holder(app: &Name, pack: Digest) -> String {
    format!("{HOLDERS}{app}/{pack}")
}

pub fn watch(view: &dyn View, app: &Name) -> Result<Watch, Fault> {
    Ok(WATCHES.get(view, app)?.unwrap_or_default())
}

pub fn watches(view: &dyn View) -> Result<BTreeMap<Name, Watch>, Fault> {
    Ok(WATCHES
        .list(view, &Range::all(), usize::MAX)?
        .into_iter()
        .collect())
}

/// The branches of an app's open pull requests, by number.
pub(super) fn pull_requests(view: &dyn View, app: &Name) -> Result<BTreeMap<u64, String>, Fault> {
    Ok(PULL_REQUESTS.get(view, app)?.unwrap_or_default())
}

/// The branches that have at least one open pull request.
pub fn requested_branches(view: &dyn View, app: &Name) -> Result<BTreeSet<String>, Fault> {
    let mut branches = watch(view, app)?.requested;
    branches.extend(pull_requests(view, app)?.into_values());
    Ok(branches)
}

/// When a preview is removed, unless its branch is pushed to.
pub fn end_of(view: &dyn View, preview: &Spec) -> Result<Option<Millis>, Fault> {
    let Some(Parent {
        app,
        branch: Some(branch),
    }) = &preview.delivery.parent
    else {
        return Ok(None);
    };
    let rules = apps::get(view, app)?.and_then(|parent| parent.spec.delivery.previews);
    let head = watch(view, app)?.heads.remove(&format!("{BRANCHES}{branch}"));
    Ok(rules.zip(head).and_then(|(rules, head)| rules.end(head.since)))
}

/// The repository of an app; an empty one before its first push.
pub fn repository(view: &dyn View, app: &Name) -> Result<Repository, Fault> {
    Ok(REPOSITORIES.get(view, app)?.unwrap_or_default())
}

pub fn repositories(view: &dyn View) -> Result<BTreeMap<Name, Repository>, Fault> {
    Ok(REPOSITORIES
        .list(view, &Range::all(), usize::MAX)?
        .into_iter()
        .collect())
}

pub(super) const WATCHES: Table<Name, Watch> = Table::new(keys::PUSH_WATCHES, "push watches");
pub(super) const REPOSITORIES: Table<Name, Repository> =
    Table::new(keys::PUSHED_REPOSITORIES, "pushed repositories");
pub(super) const PULL_REQUESTS: Table<Name, BTreeMap<u64, String>> =
    Table::new(keys::PULL_REQUESTS, "pull requests");

/// A row outlives its app, which does no harm, because a later app of that name is created later.
pub(super) const WEBHOOK_ROTATIONS: Table<Name, Revision> =
    Table::new(keys::WEBHOOK_ROTATIONS, "webhook rotations");

/// The revision from which the webhook secret of an app derives. The app was `created` at that revision.
pub fn webhook_since(view: &dyn View, app: &Name, created: Revision) -> Result<Revision, Fault> {
    Ok(created.max(WEBHOOK_ROTATIONS.get(view, app)?.unwrap_or_default()))
}

/// This area's tables.
pub(crate) const TABLES: Tables = &[&WATCHES, &REPOSITORIES, &PULL_REQUESTS, &WEBHOOK_ROTATIONS];
