//! Machines are switched by their management controllers: emulated ones, of which one speaks Redfish over TLS and one IPMI.

use crate::support::command::{run, said, words};
use crate::support::{Cluster, ONWARD, Process, eventually, ipmi};
use onward_access::Keys;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The controllers' address: each has its own, since a controller's port cannot be chosen.
const ADDRESS: &str = "127.9.0.1";
const IPMI: &str = "127.9.0.3";
/// The script through which the second controller operates its machine.
const CHASSIS: &str = "#!/bin/sh
cd \"$(dirname \"$0\")\"
how=$1; shift
while [ $# -gt 0 ]; do
    case $how in
        get) echo \"$1:$(cat \"$1\" 2>/dev/null || echo 0)\"; shift;;
        set) [ \"$1\" != shutdown ] || echo 0 >power; echo \"$2\" >\"$1\"; shift 2;;
    esac
done
";

/// Makes `cert.pem` and `key.pem`, signed by nobody as those of controllers are, and returns their paths.
pub fn certificate(folder: &Path) -> [PathBuf; 2] {
    let files = ["cert.pem", "key.pem"].map(|name| folder.join(name));
    let made = Command::new("openssl")
        .args(words(
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=bmc",
        ))
        .args([Path::new("-out"), &files[0], Path::new("-keyout"), &files[1]])
        .stderr(Stdio::null())
        .status();
    assert!(made.expect("openssl is installed").success());
    files
}

/// A controller of one machine, which lets `me` in with `to@ken`.
fn controller(folder: &Path, address: &str) -> Process {
    let file = |name: &str| folder.join(name).display().to_string();
    certificate(folder);
    let logins = "me:$2b$05$7GQlnJLMqPYGatXW0conCuzWRJXmfpW8ICVCssPkX.9uLaFeTYuSS\n";
    fs::write(file("logins"), logins).expect("writable");
    let settings = format!(
        "SUSHY_EMULATOR_LISTEN_IP = '{address}'\nSUSHY_EMULATOR_LISTEN_PORT = 443\nSUSHY_EMULATOR_SSL_CERT = \
         '{}'\nSUSHY_EMULATOR_SSL_KEY = '{}'\nSUSHY_EMULATOR_AUTH_FILE = '{}'\nSUSHY_EMULATOR_STATE_DIR = \
         '{}'\nSUSHY_EMULATOR_FAKE_DRIVER = True\n",
        file("cert.pem"),
        file("key.pem"),
        file("logins"),
        folder.display()
    );
    fs::write(file("settings.py"), settings).expect("writable");
    let python = Command::new("scripts/install-test-servers").output();
    let python = String::from_utf8(python.expect("it runs").stdout).expect("a path");
    let emulator = "import sys; from sushy_tools.emulator.main import main; sys.exit(main())";
    let child = Command::new(python.trim())
        .args(["-c", emulator, "--config", &file("settings.py")])
        .stdout(Stdio::null())
        .stderr(fs::File::create(file("said")).expect("writable"))
        .spawn();
    let process = Process::of(child.expect("it starts"));
    eventually("the controller answers", || {
        std::net::TcpStream::connect((address, 443)).is_ok()
    });
    process
}

/// A server that keeps secrets.
pub fn server(folder: &Path) -> Cluster {
    servers(1, folder)
}

pub fn servers(count: usize, folder: &Path) -> Cluster {
    let cluster = Cluster::start(count);
    let keys = Keys::create(folder).expect("is new");
    for node in &cluster.nodes {
        keys.save(&node.dir.join("data")).expect("has none");
    }
    let cluster = cluster.restart_with(str::to_owned);
    cluster.ok(&["secret", "rotate-key"]);
    cluster
}

pub fn put_accounts(cluster: &Cluster, text: &str) {
    let mut put = Command::new(ONWARD);
    put.args(["secret", "put", "bmc", "--server", &cluster.servers()]);
    said(&run(&mut put, text));
}

#[test]
fn a_controller_tells_of_its_machine_and_is_missed() {
    const ADDRESS: &str = "127.9.1.1";
    let folder = tempfile::tempdir().expect("a temporary directory");
    let cluster = server(folder.path());
    cluster.ok(&["settings", "set", "bmc.silent_after_s=4"]);
    put_accounts(&cluster, "me:to@ken\n");
    let machine = ["machine", "register", "S1", "--rack", "1", "--role", "worker"];
    cluster.ok(&[&machine[..], &["--bmc-kind", "redfish", "--bmc-address", ADDRESS]].concat());
    let silent = cluster.cli(&["machine", "hardware", "S1"]);
    assert!(
        String::from_utf8_lossy(&silent.stderr).contains("refused"),
        "{silent:?}"
    );
    let running = controller(folder.path(), ADDRESS);
    let told = |words: &[&str]| -> Value {
        serde_json::from_str(&cluster.ok(&[words, &["-o", "json"]].concat())).expect("JSON")
    };
    let hardware = told(&["machine", "hardware", "S1"]);
    assert_eq!(hardware["on"], false, "{hardware}");
    let facts = hardware["identity"].as_array().expect("a list");
    assert!(facts.iter().any(|fact| fact["name"] == "UUID"), "{hardware}");
    let sensors = hardware["sensors"].as_array().expect("a list");
    let is_read = |sensor: &Value| sensor["name"] == "CPU Temp" && sensor["reading"] == "41 C";
    assert!(sensors.iter().any(is_read), "{hardware}");

    cluster.ok(&["machine", "state", "S1", "healthy"]);
    let state = || told(&["machine", "get", "S1"])["state"].clone();
    running.kill();
    eventually("it is missed", || state() == "unreachable");
    let reason = told(&["machine", "get", "S1"])["status"]["reason"].to_string();
    assert!(
        reason.contains("its management controller has not answered for 4 s"),
        "{reason}"
    );
    let _running = controller(folder.path(), ADDRESS);
    eventually("it is back", || state() == "healthy");

    // A retired machine is switched off, once.
    cluster.ok(&["machine", "power", "on", "S1"]);
    cluster.ok(&["machine", "retire", "S1", "--yes"]);
    eventually("it is off", || {
        let power = &told(&["machine", "power", "status", "S1"])[0]["power"];
        let why = power["reason"].as_str().unwrap_or_default();
        power["state"] == "done" && power["on"] == false && why.contains("its disks are not wiped")
    });
}

#[test]
fn a_machine_is_switched_on_and_off() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let cluster = server(folder.path());
    let put = |text: &str| put_accounts(&cluster, text);
    for (serial, kind, address) in [
        ("S1", "redfish", ADDRESS),
        ("S2", "redfish", "127.9.0.2"),
        ("S3", "IPMI-2.0", IPMI),
    ] {
        let bmc = ["--bmc-kind", kind, "--bmc-address", address];
        let machine = ["machine", "register", serial, "--rack", "1", "--role", "worker"];
        cluster.ok(&[&machine[..], &bmc].concat());
    }
    let power = |words: &[&str]| -> Value {
        let words = [&["machine", "power"][..], words, &["-o", "json"]].concat();
        let answer = cluster.cli(&words);
        serde_json::from_slice(&answer.stdout).unwrap_or_else(|_| panic!("{answer:?}"))
    };
    let _controller = controller(folder.path(), ADDRESS);

    // A wrong password fails at once: retrying would not help.
    put("me:wrong\n");
    let refused = &power(&["on", "S1"])[0]["power"];
    assert_eq!(refused["state"], "failed");
    assert!(
        refused["failure"].as_str().expect("why").contains("401"),
        "{refused}"
    );
    put(&format!("somebody:else\n{ADDRESS} me:to@ken\n"));
    let on = &power(&["on", "S1", "--boot", "http"])[0]["power"];
    assert_eq!((&on["state"], &on["on"]), (&"done".into(), &true.into()), "{on}");
    let _ipmi = ipmi::start(folder.path(), IPMI, CHASSIS, None);
    put("me:to@ken\n");
    let on = &power(&["on", "S3", "--boot", "pxe"])[0]["power"];
    assert_eq!((&on["state"], &on["on"]), (&"done".into(), &true.into()), "{on}");
    assert_eq!(
        fs::read_to_string(folder.path().join("boot")).expect("it was set"),
        "pxe\n"
    );
    let hardware = cluster.ok(&["machine", "hardware", "S3"]);
    assert!(
        hardware.contains("firmware of BMC") && hardware.contains("on"),
        "{hardware}"
    );
    for (serial, action, is_on) in [
        ("S1", "cycle", true),
        ("S1", "shutdown", false),
        ("S1", "off", false),
        ("S3", "shutdown", false),
    ] {
        let done = &power(&[action, serial])[0]["power"];
        let found = (&done["state"], &done["on"]);
        assert_eq!(
            found,
            (&"done".into(), &is_on.into()),
            "{action} {serial}: {done}"
        );
    }
    // A controller that does not answer is retried until another action is requested.
    let silent = cluster.cli(&["machine", "power", "on", "S2", "--wait", "3s"]);
    assert_eq!(silent.status.code(), Some(4), "{silent:?}");
    let silent = &power(&["status", "S2"])[0]["power"];
    assert_eq!(silent["state"], "pending");
    assert!(
        silent["failure"].as_str().expect("why").contains("refused"),
        "{silent}"
    );

    // Many machines, one at a time: the round pauses after a failure, and then resumes with the next.
    cluster.ok(&["settings", "set", "bmc.retry_s=2"]);
    let start = [
        "machine", "reboot", "start", "S1", "S2", "S3", "--yes", "-o", "json",
    ];
    let paused: Value = serde_json::from_slice(&cluster.cli(&start).stdout).expect("JSON");
    assert_eq!(
        (&paused["state"], &paused["done"]),
        (&"paused".into(), &1.into()),
        "{paused}"
    );
    assert!(
        paused["failures"]["S2"]
            .as_str()
            .expect("why")
            .contains("refused"),
        "{paused}"
    );
    cluster.ok(&["machine", "reboot", "resume", "1"]);
    let round = || -> Value {
        let round = cluster.ok(&["machine", "reboot", "get", "1", "-o", "json"]);
        serde_json::from_str(&round).expect("JSON")
    };
    eventually("the round is done", || round()["state"] == "done");
    assert_eq!((&round()["done"], &round()["failed"]), (&2.into(), &1.into()));
}

/// A controller forgets the boot device after a minute, and a place may take longer to come free.
#[test]
fn the_boot_device_is_set_when_the_machine_has_its_turn() {
    let [keys, slow, next] = [(); 3].map(|()| tempfile::tempdir().expect("a temporary directory"));
    let cluster = server(keys.path());
    put_accounts(&cluster, "me:to@ken\n");
    cluster.ok(&["settings", "set", "bmc.at_once=1"]);
    let lingering = CHASSIS.replace("echo 0 >power", ":");
    let _controllers = [("127.9.2.1", &slow, &*lingering), ("127.9.2.2", &next, CHASSIS)].map(
        |(address, folder, chassis)| {
            let register = format!(
                "machine register {address} --rack 1 --role worker --bmc-kind ipmi --bmc-address {address}"
            );
            cluster.ok(&words(&register));
            ipmi::start(folder.path(), address, chassis, None)
        },
    );
    fs::write(slow.path().join("power"), "1\n").expect("writable");
    cluster.cli(&words("machine power shutdown 127.9.2.1 --yes --wait 1s"));
    eventually("one shuts down", || slow.path().join("shutdown").exists());
    let waiting = cluster.cli(&words("machine power on 127.9.2.2 --boot pxe --yes --wait 2s"));
    let boot = next.path().join("boot");
    assert!(waiting.status.code() == Some(4) && !boot.exists(), "{waiting:?}");
    fs::write(slow.path().join("power"), "0\n").expect("writable");
    eventually("the next one starts", || next.path().join("power").exists());
    assert_eq!(fs::read_to_string(boot).expect("it was set"), "pxe\n");
}
