//! A disk is lost, a machine replaces another, a disk is stolen: each takes the operator one command.

use crate::support::command::{run, said};
use crate::support::machine::{Machine, onward, refused};
use crate::support::{Process, eventually, http_builder};
use reqwest::{Certificate, Identity};
use serde_json::Value;
use std::fs;
use std::sync::mpsc::{self, TryRecvError};
use std::thread;

/// The cluster status as a machine reports it.
fn status(machine: &Machine) -> Value {
    let status = machine.cli(&["cluster", "status", "-o", "json"]);
    serde_json::from_slice(&status.stdout).unwrap_or_default()
}

/// Waits until these alone are members, and all of them vote.
pub fn until_members_are(machine: &Machine, ids: &[u64]) {
    eventually("the members are the ones that are wanted", || {
        let status = status(machine);
        let members = status["members"].as_array().map_or(&[][..], Vec::as_slice);
        let voters = members.iter().filter(|member| member["voter"] == true);
        members.len() == ids.len()
            && voters
                .filter_map(|member| member["id"].as_u64())
                .eq(ids.iter().copied())
    });
}

/// A line as it is printed to be pasted: the secret, and the command that reads it.
fn pasted(line: &str) -> (String, Vec<String>) {
    let line = line
        .lines()
        .find(|line| line.contains("onward join"))
        .expect("a line to paste");
    let (secret, command) = line
        .split_once(" | sudo onward ")
        .expect("echo SECRET | sudo onward ...");
    let secret = secret.trim().strip_prefix("echo ").expect("a secret");
    (
        secret.to_owned(),
        command.split_whitespace().map(str::to_owned).collect(),
    )
}

/// Runs such a line on a machine, and goes on as the server that it makes.
pub fn paste(machine: &Machine, line: &str) -> Process {
    let (secret, command) = pasted(line);
    let known = ["--serve", "--address", &machine.address];
    let command: Vec<&str> = command
        .iter()
        .map(String::as_str)
        .filter(|word| !known.contains(word))
        .collect();
    machine.serve(&command, &secret)
}

/// Starts a server as its unit does.
fn start(machine: &Machine) -> std::process::Output {
    onward(&["serve", "--config", &machine.path("onward.toml")])
        .output()
        .expect("it ends")
}

/// Forms a cluster of three; with a token of its administrator, who is called `ann`.
fn form(machines: &[Machine]) -> (Vec<Option<Process>>, String) {
    let first = &machines[0];
    let mut servers = vec![Some(first.serve(&["init", "--cluster", "north"], ""))];
    eventually("the first server is ready", || {
        first.cli(&["cluster", "status"]).status.success()
    });
    let token = said(&first.cli(&["token", "create", "ann", "--role", "admin"]));
    for (machine, ids) in machines[1..3].iter().zip([&[1, 2][..], &[1, 2, 3]]) {
        let line = said(&first.cli(&["cluster", "invite"]));
        servers.push(Some(paste(machine, &line)));
        until_members_are(first, ids);
    }
    (servers, token.trim().to_owned())
}

/// A client like a program that was given these PEM files long ago.
fn client(authority: &str, own: Option<&str>) -> reqwest::blocking::Client {
    let authority = Certificate::from_pem(authority.as_bytes()).expect("a certificate");
    let client = http_builder().tls_certs_only([authority]);
    let client = match own {
        Some(own) => client.identity(Identity::from_pem(own.as_bytes()).expect("a certificate and its key")),
        None => client,
    };
    client.build().expect("a client")
}

#[test]
fn lost_and_stolen_disks_cost_one_line_each_and_found_no_cluster() {
    let dir = tempfile::tempdir().expect("a directory");
    let machines = [1, 2, 3, 4].map(|number| Machine::new(dir.path(), number));
    let [first, second, third, fourth] = &machines;
    let (mut servers, token) = form(&machines);

    // The disk of the second is not mounted, or is a new one.
    servers[1].take().expect("it runs").kill();
    let data = second.dir.join("data");
    fs::remove_dir_all(&data).expect("ours");
    refused(&start(second), "is for a secured cluster");
    assert!(!data.exists(), "nothing is written below the place of a disk");

    refused(
        &first.cli(&["cluster", "invite", "--replaces", "7"]),
        "current members: 1, 2, 3",
    );
    let line = said(&first.cli(&["cluster", "invite", "--replaces", "2"]));
    // A failed attempt does not use up the invitation.
    let file = second.path("onward.toml");
    let settings = fs::read_to_string(&file).expect("readable");
    fs::write(&file, settings.replace("\"north\"", "\"south\"")).expect("writable");
    let (secret, command) = pasted(&line);
    let command: Vec<&str> = command.iter().map(String::as_str).collect();
    refused(&run(&mut second.make(&command), &secret), "`south`");
    fs::write(&file, &settings).expect("writable");
    servers.push(Some(paste(second, &line)));
    until_members_are(first, &[1, 3, 4]);
    assert_eq!(fs::read_to_string(&file).expect("readable"), settings);

    // The third is stolen. Another machine has its configuration, and takes its place.
    let authority = fs::read_to_string(third.path("data/keys/api.pem")).expect("readable");
    let url = format!("https://{}:7400/v1/kv/a", first.address);
    let forged = said(&run(
        &mut onward(&["certificate", "ann", "--data-dir", &third.path("data")]),
        "",
    ));
    let thief = client(&authority, Some(&forged));
    let get =
        |client: &reqwest::blocking::Client| client.get(&url).send().map(|answer| answer.status().as_u16());
    assert_eq!(get(&thief).ok(), Some(404));
    servers[2].take().expect("it runs").kill();
    let settings = fs::read_to_string(third.path("onward.toml")).expect("readable");
    let copied = settings
        .replace(
            third.dir.to_str().expect("UTF-8"),
            fourth.dir.to_str().expect("UTF-8"),
        )
        .replace(&third.address, "192.0.2.3");
    fs::write(fourth.path("onward.toml"), copied).expect("writable");
    let program = client(&authority, None);
    thread::scope(|scope| {
        // A failed assertion drops the sender too, so the scope does not wait for the writer forever.
        let (running, stop) = mpsc::channel::<()>();
        let (url, token) = (&url, &token);
        let writes = scope.spawn(move || {
            let mut written = 0;
            while stop.try_recv() == Err(TryRecvError::Empty) {
                let put = program.put(url).bearer_auth(token).body(written.to_string());
                let answer = put.send().expect("the cluster serves");
                assert!(
                    answer.status().is_success(),
                    "{}",
                    answer.text().unwrap_or_default()
                );
                written += 1;
            }
            written
        });
        let address = format!("{}:7401", fourth.address);
        let replaced = first.cli(&["cluster", "replace", "3", &address, "--stolen", "--no-wait"]);
        let line = said(&replaced);
        let told = String::from_utf8_lossy(&replaced.stderr);
        assert!(told.contains("no longer grant access"), "{told}");
        servers.push(Some(paste(fourth, &line)));
        until_members_are(first, &[1, 4, 5]);
        drop(running);
        assert!(writes.join().expect("all writes are acknowledged") > 0);
    });
    // The connection that it had is closed, which it may learn by an error.
    let asked = get(&thief).or_else(|_| get(&thief));
    assert_eq!(asked.ok(), Some(401));
    // OpenSSL builds a chain differently than rustls does. It accepts the server with the old CA and with the new one.
    for machine in [third, first] {
        let keys = onward_access::Keys::load(&machine.dir.join("data")).expect("readable");
        let ca_file = machine.path("ca.pem");
        fs::write(&ca_file, keys.expect("keys").api_authority_pem()).expect("writable");
        let mut curl = std::process::Command::new("curl");
        said(&run(
            curl.args(["-sS", "--noproxy", "*", "--cacert", &ca_file, &url]),
            "",
        ));
    }
    let keys =
        |machine: &Machine| fs::read_to_string(machine.path("data/keys/members.pem")).expect("readable");
    assert_eq!(keys(first), keys(fourth));
    assert_ne!(keys(first), keys(third));
}

#[test]
fn the_only_server_is_replaced_after_the_new_one_has_its_files() {
    let dir = tempfile::tempdir().expect("a directory");
    let [old, new] = [1, 2].map(|number| Machine::new(dir.path(), number));
    let mut first = old.serve(&["init", "--cluster", "north"], "");
    eventually("the first server is ready", || {
        old.cli(&["cluster", "status"]).status.success()
    });
    said(&old.cli(&["kv", "put", "mark", "before"]));
    fs::write(old.path("notes"), "the only copy").expect("writable");
    said(&old.cli(&["file", "put", "notes", &old.path("notes")]));

    // While the content cannot be fetched, the old server must stay.
    let (files, aside) = (old.dir.join("data/files"), old.dir.join("aside"));
    fs::rename(&files, &aside).expect("ours");
    let _second = paste(&new, &said(&old.cli(&["cluster", "invite", "--replaces", "1"])));
    eventually("the new server cannot fetch the file", || {
        new.log().contains("not found on any reachable member")
    });
    assert_eq!(status(&old)["members"][1]["voter"], false);
    fs::rename(&aside, &files).expect("ours");

    assert!(first.ended().success(), "{}", old.log());
    until_members_are(&new, &[2]);
    eventually("the join is complete", || !new.dir.join("data/joining").exists());
    assert_eq!(said(&new.cli(&["kv", "get", "mark"])).trim(), "before");
    said(&new.cli(&["kv", "put", "mark", "after"]));
    said(&new.cli(&["file", "get", "notes", &new.path("notes")]));
    assert_eq!(
        fs::read_to_string(new.path("notes")).expect("a file"),
        "the only copy"
    );
}

#[test]
fn a_replacement_takes_app_data_along() {
    use crate::running::{RUN, Source, ask, ask_through, declare, home};
    let cluster = crate::support::Cluster::start_with_keys(1);
    declare(&cluster, "web", &[RUN]);
    Source::new().deploy(&cluster, "web");
    ask(&cluster, "web/keep/monday");
    home(&cluster, "web");

    let new = crate::standby::observer(&cluster, 2);
    let _process = cluster.spawn(&new, &["--join", &cluster.nodes[0].peer, "--replaces", "1"]);
    eventually("the new server is the only one", || {
        let status = cluster.cli(&["cluster", "status", "-o", "json", "--server", &new.http]);
        let status: Value = serde_json::from_slice(&status.stdout).unwrap_or_default();
        status["members"][0]["id"] == 2 && status["members"][1].is_null()
    });
    eventually("it has the app's data", || {
        ask_through(&cluster, &new, "web/kept") == "monday"
    });
}

#[test]
fn one_of_several_servers_is_replaced_after_the_new_one_has_the_files() {
    let dir = tempfile::tempdir().expect("a directory");
    let [old, other, new] = [1, 2, 3].map(|number| Machine::new(dir.path(), number));
    let mut first = old.serve(&["init", "--cluster", "north"], "");
    eventually("the first server is ready", || {
        old.cli(&["cluster", "status"]).status.success()
    });
    fs::write(old.path("notes"), "the only copy").expect("writable");
    said(&old.cli(&["file", "put", "notes", &old.path("notes")]));
    let (files, aside) = (old.dir.join("data/files"), old.dir.join("aside"));
    fs::rename(&files, &aside).expect("ours");
    let _second = paste(&other, &said(&old.cli(&["cluster", "invite"])));
    until_members_are(&old, &[1, 2]);

    let _third = paste(&new, &said(&old.cli(&["cluster", "invite", "--replaces", "1"])));
    eventually("the new server waits for the file", || {
        new.log().contains("copies of the stored files")
    });
    assert_eq!(status(&old)["members"][2]["voter"], false);
    fs::rename(&aside, &files).expect("ours");

    assert!(first.ended().success(), "{}", old.log());
    until_members_are(&new, &[2, 3]);
    said(&new.cli(&["file", "get", "notes", &new.path("copy")]));
    assert_eq!(
        fs::read_to_string(new.path("copy")).expect("a file"),
        "the only copy"
    );
}
