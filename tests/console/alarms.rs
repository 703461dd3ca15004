//! From an alarm to its fix by clicks alone, and the pages around alarms.

use super::browser::ENTER;
use super::{console_of, post};
use crate::running::{Source, declare, json, told};
use crate::support::{Cluster, eventually, free_ports};
use serde_json::json;

#[test]
fn an_alarm_leads_to_its_fix() {
    let cluster = Cluster::start_with_keys(1);
    let browser = console_of(&cluster.nodes[0]);
    browser.press("New zone");
    browser.fill("Zone", "example.org");
    browser.fill("Name server", "ns.example.net");
    browser.press("Review");
    browser.confirm("Create");
    browser.shows("Zone example.org created");
    told(&cluster, "dns record set example.org www A 192.0.2.10");
    told(&cluster, "dns record set example.org zz A 192.0.2.9");
    let machine = |serial| json!({"serial": serial, "rack": 1, "role": "worker"});
    post(
        &cluster,
        "machines",
        &json!({"machines": (["S9", "S10", "S2"].map(machine))}),
    );
    for serial in ["S9", "S10"] {
        for state in ["healthy", "unhealthy"] {
            post(
                &cluster,
                &format!("machines/{serial}/state"),
                &json!({"state": state, "reason": "fan"}),
            );
        }
    }

    browser.press("Overview");
    browser.shows("2 warnings");
    browser.until(
        "the alarms have an age",
        "return document.querySelectorAll('.alarms time').length === 2",
    );
    browser.until("the tab counts them", "return document.title.startsWith('(2) ')");
    told(&cluster, "settings set alarms.delay_s=0 alarms.group_s=0");
    browser.press("Mark healthy: S9");
    browser.confirm("Set state");
    browser.shows("S9 is healthy");
    assert_eq!(browser.run("return location.hash", &[]), "#/machine/S9");

    browser.press("Alarms");
    browser.shows("1 warning");
    browser.press("Silence machine/S10");
    browser.confirm("Silence");
    browser.shows("1 silenced");
    assert_eq!(browser.barriers(), Vec::<String>::new());
    browser.press("End silence of machine/S10");
    browser.confirm("End silence");
    browser.press("machine S10 is unhealthy (fan)");
    browser.shows("No boot template matches");
    browser.run(
        "navigator.clipboard.writeText = async (text) => { window.copied = text }",
        &[],
    );
    browser.press("Copy S10");
    browser.until("the serial is copied", "return window.copied === 'S10'");

    // A channel that cannot deliver is an alarm too.
    let [closed] = free_ports();
    browser.press("Notifications");
    browser.press("Slack");
    browser.fill("Name", "chat");
    browser.fill("Webhook URL", &format!("http://{closed}/hunter2"));
    browser.confirm("Save");
    assert_eq!(
        json(&cluster, "channel list")["items"][0]["spec"]["secret"],
        "channel-chat"
    );
    browser.assert_clean();
    browser.press("Send a test: chat");
    browser.press("Send");
    browser.shows("the test of channel chat failed");
    assert!(!browser.text().contains("hunter2"));
    browser.confirm("Cancel");
    browser.errors();

    browser.press("Machines");
    let serials = "return [...document.querySelectorAll('td .name')].map((a) => a.innerText).join()";
    browser.until("trouble comes first", &format!("{serials} === 'S10,S2,S9'"));
    browser.press("Serial");
    browser.until("numbers sort as numbers", &format!("{serials} === 'S2,S9,S10'"));
    browser.press("Serial");
    browser.until("the order is reversed", &format!("{serials} === 'S10,S9,S2'"));

    let keys = (0..45).map(|n| json!({"kind": "kv", "key": format!("k{n:02}"), "value": "v".repeat(n)}));
    post(&cluster, "apply", &json!({"objects": Vec::from_iter(keys)}));
    browser.press("Keys");
    browser.until("keys come by name", &format!("{serials}.startsWith('k00,k01')"));
    browser.press("Size");
    browser.until(
        "sizes sort",
        "return document.querySelector('[aria-sort=ascending]') !== null",
    );
    browser.press("Size");
    browser.until(
        "all pages are sorted",
        &format!("{serials}.startsWith('k44,k43')"),
    );
    browser.go("zone/example.org?row_by=Data");
    browser.until(
        "records sort",
        "return /zz.+www/s.test(document.querySelector('table')?.innerText)",
    );

    // A filter that is left unfinished must not follow the user to the next page.
    browser.fill("Filter by name or data", "www");
    browser.go("apps");
    browser.shows("No apps yet");
    assert_eq!(browser.run("return location.hash", &[]), "#/apps");

    for (instance, address) in [("a", "10.0.0.1"), ("b", "10.0.0.2")] {
        told(
            &cluster,
            &format!("service register db {instance} --address {address} --port 5432"),
        );
    }
    browser.go("service/db");
    browser.shows("10.0.0.1:5432");
    browser.fill("Name, address, state or tag", &format!("0.0.2{ENTER}"));
    browser.until(
        "one instance matches",
        "return [...document.querySelectorAll('tbody bdi')].map((name) => name.innerText).join() === 'b'",
    );

    // In the filter, `/` would be typed instead of opening the search.
    browser.go("alarms");
    let url = format!("{}/v1/files/etc/app.json", cluster.nodes[0].http);
    let uploaded = cluster.http.put(url).body("{}").send().unwrap();
    assert!(uploaded.status().is_success());
    for (text, page) in [
        ("app.json", "file/etc/app.json"),
        ("192.0.2.10", "zone/example.org?q=www.example.org"),
        ("dhcp.lease", "settings?q=dhcp.lease_s"),
    ] {
        browser.keys(&format!("/{text}{ENTER}"));
        browser.until(text, &format!("return location.hash === '#/{page}'"));
        browser.shows(text);
    }
    let manual = browser.run("return document.querySelector('.help').href", &[]);
    browser.open(manual.as_str().unwrap());
    browser.shows("Override a site setting");
    assert_eq!(browser.barriers(), Vec::<String>::new());
    browser.assert_clean();
}

#[test]
fn alarms_open_the_setting_or_job_that_fixes_them() {
    let cluster = Cluster::start(1);
    told(&cluster, "settings set files.quota_mib=1");
    let url = format!("{}/v1/files/large", cluster.nodes[0].http);
    let uploaded = cluster.http.put(url).body(vec![0; 1_000_000]).send().unwrap();
    assert!(uploaded.status().is_success());
    let browser = console_of(&cluster.nodes[0]);
    browser.press("Edit quota: files");
    browser.fill("Value", "10");
    browser.press("Review");
    browser.confirm("Apply");
    browser.press("Alarms");
    browser.shows("No alarms");

    let (job, options) = (
        "jobs: {convert: {run: 'false'}}",
        "job_options: {convert: {retries: 0}}",
    );
    declare(&cluster, "shop", &["run: exec python3 app.py", job, options]);
    Source::new().deploy(&cluster, "shop");
    told(&cluster, "job enqueue shop convert");
    browser.press("Retry tasks: shop");
    browser.confirm("Retry");
    browser.press("Jobs");
    eventually("the task has failed again", || {
        json(&cluster, "job list shop")["jobs"][0]["queue"]["failed"] == 1
    });
    browser.press("Discard tasks convert");
    browser.confirm("Discard");
    browser.shows("0 waiting, 0 running, 0 failed");

    browser.press("Backups");
    browser.press("Schedule backups");
    browser.fill("Directory", "/nonexistent/backups");
    browser.press("Review");
    browser.shows("is not a directory on this server");
    browser.confirm("Cancel");
    browser.press("Upgrades");
    browser.shows("No upgrade has been run");
    browser.assert_clean();
}
