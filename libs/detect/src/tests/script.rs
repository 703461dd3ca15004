//! Runs the generated build script.

use crate::{Install, build_script};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

const INSTALL: &str = "echo installing; mkdir -p deps/all; cp \"it's input\" deps/all/file";

/// An app with a cache. Each build has a new tree.
struct App(TempDir);

impl App {
    fn new() -> Self {
        App(tempfile::tempdir().unwrap())
    }

    fn cache(&self) -> PathBuf {
        self.0.path().join("cache")
    }

    /// Returns the status and the output.
    fn build(&self, input: &str, command: &str, build: &str, runtime: &str) -> (i32, String) {
        let tree = tempfile::tempdir_in(self.0.path()).unwrap();
        fs::write(tree.path().join("it's input"), input).unwrap();
        let install = Install {
            tool: "a tool".to_owned(),
            command: command.to_owned(),
            inputs: vec!["it's input".to_owned()],
            outputs: vec!["deps/all".to_owned(), "optional".to_owned()],
        };
        let output = Command::new("/bin/sh")
            .args(["-c", &build_script(&[install], Some(build), runtime)])
            .current_dir(tree.path())
            .env("CACHE_DIR", self.cache())
            .output()
            .unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8(output.stdout).unwrap(),
        )
    }

    /// Whether a successful build ran the install.
    fn installs(&self, input: &str, runtime: &str) -> bool {
        let build = "cat deps/all/file; echo edited >>deps/all/file";
        let (status, output) = self.build(input, INSTALL, build, runtime);
        assert!(status == 0 && output.ends_with(input), "{output}");
        assert_ne!(
            output.contains("installing"),
            output.contains("Restored"),
            "{output}"
        );
        output.contains("installing")
    }

    fn entries(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.cache().join("installs/a_tool")).unwrap();
        entries.map(|entry| entry.unwrap().path()).collect()
    }
}

#[test]
fn outputs_are_cached_by_inputs_and_runtime() {
    let app = App::new();
    assert!(app.installs("one", "a"));
    assert!(!app.installs("one", "a"));
    assert!(
        !app.installs("one", "a"),
        "a build's edits must not reach the cache"
    );
    assert!(app.installs("two", "a"));
    assert!(app.installs("two", "$(b)'"));
    assert_eq!(app.entries().len(), 2);
    assert!(!app.installs("two", "a"));
    assert!(app.installs("one", "a"));
}

#[test]
fn a_failed_step_stops_the_script_and_is_not_cached() {
    let app = App::new();
    for _ in 0..2 {
        let (status, output) = app.build("", "mkdir -p deps/all; exit 7", "echo built", "");
        assert_eq!((status, output.as_str()), (7, "Running a tool\n"));
    }
    assert_eq!(app.build("", INSTALL, "exit 9", "").0, 9);
}

#[test]
fn the_build_command_runs_unchanged() {
    let build = "false\ncat <<'END'\nit's $HOME\nEND\n# comment";
    let (status, output) = App::new().build("", INSTALL, build, "");
    assert!(status == 0 && output.ends_with("it's $HOME\n"), "{output}");
}

#[test]
fn a_fallback_is_not_cached() {
    let app = App::new();
    let command = format!("{INSTALL}; touch deps/all/.onward-no-cache");
    for _ in 0..2 {
        assert!(app.build("", &command, "true", "").1.contains("installing"));
    }
}

#[test]
fn an_unusable_cache_does_not_fail_the_build() {
    let app = App::new();
    fs::write(app.cache(), "not a directory").unwrap();
    assert!(app.installs("one", "a"));

    let app = App::new();
    assert!(app.installs("one", "a"));
    fs::remove_file(app.entries()[0].join("id")).unwrap();
    assert!(app.installs("one", "a"));
    assert!(!app.installs("one", "a"));
}

#[test]
fn builds_may_overlap() {
    let app = App::new();
    std::thread::scope(|scope| {
        for input in ["one", "one", "two", "three"] {
            let app = &app;
            scope.spawn(move || {
                for _ in 0..3 {
                    app.installs(input, "a");
                }
            });
        }
    });
}
