//! Runs the demo of `make demo` with the binary under test: it checks itself, and a demo that nobody runs goes stale.

use crate::support::ONWARD;
use crate::support::engine::Engine;
use std::process::{Command, Stdio};

#[test]
fn the_demo_shows_what_it_says() {
    let engine = Engine::start();
    engine.make_base("busybox");
    let shown = Command::new("scripts/demo")
        .env("DOCKER_HOST", engine.host())
        .env("DOCKER_BUILDKIT", "0")
        .env("CI", "1")
        .env("ONWARD_BINARY", ONWARD)
        .stdin(Stdio::null())
        .output()
        .expect("bash runs");
    let (out, err) = (
        String::from_utf8_lossy(&shown.stdout),
        String::from_utf8_lossy(&shown.stderr),
    );
    assert!(shown.status.success(), "{out}\n{err}");
    assert!(out.contains("Hello from a container"), "{out}");
    assert!(out.contains("It has booted from Onward"), "{out}");
}
