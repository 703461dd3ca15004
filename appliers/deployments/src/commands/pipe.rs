//! The two channels between a command's client and the driver that runs it.

use onward_node::{BoxFuture, CommandEvent, CommandInput, CommandOutput, Input};
use tokio::sync::mpsc;

/// The capacity of each channel, in pieces: a slow reader slows the command down.
const WAITING: usize = 16;

/// The client's ends of the channels.
pub struct Running {
    pub(crate) input: Sender,
    pub(crate) output: Receiver,
}

/// The driver's ends of the channels.
pub(crate) struct Ends {
    pub(crate) input: mpsc::Receiver<Input>,
    pub(crate) said: mpsc::Sender<CommandEvent>,
}

pub(crate) struct Sender(mpsc::Sender<Input>);
pub(crate) struct Receiver(mpsc::Receiver<CommandEvent>);

pub(crate) fn pipe() -> (Running, Ends) {
    let (input, takes) = mpsc::channel(WAITING);
    let (said, output) = mpsc::channel(WAITING);
    let running = Running {
        input: Sender(input),
        output: Receiver(output),
    };
    (running, Ends { input: takes, said })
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
