//! Operations, for clients.

use crate::endpoints::{
    APP_BACK_UP, APP_BACKUP_IMPORT, APP_BACKUP_VERIFY, APP_DATA_COPY_USE, APP_DATA_LOAD, APP_DATA_MOVE,
    APP_DATA_PLAN, APP_DATA_RECOVER, APP_DATA_RESTORE, APP_DATA_UNDO, DATABASE_RESTORE_COPY, NODE_EVACUATE,
    OPERATION_CANCEL, OPERATION_GET, OPERATION_LIST, STANDBY_ACTIVATE, TEAM_PURGE,
};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::Time;
use crate::wire::addons::RestoreCopy;
use crate::wire::app_data::{Import, LoadDump, Move, Recover, Restore};
use crate::wire::operations::{Operation, Plan, Receipt};
use crate::wire::standby::Activate;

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
    /// Replaces an add-on's data with one of the [copies of a database](Client::database_copies).
    RestoreCopy(&'a RestoreCopy),
}

/// A request that begins an operation on a node, a team or the whole site.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum SiteRequest<'a> {
    /// As [`Client::node_evacuate`].
    Evacuate(u64),
    /// The same, and then the agent is removed. Without an operation in the receipt, the caller must remove it.
    EvacuateAndRemove(u64),
    /// As [`Client::standby_activate`].
    Activate(&'a Activate),
    /// As [`Client::team_purge`].
    Purge(&'a str),
}

/// A replacement of an app's data, for [`Client::operation_plan`].
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Planned<'a> {
    /// The restore of a backup, or of the default one.
    Restore(Option<u64>),
    /// The recovery to a time, or to the last archived write.
    Recovery(Option<Time>),
    /// The undo of the last restore.
    Undo,
    /// A move, which requires a node.
    Move,
    /// The switch to the copy with this ID.
    Switch(&'a str),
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
            DataRequest::RestoreCopy(restore) => DATABASE_RESTORE_COPY.with(&[&app])?.json(restore),
            DataRequest::Undo => APP_DATA_UNDO.with(&[&app])?,
            DataRequest::Move(node) => APP_DATA_MOVE.with(&[&app])?.json(&Move { node }),
            DataRequest::UseCopy(copy) => APP_DATA_COPY_USE.with(&[&app, &copy])?,
            DataRequest::Load(dump) => APP_DATA_LOAD.with(&[&app])?.json(dump),
        })
        .await
    }

    /// Sends a request, and returns the operation that carries it out.
    pub async fn operation_begin_on_site(&self, request: SiteRequest<'_>) -> Answer<Receipt> {
        self.call(match request {
            SiteRequest::Evacuate(node) => NODE_EVACUATE.with(&[&node])?,
            SiteRequest::EvacuateAndRemove(node) => NODE_EVACUATE.with(&[&node])?.query("remove", "true"),
            SiteRequest::Activate(activate) => STANDBY_ACTIVATE.call().json(activate),
            SiteRequest::Purge(team) => TEAM_PURGE.with(&[&team])?,
        })
        .await
    }

    /// Gets what a request would do, or fails as it would. Nothing changes.
    pub async fn operation_plan(&self, app: &str, planned: Planned<'_>, node: Option<u64>) -> Answer<Plan> {
        let call = APP_DATA_PLAN.with(&[&app])?.maybe("node", node);
        self.read(match planned {
            Planned::Restore(backup) => call.query("kind", "restore").maybe("backup", backup),
            Planned::Recovery(to) => call
                .query("kind", "recovery")
                .maybe("to", to.map(|it| it.0.to_rfc3339())),
            Planned::Undo => call.query("kind", "undo"),
            Planned::Move => call.query("kind", "move"),
            Planned::Switch(copy) => call.query("kind", "switch").query("copy", copy),
        })
        .await
    }

    /// Lists operations, newest first. With `app`, the list includes its add-ons' operations.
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
