//! Teams, for clients.

use crate::endpoints::{
    APP_SHARE, APP_UNSHARE, TEAM_ASSIGN, TEAM_DEFAULTS_GET, TEAM_DEFAULTS_SET, TEAM_DELETE, TEAM_DISK_USAGE,
    TEAM_GET, TEAM_LIST, TEAM_POLICY_SET, TEAM_PURGE, TEAM_PURGE_CHECK, TEAM_RESUME, TEAM_SET, TEAM_SUSPEND,
    TEAM_TERMS_SET,
};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::teams::{Assign, Defaults, DiskUsage, Policy, Quota, Team, Terms};

/// Teams.
impl Client {
    /// Lists the teams that the caller may see, excluding `default`.
    pub async fn team_list(&self, page: Paging) -> List<Team> {
        self.read(TEAM_LIST.call().page(page)).await
    }

    /// Reads a team.
    pub async fn team_get(&self, name: &str) -> Answer<Team> {
        self.read(TEAM_GET.with(&[&name])?).await
    }

    /// Creates a team, or replaces its quota.
    pub async fn team_set(&self, name: &str, quota: &Quota, expect: Option<u64>) -> Done {
        self.call(TEAM_SET.with(&[&name])?.json(quota).if_match(expect))
            .await
    }

    /// Deletes a team that has no objects and no tokens.
    pub async fn team_delete(&self, name: &str) -> Done {
        self.call(TEAM_DELETE.with(&[&name])?).await
    }

    /// Moves objects to a team, or reserves free names for it.
    pub async fn team_assign(&self, name: &str, objects: Vec<String>) -> Done {
        self.call(TEAM_ASSIGN.with(&[&name])?.json(&Assign { objects }))
            .await
    }

    /// Reads the default quota of teams.
    pub async fn team_defaults(&self) -> Answer<Defaults> {
        self.read(TEAM_DEFAULTS_GET.call()).await
    }

    /// Replaces the default quota of teams.
    pub async fn team_set_defaults(&self, quota: &Quota) -> Done {
        self.call(TEAM_DEFAULTS_SET.call().json(quota)).await
    }

    /// Gives the apps of another team the private address of an app, or stops doing so.
    pub async fn app_share(&self, app: &str, team: &str, is_shared: bool) -> Done {
        let endpoint = if is_shared { APP_SHARE } else { APP_UNSHARE };
        self.call(endpoint.with(&[&app, &team])?).await
    }

    /// Replaces a team's disk quota and end date.
    pub async fn team_set_terms(&self, name: &str, terms: &Terms) -> Done {
        self.call(TEAM_TERMS_SET.with(&[&name])?.json(terms)).await
    }

    /// Replaces the rules for all teams.
    pub async fn team_set_policy(&self, policy: &Policy) -> Done {
        self.call(TEAM_POLICY_SET.call().json(policy)).await
    }

    /// Reads what a team with a disk quota occupies on each node.
    pub async fn team_disk_usage(&self, name: &str) -> Answer<DiskUsage> {
        self.read_present(TEAM_DISK_USAGE.with(&[&name])?).await
    }

    /// Stops a team's apps, and rejects its tokens.
    pub async fn team_suspend(&self, name: &str) -> Done {
        self.call(TEAM_SUSPEND.with(&[&name])?).await
    }

    /// Ends a team's suspension, and cancels what remains of its deletion.
    pub async fn team_resume(&self, name: &str) -> Done {
        self.call(TEAM_RESUME.with(&[&name])?).await
    }

    /// Starts deleting a team with everything that it owns. The team exists until that is complete.
    pub async fn team_purge(&self, name: &str) -> Done {
        self.call(TEAM_PURGE.with(&[&name])?).await
    }

    /// Fails as [`Client::team_purge`] would, and changes nothing.
    pub async fn team_purge_check(&self, name: &str) -> Done {
        self.read(TEAM_PURGE_CHECK.with(&[&name])?).await
    }
}
