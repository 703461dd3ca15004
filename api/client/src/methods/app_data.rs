//! App data and its backups, for clients.

use crate::endpoints::{APP_BACK_UP, APP_BACKUPS, APP_DATA_GIVE_UP, APP_DATA_MOVE, APP_DATA_RESTORE};
use crate::transport::{Answer, Client, Done};
use crate::wire::app_data::{Backups, Move, Restore};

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

    /// Stops an app, puts a backup in the place of its data, and starts it again.
    pub async fn app_data_restore(&self, app: &str, restore: &Restore) -> Done {
        self.call(APP_DATA_RESTORE.with(&[&app])?.json(restore)).await
    }

    /// Stops an app, copies its data to another node, and starts it there.
    pub async fn app_data_move(&self, app: &str, node: u64) -> Done {
        self.call(APP_DATA_MOVE.with(&[&app])?.json(&Move { node })).await
    }
}
