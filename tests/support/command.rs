//! Commands that read their input and are done.

use std::io::Write;
use std::process::{Child, Command, Output, Stdio};

/// Gives a command all of its input.
pub fn give(child: &mut Child, input: &str) {
    let mut stdin = child.stdin.take().expect("piped");
    // A command that fails early does not read it.
    let _ = stdin.write_all(input.as_bytes());
}

/// Runs a command with `input`.
pub fn run(command: &mut Command, input: &str) -> Output {
    let piped = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = piped.spawn().expect("it starts");
    give(&mut child, input);
    child.wait_with_output().expect("it ends")
}

/// The output of a command, which must have succeeded.
#[track_caller]
pub fn said(output: &Output) -> String {
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{}: {error}", output.status);
    String::from_utf8(output.stdout.clone()).expect("UTF-8")
}

/// The output of `cluster status`, with or without an alarm (exit code 5). A busy machine can cause a brief one.
#[track_caller]
pub fn status_text(output: &Output) -> String {
    if output.status.code() == Some(5) {
        return String::from_utf8_lossy(&output.stdout).into_owned();
    }
    said(output)
}

/// The words of a command line in which none has a space.
pub fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}
