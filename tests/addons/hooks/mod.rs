//! Conformance tests for the add-on hooks. They call the verbs directly, against real servers and without a cluster.

mod built_in;
mod health;
mod mariadb;
mod mongodb_and_redis;
mod postgres_data;
mod postgres_upgrade;
mod postgres_wal;
mod servers;

use crate::support::{eventually, free_ports};
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Not ASCII, so that it also tests the encoding.
const VALUE: &str = "café😀";

/// A hook, and the arguments of its `shell` that store and read a value.
struct Service {
    hook: &'static str,
    /// Whether the programs come from `scripts/install-test-addons`.
    from_cache: bool,
    option: Option<&'static str>,
    write: &'static str,
    read: &'static str,
}

const POSTGRES: Service = Service {
    hook: "appliers/deployments/hooks/postgres",
    from_cache: false,
    option: Some("-XAtc"),
    write: "CREATE TABLE KEY (v text); INSERT INTO KEY VALUES ('CONTENT')",
    read: "SELECT v FROM KEY",
};
const MARIADB: Service = Service {
    hook: "appliers/deployments/hooks/mariadb",
    option: Some("-Ne"),
    // A view has a DEFINER, which another user cannot restore.
    write: "CREATE TABLE KEY_rows (v text); INSERT INTO KEY_rows VALUES ('CONTENT'); \
            CREATE VIEW KEY AS SELECT v FROM KEY_rows",
    ..POSTGRES
};
const REDIS: Service = Service {
    hook: "appliers/deployments/hooks/redis",
    from_cache: false,
    option: None,
    write: "SET KEY CONTENT",
    read: "GET KEY",
};
const VALKEY: Service = Service {
    from_cache: true,
    ..REDIS
};
const MONGODB: Service = Service {
    hook: "appliers/deployments/hooks/mongodb",
    from_cache: true,
    option: Some("--eval"),
    write: "db.KEY.insertOne({v: 'CONTENT'})",
    read: "print(db.KEY.findOne().v)",
};
const MAIL: Service = Service {
    hook: "appliers/deployments/hooks/mail",
    from_cache: true,
    option: None,
    write: "",
    read: "",
};
const EXAMPLE: Service = Service {
    hook: "examples/addon-hook/shared-directory",
    from_cache: false,
    ..MAIL
};

/// A process that leads its own process group, and is stopped when the test ends.
struct Process(Child);

impl Process {
    fn spawn(command: &mut Command) -> Self {
        Process(command.process_group(0).spawn().expect("the program starts"))
    }

    fn pid(&self) -> Pid {
        Pid::from_raw(self.0.id().cast_signed())
    }

    fn has_exited(&mut self) -> bool {
        !matches!(self.0.try_wait(), Ok(None))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.has_exited() {
            return;
        }
        // A killed PostgreSQL would leave its shared memory behind.
        let _ = killpg(self.pid(), Signal::SIGTERM);
        let deadline = Instant::now() + Duration::from_secs(20);
        while !self.has_exited() {
            if Instant::now() > deadline {
                let _ = killpg(self.pid(), Signal::SIGKILL);
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

pub struct Addon {
    /// Declared first, so that it stops before its directory is deleted.
    server: Option<Process>,
    service: &'static Service,
    environment: BTreeMap<&'static str, String>,
    /// The administrator's URL of an external server.
    external: Option<String>,
    /// What `ensure` printed.
    variables: BTreeMap<String, String>,
    directory: TempDir,
}

impl Addon {
    fn new(service: &'static Service, name: &str, external: Option<&str>) -> Self {
        // The path is too long for a Unix socket.
        let directory = tempfile::Builder::new()
            .prefix(&"d".repeat(110))
            .tempdir()
            .expect("a directory");
        let mut path = std::env::var("PATH").expect("PATH is set");
        if service.from_cache {
            let programs = succeeded(
                Command::new("scripts/install-test-addons")
                    .output()
                    .expect("the script runs"),
            );
            path = format!("{}:{path}", text(&programs));
        }
        let password: String = name
            .bytes()
            .cycle()
            .take(24)
            .map(|byte| format!("{byte:02x}"))
            .collect();
        let mode = if external.is_some() { "external" } else { "managed" };
        let mut environment = BTreeMap::from([
            ("PATH", path),
            ("LANG", "C.UTF-8".to_owned()),
            ("ADDON_NAME", name.to_owned()),
            ("ADDON_PASSWORD", password),
            ("ADDON_MODE", mode.to_owned()),
        ]);
        for variable in ["DATA_DIR", "TMPDIR"] {
            let path = directory.path().join(variable);
            fs::create_dir(&path).expect("writable");
            environment.insert(variable, path.display().to_string());
        }
        Addon {
            server: None,
            service,
            environment,
            external: external.map(str::to_owned),
            variables: BTreeMap::new(),
            directory,
        }
    }

    fn managed(service: &'static Service, name: &str) -> Self {
        let mut addon = Addon::new(service, name, None);
        addon.ok("check", &[]);
        addon.serve();
        addon.ensure();
        addon
    }

    fn external(service: &'static Service, name: &str, url: &str) -> Self {
        let mut addon = Addon::new(service, name, Some(url));
        addon.ensure();
        addon
    }

    /// Starts the managed server, on a new port each time.
    fn serve(&mut self) {
        let [address] = free_ports();
        for (host, port) in [("HOST", "PORT"), ("ADDON_HOST", "ADDON_PORT")] {
            self.environment.insert(host, address.ip().to_string());
            self.environment.insert(port, address.port().to_string());
        }
        self.server = Some(Process::spawn(self.command("serve").stdin(Stdio::null())));
    }

    fn address(&self) -> String {
        format!("127.0.0.1:{}", self.environment["PORT"])
    }

    fn admin_password(&self, kind: &str) -> String {
        fs::read_to_string(format!("{}/{kind}/admin-password", self.environment["DATA_DIR"]))
            .expect("the server has started")
    }

    /// The hook, with only the variables that the contract gives to this verb.
    fn command(&self, verb: &str) -> Command {
        let mut command = Command::new(self.service.hook);
        command.arg(verb).env_clear().envs(&self.environment);
        if let Some(url) = &self.external {
            if matches!(verb, "ensure" | "rotate" | "remove") {
                command.env("ADDON_SERVER", url).env_remove("DATA_DIR");
            } else {
                command.envs(&self.variables);
            }
        }
        command
    }

    fn run(&self, verb: &str, arguments: &[&str]) -> Output {
        self.command(verb)
            .args(arguments)
            .output()
            .expect("the hook runs")
    }

    #[track_caller]
    fn ok(&self, verb: &str, arguments: &[&str]) -> Vec<u8> {
        succeeded(self.run(verb, arguments))
    }

    fn ensure(&mut self) {
        let printed = text(&self.ok("ensure", &[]));
        let variables = printed
            .lines()
            .map(|line| line.split_once('=').expect("NAME=VALUE"));
        self.variables = variables
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
    }

    /// Changes the password, with a repetition as after a crash.
    fn check_rotation(&mut self) {
        let old = self
            .environment
            .insert("ADDON_PASSWORD", "1e".repeat(24))
            .expect("a password");
        let old_variables = self.variables.clone();
        self.environment.insert("ADDON_OLD_PASSWORD", old.clone());
        if let Some(server) = self.server.take() {
            killpg(server.pid(), Signal::SIGKILL).expect("the server exists");
            drop(server);
            self.serve();
        }
        self.ok("rotate", &[]);
        self.ok("rotate", &[]);
        self.ensure();
        self.environment.remove("ADDON_OLD_PASSWORD");
        assert!(self.has("kept"));

        let new = self
            .environment
            .insert("ADDON_PASSWORD", old)
            .expect("a password");
        let new_variables = std::mem::replace(&mut self.variables, old_variables);
        assert!(!self.has("kept"), "the server accepts the old password");
        self.environment.insert("ADDON_PASSWORD", new);
        self.variables = new_variables;
    }

    fn restore(&self, dump: &[u8]) -> Output {
        self.feed("restore", dump)
    }

    /// Checks the probe, and that verification tells a whole backup from a truncated one.
    fn check_backup(&self) {
        let variables = self
            .variables
            .iter()
            .map(|(name, value)| format!("{name}={value}\n"));
        succeeded(self.feed("probe", String::from_iter(variables).as_bytes()));
        let dumped = self.command("dump").env("ADDON_PURPOSE", "backup").output();
        let backup = succeeded(dumped.expect("the hook runs"));
        let summary = text(&succeeded(self.feed("verify", &backup)));
        assert!(
            summary.contains(" with ") && !summary.contains(" with 0"),
            "{summary}"
        );
        let truncated = self.feed("verify", &backup[..backup.len() / 2]);
        assert!(matches!(truncated.status.code(), Some(1 | 65)), "{truncated:?}");
        assert!(self.has("kept"));
    }

    fn feed(&self, verb: &str, dump: &[u8]) -> Output {
        let path = self.directory.path().join("input");
        fs::write(&path, dump).expect("writable");
        self.command(verb)
            .stdin(File::open(path).expect("readable"))
            .output()
            .expect("the hook runs")
    }

    fn query(&self, query: &str) -> Output {
        match self.service.option {
            Some(option) => self.run("shell", &[option, query]),
            None => self.run("shell", &Vec::from_iter(query.split(' '))),
        }
    }

    fn write(&self, key: &str) {
        succeeded(self.query(&self.service.write.replace("KEY", key).replace("CONTENT", VALUE)));
    }

    fn has(&self, key: &str) -> bool {
        text(&self.query(&self.service.read.replace("KEY", key)).stdout) == VALUE
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim().to_owned()
}

#[track_caller]
fn succeeded(output: Output) -> Vec<u8> {
    assert!(
        output.status.success(),
        "{}: {}",
        output.status,
        text(&output.stderr)
    );
    output.stdout
}

/// Checks what a managed server must survive, and returns it running, with the key `kept`.
fn check_managed(service: &'static Service) -> Addon {
    let mut addon = Addon::managed(service, "managed");
    assert_eq!(addon.run("unknown", &[]).status.code(), Some(64));
    let empty = addon.ok("dump", &[]);
    addon.write("dropped");
    succeeded(addon.restore(&empty));
    addon.write("kept");

    addon.environment.insert("ADDON_PASSWORD", "0f".repeat(24));
    assert!(!addon.has("kept"), "the server accepts a wrong password");
    addon.ensure();

    // This also kills the server.
    addon.check_rotation();
    assert!(!addon.has("dropped"), "the restore did not survive a crash");
    addon.check_backup();
    addon
}

fn check_stops_with_a_client(mut addon: Addon) {
    let _client = TcpStream::connect(addon.address()).expect("the server listens");
    let server = addon.server.as_mut().expect("a running server");
    kill(server.pid(), Signal::SIGTERM).expect("the server exists");
    eventually("the server exits", || server.has_exited());
    assert!(server.0.wait().expect("the server exits").success());
}

/// Restores the dump of `source`, which has the key `kept`, into `target`.
fn check_restore(source: &Addon, target: &Addon) {
    let dump = source.ok("dump", &[]);
    target.write("replaced");
    for invalid in [&b""[..], &b"garbage\n"[..], &dump[..dump.len() / 2]] {
        assert!(!target.restore(invalid).status.success());
    }
    assert!(target.has("replaced"));
    succeeded(target.restore(&dump));
    assert!(target.has("kept"));
    assert!(!target.has("replaced"));
}

/// Checks two add-ons on one server. `trespass` returns the `shell` arguments that would read `kept` from the given add-on.
fn check_external(service: &'static Service, url: &str, trespass: impl Fn(&Addon) -> Vec<String>) -> Addon {
    // In MariaDB, the first name is a pattern that matches the second.
    let mut first = Addon::external(service, "my_shop", url);
    let mut second = Addon::external(service, "myxshop", url);
    first.write("kept");
    let variables = first.variables.clone();
    first.ensure();
    assert_eq!(first.variables, variables);
    first.check_rotation();
    first.check_backup();
    check_restore(&first, &second);

    let read = |addon: &Addon| {
        text(
            &addon
                .command("shell")
                .args(trespass(&second))
                .output()
                .expect("the hook runs")
                .stdout,
        )
    };
    assert_eq!(read(&second), VALUE);
    assert_ne!(read(&first), VALUE);

    second.ok("remove", &[]);
    second.ok("remove", &[]);
    assert!(!second.run("dump", &[]).status.success());
    second.ensure();
    assert!(!second.has("kept"));
    assert!(first.has("kept"));

    let refused = Addon::new(service, "other", Some(&url.replace('@', "xyzzy@"))).run("ensure", &[]);
    assert!(!refused.status.success());
    assert!(!text(&refused.stderr).contains("xyzzy"));
    first
}

fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|&word| word.to_owned()).collect()
}

/// Starts a site's own Redis or Valkey. Returns it with its administrator's URL.
fn site_redis(service: &'static Service) -> (Addon, String) {
    let mut site = Addon::new(service, "site", None);
    let [address] = free_ports();
    let config = site.directory.path().join("server.conf");
    fs::write(
        &config,
        format!(
            "bind 127.0.0.1\nport {}\nrequirepass sesame\nsave \"\"\n",
            address.port()
        ),
    )
    .expect("writable");
    let mut command = Command::new("redis-server");
    command
        .arg(config)
        .env("PATH", &site.environment["PATH"])
        .current_dir(site.directory.path());
    site.server = Some(Process::spawn(&mut command));
    eventually("the server listens", || TcpStream::connect(address).is_ok());
    (site, format!("redis://:sesame@{address}"))
}

/// Creates an administrator who is not a superuser, and returns the URL.
fn create_site_admin(server: &Addon) -> String {
    let login = format!(
        "postgresql://postgres:{}@{}/postgres",
        server.admin_password("postgres"),
        server.address()
    );
    let create_admin = "CREATE ROLE site LOGIN CREATEDB CREATEROLE PASSWORD 'p@ss/%'";
    server.ok("shell", &["-X", "-d", &login, "-c", create_admin]);
    format!(
        "postgresql://site:p%40ss%2F%25@{}/postgres?sslmode=require",
        server.address()
    )
}

/// As [`site_postgres`], with its files in a new directory.
pub fn site_postgres_in(directory: &std::path::Path) -> (Addon, String) {
    fs::create_dir(directory).expect("writable");
    let mut server = Addon::new(&POSTGRES, "site_server", None);
    server
        .environment
        .insert("DATA_DIR", directory.display().to_string());
    server.serve();
    server.ensure();
    let url = create_site_admin(&server);
    (server, url)
}

/// A PostgreSQL server outside of any cluster, and its administrator's URL.
pub fn site_postgres() -> (Addon, String) {
    let server = Addon::managed(&POSTGRES, "site_server");
    let url = create_site_admin(&server);
    (server, url)
}
