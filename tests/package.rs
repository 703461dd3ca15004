//! The Debian package, with a folder as the whole machine: installed, started on what an earlier release stored, upgraded,
//! removed.

use crate::self_update::releases::Key;
use crate::support::alone::{onward, text};
use crate::support::{ONWARD, Process, TIMEOUT, free_ports, signal};
use nix::sys::signal::Signal;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Runs a command that must exit 0; returns its output.
fn run(command: &mut Command) -> String {
    let ran = command.stdin(Stdio::null()).output();
    let ran = ran.unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let said = String::from_utf8_lossy(&ran.stdout).into_owned();
    let errors = String::from_utf8_lossy(&ran.stderr);
    assert!(ran.status.success(), "{command:?}: {said}{errors}");
    said
}

/// The package, the tarball, the release and the RPM, made as on a machine that has never built anything. A stand-in for Cargo
/// "builds" the binary under test.
fn make(into: &Path, signing_key: &Path) -> [PathBuf; 4] {
    let cargo = into.join(".cargo/bin/cargo");
    std::fs::create_dir_all(into.join(".cargo/bin")).expect("writable");
    let build = format!(
        "#!/bin/sh\nmkdir -p \"$CARGO_TARGET_DIR/release\" && ln -s '{ONWARD}' \"$CARGO_TARGET_DIR/release/onward\"\n"
    );
    std::fs::write(&cargo, build).expect("writable");
    std::fs::set_permissions(&cargo, PermissionsExt::from_mode(0o755)).expect("our file");
    let said = run(Command::new("scripts/package")
        .arg(into)
        .env_remove("ONWARD_BINARY")
        .env("HOME", into)
        .env("ONWARD_PORTABLE", "0")
        .env("ONWARD_TARGET_DIR", into.join("target"))
        .env("ROCKSDB_LIB_DIR", into)
        .env("ONWARD_SIGNING_KEY", signing_key)
        .env("DPKG_DEB_COMPRESSOR_TYPE", "gzip")
        .env("DPKG_DEB_COMPRESSOR_LEVEL", "1"));
    let files: Vec<PathBuf> = said.lines().map(PathBuf::from).collect();
    files.try_into().expect("four paths")
}

/// A folder that dpkg takes for a machine, on which nothing is installed yet.
struct Machine(tempfile::TempDir);

impl Machine {
    fn new() -> Machine {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::create_dir_all(dir.path().join("var/lib/dpkg")).expect("writable");
        std::fs::write(dir.path().join("var/lib/dpkg/status"), "").expect("writable");
        Machine(dir)
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    fn dpkg(&self, arguments: &[&str]) -> String {
        // To own what it installs, dpkg has to be root, if only in a user namespace.
        let mut dpkg = Command::new("unshare");
        run(dpkg
            .args([
                "--map-root-user",
                "dpkg",
                "--force-script-chrootless",
                "--force-depends",
            ])
            .arg(format!("--root={}", text(self.0.path())))
            .args(arguments)
            .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin"))
    }

    /// Starts the node that is installed here, as its unit does, and waits until it says that it is ready.
    fn start(&self) -> (Process, String) {
        let notify = self.path("notify");
        let _ = std::fs::remove_file(&notify);
        let manager = UnixDatagram::bind(&notify).expect("a socket");
        manager.set_read_timeout(Some(TIMEOUT)).expect("a time");
        let [http, peer, dns, ingress] = free_ports().map(|address| address.to_string());
        let log = std::fs::File::create(self.path("log")).expect("a log");
        let child = Command::new(self.path("usr/bin/onward"))
            .args(["serve", "--exit-with-parent", "--config"])
            .arg(self.path("etc/onward.toml"))
            .arg("--data-dir")
            .arg(self.path("var/lib/onward"))
            .args(["--http-listen", &http, "--peer-listen", &peer])
            .args(["--dns-listen", &dns, "--ingress-listen", &ingress])
            .env("NOTIFY_SOCKET", &notify)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn();
        let node = Process::of(child.expect("the installed binary runs"));
        let mut said = [0; 4096];
        loop {
            let length = manager.recv(&mut said).unwrap_or_else(|error| {
                let log = std::fs::read_to_string(self.path("log")).unwrap_or_default();
                panic!("the node does not say that it is ready: {error}\n{log}")
            });
            if said[..length]
                .split(|byte| *byte == b'\n')
                .any(|line| line == b"READY=1")
            {
                return (node, format!("http://{http}"));
            }
        }
    }
}

fn value(server: &str, key: &str) -> String {
    let got = onward(&["kv", "get", key, "--server", server]);
    String::from_utf8(got.stdout).expect("UTF-8")
}

fn stop(mut node: Process) {
    signal(node.id(), Signal::SIGTERM);
    assert!(node.ended().success());
}

/// Asserts that `dir` contains the manual, and that its relative links work.
fn assert_manual(dir: &Path) {
    for file in ["README.md", "LICENSE", "docs/README.md", "docs/pictures/app.png"] {
        assert!(dir.join(file).is_file(), "{file} is not in {}", dir.display());
    }
    let pages = run(Command::new("find").arg(dir).args(["-name", "*.md"]));
    for page in pages.lines() {
        let markdown = std::fs::read_to_string(page).expect("a page");
        let prose: String = markdown.split("```").step_by(2).collect();
        for rest in prose.split("](").skip(1) {
            let link = rest.split([')', '#']).next().unwrap_or_default();
            if !link.is_empty() && !link.contains(':') {
                let target = Path::new(page).with_file_name(link);
                assert!(target.exists(), "{page} links to {link}, which is not packaged");
            }
        }
    }
}

/// Earlier packages have the configuration as a conffile, for which dpkg prompts if both the user and the package change it.
fn assert_upgrade_keeps_conffile(package: &Path) {
    let machine = Machine::new();
    let build = r"mkdir -p old/DEBIAN old/etc && chmod 755 old/DEBIAN && echo '# packaged' >old/etc/onward.toml &&
        echo /etc/onward.toml >old/DEBIAN/conffiles &&
        printf 'Package: onward\nVersion: 0.1\nArchitecture: all\nMaintainer: Onward\nDescription: old\n' >old/DEBIAN/control &&
        dpkg-deb --root-owner-group --build old";
    run(Command::new("sh")
        .args(["-c", build])
        .current_dir(machine.path("")));
    let old = machine.path("old.deb");
    machine.dpkg(&["--install", text(&old)]);
    let config = machine.path("etc/onward.toml");
    std::fs::write(&config, "# edited").expect("writable");
    for next in [package, &old] {
        machine.dpkg(&["--install", text(next)]);
        assert_eq!(std::fs::read_to_string(&config).expect("a file"), "# edited");
    }
}

#[test]
#[ignore = "takes more than a minute"]
fn the_package_installs_upgrades_and_leaves_the_data() {
    let made = tempfile::tempdir().expect("a directory");
    let key = Key::generate(made.path(), "key");
    let [package, tarball, release, rpm] = make(made.path(), &key.secret);
    let read = |name: &str| std::fs::read_to_string(release.join(name)).expect("a file of the release");
    let verified = onward_upgrade_release::verify(
        &[key.public],
        &read("release.json"),
        &read("release.json.minisig"),
    );
    assert_eq!(verified, Ok(()));
    let machine = Machine::new();
    // The data directory of a release of feature level 3 is already there.
    let data = machine.path("var/lib/onward");
    std::fs::create_dir_all(&data).expect("writable");
    run(Command::new("tar")
        .args(["-xzf", "tests/formats/level-3-log-1/snapshot.tar.gz", "-C"])
        .arg(&data));

    machine.dpkg(&["--install", text(&package)]);
    assert_upgrade_keeps_conffile(&package);
    let users = std::fs::read_to_string(machine.path("etc/passwd")).expect("users");
    assert!(users.contains("onward:"), "{users}");
    for page in ["onward.1.gz", "onward-serve.1.gz", "onward-kv-put.1.gz"] {
        assert!(machine.path("usr/share/man/man1").join(page).exists(), "{page}");
    }
    assert_manual(&machine.path("usr/share/doc/onward"));
    let config = machine.path("etc/onward.toml");
    let installed = std::fs::read_to_string(&config).expect("a configuration");
    let edited = installed.replace("#cluster = \"onward\"", "cluster = \"dev\"");
    std::fs::write(&config, &edited).expect("writable");
    let (node, server) = machine.start();
    assert_eq!(value(&server, "site/name"), "tokyo-2");
    let put = onward(&["kv", "put", "site/name", "tokyo-3", "--server", &server]);
    assert!(put.status.success(), "{put:?}");
    stop(node);

    // The same again is an upgrade, too.
    machine.dpkg(&["--install", text(&package)]);
    assert_eq!(std::fs::read_to_string(&config).expect("a configuration"), edited);
    let (node, server) = machine.start();
    assert_eq!(value(&server, "site/name"), "tokyo-3");
    stop(node);

    machine.dpkg(&["--remove", "onward"]);
    assert!(!machine.path("usr/bin/onward").exists() && config.exists());
    let said = machine.dpkg(&["--purge", "onward"]);
    assert!(
        !config.exists() && said.contains("/var/lib/onward was not removed"),
        "{said}"
    );
    assert!(data.join("identity").exists());

    let files = run(Command::new("tar").arg("-tzf").arg(&tarball));
    for file in [
        "/usr/bin/onward\n",
        "/etc/onward.toml\n",
        "/system/onward.service\n",
        "/system/onward-agent.service\n",
    ] {
        assert!(files.contains(file), "{file} is missing: {files}");
    }
    run(Command::new("tar")
        .args(["-xzf", text(&tarball), "-C", text(made.path())])
        .args(["--strip-components=1", "--wildcards", "*/usr/share/doc"]));
    assert_manual(&made.path().join("usr/share/doc/onward"));
    assert_rpm(text(&rpm));
}

/// The directory has no shell, so the scriptlets do not run.
fn assert_rpm(package: &str) {
    let machine = Machine::new();
    let rpm = |arguments: &[&str]| {
        run(Command::new("unshare")
            .args(["--map-root-user", "rpm", "--root", text(machine.0.path())])
            .args(arguments))
    };
    let required = rpm(&["--query", "--requires", "--package", package]);
    assert!(
        required.contains("libstdc++.so.6") && !required.contains("python"),
        "{required}"
    );
    rpm(&["--install", "--nodeps", "--noscripts", package]);
    assert!(run(Command::new(machine.path("usr/bin/onward")).arg("--version")).starts_with("onward "));
    assert!(machine.path("usr/share/onward/prometheus/grafana.json").exists());
    std::fs::write(machine.path("etc/onward.toml"), "# edited").expect("writable");
    rpm(&["--erase", "--noscripts", "onward"]);
    assert!(!machine.path("usr/bin/onward").exists() && machine.path("etc/onward.toml.rpmsave").exists());
}

#[test]
#[ignore = "requires a build on Debian 12: `make nightly`"]
fn the_server_runs_with_the_libraries_of_rhel_9() {
    run(Command::new("scripts/check-symbols").arg(ONWARD));
    let install = |package| {
        run(Command::new("scripts/install-conda").arg(package))
            .trim()
            .to_owned()
    };
    let glibc = format!(
        "{}/x86_64-conda-linux-gnu/sysroot/lib64",
        install("sysroot_linux-64=2.34")
    );
    let gcc = format!(
        "{}/lib:{}/lib",
        install("libstdcxx-ng=11.2.0"),
        install("libgcc-ng=11.2.0")
    );
    let machine = Machine::new();
    for directory in ["usr/bin", "etc"] {
        std::fs::create_dir_all(machine.path(directory)).expect("writable");
    }
    let wrapper = machine.path("usr/bin/onward");
    let script = format!(
        "#!/bin/sh\nexec {glibc}/ld-linux-x86-64.so.2 --library-path {glibc}:{gcc} {ONWARD} \"$@\"\n"
    );
    std::fs::write(&wrapper, script).expect("writable");
    std::fs::set_permissions(&wrapper, PermissionsExt::from_mode(0o755)).expect("our file");
    std::fs::copy("packaging/onward.toml", machine.path("etc/onward.toml")).expect("writable");

    let (node, server) = machine.start();
    let libraries = std::fs::read_to_string(format!("/proc/{}/maps", node.id())).expect("it runs");
    assert!(
        libraries.contains("libstdc++.so.6.0.29") && !libraries.contains("x86_64-linux-gnu/libc.so"),
        "{libraries}"
    );
    run(Command::new(&wrapper).args(["kv", "put", "os", "rhel", "--server", &server]));
    assert_eq!(value(&server, "os"), "rhel");
    stop(node);
}

#[test]
fn systemd_takes_the_units() {
    let dir = tempfile::tempdir().expect("a directory");
    for name in ["onward.service", "onward-agent.service"] {
        let unit = std::fs::read_to_string(format!("packaging/{name}")).expect("the unit");
        let file = dir.path().join(name);
        std::fs::write(&file, unit.replace("/usr/bin/onward", ONWARD)).expect("writable");
        let verify = Command::new("systemd-analyze")
            .args(["--man=no", "verify"])
            .arg(&file)
            .output()
            .expect("systemd is installed");
        let said = String::from_utf8_lossy(&verify.stderr);
        // It may have something to say about other units of this machine.
        assert!(!said.contains(name), "{said}");
    }
}
