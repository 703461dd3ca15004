//! Serves instructions for a Kubernetes cluster, whose runner is in this process, as an agent would.

use onward_agent_protocol::{Instruction, commands, frame};
use onward_node::{CallError, Stream};
use onward_runner::Runner;
use std::io;
use std::sync::Arc;

const BUFFER_BYTES: usize = 64 << 10;

/// Returns the stream on which the response arrives.
pub(crate) fn instruct(runner: Arc<Runner>, instruction: Instruction) -> Stream {
    let (near, far) = tokio::io::duplex(BUFFER_BYTES);
    tokio::spawn(async move {
        if let Err(error) = Box::pin(serve(&runner, instruction, Box::new(far))).await {
            tracing::debug!(%error, "cannot serve a request for a Kubernetes cluster");
        }
    });
    Box::new(near)
}

async fn serve(runner: &Runner, instruction: Instruction, mut stream: Stream) -> io::Result<()> {
    let error = match instruction {
        Instruction::ReadLog { output, start } => {
            let piece = runner.logs().read(output, start).await;
            return frame::send(&mut stream, &Ok::<_, CallError>(piece)).await;
        }
        Instruction::Exec { command, release } => match runner.exec(command, release.as_deref()).await {
            Ok(running) => {
                frame::send(&mut stream, &Ok::<_, CallError>(())).await?;
                commands::serve(stream, running).await;
                return Ok(());
            }
            Err(error) => error,
        },
        Instruction::Status
        | Instruction::Alarms
        | Instruction::DeleteData(_)
        | Instruction::Service { .. } => {
            CallError::permanent("a Kubernetes cluster does not support this request")
        }
    };
    frame::send(&mut stream, &Err::<(), _>(error)).await
}
