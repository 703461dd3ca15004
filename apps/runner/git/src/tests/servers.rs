//! Repositories on servers: old ones, private ones, and those behind a proxy.

use super::*;
use crate::Logins;
use std::ffi::OsString;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::process::{Child, Stdio};

/// The git server of `server.py`.
struct Server {
    process: Child,
    url: String,
}

impl Server {
    /// Serves the repositories of a bed, which then trusts it.
    fn start(bed: &mut Bed) -> Server {
        let certificate = bed.path("certificate.pem");
        let made = std::process::Command::new("openssl")
            .args([
                "req",
                "-x509",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:prime256v1",
                "-nodes",
            ])
            .args([
                "-days",
                "2",
                "-subj",
                "/CN=test",
                "-addext",
                "subjectAltName=IP:127.0.0.1",
            ])
            .arg("-keyout")
            .arg(&certificate)
            .arg("-out")
            .arg(bed.path("authority.pem"))
            .output()
            .unwrap();
        assert!(made.status.success(), "{made:?}");
        let authority = std::fs::read(bed.path("authority.pem")).unwrap();
        let mut both = std::fs::OpenOptions::new()
            .append(true)
            .open(&certificate)
            .unwrap();
        both.write_all(&authority).unwrap();
        let mut process = std::process::Command::new("python3")
            .args(["-c", include_str!("server.py")])
            .arg(bed.scratch.path())
            .arg(&certificate)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut port = String::new();
        BufReader::new(process.stdout.take().unwrap())
            .read_line(&mut port)
            .unwrap();
        let url = format!("https://127.0.0.1:{}", port.trim());
        Server { process, url }
    }

    fn trust(bed: &mut Bed) {
        let authority: OsString = bed.path("authority.pem").into();
        bed.git.cli.environment.insert("GIT_SSL_CAINFO", authority);
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[tokio::test]
async fn older_commits_of_a_server_that_hands_out_refs_only() {
    let mut bed = Bed::new();
    let repository = bed.repository("app.git");
    let commits = ["1", "2", "3"].map(|text| repository.commit(&[("a", text)]));
    let server = Server::start(&mut bed);
    Server::trust(&mut bed);
    let url = format!("{}/old/app.git", server.url);
    assert_eq!(read(&bed.deploy(&url, "main").await.unwrap(), "a"), "3");
    for (commit, text) in commits.iter().zip(["1", "2", "3"]) {
        assert_eq!(
            read(&bed.source(&url, commit, commit.as_str()).await.unwrap(), "a"),
            text
        );
    }
}

#[tokio::test]
async fn an_apps_own_login_does_not_serve_other_apps() {
    let mut bed = Bed::new();
    let commit = bed.repository("app.git").commit(&[("a", "1")]);
    let server = Server::start(&mut bed);
    Server::trust(&mut bed);
    let login = |password| server.url.replace("https://", &format!("https://me:{password}@"));
    let secrets = [
        ("red".to_owned(), format!("\u{feff}{}\r\n", login("to%40ken"))),
        ("blue".to_owned(), login("guess")),
    ];
    let secrets = Arc::new(ssh::FixedSecrets(secrets.into()));
    bed.git.log_in_with(
        None,
        Ssh {
            secrets: Some(secrets),
            ..Ssh::default()
        },
    );
    let (git, url) = (Arc::new(bed.git), format!("{}/private/app.git", server.url));

    let red = git.logged_in(&url, Some("red"));
    assert_eq!(red.resolve(&url, "main").await.unwrap(), commit);
    red.fetch(&url, &commit, "main").await.unwrap();
    for secret in [None, Some("blue")] {
        let other = git.logged_in(&url, secret);
        assert!(other.fetch(&url, &commit, "main").await.is_err(), "{secret:?}");
    }
}

#[tokio::test]
async fn private_repositories_over_https() {
    let mut bed = Bed::new();
    let repository = bed.repository("app.git");
    let theme = bed.repository("theme.git");
    theme.commit(&[("style", "blue")]);
    repository.git(&[
        "-c",
        "protocol.file.allow=always",
        "submodule",
        "--quiet",
        "add",
        &theme.url(),
        "theme",
    ]);
    repository.git(&[
        "config",
        "--file",
        ".gitmodules",
        "submodule.theme.url",
        "../theme.git",
    ]);
    let (text, id) = pointer("a picture");
    repository.commit(&[(".gitattributes", "*.png filter=lfs\n"), ("logo.png", &text)]);
    std::fs::create_dir(bed.path("lfs")).unwrap();
    std::fs::write(bed.path("lfs").join(&id), "a picture").unwrap();
    let server = Server::start(&mut bed);
    let url = format!("{}/private/app.git", server.url);
    let refused = async |bed: &Bed, words: &str| {
        let error = bed.deploy(&url, "main").await.unwrap_err().to_string();
        assert!(error.contains(words) && !error.contains("ken"), "{error}");
    };
    refused(&bed, "set the environment variable GIT_SSL_CAINFO").await;
    Server::trust(&mut bed);
    refused(&bed, "https://USER:TOKEN@HOST").await;
    let file = bed.path("logins");
    let write = |password: &str| {
        let host = server.url.replace("https://", "");
        std::fs::write(&file, format!("https://me:{password}@{host}\n")).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).unwrap();
    };
    write("wrong-token");
    bed.git.cli.credentials.set(Some(Logins::File(file.clone())));
    refused(&bed, "Authentication failed").await;
    write("to%40ken");
    let tree = bed.deploy(&url, "main").await.unwrap();
    assert_eq!(
        (read(&tree, "theme/style"), read(&tree, "logo.png")),
        ("blue".into(), "a picture".into())
    );
    let kept = std::process::Command::new("grep")
        .args(["-r", "to.*ken"])
        .arg(bed.path("cache"))
        .output();
    assert_eq!(kept.unwrap().stdout, b"");
    assert_eq!(std::fs::metadata(&file).unwrap().mode() & 0o777, 0o600);
}

#[tokio::test]
async fn the_nodes_proxy_is_asked_and_its_password_kept() {
    let mut bed = Bed::new();
    let proxy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = proxy.local_addr().unwrap();
    let asked = std::thread::spawn(move || {
        let (mut stream, _) = proxy.accept().unwrap();
        let mut line = String::new();
        BufReader::new(stream.try_clone().unwrap())
            .read_line(&mut line)
            .unwrap();
        stream
            .write_all(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")
            .unwrap();
        line
    });
    let environment = &mut bed.git.cli.environment;
    environment.retain(|name, _| !name.to_lowercase().ends_with("proxy"));
    environment.insert("https_proxy", format!("http://me:hush@{address}").into());
    let error = bed
        .git
        .resolve("https://git.test/a", "main")
        .await
        .unwrap_err()
        .to_string();
    assert_eq!(asked.join().unwrap(), "CONNECT git.test:443 HTTP/1.1\r\n");
    assert!(error.contains("403") && !error.contains("hush"), "{error}");
}
