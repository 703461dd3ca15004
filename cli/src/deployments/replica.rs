//! Runs Onward's own helper commands in a replica.

use crate::shell::{Failure, Result, Session, printable};
use onward_api_client::client::{CommandInput, CommandOutput, WhichInstance};
use std::fs::File;
use std::io;
use tokio::io::AsyncReadExt;

const CHUNK_BYTES: usize = 16 << 10;

/// Returns the command's output, and the size of its input. A failure has the command's error output.
pub(super) async fn run(
    session: &Session<'_>,
    app: &str,
    words: &[&str],
    source: Option<File>,
) -> Result<(String, u64)> {
    let words = words.iter().map(ToString::to_string).collect();
    let (mut input, mut command) = session
        .client
        .app_exec(app, &WhichInstance::default(), words, None)
        .await?;
    let sending = async {
        let Some(source) = source else { return Ok(0) };
        send(source, &mut input)
            .await
            .map_err(|error| Failure::Refused(error.to_string()))
    };
    let receiving = async {
        let mut output = Vec::new();
        let mut errors = Vec::new();
        loop {
            match command.next().await? {
                CommandOutput::Output(chunk) => output.extend(chunk),
                CommandOutput::Errors(chunk) => errors.extend(chunk),
                CommandOutput::Exited(0) => return Ok(String::from_utf8_lossy(&output).into_owned()),
                CommandOutput::Exited(status) if errors.is_empty() => {
                    return Err(Failure::Refused(format!(
                        "the command in the replica exited with status {status}"
                    )));
                }
                CommandOutput::Exited(_) => {
                    return Err(Failure::Refused(
                        printable(String::from_utf8_lossy(&errors).trim()).to_string(),
                    ));
                }
            }
        }
    };
    tokio::try_join!(receiving, sending)
}

/// Sends a file as a command's input, and returns its size.
async fn send(source: File, input: &mut CommandInput) -> io::Result<u64> {
    let mut source = tokio::fs::File::from_std(source);
    let mut buffer = vec![0; CHUNK_BYTES];
    let mut bytes = 0;
    while let count @ 1.. = source.read(&mut buffer).await? {
        input
            .write(buffer[..count].to_vec())
            .await
            .map_err(io::Error::other)?;
        bytes += count as u64;
    }
    input.end().await.map_err(io::Error::other)?;
    Ok(bytes)
}
