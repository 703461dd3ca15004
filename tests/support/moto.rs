//! moto, a simulator of AWS.

use super::{free_ports, http_client};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// The Python that has moto and boto3.
pub fn python() -> String {
    let installed = Command::new("scripts/install-test-servers")
        .output()
        .expect("scripts/install-test-servers runs");
    assert!(
        installed.status.success(),
        "the servers of `scripts/install-deps integration` are missing: {}",
        String::from_utf8_lossy(&installed.stderr)
    );
    String::from_utf8(installed.stdout)
        .expect("UTF-8")
        .trim()
        .to_owned()
}

pub struct Moto {
    pub child: Child,
    pub log: PathBuf,
    pub endpoint: String,
    pub http: reqwest::blocking::Client,
}

impl Moto {
    pub fn spawn(dir: &Path, scheme: &str, arguments: &[&str]) -> Moto {
        let [address] = free_ports();
        let log = dir.join("moto.log");
        let file = std::fs::File::create(&log).expect("a log");
        let child = Command::new(python())
            .args([
                "-m",
                "moto.server",
                "-H",
                "127.0.0.1",
                "-p",
                &address.port().to_string(),
            ])
            .args(arguments)
            .env("MOTO_AMIS_PATH", "tests/cloud/images.json")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(file)
            .spawn()
            .expect("moto starts");
        Moto {
            child,
            log,
            endpoint: format!("{scheme}://{address}"),
            http: http_client(),
        }
    }

    /// Turns on signature checks, and returns the ID and the secret of a key that may perform these actions.
    pub fn check_credentials(&self, actions: &str) -> (String, String) {
        let asked = |action: &str, more: &str| {
            let request = self.http.post(&self.endpoint).header(
                "Authorization",
                "AWS4-HMAC-SHA256 Credential=x/20260101/us-east-1/iam/aws4_request, SignedHeaders=host, Signature=0",
            );
            let request = request
                .header("Content-Type", "application/x-www-form-urlencoded")
                .body(format!(
                    "Action={action}&UserName=onward&Version=2010-05-08{more}"
                ));
            let answer = request.send().expect("it answers");
            assert!(answer.status().is_success(), "{action}: {}", answer.status());
            answer.text().expect("text")
        };
        asked("CreateUser", "");
        let key = asked("CreateAccessKey", "");
        let field = |name: &str| {
            let rest = key.split_once(&format!("<{name}>")).expect("the field").1;
            rest.split_once('<').expect("its end").0.to_owned()
        };
        let policy = serde_json::json!({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": actions, "Resource": "*"}]});
        asked(
            "PutUserPolicy",
            &format!("&PolicyName=all&PolicyDocument={policy}"),
        );
        let check = self.http.post(format!("{}/moto-api/reset-auth", self.endpoint));
        let check = check.header("Content-Type", "text/plain").body("0");
        assert!(check.send().expect("it answers").status().is_success());
        (field("AccessKeyId"), field("SecretAccessKey"))
    }
}

impl Drop for Moto {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
