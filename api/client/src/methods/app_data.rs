//! App data and its backups, for clients.

use super::files::Download;
use crate::endpoints::{
    APP_BACK_UP, APP_BACKUP_GET, APP_BACKUP_IMPORT, APP_BACKUPS, APP_DATA_GIVE_UP, APP_DATA_MOVE,
    APP_DATA_RESTORE,
};
use crate::transport::{Answer, Call, Client, Done, Error};
use crate::wire::app_data::{Backups, Import, Move, Restore};

impl Client {
    /// Gives up the data that an app waits for, so that it runs without them.
    pub async fn app_data_give_up(&self, app: &str) -> Done {
        self.call(APP_DATA_GIVE_UP.with(&[&app])?).await
    }

    /// Lists the backups of an app's data.
    pub async fn app_backups(&self, app: &str) -> Answer<Backups> {
        self.read(APP_BACKUPS.with(&[&app])?).await
    }

    /// Has a backup of an app's data made.
    pub async fn app_back_up(&self, app: &str) -> Done {
        self.call(APP_BACK_UP.with(&[&app])?).await
    }

    /// Starts to download a backup of an app's data, as a gzip-compressed tar archive.
    pub async fn app_backup_get(&self, app: &str, number: u64) -> Result<Download, Error> {
        self.only_now()?;
        let path = APP_BACKUP_GET.path_with(&[&app, &number])?;
        let call = self.fresh(Call::get(&*path));
        self.download(path, call).await
    }

    /// Adds a backup from another app or from the file store to an app's backups, and starts to restore it.
    pub async fn app_backup_import(&self, app: &str, import: &Import) -> Done {
        self.call(APP_BACKUP_IMPORT.with(&[&app])?.json(import)).await
    }

    /// Stops an app, puts a backup in the place of its data, and starts it again.
    pub async fn app_data_restore(&self, app: &str, restore: &Restore) -> Done {
        self.call(APP_DATA_RESTORE.with(&[&app])?.json(restore)).await
    }

    /// Stops an app, copies its data to another node, and starts it there.
    pub async fn app_data_move(&self, app: &str, node: u64) -> Done {
        self.call(APP_DATA_MOVE.with(&[&app])?.json(&Move { node })).await
    }
}
