//! Add-ons, for clients.

use crate::endpoints::{
    ADDON_ADD, ADDON_CONFIGURE, ADDON_LIST, ADDON_PROMOTE, ADDON_REMOVE, ADDON_SHARE, ADDON_SWITCH_OVER,
    ADDON_UPGRADE, DATABASE_COPIES,
};
use crate::transport::{Answer, Client, Done};
use crate::wire::addons::{
    AddonOptions, Addons, DatabaseCopies, Promote, ShareAddon, SwitchOver, UpgradeAddon,
};

impl Client {
    /// Lists the add-ons of one app, or of all apps.
    pub async fn addon_list(&self, app: Option<&str>) -> Answer<Addons> {
        self.read(ADDON_LIST.call().maybe("app", app)).await
    }

    /// Lists the add-ons of an app with their sizes and the lag of their standbys, for which the server queries other nodes.
    pub async fn addon_list_with_usage(&self, app: &str) -> Answer<Addons> {
        self.read(ADDON_LIST.call().maybe("app", Some(app)).query("usage", "true"))
            .await
    }

    /// Lists all copies of the database that a service app runs, for which the server queries their nodes.
    pub async fn database_copies(&self, app: &str) -> Answer<DatabaseCopies> {
        self.read(DATABASE_COPIES.with(&[&app])?).await
    }

    /// Changes another app's access to an add-on. The servers roll out that app if it has a release.
    pub async fn addon_share(&self, app: &str, addon: &str, request: &ShareAddon) -> Done {
        self.call(ADDON_SHARE.with(&[&app, &addon])?.json(request)).await
    }

    /// Starts to make a standby of a replicated add-on its primary.
    pub async fn addon_switch_over(&self, app: &str, addon: &str, request: &SwitchOver) -> Done {
        self.call(ADDON_SWITCH_OVER.with(&[&app, &addon])?.json(request))
            .await
    }

    /// Requests an add-on for an app, or repairs an existing one.
    pub async fn addon_add(&self, app: &str, addon: &str) -> Done {
        self.call(ADDON_ADD.with(&[&app, &addon])?).await
    }

    /// As [`Client::addon_add`]. Once the add-on is ready, the servers roll out the app if it has a release.
    pub async fn addon_add_and_deploy(&self, app: &str, addon: &str) -> Done {
        self.call(ADDON_ADD.with(&[&app, &addon])?.query("deploy", "true"))
            .await
    }

    /// Replaces the options of an add-on, or creates it with them. `deploy` is as in [`Client::addon_add_and_deploy`].
    pub async fn addon_configure(
        &self,
        app: &str,
        addon: &str,
        options: &AddonOptions,
        deploy: bool,
    ) -> Done {
        let call = ADDON_CONFIGURE.with(&[&app, &addon])?.json(options);
        self.call(call.maybe("deploy", deploy.then_some("true"))).await
    }

    /// Starts to change the major version of an add-on's server.
    pub async fn addon_upgrade(&self, app: &str, addon: &str, upgrade: &UpgradeAddon) -> Done {
        self.call(ADDON_UPGRADE.with(&[&app, &addon])?.json(upgrade))
            .await
    }

    /// Deletes an add-on with its data and backups. With `abandon`, the add-on's server is not contacted.
    pub async fn addon_remove(&self, app: &str, addon: &str, abandon: bool) -> Done {
        let call = ADDON_REMOVE.with(&[&app, &addon])?.maybe("confirm", Some(app));
        self.call(call.maybe("abandon", abandon.then_some("true"))).await
    }

    /// Makes the only remaining member of a replicated add-on its primary, and gives up any commits that it lacks.
    pub async fn addon_promote(&self, app: &str, addon: &str, request: &Promote) -> Done {
        self.call(ADDON_PROMOTE.with(&[&app, &addon])?.json(request))
            .await
    }
}
