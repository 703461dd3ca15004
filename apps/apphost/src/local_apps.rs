//! Serves the API's requests about the apps on this node, from the runner and the ingress.

use onward_node::{
    Address, AppFigures, Apps, BoxFuture, CallError, CommandEvent, DiskReport, Input, Live, RunningCommand,
    Stream, WalEnd,
};
use onward_runner::{DataUsage, Runner};
use onward_runner_host::pipe::{Ends, pipe};
use onward_servers_ingress::Ingress;
use onward_servers_ingress::reach::Reach;
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::Usage;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use uuid::Uuid;

const PIECE_BYTES: usize = 64 << 10;

pub(crate) struct LocalApps {
    pub(crate) runner: Arc<Runner>,
    pub(crate) ingress: Ingress,
    pub(crate) data_usage: DataUsage,
    /// The connections of `onward proxy`.
    pub(crate) proxy: Reach,
    pub(crate) ingress_address: Live<Option<Address>>,
    pub(crate) published: Live<BTreeMap<Name, Vec<SocketAddr>>>,
    pub(crate) port_errors: Live<BTreeMap<(Name, u16), String>>,
}

impl Apps for LocalApps {
    fn figures(&self) -> BTreeMap<Name, AppFigures> {
        let mut all: BTreeMap<Name, AppFigures> = BTreeMap::new();
        for (app, requests, errors) in self.ingress.traffic().counts() {
            all.insert(
                app,
                AppFigures {
                    requests,
                    errors,
                    ..AppFigures::default()
                },
            );
        }
        for (app, used) in self.runner.usage() {
            let figures = all.entry(app).or_default();
            (figures.memory_bytes, figures.cpu_ms) = (used.memory_bytes, used.cpu_ms);
        }
        for (app, addresses) in self.published.get().iter() {
            all.entry(app.clone())
                .or_default()
                .published
                .clone_from(addresses);
        }
        all
    }

    fn keep_awake(&self, app: Name, cause: String) -> BoxFuture<'_, Result<Box<dyn Send + Sync>, CallError>> {
        Box::pin(async move {
            let busy = self.proxy.keep_awake(&app, || cause.clone()).await;
            let busy = busy.map_err(|error| CallError::Transient(format!("app `{app}`: {error}")))?;
            Ok(Box::new(busy) as Box<dyn Send + Sync>)
        })
    }

    fn data_usage(&self, node: NodeId, app: Name) -> BoxFuture<'_, BTreeMap<Uuid, Usage>> {
        Box::pin(self.data_usage.of(node, app))
    }

    fn data_directories(&self, node: NodeId, app: Name) -> BoxFuture<'_, BTreeMap<Uuid, bool>> {
        Box::pin(self.data_usage.directories(node, app))
    }

    fn wal_ends(&self, node: NodeId, app: Name) -> BoxFuture<'_, BTreeMap<Uuid, WalEnd>> {
        Box::pin(self.data_usage.wal_ends(node, app))
    }

    fn disks(&self, node: NodeId) -> BoxFuture<'_, Option<DiskReport>> {
        Box::pin(self.data_usage.disks(node))
    }

    fn data_bytes(&self) -> BoxFuture<'_, Option<u64>> {
        Box::pin(self.data_usage.total())
    }

    fn port_errors(&self, app: &Name) -> BTreeMap<u16, String> {
        let all = self.port_errors.get();
        let own = all.iter().filter(|((owner, _), _)| owner == app);
        own.map(|((_, port), error)| (*port, error.clone())).collect()
    }

    fn ingress(&self) -> (Option<SocketAddr>, Option<String>) {
        let address = self.ingress_address.get();
        (
            Option::as_ref(&address).and_then(|address| *address.get()),
            self.ingress.domain(),
        )
    }

    fn ingress_tls(&self) -> Option<SocketAddr> {
        self.ingress.tls_address()
    }

    fn connect(&self, app: Name, port: Option<u16>) -> BoxFuture<'_, Result<RunningCommand, CallError>> {
        Box::pin(async move {
            let connected = self
                .proxy
                .connect_any(&app, port, || "`onward proxy`".to_owned())
                .await;
            let (stream, counted) = connected
                .map_err(|error| CallError::Transient(format!("cannot connect to app `{app}`: {error}")))?;
            let (command, ends) = pipe();
            tokio::spawn(async move {
                tokio::select! {
                    () = carry(stream, ends) => {}
                    () = counted.withdrawn() => {}
                }
            });
            Ok(command)
        })
    }
}

/// Copies both ways, until the app or the client is gone.
async fn carry(stream: Stream, Ends { mut input, events }: Ends) {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let sends = async {
        while let Some(Input::Bytes(bytes)) = input.recv().await {
            writer.write_all(&bytes).await?;
            writer.flush().await?;
        }
        writer.shutdown().await
    };
    let receives = async {
        let mut piece = vec![0; PIECE_BYTES];
        while let count @ 1.. = reader.read(&mut piece).await? {
            let _ = events.send(CommandEvent::Output(piece[..count].to_vec())).await;
        }
        io::Result::Ok(())
    };
    // An app answers after its client has said all.
    let waits = async {
        let _ = sends.await;
        events.closed().await;
    };
    tokio::select! {
        received = receives => drop(events.send(CommandEvent::Ended(received.is_err().into())).await),
        () = waits => {}
    }
}
