//! Serves the requests that servers send through the session: logs, commands, metrics and proxied connections.

use crate::peers::Peers;
use onward_agent_protocol::frame::{self, SERVER_BYTES_MAX};
use onward_agent_protocol::{AgentStatus, Instruction, commands};
use onward_apphost::AppHost;
use onward_node::{CallError, Stream, Tasks};
use serde::Serialize;
use std::io;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

pub(crate) struct Instructions {
    pub(crate) host: Arc<AppHost>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) tasks: Arc<Tasks>,
}

async fn respond<T: Serialize + Sync>(stream: &mut Stream, result: Result<T, CallError>) -> io::Result<()> {
    frame::send(stream, &result).await
}

impl Instructions {
    pub(crate) async fn run(self, mut streams: mpsc::UnboundedReceiver<Stream>) {
        let instructions = Arc::new(self);
        let mut running = JoinSet::new();
        while let Some(stream) = streams.recv().await {
            while running.try_join_next().is_some() {}
            let instructions = Arc::clone(&instructions);
            running.spawn(async move {
                if let Err(error) = Box::pin(instructions.serve(stream)).await {
                    tracing::debug!(%error, "cannot serve a request of a server");
                }
            });
        }
    }

    async fn serve(&self, mut stream: Stream) -> io::Result<()> {
        match frame::receive(&mut stream, SERVER_BYTES_MAX).await? {
            Instruction::ReadLog { output, start } => {
                let piece = self.host.runner.logs().read(output, start).await;
                respond(&mut stream, Ok(piece)).await
            }
            Instruction::Exec { command, release } => {
                match self.host.runner.exec(command, release.as_deref()).await {
                    Ok(running) => {
                        respond(&mut stream, Ok(())).await?;
                        commands::serve(stream, running).await;
                        Ok(())
                    }
                    Err(error) => respond::<()>(&mut stream, Err(error)).await,
                }
            }
            Instruction::Status => {
                let status = AgentStatus {
                    figures: self.host.apps().figures(),
                    alarms: self.tasks.alarms().iter().map(ToString::to_string).collect(),
                };
                respond(&mut stream, Ok(status)).await
            }
            Instruction::Alarms => {
                let alarms = self.tasks.alarms();
                let alarms = Vec::from_iter(alarms.iter().map(|alarm| (alarm.to_string(), alarm.encode())));
                respond(&mut stream, Ok(alarms)).await
            }
            Instruction::DeleteData(app) => {
                let store = self.host.store.clone();
                let removed = tokio::task::spawn_blocking(move || store.remove(&app)).await?;
                respond(&mut stream, removed.map_err(CallError::transient)).await
            }
            Instruction::Service { name } => {
                let service = self.peers.services.find(&name).map_err(CallError::permanent);
                respond(&mut stream, service.clone().map(drop)).await?;
                if let Ok(serve) = service {
                    serve(stream).await;
                }
                Ok(())
            }
        }
    }
}
