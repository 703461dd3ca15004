//! App data and its backups, for clients.

use super::files::Download;
use crate::endpoints::{
    APP_BACK_UP, APP_BACKUP_DELETE, APP_BACKUP_GET, APP_BACKUP_IMPORT, APP_BACKUP_VERIFY, APP_BACKUPS,
    APP_DATA_ACKNOWLEDGE, APP_DATA_COPIES, APP_DATA_COPY_DELETE, APP_DATA_COPY_USE, APP_DATA_GIVE_UP,
    APP_DATA_LOAD, APP_DATA_MOVE, APP_DATA_RECOVER, APP_DATA_RESTORE, APP_DATA_UNDO, CLUSTER_REMOVE,
    CLUSTER_REPLACE, NODE_DATA, NODE_EVACUATE, NODE_REMOVE, STANDBY_ACTIVATE,
};
use crate::transport::{Answer, Call, Client, Done, Error};
use crate::wire::app_data::{Backups, Copies, Import, LoadDump, Move, NodeData, Recover, Restore};
use crate::wire::members::{AdmittedMember, NewMember};
use crate::wire::standby::Activate;

fn leaving_data(call: Call) -> Call {
    call.maybe("leave_data", Some("true"))
}

impl Client {
    /// Gives up the data that an app waits for, so that it runs without them.
    pub async fn app_data_give_up(&self, app: &str) -> Done {
        self.call(APP_DATA_GIVE_UP.with(&[&app])?).await
    }

    /// Lists all copies of an app's data.
    pub async fn app_data_copies(&self, app: &str) -> Answer<Copies> {
        self.read(APP_DATA_COPIES.with(&[&app])?).await
    }

    /// Starts to switch an app to another copy of its data.
    pub async fn app_data_copy_use(&self, app: &str, copy: &str) -> Done {
        self.call(APP_DATA_COPY_USE.with(&[&app, &copy])?).await
    }

    /// Tells the node that has a copy of an app's data to delete it.
    pub async fn app_data_copy_delete(&self, app: &str, copy: &str) -> Done {
        self.call(APP_DATA_COPY_DELETE.with(&[&app, &copy])?).await
    }

    /// Starts to return an app to its data from before the last restore, or cancels the restore in progress.
    pub async fn app_data_undo(&self, app: &str) -> Done {
        self.call(APP_DATA_UNDO.with(&[&app])?).await
    }

    /// Replaces an add-on's data with a dump that is in the replica of its service app.
    pub async fn app_data_load(&self, app: &str, dump: &LoadDump) -> Done {
        self.call(APP_DATA_LOAD.with(&[&app])?.json(dump)).await
    }

    /// Ends the alarms about an app's data that need no repair.
    pub async fn app_data_acknowledge(&self, app: &str) -> Done {
        self.call(APP_DATA_ACKNOWLEDGE.with(&[&app])?).await
    }

    /// Starts a test of whether a backup of an add-on's service app restores.
    pub async fn app_backup_verify(&self, app: &str, number: u64) -> Done {
        self.call(APP_BACKUP_VERIFY.with(&[&app, &number])?).await
    }

    /// Deletes a backup of an app's data.
    pub async fn app_backup_delete(&self, app: &str, number: u64) -> Done {
        self.call(APP_BACKUP_DELETE.with(&[&app, &number])?).await
    }

    /// Lists the app data that depends on a node.
    pub async fn node_data(&self, node: u64) -> Answer<NodeData> {
        self.read(NODE_DATA.with(&[&node])?).await
    }

    /// Drains a node, and starts to move its app data to other nodes.
    pub async fn node_evacuate(&self, node: u64) -> Done {
        self.call(NODE_EVACUATE.with(&[&node])?).await
    }

    /// As [`Client::node_remove`], even if the node has app data.
    pub async fn node_remove_leaving_data(&self, node: u64) -> Done {
        self.call(leaving_data(NODE_REMOVE.with(&[&node])?)).await
    }

    /// As [`Client::cluster_remove`], even if the member has app data.
    pub async fn cluster_remove_leaving_data(&self, node: u64) -> Done {
        self.call(leaving_data(CLUSTER_REMOVE.with(&[&node])?).one_at_a_time())
            .await
    }

    /// As [`Client::cluster_replace`], even if the member has app data.
    pub async fn cluster_replace_leaving_data(
        &self,
        gone: u64,
        peer_address: &str,
    ) -> Answer<AdmittedMember> {
        let peer_address = peer_address.to_owned();
        let call = leaving_data(CLUSTER_REPLACE.with(&[&gone])?).one_at_a_time();
        self.call(call.json(&NewMember { peer_address })).await
    }

    /// As [`Client::standby_activate`], but app data stays on the servers of the old site.
    pub async fn standby_activate_leaving_data(&self, activate: &Activate) -> Done {
        self.call(leaving_data(STANDBY_ACTIVATE.call()).json(activate))
            .await
    }

    /// Lists the backups of an app's data.
    pub async fn app_backups(&self, app: &str) -> Answer<Backups> {
        self.read(APP_BACKUPS.with(&[&app])?).await
    }

    /// Has a backup of an app's data made.
    pub async fn app_back_up(&self, app: &str) -> Done {
        self.call(APP_BACK_UP.with(&[&app])?).await
    }

    /// As [`Client::app_back_up`], but the backup shares no data with earlier ones.
    pub async fn app_back_up_in_full(&self, app: &str) -> Done {
        self.call(APP_BACK_UP.with(&[&app])?.query("full", "true")).await
    }

    /// Starts to download a backup of an app's data, as a gzip-compressed tar archive.
    pub async fn app_backup_get(&self, app: &str, number: u64) -> Result<Download, Error> {
        self.only_now()?;
        let path = APP_BACKUP_GET.path_with(&[&app, &number])?;
        let call = self.fresh(Call::get(&*path));
        self.download(call).await
    }

    /// As [`Client::app_backup_get`], but does not wait for the server to compute the digest of an incremental backup. With
    /// `file`, the archive may lack all other files.
    pub async fn app_backup_stream(
        &self,
        app: &str,
        number: u64,
        file: Option<&str>,
    ) -> Result<Download, Error> {
        self.only_now()?;
        let path = APP_BACKUP_GET.path_with(&[&app, &number])?;
        let call = self
            .fresh(Call::get(&*path))
            .query("digest", "false")
            .maybe("path", file);
        self.download(call).await
    }

    /// Starts to recover the data of an add-on's service app to a time.
    pub async fn app_data_recover(&self, app: &str, recover: &Recover) -> Done {
        self.call(APP_DATA_RECOVER.with(&[&app])?.json(recover)).await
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
