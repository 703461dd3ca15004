//! `onward cloud create` and `onward cloud destroy`.

use super::account::{Account, IMAGE, REGION, elements, pool_tag};
use super::proxy::Fault;
use crate::support::command::{run, said, words};
use crate::support::machine::{onward, refused};
use crate::support::{ONWARD, Process};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// moto's instances do not run, so this stands in for a machine that presents a host key without a valid proof.
const INTERCEPTED_SSH: &str = r#"#!/bin/sh
echo "server ssh-ed25519 AAAA" >"$(dirname "$2")/unverified_host"
echo "0123 -"
"#;

fn cloud(account: &Account, home: &Path, line: &str) -> Command {
    let mut command = onward(&words(&format!("cloud {line}")));
    let path = format!("{}:{}", home.display(), std::env::var("PATH").expect("set"));
    command
        .env_clear()
        .env("HOME", home)
        .env("PATH", path)
        .stderr(Stdio::null());
    command
        .env("AWS_ACCESS_KEY_ID", &account.key_id)
        .env("AWS_SECRET_ACCESS_KEY", &account.secret_key);
    command
        .env("AWS_REGION", REGION)
        .env("AWS_ENDPOINT_URL", &account.proxy.endpoint);
    command
}

/// The numbers of key pairs, security groups, addresses and running instances with the site's tag.
fn resources(account: &Account) -> [usize; 4] {
    let tagged = "&Filter.1.Name=tag%3Aonward-site&Filter.1.Value.1=lab";
    let running = "DescribeInstances&Filter.2.Name=instance-state-name&Filter.2.Value.1=running";
    [
        ("DescribeKeyPairs", "keyName"),
        ("DescribeSecurityGroups", "groupDescription"),
        ("DescribeAddresses", "publicIp"),
        (running, "instanceId"),
    ]
    .map(|(action, element)| elements(&account.call(&format!("{action}{tagged}")), element).len())
}

#[test]
fn interrupted_commands_continue_and_leave_nothing_behind() {
    let dir = tempfile::tempdir().expect("a directory");
    let home = dir.path();
    std::fs::write(home.join("ssh"), INTERCEPTED_SSH).expect("writable");
    std::fs::set_permissions(home.join("ssh"), PermissionsExt::from_mode(0o755)).expect("ours");
    let account = Account::start(home);
    let output = |line: &str| run(&mut cloud(&account, home, line), "");
    let kill_at = |action, line: &str| {
        account.proxy.inject(action, Fault::LoseResponse);
        let process = Process::of(cloud(&account, home, line).spawn().expect("it starts"));
        account.proxy.await_loss();
        refused(&output(line), "another `onward cloud` command");
        process.kill();
    };

    refused(&output("create lab --yes"), "requires --allow");
    refused(&output("create lab --allow 192.0.2.7"), "pass --yes");
    refused(
        &output("create lab --allow 192.0.2.7 --yes --image ami-00000003"),
        "is for arm64",
    );
    refused(&output("destroy lab --yes"), "not found");
    assert_eq!(resources(&account), [0; 4]);

    for action in [
        "ImportKeyPair",
        "CreateSecurityGroup",
        "AuthorizeSecurityGroupIngress",
        "RunInstances",
        "AllocateAddress",
        "AssociateAddress",
    ] {
        kill_at(action, "create lab --allow 192.0.2.7 --yes");
    }
    refused(
        &output("create lab --allow 198.51.100.9/24"),
        "may be intercepted",
    );
    assert_eq!((resources(&account), account.launched().len()), ([1; 4], 1));
    assert_eq!(elements(&account.call("DescribeInstances"), "imageId"), [IMAGE]);
    let group = account.call("DescribeSecurityGroups&GroupName.1=onward-lab");
    assert!(
        group.contains("198.51.100.0/24") && !group.contains("192.0.2.7"),
        "{group}"
    );
    refused(&output("create lab --disk 100"), "cannot change --disk");
    let elsewhere = run(
        &mut cloud(
            &account,
            &home.join("other"),
            "create lab --allow 192.0.2.7 --yes",
        ),
        "",
    );
    refused(&elsewhere, "does not have its keys");

    let in_group = format!("&SecurityGroupId.1={}", elements(&group, "groupId")[0]);
    let other = account.launch(&in_group);
    refused(&output("destroy lab --yes"), "Onward did not create it");
    account.call(&format!("TerminateInstances&InstanceId.1={other}"));
    account.launch(&format!("{in_group}{}", pool_tag("burst-1")));
    let bystander = account.launch(&pool_tag("burst-2"));
    for action in [
        "TerminateInstances",
        "ReleaseAddress",
        "DeleteSecurityGroup",
        "DeleteKeyPair",
    ] {
        kill_at(action, "destroy lab --yes");
    }
    said(&output("destroy lab --yes"));
    assert_eq!(
        (resources(&account), account.running()),
        ([0; 4], vec![bystander])
    );
    assert!(!home.join(".config/onward/cloud/lab").exists());
}

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn a_new_site_runs_an_app_on_a_machine_of_its_pool() {
    let dir = tempfile::tempdir().expect("a directory");
    let install = |line: &str| {
        said(&run(Command::new("sh").args(["-c", line]), ""))
            .trim()
            .to_owned()
    };
    let mut script = Command::new("unshare");
    script
        .args(words(
            "--net --mount --pid --fork --mount-proc --kill-child tests/cloud/site.sh",
        ))
        .env("TEST_ONWARD", ONWARD)
        .env("TEST_PYTHON", install("scripts/install-test-servers"))
        .env("TEST_SYSTEM", install("scripts/install-test-debian cloud"))
        .env("TEST_DIR", dir.path());
    assert!(said(&run(&mut script, "")).ends_with("ok: no instance is left\n"));
}
