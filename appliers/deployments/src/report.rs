//! What this node tells of apps beyond the log.

use crate::commands::{Ends, Running, pipe};
use crate::rollout::Worker;
use crate::vitals::Used;
use onward_node::{Address, AppFigures, Apps, BoxFuture, CommandEvent, Input, Live, RunningCommand, Stream};
use onward_statemachine::deployments::apps::Name;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const PIECE_BYTES: usize = 64 << 10;

#[derive(Clone)]
pub(crate) struct Report {
    worker: Arc<Worker>,
    pub(crate) usage: Live<BTreeMap<Name, Used>>,
    pub(crate) published: Live<BTreeMap<Name, Vec<SocketAddr>>>,
    pub(crate) port_errors: Live<BTreeMap<(Name, u16), String>>,
    pub(crate) ingress: Live<Option<Address>>,
}

impl Report {
    pub(crate) fn new(worker: Arc<Worker>) -> Self {
        Report {
            worker,
            usage: Live::new(BTreeMap::new()),
            published: Live::new(BTreeMap::new()),
            port_errors: Live::new(BTreeMap::new()),
            ingress: Live::new(None),
        }
    }
}

impl Apps for Report {
    fn figures(&self) -> BTreeMap<Name, AppFigures> {
        let mut all: BTreeMap<Name, AppFigures> = BTreeMap::new();
        for (app, requests, errors) in self.worker.ingress.traffic().counts() {
            all.insert(
                app,
                AppFigures {
                    requests,
                    errors,
                    ..AppFigures::default()
                },
            );
        }
        for (app, used) in self.usage.get().iter() {
            let figures = all.entry(app.clone()).or_default();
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

    fn port_errors(&self, app: &Name) -> Vec<String> {
        let all = self.port_errors.get();
        let own = all.iter().filter(|((owner, _), _)| owner == app);
        own.map(|(_, error)| error.clone()).collect()
    }

    fn ingress(&self) -> (Option<SocketAddr>, Option<String>) {
        let address = self.ingress.get();
        (
            Option::as_ref(&address).and_then(|address| *address.get()),
            self.worker.ingress.domain(),
        )
    }

    fn ingress_tls(&self) -> Option<SocketAddr> {
        self.worker.ingress.tls_address()
    }

    fn connect(&self, app: Name, port: Option<u16>) -> BoxFuture<'_, Result<RunningCommand, String>> {
        Box::pin(async move {
            let connected = self.worker.ingress.reach().connect_any(&app, port).await;
            let (stream, counted) =
                connected.map_err(|error| format!("app `{app}` takes no connection: {error}"))?;
            let (Running { input, output }, ends) = pipe();
            tokio::spawn(async move {
                carry(stream, ends).await;
                drop(counted);
            });
            Ok(RunningCommand {
                input: Box::new(input),
                output: Box::new(output),
            })
        })
    }
}

/// Copies both ways, until the app or the client is gone.
async fn carry(stream: Stream, Ends { mut input, said }: Ends) {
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
            let _ = said.send(CommandEvent::Output(piece[..count].to_vec())).await;
        }
        io::Result::Ok(())
    };
    // An app answers after its client has said all.
    let waits = async {
        let _ = sends.await;
        said.closed().await;
    };
    tokio::select! {
        received = receives => drop(said.send(CommandEvent::Ended(received.is_err().into())).await),
        () = waits => {}
    }
}
