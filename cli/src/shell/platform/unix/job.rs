//! The command that `onward kv lock` runs. It must not outlive the lock, even if this process is killed.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::io::{self, IsTerminal};
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};

/// Terminates the process or group `$0` if its input ends without a line, and kills it after 2 seconds.
const GUARD: &str = r#"read -r _ && exit
kill -TERM "$0"
for _ in 1 2 3 4 5 6 7 8 9 10; do kill -0 "$0" || exit; sleep 0.2; done
kill -KILL "$0""#;

pub(crate) struct Job {
    child: Child,
    guard: Child,
    /// The command's process, or its negated process group.
    target: Pid,
    is_signaled: bool,
}

impl Job {
    pub(crate) fn start(mut command: Command) -> io::Result<Self> {
        // Another process group could not read from the terminal.
        let has_group = !io::stdin().is_terminal();
        if has_group {
            command.process_group(0);
        }
        let child = command.kill_on_drop(true).spawn()?;
        let pid = child.id().expect("not yet awaited").cast_signed();
        let target = Pid::from_raw(if has_group { -pid } else { pid });
        let mut guard = Command::new("/bin/sh");
        guard.args(["-c", GUARD, &target.to_string()]).process_group(0);
        let guard = guard
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Job {
            child,
            guard,
            target,
            is_signaled: false,
        })
    }

    pub(crate) fn signal(&mut self, number: u8) {
        self.is_signaled = true;
        // The command may have exited just now.
        let _ = Signal::try_from(i32::from(number)).and_then(|signal| kill(self.target, signal));
    }

    /// The command's exit code, as a shell reports it. After a signal, this also stops what the command left running.
    pub(crate) async fn wait(&mut self) -> io::Result<u8> {
        let status = self.child.wait().await?;
        if !self.is_signaled
            && let Some(input) = &mut self.guard.stdin
        {
            drop(input.write_all(b"\n").await);
        }
        self.guard.wait().await?;
        Ok(status
            .code()
            .or(status.signal().map(|signal| 128 + signal))
            .unwrap_or(1) as u8)
    }

    pub(crate) async fn stop(&mut self) {
        // Waiting for the guard closes its input.
        drop(tokio::join!(self.guard.wait(), self.child.wait()));
    }
}

/// The signals that end the wait, and that are passed on to the command.
pub(crate) struct Signals([(Signal, tokio::signal::unix::Signal); 3]);

impl Signals {
    pub(crate) fn listen() -> io::Result<Self> {
        let listen = |which| io::Result::Ok((which, signal(SignalKind::from_raw(which as i32))?));
        Ok(Signals([
            listen(Signal::SIGINT)?,
            listen(Signal::SIGTERM)?,
            listen(Signal::SIGHUP)?,
        ]))
    }

    /// The number of the next signal.
    pub(crate) async fn next(&mut self) -> u8 {
        std::future::poll_fn(|context| {
            let received = self
                .0
                .iter_mut()
                .find_map(|(which, signal)| signal.poll_recv(context).is_ready().then_some(*which as u8));
            received.map_or(std::task::Poll::Pending, std::task::Poll::Ready)
        })
        .await
    }
}
