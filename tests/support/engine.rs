//! A container engine of a test's own, with an image that needs no registry.

use super::command::{run, said};
use super::{Process, eventually};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::json;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// An image that serves the files in its folder.
pub const DOCKERFILE: &str = "FROM scratch\nCOPY busybox /bin/busybox\nCOPY busybox /bin/sh\nCOPY busybox /bin/httpd\nCOPY index.html /www/index.html\n\
                              EXPOSE 8000\nSTOPSIGNAL SIGKILL\nCMD [\"/bin/busybox\", \"httpd\", \"-f\", \"-p\", \"8000\", \"-h\", \"/www\"]\n";

pub struct Engine {
    process: Option<Process>,
    dir: tempfile::TempDir,
    is_podman: bool,
}

impl Engine {
    /// Starts `dockerd`, which leaves the network of the machine alone but for the bridges of apps.
    pub fn start() -> Engine {
        Engine::start_one(false)
    }

    /// Starts the API of Podman.
    pub fn start_podman() -> Engine {
        Engine::start_one(true)
    }

    fn start_one(is_podman: bool) -> Engine {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut engine = Engine {
            process: None,
            dir,
            is_podman,
        };
        engine.run();
        engine
    }

    /// Podman with all of its files here. Its own limits for containers are above what many machines allow.
    fn podman(&self) -> Command {
        let path = |name: &str| self.dir.path().join(name);
        let networks = path("networks").display().to_string();
        let limits = "[containers]\ndefault_ulimits = ['nofile=1024:1024', 'nproc=1024:1024']\n[engine]\nruntime = 'runc'";
        fs::write(
            path("containers.conf"),
            format!("{limits}\n[network]\nnetwork_config_dir = '{networks}'\n"),
        )
        .expect("writable");
        fs::write(
            path("registries.conf"),
            "[[registry]]\nlocation = 'localhost'\ninsecure = true\n",
        )
        .expect("writable");
        let mut podman = Command::new("podman");
        podman
            .env("CONTAINERS_CONF", path("containers.conf"))
            .env("CONTAINERS_REGISTRIES_CONF", path("registries.conf"));
        for folder in ["root", "runroot", "tmpdir"] {
            podman.arg(format!("--{folder}")).arg(path(folder));
        }
        podman
    }

    /// Starts it until it answers: one that was killed may leave parts that still end, and the next one fails on them.
    fn run(&mut self) {
        eventually("the engine answers", || {
            let ended = |process: &mut Process| !matches!(process.0.try_wait(), Ok(None));
            if self.process.as_mut().is_none_or(ended) {
                self.process = Some(self.spawn());
            }
            let asked = self.command(&["version"]).output();
            asked.is_ok_and(|output| output.status.success())
        });
    }

    fn spawn(&self) -> Process {
        let path = |name: &str| self.dir.path().join(name);
        let log = File::options().create(true).append(true).open(path("log"));
        if self.is_podman {
            let service = self
                .podman()
                .args(["system", "service", "--time=0", &self.host()])
                .spawn();
            return Process::of(service.expect("podman is installed: scripts/install-deps"));
        }
        let child = Command::new("dockerd")
            .arg("--data-root")
            .arg(path("data"))
            .arg("--exec-root")
            .arg(path("exec"))
            .arg("--pidfile")
            .arg(path("pid"))
            .args(["--host", &self.host(), "--bridge=none", "--iptables=false"])
            .stdin(Stdio::null())
            .stderr(log.expect("writable"))
            .spawn()
            .expect("dockerd is installed: scripts/install-deps");
        Process::of(child)
    }

    /// Where it listens.
    pub fn host(&self) -> String {
        format!("unix://{}", self.dir.path().join("sock").display())
    }

    fn command(&self, arguments: &[&str]) -> Command {
        if self.is_podman && self.dir.path().join("sock").exists() {
            let mut podman = self.podman();
            podman.args(arguments);
            return podman;
        }
        let mut docker = Command::new("docker");
        docker
            .args(arguments)
            .env("DOCKER_HOST", self.host())
            // The other builder takes a program of its own.
            .env("DOCKER_BUILDKIT", "0");
        docker
    }

    pub fn docker(&self, arguments: &[&str]) -> String {
        said(&run(&mut self.command(arguments), "")).trim().to_owned()
    }

    /// Puts an image into a registry that takes this login, and removes it here.
    pub fn push(&self, image: &str, user: &str, password: &str) {
        let config = self.dir.path().join("config");
        let docker = |arguments: &[&str], input: &str| {
            said(&run(self.command(arguments).env("DOCKER_CONFIG", &config), input));
        };
        let registry = image.split('/').next().expect("a host");
        docker(
            &["login", "--username", user, "--password-stdin", registry],
            password,
        );
        docker(&["push", "--quiet", image], "");
        self.docker(&["rmi", image]);
    }

    /// Pulls an image with a password, from a registry on loopback whose certificate is not verified.
    pub fn pull(&self, image: &str, password: &str) -> Output {
        let config = tempfile::tempdir().expect("a temporary directory");
        let file = config.path().join("config.json");
        let registry = image.split('/').next().expect("a host");
        let auth = BASE64_STANDARD.encode(format!("onward:{password}"));
        fs::write(&file, json!({"auths": {registry: {"auth": auth}}}).to_string()).expect("writable");
        let mut pull = self.command(&["pull"]);
        if self.is_podman {
            pull.args(["--tls-verify=false", "--authfile"]).arg(&file);
        }
        run(pull.arg(image).env("DOCKER_CONFIG", config.path()), "")
    }

    /// Kills the engine, and what it has started beside itself, and starts it again.
    pub fn crash(&mut self) {
        self.process.take().expect("it runs").kill();
        let _ = fs::remove_file(self.dir.path().join("pid"));
        self.run();
    }

    /// Writes the source of an image that serves `text`.
    pub fn write_source(folder: &Path, text: &str) {
        let busybox = ["/bin/busybox", "/usr/bin/busybox"].map(PathBuf::from);
        let busybox = busybox.iter().find(|path| path.exists());
        fs::copy(
            busybox.expect("busybox-static is installed: scripts/install-deps"),
            folder.join("busybox"),
        )
        .expect("copies");
        fs::write(folder.join("index.html"), text).expect("writable");
        fs::write(folder.join("Dockerfile"), DOCKERFILE).expect("writable");
    }

    /// Makes a base image: it has programs, but no command to run.
    pub fn make_base(&self, name: &str) {
        let folder = tempfile::tempdir().expect("a temporary directory");
        Engine::write_source(folder.path(), "");
        let base: Vec<&str> = DOCKERFILE.lines().take(4).collect();
        fs::write(folder.path().join("Dockerfile"), base.join("\n")).expect("writable");
        self.build(name, folder.path());
    }

    /// Makes a base image that behaves like the official ones: it has Debian's shell, a user `app`, and no stop signal. `files` are
    /// executable. `changes` are Dockerfile instructions.
    pub fn make_debian_base(&self, name: &str, files: &[(&str, &str)], changes: &[&str]) {
        const SCRIPT: &str = r#"cd "$0/root" && mkdir -p bin etc && mkdir -m 777 log tmp && cp ../busybox bin &&
            for name in $(bin/busybox --list); do [ -e "bin/$name" ] || ln -s busybox "bin/$name"; done &&
            rm bin/sh && cp /bin/dash bin/sh && ldd /bin/dash | grep -oE '/[^ ]+' | xargs cp -L --parents -t . &&
            printf 'root:x:0:0::/:/bin/sh\napp:x:1000:1000::/tmp:/bin/sh\n' >etc/passwd && chmod -R a+rx . && tar -cf ../tar ."#;
        let folder = tempfile::tempdir().expect("a temporary directory");
        Engine::write_source(folder.path(), "");
        for (path, text) in files.iter().chain([&("www/index.html", "it serves")]) {
            let path = folder.path().join("root").join(path);
            fs::create_dir_all(path.parent().expect("a directory")).expect("writable");
            fs::write(path, text).expect("writable");
        }
        said(&run(
            Command::new("sh").args(["-c", SCRIPT]).arg(folder.path()),
            "",
        ));
        let archive = folder.path().join("tar");
        let mut arguments = vec!["import", "--change", "ENV PATH=/bin"];
        arguments.extend(changes.iter().flat_map(|change| ["--change", change]));
        arguments.extend([archive.to_str().expect("UTF-8"), name]);
        self.docker(&arguments);
    }

    /// Makes an image that serves `text`.
    pub fn make_image(&self, name: &str, text: &str) {
        let folder = tempfile::tempdir().expect("a temporary directory");
        Engine::write_source(folder.path(), text);
        self.build(name, folder.path());
    }

    pub fn build(&self, name: &str, folder: &Path) {
        self.docker(&["build", "--quiet", "--tag", name, folder.to_str().expect("UTF-8")]);
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the engine has left: {}", self.docker(&["ps", "--all"]));
        }
        if self.is_podman {
            // Its containers and mounts outlive it.
            for line in [
                &["rm", "--all", "--force", "--time=0"][..],
                &["network", "prune", "--force"],
            ] {
                let _ = self.podman().args(line).output();
            }
        }
        // The engine stops its containers only on a graceful shutdown.
        if let Some(process) = &self.process {
            super::signal(process.id(), nix::sys::signal::Signal::SIGTERM);
        }
        if let Some(mut process) = self.process.take() {
            process.ended();
        }
    }
}
