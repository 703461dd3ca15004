//! Three Garage servers on loopback, with one bucket.

use crate::support::{Process, eventually, free_ports};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

pub const KEY_ID: &str = "GK0123456789abcdef01234567";
pub const SECRET: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

pub struct Garage {
    program: String,
    servers: [Option<Process>; 3],
    /// Each server's S3 address.
    addresses: [SocketAddr; 3],
    dir: tempfile::TempDir,
}

impl Garage {
    pub fn start(bucket: &str) -> Garage {
        let installed = Command::new("scripts/install-test-garage")
            .output()
            .expect("the program runs");
        assert!(installed.status.success(), "{installed:?}");
        let mut garage = Garage {
            program: String::from_utf8(installed.stdout)
                .expect("UTF-8")
                .trim()
                .to_owned(),
            servers: [None, None, None],
            addresses: free_ports(),
            dir: tempfile::tempdir().expect("a directory"),
        };
        for (number, rpc) in free_ports::<3>().into_iter().enumerate() {
            let data = garage.dir.path().join(number.to_string());
            let (data, s3) = (data.display(), garage.addresses[number]);
            let config = format!(
                "metadata_dir = '{data}/meta'\ndata_dir = '{data}/data'\nmetadata_fsync = true\ndata_fsync = true\n\
                 db_engine = 'sqlite'\nreplication_factor = 3\nrpc_bind_addr = '{rpc}'\nrpc_public_addr = '{rpc}'\n\
                 rpc_secret = '{SECRET}'\n[s3_api]\ns3_region = 'garage'\napi_bind_addr = '{s3}'\n"
            );
            std::fs::write(garage.config(number), config).expect("a writable file");
            garage.revive(number);
        }
        for number in 0..3 {
            let node = String::from_utf8(garage.run(number, &["node", "id", "-q"]).stdout).expect("UTF-8");
            let (id, _) = node.split_once('@').expect("a separator");
            if number > 0 {
                garage.ok(&["node", "connect", node.trim()]);
            }
            garage.ok(&[
                "layout",
                "assign",
                "-z",
                &format!("rack{number}"),
                "-c",
                "20G",
                id,
            ]);
        }
        garage.ok(&["layout", "apply", "--version", "1"]);
        garage.ok(&["bucket", "create", bucket]);
        garage.ok(&["key", "import", "--yes", "-n", "onward", KEY_ID, SECRET]);
        garage.ok(&["bucket", "allow", "--read", "--write", bucket, "--key", KEY_ID]);
        garage
    }

    /// The endpoint of the first server.
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.addresses[0])
    }

    fn config(&self, number: usize) -> PathBuf {
        self.dir.path().join(format!("{number}.toml"))
    }

    fn command(&self, number: usize) -> Command {
        let mut command = Command::new(&self.program);
        command.arg("-c").arg(self.config(number)).stdin(Stdio::null());
        command
    }

    fn run(&self, number: usize, arguments: &[&str]) -> Output {
        self.command(number)
            .args(arguments)
            .output()
            .expect("the program runs")
    }

    /// Runs a command on the first server, with retries while the servers find each other.
    fn ok(&self, arguments: &[&str]) {
        eventually(&arguments.join(" "), || self.run(0, arguments).status.success());
    }

    pub fn kill(&mut self, number: usize) {
        self.servers[number].take().expect("a running server").kill();
    }

    pub fn revive(&mut self, number: usize) {
        let mut command = self.command(number);
        let child = command
            .arg("server")
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        self.servers[number] = Some(Process::of(child.expect("Garage starts")));
        eventually("Garage runs", || self.run(number, &["status"]).status.success());
    }
}
