//! Encrypted connections, as `curl` and `openssl` see them.

use crate::support::alone::{self, text};
use crate::support::{Process, eventually, signal};
use nix::sys::signal::Signal;
use onward_access::Keys;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// Asks for a URL; `None` if curl cannot or may not connect.
fn curl(arguments: &[&str]) -> Option<String> {
    let output = Command::new("curl")
        .args(["--silent", "--max-time", "15"])
        .args(arguments)
        .output()
        .expect("curl runs");
    let answer = String::from_utf8(output.stdout).expect("UTF-8");
    output.status.success().then_some(answer)
}

/// Connects with `openssl s_client`, which sends nothing; returns whether it succeeded, and its output.
fn openssl(arguments: &[&str]) -> (bool, String) {
    let output = Command::new("openssl")
        .args(["s_client", "-connect"])
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .expect("openssl runs");
    let said = [output.stdout, output.stderr].concat();
    (
        output.status.success(),
        String::from_utf8_lossy(&said).into_owned(),
    )
}

/// A data directory with keys, and files that a client needs.
struct Site {
    folder: tempfile::TempDir,
    data_dir: PathBuf,
}

impl Site {
    fn new() -> Site {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let data_dir = folder.path().join("data");
        let keys = Keys::create(&data_dir).expect("the directory is new");
        keys.vault().first_key().0.save(&data_dir).expect("writes");
        Site { folder, data_dir }
    }

    fn file(&self, name: &str, content: &str) -> PathBuf {
        let path = self.folder.path().join(name);
        fs::write(&path, content).expect("writes");
        path
    }

    /// The certificate that a client of this cluster trusts.
    fn authority(&self) -> PathBuf {
        let keys = Keys::load(&self.data_dir).expect("reads").expect("has keys");
        self.file("ca.pem", keys.api_authority_pem())
    }

    fn log(&self) -> PathBuf {
        self.folder.path().join("onward.log")
    }

    fn socket(&self) -> PathBuf {
        self.data_dir.join("onward.sock")
    }

    /// Asks on the Unix socket.
    fn ask_locally(&self, path: &str) -> Option<String> {
        let url = format!("http://localhost{path}");
        curl(&["--fail", "--unix-socket", text(&self.socket()), &url])
    }
}

fn end(mut node: Process) {
    signal(node.id(), Signal::SIGTERM);
    assert!(node.ended().success());
}

#[test]
fn whoever_trusts_the_cluster_speaks_https_with_it() {
    let (site, other) = (Site::new(), Site::new());
    let (node, [http, ..]) = alone::serve(&site.data_dir, &site.log(), &[]);
    let (ours, theirs) = (site.authority(), other.authority());
    let address = http.strip_prefix("http://").expect("a URL");
    let url = format!("https://{address}/readyz");
    for version in ["--http1.1", "--http2"] {
        assert!(curl(&["--fail", version, "--cacert", text(&ours), &url]).is_some());
    }
    assert_eq!(curl(&["--cacert", text(&theirs), &url]), None);
    for version in ["-tls1_2", "-tls1_3"] {
        let arguments = [
            address,
            version,
            "-verify_return_error",
            "-verify_ip",
            "127.0.0.1",
            "-CAfile",
        ];
        let (is_accepted, said) = openssl(&[&arguments[..], &[text(&ours)]].concat());
        assert!(is_accepted, "{said}");
        let (is_accepted, said) = openssl(&[&arguments[..], &[text(&theirs)]].concat());
        assert!(!is_accepted, "{said}");
    }

    let mode = fs::metadata(site.socket())
        .expect("the socket is there")
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600);
    assert!(site.ask_locally("/readyz").is_some());
    end(node);
    assert!(!site.socket().exists());
}

/// A member's answer to a hello without TLS.
fn answer_without_tls(address: &str) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).expect("connects");
    let hello = [b"ONWD\x01\x00\x05".as_slice(), &[0; 32]].concat();
    stream.write_all(&hello).expect("writes");
    let mut answer = Vec::new();
    // The connection may be reset, since the other end reads no more than it has to.
    let _ = stream.read_to_end(&mut answer);
    answer
}

#[test]
fn where_access_is_required_nothing_is_said_without_tls() {
    let (site, other) = (Site::new(), Site::new());
    Keys::require(&site.data_dir).expect("writes");
    let (node, [http, peer, _]) = alone::spawn(&site.data_dir, &site.log(), &[]);
    eventually("the node is ready", || site.ask_locally("/readyz").is_some());
    let refused = curl(&[&format!("http://{http}/v1/kv")]).expect("answers");
    assert!(refused.contains("https_required"), "{refused}");
    let machine = curl(&[&format!("http://{http}/boot/v1/ipxe")]).expect("answers");
    assert!(
        !machine.contains("https_required"),
        "machines boot without TLS: {machine}"
    );

    let (url, ours) = (format!("https://{http}/v1/kv"), site.authority());
    let ask_as = |certificate: &Path| {
        let arguments = ["--cacert", text(&ours), "--cert", text(certificate), &url];
        curl(&arguments).expect("answers, so that the client learns what is wrong")
    };
    let issued = alone::onward(&["certificate", "nobody", "--data-dir", text(&site.data_dir)]);
    let issued = site.file("nobody.pem", &String::from_utf8(issued.stdout).expect("UTF-8"));
    let refused = ask_as(&issued);
    assert!(refused.contains("token_unknown"), "{refused}");

    assert_eq!(answer_without_tls(&peer), b"");
    let (_, said) = openssl(&[&peer, "-ign_eof"]);
    assert!(said.contains("alert"), "a stranger without a certificate: {said}");
    let stranger = Keys::load(&other.data_dir).expect("reads").expect("has keys");
    let stranger = stranger.client_certificate("member.onward", Duration::from_secs(3600));
    let stranger = site.file("stranger.pem", &stranger.expect("is issued"));
    let (_, said) = openssl(&[
        &peer,
        "-ign_eof",
        "-cert",
        text(&stranger),
        "-key",
        text(&stranger),
    ]);
    assert!(
        said.contains("alert"),
        "a stranger with another authority: {said}"
    );
    let refused = ask_as(&stranger);
    assert!(refused.contains("certificate_foreign"), "{refused}");
    end(node);
}

/// Makes a certificate for `name` that signs itself, and its key.
fn self_signed(name: &str, certificate: &Path, key: &Path) {
    let made = Command::new("openssl")
        .args([
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
        ])
        .args([
            "-subj",
            "/CN=onward",
            "-addext",
            &format!("subjectAltName={name}"),
        ])
        .args(["-out", text(certificate), "-keyout", text(key)])
        .output()
        .expect("openssl runs");
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
}

#[test]
fn a_certificate_for_one_name_leaves_the_others_to_that_of_the_cluster() {
    let site = Site::new();
    let [certificate, key] = ["tls.crt", "tls.key"].map(|name| site.file(name, ""));
    self_signed("DNS:onward.example.org", &certificate, &key);
    let http = format!("[http]\ncertificate = {certificate:?}\nkey = {key:?}\n");
    let config = site.file("onward.toml", &http);
    let (node, [http, ..]) = alone::serve(&site.data_dir, &site.log(), &["--config", text(&config)]);
    let address = http.trim_start_matches("http://");
    let port = address.rsplit(':').next().expect("a port");
    let named = format!("https://onward.example.org:{port}/readyz");
    let there = format!("onward.example.org:{port}:127.0.0.1");
    let ask = |trusted: &Path, url: &str| curl(&["--cacert", text(trusted), "--resolve", &there, url]);
    let by_address = format!("https://{address}/readyz");
    assert!(ask(&certificate, &named).is_some());
    assert!(ask(&site.authority(), &by_address).is_some());
    assert!(ask(&certificate, &by_address).is_none());
    end(node);
}

#[test]
fn a_certificate_that_is_replaced_is_used() {
    let site = Site::new();
    let [certificate, key, trusted] = ["tls.crt", "tls.key", "trusted.crt"].map(|name| site.file(name, ""));
    self_signed("IP:127.0.0.1", &certificate, &key);
    fs::copy(&certificate, &trusted).expect("copies");
    let http = format!("[http]\ncertificate = {certificate:?}\nkey = {key:?}\n");
    let config = site.file("onward.toml", &http);
    let (node, [http, ..]) = alone::serve(&site.data_dir, &site.log(), &["--config", text(&config)]);
    let url = http.replacen("http", "https", 1) + "/readyz";
    assert!(curl(&["--cacert", text(&trusted), &url]).is_some());
    self_signed("IP:127.0.0.1", &certificate, &key);
    fs::copy(&certificate, &trusted).expect("copies");
    eventually("the new certificate is used", || {
        curl(&["--cacert", text(&trusted), &url]).is_some()
    });
    end(node);
}
