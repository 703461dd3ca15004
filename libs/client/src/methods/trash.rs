//! The trash, for clients.

use crate::endpoints::{ADDON_REMOVE, APP_DELETE, TRASH_DISCARD, TRASH_LIST, TRASH_RESTORE};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::trash::{Entry, Restored};

/// The trash.
impl Client {
    /// Lists deleted apps, previews and add-ons, newest first.
    pub async fn trash_list(&self, app: Option<&str>, page: Paging) -> List<Entry> {
        self.read(TRASH_LIST.call().maybe("app", app).page(page)).await
    }

    /// Restores an entry. With `deploy`, an app that was serving is deployed again.
    pub async fn trash_restore(&self, id: u64, deploy: bool) -> Answer<Restored> {
        let call = TRASH_RESTORE.with(&[&id])?;
        self.call(call.maybe("deploy", (!deploy).then_some("false")))
            .await
    }

    /// Orders the destruction of an entry. With `abandon`, the external server of an add-on is not contacted.
    pub async fn trash_discard(&self, id: u64, abandon: bool) -> Done {
        let call = TRASH_DISCARD.with(&[&id])?;
        self.call(call.maybe("abandon", abandon.then_some("true"))).await
    }

    /// As [`Client::app_delete`] or, with `last_copy`, [`Client::app_delete_last_copy`], but bypasses the trash.
    pub async fn app_delete_permanently(&self, app: &str, last_copy: bool, expect: Option<u64>) -> Done {
        let call = APP_DELETE.with(&[&app])?.query("permanent", "true");
        self.call(
            call.maybe("last_copy", last_copy.then_some("true"))
                .if_match(expect),
        )
        .await
    }

    /// As [`Client::addon_remove`], but bypasses the trash.
    pub async fn addon_remove_permanently(&self, app: &str, addon: &str, abandon: bool) -> Done {
        let call = ADDON_REMOVE.with(&[&app, &addon])?.maybe("confirm", Some(app));
        self.call(
            call.query("permanent", "true")
                .maybe("abandon", abandon.then_some("true")),
        )
        .await
    }
}
