//! Runs the tutorials in `docs/tutorial` as a reader would.
//!
//! The `sh` blocks of a page run in order in one bash process, and every command must succeed. Commands for
//! real servers are in `console` blocks, which do not run.
//!
//! A `text` block shows output of the preceding `sh` block. Its lines must appear in that order, and other
//! lines may come between them. `...` matches any text within a line, and the amount of spacing is ignored.
//!
//! A comment of the form `<!-- test: DIRECTIVE -->` controls the test:
//!
//! - `fails`: the next block must fail.
//! - `retry`: the next block is repeated until it succeeds with the output shown.
//! - `background`: the next block is one command that keeps running in another terminal. The test waits for
//!   the output shown, and sets `BACKGROUND_PID` and `BACKGROUND_OUTPUT` (a file name).
//! - `run COMMAND`: does what the page asks the reader to do by hand, such as pressing Ctrl-C.

use crate::support::{ONWARD, Process, TIMEOUT};
use std::fs;
use std::io::Write;
use std::process::{ChildStdin, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    Succeeds,
    Fails,
    Retry,
    Background,
}

struct Step {
    line: usize,
    mode: Mode,
    commands: String,
    expected: String,
}

fn parse(page: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let mut mode = Mode::Succeeds;
    let mut lines = page.lines().enumerate();
    while let Some((index, text)) = lines.next() {
        let line = index + 1;
        let mut commands = None;
        if let Some(comment) = text.strip_prefix("<!-- test: ") {
            match comment.trim_end_matches(" -->") {
                "fails" => mode = Mode::Fails,
                "retry" => mode = Mode::Retry,
                "background" => mode = Mode::Background,
                other => commands = Some(other.strip_prefix("run ").expect("a known directive").to_owned()),
            }
        } else if let Some(language) = text.strip_prefix("```") {
            let rest = lines.by_ref().map(|(_, text)| text);
            let body: Vec<&str> = rest.take_while(|text| *text != "```").collect();
            match language {
                "sh" => commands = Some(body.join("\n")),
                "text" => steps.last_mut().expect("a preceding command").expected = body.join("\n"),
                other => assert_eq!(other, "console", "line {line}: unknown block type"),
            }
        } else {
            assert!(!text.ends_with("```sh"), "line {line}: nested blocks do not run");
        }
        if let Some(commands) = commands {
            steps.push(Step {
                line,
                mode,
                commands,
                expected: String::new(),
            });
            mode = Mode::Succeeds;
        }
    }
    steps
}

fn line_matches(pattern: &str, line: &str) -> bool {
    let Some((prefix, pattern)) = pattern.split_once("...") else {
        return pattern == line;
    };
    line.strip_prefix(prefix).is_some_and(|rest| {
        (0..=rest.len())
            .filter_map(|start| rest.get(start..))
            .any(|suffix| line_matches(pattern, suffix))
    })
}

fn normalize(line: &str) -> String {
    line.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the first expected line that the output lacks.
fn missing_line(expected: &str, output: &str) -> Option<String> {
    let mut lines = output.lines().map(normalize);
    expected
        .lines()
        .map(normalize)
        .filter(|pattern| !matches!(pattern.as_str(), "" | "..."))
        .find(|pattern| !lines.any(|line| line_matches(pattern, &line)))
}

/// Polls `condition`. Returns false on timeout, so that the caller can report the command's output.
fn wait_until(mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        if condition() {
            return true;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    false
}

/// An unprivileged user's bash session with an empty home directory.
///
/// Its network namespace has only loopback, so the tutorials can use the default ports and cannot reach other
/// servers. Bash is the init process of a PID namespace, so all servers and apps die with it.
struct Shell {
    input: ChildStdin,
    _process: Process,
    home: TempDir,
}

impl Shell {
    fn start() -> Shell {
        // Unix socket paths have a length limit, so avoid a possibly long TMPDIR.
        let home = tempfile::tempdir_in("/tmp").expect("a directory");
        let bin = home.path().join("bin");
        fs::create_dir(&bin).expect("a directory");
        std::os::unix::fs::symlink(ONWARD, bin.join("onward")).expect("a symlink");
        let path = std::env::var("PATH").expect("PATH is set");
        let script = r#""$0" && exec unshare --map-user=65534 --map-group=65534 bash -o pipefail"#;
        let mut child = Command::new("unshare")
            .args(["--map-root-user", "--net", "--pid", "--mount-proc"])
            .args(["--kill-child", "sh", "-c", script])
            .arg(std::path::absolute("scripts/loopback-up").expect("a path"))
            .current_dir(home.path())
            .env_clear()
            .env("PATH", format!("{}:{path}", bin.display()))
            .env("HOME", home.path())
            .env("TMPDIR", home.path())
            .env("GIT_CONFIG_NOSYSTEM", "1")
            // Keeps the servers away from the host's container runtime.
            .env("DOCKER_HOST", format!("unix://{}/none", home.path().display()))
            .stdin(Stdio::piped())
            .spawn()
            .expect("unshare runs");
        Shell {
            input: child.stdin.take().expect("a pipe"),
            _process: Process::of(child),
            home,
        }
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.home.path().join(name)).unwrap_or_default()
    }

    /// Runs the commands, and returns whether all of them succeeded. Their output is in the file `output`.
    fn execute(&mut self, commands: &str) -> bool {
        fs::write(self.home.path().join("commands"), commands).expect("writable");
        fs::write(self.home.path().join("result"), "").expect("writable");
        let script = "result=ok; trap result=failed ERR; source ~/commands </dev/null >~/output 2>&1";
        writeln!(self.input, "{script}; echo $result >~/result").expect("bash is running");
        let finished = wait_until(|| self.read("result").ends_with('\n'));
        assert!(finished, "timed out:\n{commands}\n\n{}", self.read("output"));
        self.read("result") == "ok\n"
    }

    /// Runs a step, and returns whether its exit status was as expected, and its output.
    fn run(&mut self, step: &Step) -> (bool, String) {
        let commands = &step.commands;
        let is_complete = |output: &str| missing_line(&step.expected, output).is_none();
        let as_expected = match step.mode {
            Mode::Succeeds => self.execute(commands),
            Mode::Fails => !self.execute(commands),
            Mode::Retry => wait_until(|| self.execute(commands) && is_complete(&self.read("output"))),
            Mode::Background => {
                self.execute(&format!(
                    "{commands} >~/background 2>&1 & BACKGROUND_PID=$! BACKGROUND_OUTPUT=~/background"
                ));
                let ready = wait_until(|| is_complete(&self.read("background")));
                return (ready, self.read("background"));
            }
        };
        (as_expected, self.read("output"))
    }
}

fn follow(path: &str) {
    if crate::support::lacks_user_namespaces() {
        return;
    }
    let steps = parse(&fs::read_to_string(path).expect("the tutorial exists"));
    run_steps(&mut Shell::start(), path, &steps);
}

/// Continues after a difference in output, so that one run reports all outdated samples.
fn run_steps(shell: &mut Shell, path: &str, steps: &[Step]) {
    assert!(!steps.is_empty(), "{path} has no commands");
    let mut failures = Vec::new();
    for step in steps {
        let (as_expected, output) = shell.run(step);
        let problem = match missing_line(&step.expected, &output) {
            Some(line) => format!("the output lacks the line {line:?}"),
            None if as_expected => continue,
            None => "unexpected exit status".to_owned(),
        };
        let Step { line, commands, .. } = step;
        failures.push(format!("{path}:{line}: {problem}\n{commands}\n\n{output}"));
        if !as_expected {
            break;
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn the_readme_and_the_tour() {
    if crate::support::lacks_user_namespaces() {
        return;
    }
    let page = fs::read_to_string("README.md").expect("the README exists");
    let mut steps = parse(&page.replace("/tmp/notes", "~/notes"));
    // Both pages start the same cluster.
    let mut tour = parse(&fs::read_to_string("docs/tutorial/tour.md").expect("the tour exists"));
    assert_eq!(tour.remove(0).commands, steps[1].commands);
    steps.append(&mut tour);
    let [_make, dev, push, machines, history] = &mut steps[..] else {
        panic!("the pages have other blocks of commands");
    };
    dev.mode = Mode::Background;
    dev.expected = "Press Ctrl-C to stop the cluster.".to_owned();
    push.expected = "hello".to_owned();
    // It reads from followers, which may lag.
    machines.mode = Mode::Retry;
    machines.commands.insert_str(0, "cd ~/checkout\n");
    machines.expected = "#!ipxe\n10.72.0.3".to_owned();
    history.expected = "...08Z2PG9...".to_owned();

    let mut shell = Shell::start();
    std::os::unix::fs::symlink(
        std::env::current_dir().expect("the checkout"),
        shell.home.path().join("checkout"),
    )
    .expect("a symlink");
    assert!(
        shell.execute(
            "git config --global user.name Reader; git config --global user.email reader@example.org"
        )
    );
    run_steps(&mut shell, "README.md", &steps[1..]);
}

#[test]
fn deploy_an_app() {
    follow("docs/tutorial/deploy-an-app.md");
}

#[test]
fn boot_templates() {
    follow("docs/tutorial/boot-templates.md");
}

#[test]
#[ignore = "installs emulated machines: `make metal`"]
fn boot_a_rack() {
    let status = Command::new("scripts/metal")
        .env("CI", "1")
        .env("ONWARD_BINARY", crate::support::ONWARD)
        .status();
    assert!(status.expect("it starts").success());
}

#[test]
fn production_cluster() {
    follow("docs/tutorial/production-cluster.md");
}

#[test]
fn sample_output_must_match_whole_lines_in_order() {
    let expected = "node ... is up\n...\ndone";
    assert_eq!(missing_line(expected, "first\nnode  1 is up\ndone"), None);
    for output in ["", "done\nnode 1 is up", "node 1 is upset\ndone"] {
        assert!(missing_line(expected, output).is_some(), "{output}");
    }
}
