//! Operations, for clients.

use crate::endpoints::{
    APP_BACK_UP, APP_BACKUP_IMPORT, APP_BACKUP_VERIFY, APP_DATA_COPY_USE, APP_DATA_LOAD, APP_DATA_MOVE,
    APP_DATA_RECOVER, APP_DATA_RESTORE, APP_DATA_UNDO, OPERATION_CANCEL, OPERATION_GET, OPERATION_LIST,
};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::app_data::{Import, LoadDump, Move, Recover, Restore};
use crate::wire::operations::{Operation, Receipt};

/// A request that begins an operation on an app's data.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum DataRequest<'a> {
    /// As [`Client::app_back_up`].
    BackUp,
    /// As [`Client::app_back_up_in_full`].
    BackUpInFull,
    /// As [`Client::app_backup_verify`].
    Verify(u64),
    /// As [`Client::app_data_restore`].
    Restore(&'a Restore),
    /// As [`Client::app_backup_import`].
    Import(&'a Import),
    /// As [`Client::app_data_recover`].
    Recover(&'a Recover),
    /// As [`Client::app_data_undo`].
    Undo,
    /// As [`Client::app_data_move`].
    Move(u64),
    /// As [`Client::app_data_copy_use`].
    UseCopy(&'a str),
    /// As [`Client::app_data_load`].
    Load(&'a LoadDump),
}

/// Operations.
impl Client {
    /// Sends a request, and returns the operation that carries it out.
    pub async fn operation_begin(&self, app: &str, request: DataRequest<'_>) -> Answer<Receipt> {
        self.call(match request {
            DataRequest::BackUp => APP_BACK_UP.with(&[&app])?,
            DataRequest::BackUpInFull => APP_BACK_UP.with(&[&app])?.query("full", "true"),
            DataRequest::Verify(backup) => APP_BACKUP_VERIFY.with(&[&app, &backup])?,
            DataRequest::Restore(restore) => APP_DATA_RESTORE.with(&[&app])?.json(restore),
            DataRequest::Import(import) => APP_BACKUP_IMPORT.with(&[&app])?.json(import),
            DataRequest::Recover(recover) => APP_DATA_RECOVER.with(&[&app])?.json(recover),
            DataRequest::Undo => APP_DATA_UNDO.with(&[&app])?,
            DataRequest::Move(node) => APP_DATA_MOVE.with(&[&app])?.json(&Move { node }),
            DataRequest::UseCopy(copy) => APP_DATA_COPY_USE.with(&[&app, &copy])?,
            DataRequest::Load(dump) => APP_DATA_LOAD.with(&[&app])?.json(dump),
        })
        .await
    }

    /// Lists operations, newest first. Those of an `app` include those of its add-ons.
    pub async fn operation_list(
        &self,
        app: Option<&str>,
        state: Option<&str>,
        page: Paging,
    ) -> List<Operation> {
        self.read(
            OPERATION_LIST
                .call()
                .maybe("app", app)
                .maybe("state", state)
                .page(page),
        )
        .await
    }

    /// Gets an operation, with its step or its outcome.
    pub async fn operation_get(&self, id: u64) -> Answer<Operation> {
        self.read(OPERATION_GET.with(&[&id])?).await
    }

    /// Starts to cancel an operation. One that has changed data runs until it has reverted that.
    pub async fn operation_cancel(&self, id: u64) -> Done {
        self.call(OPERATION_CANCEL.with(&[&id])?).await
    }
}
