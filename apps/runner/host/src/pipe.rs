//! The two channels between a command's client and the driver that runs it.

use onward_node::{BoxFuture, CommandEvent, CommandInput, CommandOutput, Input, RunningCommand};
use tokio::sync::mpsc;

/// The capacity of each channel, in pieces: a slow reader slows the command down.
const WAITING: usize = 16;

/// The driver's ends of the channels.
pub struct Ends {
    pub input: mpsc::Receiver<Input>,
    pub events: mpsc::Sender<CommandEvent>,
}

struct Sender(mpsc::Sender<Input>);
struct Receiver(mpsc::Receiver<CommandEvent>);

pub fn pipe() -> (RunningCommand, Ends) {
    let (input, received) = mpsc::channel(WAITING);
    let (events, output) = mpsc::channel(WAITING);
    let running = RunningCommand {
        input: Box::new(Sender(input)),
        output: Box::new(Receiver(output)),
    };
    (
        running,
        Ends {
            input: received,
            events,
        },
    )
}

impl CommandInput for Sender {
    fn send(&mut self, input: Input) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // A command that has ended takes nothing.
            let _ = self.0.send(input).await;
        })
    }
}

impl CommandOutput for Receiver {
    fn next(&mut self) -> BoxFuture<'_, Option<CommandEvent>> {
        Box::pin(self.0.recv())
    }
}
