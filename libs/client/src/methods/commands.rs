//! Commands in apps, for clients.

use crate::endpoints::{APP_CONNECT, APP_EXEC};
use crate::transport::{Call, Client, Error};
use crate::wire::commands::{ERRORS, FromCommand, OUTPUT, TerminalSize, ToCommand};
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt, StreamExt};
use http::header;
use reqwest::Upgraded;
use std::time::Duration;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::Role;
use tokio_tungstenite::tungstenite::{self, Message};

/// A server sends a keep-alive every 15 s.
const SILENCE_MAX: Duration = Duration::from_secs(45);

/// Where a command runs: beside the newest instance that serves, if nothing else is said.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Which {
    /// Beside this instance.
    pub instance: Option<u64>,
    /// As a new instance, which is hidden from others.
    pub new: bool,
    /// Of this release, with `new`.
    pub release: Option<u64>,
    /// On this node, with `new`.
    pub node: Option<u64>,
}

/// The output or the exit of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandOutput {
    /// On standard output, or in its terminal.
    Output(Vec<u8>),
    /// On standard error.
    Errors(Vec<u8>),
    /// The command exited with this status. Nothing follows.
    Exited(i32),
}

/// A command that runs in an app. Dropping this value ends the command.
pub struct Command {
    receives: SplitStream<WebSocketStream<Upgraded>>,
    server: String,
}

/// The sending half of the connection to a command.
pub struct CommandInput {
    sends: SplitSink<WebSocketStream<Upgraded>, Message>,
}

impl Client {
    /// Starts a command in an app: a program with its arguments, in a terminal if a size is given. Nothing is retried
    /// once the command may have started.
    pub async fn app_exec(
        &self,
        app: &str,
        which: &Which,
        words: Vec<String>,
        terminal: Option<TerminalSize>,
    ) -> Result<(CommandInput, Command), Error> {
        let call = APP_EXEC
            .with(&[&app])?
            .maybe("instance", which.instance)
            .maybe("new", which.new.then_some(true))
            .maybe("release", which.release)
            .maybe("node", which.node);
        let (mut input, command) = self.upgraded(call).await?;
        input.say(&ToCommand::Start { words, terminal }).await?;
        Ok((input, command))
    }

    /// Connects to a copy of an app: at this port of its container, or at the one that it serves on.
    pub async fn app_connect(&self, app: &str, port: Option<u16>) -> Result<(CommandInput, Command), Error> {
        self.upgraded(APP_CONNECT.with(&[&app])?.maybe("port", port))
            .await
    }

    async fn upgraded(&self, call: Call) -> Result<(CommandInput, Command), Error> {
        self.only_now()?;
        let key = generate_key();
        let call = call
            .header(header::CONNECTION, "upgrade")
            .header(header::UPGRADE, "websocket")
            .header(header::SEC_WEBSOCKET_VERSION, "13")
            .header(header::SEC_WEBSOCKET_KEY, key.clone());
        let (index, response) = self.open(&call).await?;
        let server = self.server(index);
        let unreadable = |reason: String| Error::Unreadable {
            server: server.clone(),
            reason,
        };
        let accepted = response.headers().get(header::SEC_WEBSOCKET_ACCEPT);
        if accepted.is_none_or(|accepted| accepted.as_bytes() != derive_accept_key(key.as_bytes()).as_bytes())
        {
            return Err(unreadable(
                "WebSocket handshake failed; if the server is behind a proxy, check that the proxy \
                 supports WebSockets"
                    .to_owned(),
            ));
        }
        let upgraded = response.upgrade().await;
        let upgraded = upgraded.map_err(|error| unreadable(error.to_string()))?;
        let socket = WebSocketStream::from_raw_socket(upgraded, Role::Client, None).await;
        let (sends, receives) = socket.split();
        Ok((CommandInput { sends }, Command { receives, server }))
    }
}

impl CommandInput {
    async fn say(&mut self, message: &ToCommand) -> Result<(), Error> {
        let text = serde_json::to_string(message).expect("wire types are maps with text keys");
        self.send(Message::Text(text.into())).await
    }

    async fn send(&mut self, message: Message) -> Result<(), Error> {
        match self.sends.send(message).await {
            // The receiving half reports how the command ended.
            Err(tungstenite::Error::ConnectionClosed | tungstenite::Error::AlreadyClosed) | Ok(()) => Ok(()),
            Err(error) => Err(Error::Unreachable(broken(&error.to_string()))),
        }
    }

    /// Sends input.
    pub async fn write(&mut self, bytes: Vec<u8>) -> Result<(), Error> {
        self.send(Message::Binary(bytes.into())).await
    }

    /// Ends the input.
    pub async fn end(&mut self) -> Result<(), Error> {
        self.say(&ToCommand::End {}).await
    }

    /// Gives the terminal of the command another size.
    pub async fn resize(&mut self, size: TerminalSize) -> Result<(), Error> {
        self.say(&ToCommand::Resize(size)).await
    }
}

impl Command {
    /// The command's next output, or its exit.
    pub async fn next(&mut self) -> Result<CommandOutput, Error> {
        let unreadable = |reason: String| Error::Unreadable {
            server: self.server.clone(),
            reason,
        };
        loop {
            let received = tokio::time::timeout(SILENCE_MAX, self.receives.next()).await;
            let received =
                received.map_err(|_| Error::Unreachable(broken("the server stopped responding")))?;
            let message = match received {
                Some(Ok(message)) => message,
                Some(Err(error)) => return Err(Error::Unreachable(broken(&error.to_string()))),
                None => return Err(Error::Unreachable(broken("the server closed the connection"))),
            };
            match message {
                Message::Binary(bytes) => match bytes.split_first() {
                    Some((&OUTPUT, bytes)) => return Ok(CommandOutput::Output(bytes.to_vec())),
                    Some((&ERRORS, bytes)) => return Ok(CommandOutput::Errors(bytes.to_vec())),
                    _ => {
                        return Err(unreadable("unknown message type".to_owned()));
                    }
                },
                Message::Text(text) => {
                    return match serde_json::from_str(&text) {
                        Ok(FromCommand::Exited { status }) => Ok(CommandOutput::Exited(status)),
                        Ok(FromCommand::Failed { reason }) => Err(Error::Usage(reason)),
                        Err(error) => Err(unreadable(error.to_string())),
                    };
                }
                // The library answers pings.
                _ => {}
            }
        }
    }
}

fn broken(why: &str) -> String {
    format!("connection lost, which terminates the remote command: {why}")
}
