//! Third-party name servers and tools, for DNS tests.

use super::Process;
use super::secure::Secure;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A zone with everything that a proof can be about.
pub const ZONE: &str = "$TTL 1h
@ SOA ns1 admin 2026122101 1h 15m 1w 5m
  NS ns1
  MX 10 mail
ns1 A 127.0.0.1
mail A 10.0.0.2
brief 1 A 10.0.0.9
www A 10.0.0.7
 A 10.0.0.8
*.apps CNAME www
a.b.c TXT \"deep\"
sub NS ns.sub
ns.sub A 10.9.9.9
sec NS ns.sub
sec DS 12345 13 2 0123456789012345678901234567890123456789012345678901234567890123
old DNAME new
_sip._tcp SRV 1 2 5060 www
";

/// Runs a third-party program; returns whether it succeeded, and its output.
pub fn told(program: &str, arguments: &[&str]) -> (bool, String) {
    let output = Command::new(program).args(arguments).output();
    let output = output.unwrap_or_else(|error| panic!("{program}: {error}"));
    let text = [output.stdout, output.stderr].concat();
    (
        output.status.success(),
        String::from_utf8_lossy(&text).into_owned(),
    )
}

/// A server's answer, in short form.
pub fn dig(port: &str, arguments: &[&str]) -> String {
    let fixed = ["@127.0.0.1", "-p", port, "+short", "+tries=1", "+time=5"];
    told("dig", &[&fixed, arguments].concat()).1.trim().to_owned()
}

pub fn write(folder: &Path, name: &str, text: &str) -> PathBuf {
    let file = folder.join(name);
    fs::write(&file, text).expect("writable");
    file
}

pub fn path(file: &Path) -> &str {
    file.to_str().expect("UTF-8")
}

/// Has a cluster know the zone, and a key for it.
pub fn zone(cluster: &Secure) -> PathBuf {
    let folder = cluster.dir.path();
    let file = write(folder, "zone", ZONE);
    cluster.ok(&["dns", "zone", "import", "example.org", path(&file)], "");
    key(cluster, "example.org", &["--transfer", "--update"])
}

/// The file of a key that is for this in a zone.
pub fn key(cluster: &Secure, zone: &str, rights: &[&str]) -> PathBuf {
    let arguments = [&["dns", "key", "set", "tools", "--zone", zone], rights].concat();
    cluster.ok(&arguments, "");
    let text = cluster.ok(&["dns", "key", "export", "tools"], "");
    write(cluster.dir.path(), "tools.key", &text)
}

/// Knot with `example.org`, which it signs; it tells `node` of changes, and gives the zone to whoever has the key.
pub fn primary(folder: &Path, port: u16, node: &str, key: &str, is_signed: bool) -> Process {
    let secret = key
        .split("secret \"")
        .nth(1)
        .and_then(|rest| rest.split('"').next())
        .expect("a secret");
    let storage = folder.join("knot");
    fs::create_dir_all(&storage).expect("writable");
    write(&storage, "zone", &ZONE.replace("@ SOA", "example.org. SOA"));
    let signing = if is_signed { "    dnssec-signing: on\n" } else { "" };
    let conf = format!(
        "key:\n  - id: tools\n    algorithm: hmac-sha256\n    secret: {secret}\nremote:\n  - id: onward\n    address: \
         127.0.0.1@{node}\nacl:\n  - id: all\n    key: tools\n    action: [transfer, update]\nzone:\n  - domain: example.org\n    \
         storage: {}\n    file: zone\n    zonefile-load: whole\n    notify: onward\n    acl: all\n{signing}",
        path(&storage),
    );
    knot(&storage, port, &conf)
}

/// Knot with its data in a folder, and with these further sections of its configuration.
pub fn knot(storage: &Path, port: u16, sections: &str) -> Process {
    let conf = format!(
        "server:\n  rundir: {0}\n  listen: 127.0.0.1@{port}\ndatabase:\n  storage: {0}\n{sections}",
        path(storage),
    );
    let conf = write(storage, "conf", &conf);
    let said = fs::File::create(storage.join("said")).expect("writable");
    let mut knot = Command::new("knotd");
    knot.args(["-c", path(&conf)]);
    knot.stdout(said.try_clone().expect("open")).stderr(said);
    Process::of(knot.spawn().expect("knotd is installed"))
}
