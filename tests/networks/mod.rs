//! Networks, service addresses, disk encryption and inventory integrations.

mod ansible;
mod clevis;
mod datacenter;
mod floating;
mod interfaces;
mod netbox;
mod relay;
mod unlock_dracut;
mod unlock_qemu;

use crate::support::command::{run, said};
use nix::sched::{CloneFlags, setns};
use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

/// Runs a shell script that must succeed, and returns its output.
#[track_caller]
fn shell(dir: &Path, script: &str) -> String {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).env("no_proxy", "*").current_dir(dir);
    said(&run(&mut shell, ""))
}

/// Moves this thread, and the threads and processes that it starts, into a network namespace.
fn enter(namespace: &str) {
    let file = File::open(format!("/run/netns/{namespace}")).expect("the namespace exists");
    setns(file, CloneFlags::CLONE_NEWNET).expect("this requires root");
}

/// Runs a function in a network namespace.
fn within<T: Send>(namespace: &str, function: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            enter(namespace);
            function()
        });
        thread.join().expect("the function does not panic")
    })
}

/// Sets the flag even if the test panics, so that the thread that watches it exits.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
