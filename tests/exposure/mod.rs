//! The exposure of a server that requires access to unauthenticated clients. Each test asks a running server which
//! routes, roles, sockets or files it has, and fails for any without a row here.

mod disks;
mod files;
mod gate;
mod isolation;
mod life_cycle;
mod names;
mod network;
mod routes;
mod sockets;
mod systemd;
mod teams;

use crate::support::command::words;
use crate::support::http_builder;
use crate::support::secure::Secure;
use reqwest::blocking::Client;

/// A server with a machine `x`, a script that it boots, and the file `boot/x`.
fn site() -> Secure {
    let site = Secure::start(1);
    let script = site.dir.path().join("script");
    std::fs::write(&script, "#!ipxe\nshell\n").expect("writable");
    let script = script.to_str().expect("UTF-8");
    site.ok(
        &["machine", "register", "x", "--rack", "1", "--role", "worker"],
        "",
    );
    site.ok(
        &[
            "boot", "template", "set", "all", "--makes", "ipxe", "--file", script,
        ],
        "",
    );
    site.ok(&["file", "put", "boot/x", script], "");
    site.ok(&["file", "put", "private", script], "");
    site
}

/// The name of a team, and of its app, secret and file.
const OWNED: &str = "zebra";

/// [`site`] with the team [`OWNED`], and the token of a member of another team.
fn site_with_teams() -> (Secure, String) {
    let site = site();
    let source = site.dir.path().join("source");
    std::fs::create_dir(&source).expect("writable");
    std::fs::write(source.join("index.html"), OWNED).expect("writable");
    for line in [
        "team create other".to_owned(),
        "team create another".to_owned(),
        format!("team create {OWNED}"),
        format!("team assign {OWNED} app/{OWNED} secret/{OWNED} file/{OWNED}"),
        format!("secret put {OWNED} --team {OWNED}"),
        format!("app set {OWNED} --archive {OWNED} --static ."),
        format!("deploy {OWNED} --from {}", source.display()),
    ] {
        site.ok(&words(&line), "value");
    }
    // For a member of only one team, the name would mean an object of that team.
    let outsider = site.ok(
        &words("token create outsider --role team:other --role team:another"),
        "",
    );
    (site, outsider)
}

/// A client that trusts the server and has no credentials.
fn stranger(site: &Secure) -> Client {
    let authority = std::fs::read(site.text("/ca_file")).expect("readable");
    let authority = reqwest::Certificate::from_pem(&authority).expect("a certificate");
    http_builder()
        .tls_certs_only([authority])
        .build()
        .expect("a client")
}
