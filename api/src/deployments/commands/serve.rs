//! A command and its WebSocket, on the server that runs the command or passes it to an agent.

use crate::convert::Convert;
use crate::server::app::App;
use crate::server::cut_off;
use crate::wire::commands::{ERRORS, FromCommand, OUTPUT, ToCommand};
use axum::extract::ws::{Message, WebSocket};
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt, StreamExt};
use onward_node::{AppCommand, CommandEvent, CommandInput, CommandOutput, Input, RunningCommand, Within};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::Name;
use std::time::Duration;

/// The largest message that a client may send, in bytes.
pub(super) const MESSAGE_MAX: usize = 1 << 20;
/// How long a client may take to say which command it wants.
const START: Duration = Duration::from_secs(30);
/// The keep-alive interval of an idle connection, so that nothing on the way closes it; also how soon a token's
/// revocation takes effect.
pub(super) const ALIVE: Duration = Duration::from_secs(15);
const REVOKED: &str = "the token used for this connection is no longer valid: it was revoked or has expired, its team is suspended, or the server is cut off from the cluster";

/// Runs one command for the client of the socket, on this server or on an agent.
pub(super) async fn serve(app: &App, name: Name, within: Within, agent: Option<NodeId>, socket: WebSocket) {
    let (mut sends, mut receives) = socket.split();
    let begun = async {
        let command = asked(app, name, within, &mut receives).await?;
        start(app, command, agent, &mut sends).await
    };
    let begun = begun.await;
    carry(app, begun, sends, receives).await;
}

/// Connects the client of the socket to an app.
pub(super) async fn connect(app: &App, name: Name, port: Option<u16>, socket: WebSocket) {
    tracing::info!(app = %name, port, caller = ?app.session.caller(), "connecting a client to an app");
    let begun = match &app.dependencies.apps {
        Some(apps) => apps
            .connect(name, port)
            .await
            .map_err(|error| failed(error.to_string())),
        None => Err(failed("this node does not run apps".to_owned())),
    };
    let (sends, receives) = socket.split();
    carry(app, begun, sends, receives).await;
}

/// Carries input and output until either side has ended, and says how.
async fn carry(
    app: &App,
    begun: Result<RunningCommand, FromCommand>,
    mut sends: SplitSink<WebSocket, Message>,
    mut receives: SplitStream<WebSocket>,
) {
    let end = match begun {
        Err(end) => end,
        Ok(RunningCommand { input, mut output }) => {
            let receives = hand_on(&mut receives, input);
            tokio::select! {
                end = tell(app, output.as_mut(), &mut sends) => end,
                () = receives => return,
                // Sending blocks for as long as the client does not read.
                () = revoked(app) => failed(REVOKED.to_owned()),
                () = app.dependencies.shutdown.cancelled() => failed("this node is shutting down".to_owned()),
            }
        }
    };
    // The client may be gone, so errors are ignored.
    let _ = sends.send(text(&end)).await;
    let _ = sends.close().await;
}

/// Returns once the caller is no longer authorized.
pub(super) async fn revoked(app: &App) {
    while app.session.is_good() && cut_off::check(app, &app.session).is_ok() {
        tokio::time::sleep(ALIVE).await;
    }
}

fn failed(reason: String) -> FromCommand {
    FromCommand::Failed { reason }
}

fn text(message: &FromCommand) -> Message {
    let text = serde_json::to_string(message).expect("wire types are maps with text keys");
    Message::Text(text.into())
}

/// The command that the client wants.
async fn asked(
    app: &App,
    name: Name,
    within: Within,
    receives: &mut SplitStream<WebSocket>,
) -> Result<AppCommand, FromCommand> {
    let first = tokio::time::timeout(START, receives.next()).await;
    let first = first.map_err(|_| {
        failed(format!(
            "timed out after {} s waiting for the client to send the `start` WebSocket message",
            START.as_secs()
        ))
    })?;
    let Some(Ok(Message::Text(first))) = first else {
        return Err(failed(
            "the first WebSocket message must be a text message, such as {\"start\":{\"words\":[\"sh\"]}}"
                .to_owned(),
        ));
    };
    let (words, terminal) = match serde_json::from_str(&first) {
        Ok(ToCommand::Start { words, terminal }) => (words, terminal),
        Ok(_) => return Err(failed("the first WebSocket message must be `start`".to_owned())),
        Err(error) => return Err(failed(format!("invalid first message: {error}"))),
    };
    if words.first().is_none_or(String::is_empty) || words.iter().any(|word| word.contains('\0')) {
        return Err(failed(
            "the command (field `words`) must start with a program name and must not contain NUL bytes"
                .to_owned(),
        ));
    }
    // The arguments may hold secrets.
    tracing::info!(app = %name, ?within, caller = ?app.session.caller(), program = words[0], "running a command in an app");
    Ok(AppCommand {
        app: name,
        within,
        words,
        terminal: terminal.map(Convert::convert),
    })
}

/// Starts a command. Its release may have to be built here first, while the client gets keep-alives.
async fn start(
    app: &App,
    command: AppCommand,
    agent: Option<NodeId>,
    sends: &mut SplitSink<WebSocket, Message>,
) -> Result<RunningCommand, FromCommand> {
    let mut starting = match (agent, &app.dependencies.agents, &app.dependencies.commands) {
        (Some(node), Some(agents), _) => agents.exec(node, command),
        (None, _, Some(commands)) => commands.start(command),
        _ => return Err(failed("this node does not run apps".to_owned())),
    };
    loop {
        match tokio::time::timeout(ALIVE, &mut starting).await {
            Ok(started) => return started.map_err(|error| failed(error.to_string())),
            Err(_) => {
                let alive = sends.send(Message::Ping(Vec::new().into())).await;
                alive.map_err(|_| failed(String::new()))?;
            }
        }
    }
}

/// Forwards the client's messages to the command, until the client is gone.
async fn hand_on(receives: &mut SplitStream<WebSocket>, mut input: Box<dyn CommandInput>) {
    while let Some(Ok(message)) = receives.next().await {
        let part = match message {
            Message::Binary(bytes) => Input::Bytes(bytes.to_vec()),
            Message::Text(text) => match serde_json::from_str(&text) {
                Ok(ToCommand::Resize(size)) => Input::Resize(size.convert()),
                Ok(ToCommand::End {}) => Input::End,
                Ok(ToCommand::Start { .. }) | Err(_) => continue,
            },
            Message::Ping(_) | Message::Pong(_) => continue,
            Message::Close(_) => return,
        };
        input.send(part).await;
    }
}

/// Forwards the command's output to the client, until the command ends.
async fn tell(
    app: &App,
    output: &mut dyn CommandOutput,
    sends: &mut SplitSink<WebSocket, Message>,
) -> FromCommand {
    loop {
        let said = tokio::time::timeout(ALIVE, output.next()).await;
        if !app.session.is_good() {
            return failed(REVOKED.to_owned());
        }
        let message = match said {
            Err(_) => Message::Ping(Vec::new().into()),
            Ok(Some(CommandEvent::Output(bytes))) => marked(OUTPUT, bytes),
            Ok(Some(CommandEvent::Errors(bytes))) => marked(ERRORS, bytes),
            Ok(Some(CommandEvent::Ended(status))) => return FromCommand::Exited { status },
            Ok(None) => return failed("the command ended with an unknown exit status".to_owned()),
        };
        // The receiving side also notices that the client is gone.
        if sends.send(message).await.is_err() {
            return failed(String::new());
        }
    }
}

fn marked(kind: u8, mut bytes: Vec<u8>) -> Message {
    bytes.insert(0, kind);
    Message::Binary(bytes.into())
}
