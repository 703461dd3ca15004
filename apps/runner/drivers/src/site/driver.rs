//! The [`Driver`] implementation for static sites.

use super::SiteDriver;
use crate::{
    Capabilities, Connections, Driver, DriverError, Handle, InstanceId, Order, Program, ProgramKind, Status,
    local,
};
use futures::stream::BoxStream;
use onward_node::{BoxFuture, Piece, Start};
use std::collections::BTreeMap;
use std::time::Duration;

impl Driver for SiteDriver {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            program: ProgramKind::Site,
            is_available: true,
            exec: false,
            limits_memory: false,
            is_local: true,
        }
    }

    fn start(&self, order: Order) -> BoxFuture<'_, Result<Status, DriverError>> {
        Box::pin(async move {
            let Program::Site { site, address, .. } = &order.program else {
                return Err(DriverError::Unsupported(order.program.kind()));
            };
            self.start_serving(&order.id, site.clone(), *address)
        })
    }

    fn status<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, Status> {
        Box::pin(async move { self.current_status(id) })
    }

    fn stop<'a>(&'a self, id: &'a InstanceId, _grace: Duration) -> BoxFuture<'a, Result<(), DriverError>> {
        Box::pin(async move {
            self.stop_serving(id);
            Ok(())
        })
    }

    fn forget<'a>(&'a self, id: &'a InstanceId) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            local::remove_directory(&self.folder, id).await;
            self.seen().remove(id);
        })
    }

    fn instances(&self) -> BoxFuture<'_, Vec<InstanceId>> {
        Box::pin(async move { self.seen().keys().cloned().collect() })
    }

    fn exits(&self) -> BoxStream<'static, InstanceId> {
        self.tracker.exits()
    }

    fn logs(&self, id: &InstanceId, start: Start) -> BoxStream<'static, Piece> {
        local::logs(&self.folder, id, start)
    }

    fn append_log<'a>(&'a self, id: &'a InstanceId, text: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(local::append_log(&self.folder, id, text))
    }

    fn connections(&self, handles: Vec<Handle>) -> BoxFuture<'_, BTreeMap<InstanceId, Connections>> {
        Box::pin(local::connections(handles))
    }
}
