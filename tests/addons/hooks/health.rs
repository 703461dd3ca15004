//! The `health` action tells an error, which needs an operator, from a hang, which needs a restart.

use super::*;

const UNRESPONSIVE: i32 = 74;
const RECOVERING: i32 = 75;
const REJECTING: i32 = 76;

impl Addon {
    fn health(&self) -> (i32, String) {
        let output = self.run("health", &[]);
        (output.status.code().expect("a status"), text(&output.stderr))
    }

    #[track_caller]
    fn expect_error(&self, expected: &str) {
        let (status, error) = self.health();
        assert!(
            status == REJECTING && error.contains(expected),
            "{status}: {error}"
        );
    }

    fn with_settings(service: &'static Service, settings: &str) -> Self {
        let mut addon = Addon::new(service, "shop", None);
        addon.environment.insert("ADDON_SETTINGS", settings.to_owned());
        addon.serve();
        addon.ensure();
        assert_eq!(addon.health(), (0, String::new()));
        addon
    }

    fn check_hang(&self) {
        let server = self.server.as_ref().expect("a running server").pid();
        killpg(server, Signal::SIGSTOP).expect("the server exists");
        let (status, error) = self.health();
        killpg(server, Signal::SIGCONT).expect("the server exists");
        assert_eq!(status, UNRESPONSIVE, "{error}");
    }
}

#[test]
fn postgres_reports_errors_a_hang_and_a_crash_recovery() {
    // Three connections are reserved for the administrator.
    let addon = Addon::with_settings(&POSTGRES, "max_connections=4");
    addon.check_hang();

    let read_only = "ALTER ROLE CURRENT_USER SET default_transaction_read_only = on";
    eventually("the app's connection is free", || {
        addon.query(read_only).status.success()
    });
    eventually("the database is read-only", || {
        addon.health() == (REJECTING, "the database is read-only".to_owned())
    });

    let mut session = None;
    eventually("the app has taken the last connection", || {
        if session.as_mut().is_none_or(Process::has_exited) {
            session = Some(Process::spawn(
                addon.command("shell").args(["-Xc", "SELECT pg_sleep(600)"]),
            ));
        }
        let (status, error) = addon.health();
        status == REJECTING && error.starts_with("remaining connection slots are reserved")
    });

    // After a crash, the server waits for all of its processes to exit before it replays its log.
    let pids = fs::read_to_string(format!(
        "{}/postgres/data/postmaster.pid",
        addon.environment["DATA_DIR"]
    ));
    let main = pids
        .expect("the server runs")
        .lines()
        .next()
        .expect("a process ID")
        .to_owned();
    let children = succeeded(
        Command::new("pgrep")
            .args(["-P", &main])
            .output()
            .expect("pgrep runs"),
    );
    let children = Vec::from_iter(
        text(&children)
            .lines()
            .map(|pid| Pid::from_raw(pid.parse().expect("a number"))),
    );
    kill(children[0], Signal::SIGSTOP).expect("the checkpointer exists");
    kill(children[1], Signal::SIGKILL).expect("the background writer exists");
    eventually("the server recovers", || addon.health().0 == RECOVERING);
    let _ = kill(children[0], Signal::SIGCONT);
}

#[test]
fn redis_reports_a_lack_of_memory_and_a_hang() {
    let addon = Addon::with_settings(&REDIS, "maxmemory=8mb maxmemory-policy=noeviction");
    addon.check_hang();
    succeeded(addon.query("SETRANGE large 10000000 x"));
    addon.expect_error("OOM");
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn mariadb_reports_a_wrong_password_and_a_hang() {
    let mut addon = Addon::with_settings(&MARIADB, "");
    addon.check_hang();
    addon.environment.insert("ADDON_PASSWORD", "0f".repeat(24));
    addon.expect_error("Access denied");
}

#[test]
fn mariadb_lists_its_connections() {
    let addon = Addon::managed(&MARIADB, "shop");
    let query = "SELECT 'é\"\n', SLEEP(600)";
    let _session =
        Process::spawn(
            addon
                .command("shell")
                .args(["--default-character-set=utf8mb4", "-e", query]),
        );
    eventually("the query is listed", || {
        serde_json::from_slice::<serde_json::Value>(&addon.ok("activity", &[]))
            .is_ok_and(|it| it["query"] == query && it["state"] == "active" && it["seconds"].is_u64())
    });
}
