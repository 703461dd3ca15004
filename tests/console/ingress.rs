//! Ingress rules as an owner sets them in the console, and as a browser meets them.

use super::console_of;
use crate::ingress::{becomes, ingresses, shop, upload, with_input};
use crate::running::{json, told};

#[test]
fn a_browser_meets_the_rules_that_were_set_in_the_console() {
    let (cluster, _source) = shop(&["ingress: {/private: {allow_from: [192.0.2.0/24]}}"]);
    upload(&cluster, "file/run.js", "window.hasRun = true");
    with_input(&cluster, &["secret", "user", "add", "users", "alice"], "secret");
    let browser = console_of(&cluster.nodes[0]);
    let edit = |group: &str, fields: &[(&str, &str)]| {
        browser.press(group);
        for (label, value) in fields {
            browser.fill(label, value);
        }
        browser.press("Review");
        browser.confirm("Apply");
    };
    browser.go("app/shop?tab=settings");
    edit("Edit access", &[("Password secret", "users")]);
    edit(
        "Edit redirects and files",
        &[("Redirects", "/old=/new"), ("Served directories", "/media=media")],
    );
    edit(
        "Edit responses",
        &[("Headers to set", "X-Frame-Options: SAMEORIGIN")],
    );
    let alice = ["--user", "alice:secret"];
    becomes(
        &cluster,
        "shop.test/media/run.js",
        &alice,
        &["x-frame-options: SAMEORIGIN"],
    );
    assert!(json(&cluster, "app get shop")["spec"]["ingress"]["/private"].is_object());

    let ports = ingresses(&cluster)
        .into_iter()
        .filter_map(|it| it.rsplit(':').next());
    let hosts = Vec::from_iter(ports.map(|port| format!("shop.apps.onward.internal:{port}")));
    for host in &hosts {
        browser.open(&format!("http://alice:secret@{host}/"));
        browser.open(&format!("http://{host}/old/a?b"));
        browser.shows("app /new/a?b");
        browser.run(
            "const script = Object.assign(document.createElement('script'), {src: '/media/run.js'});
             script.onerror = script.onload = () => (window.isDone = true); document.body.append(script)",
            &[],
        );
        browser.until("the uploaded script was requested", "return window.isDone");
        assert_eq!(browser.run("return window.hasRun ?? false", &[]), false);
        browser.open(&format!("http://{host}/private"));
        browser.shows("Access denied");
    }
    told(&cluster, "app maintenance on shop");
    becomes(&cluster, "shop.test/", &[], &["503 Service"]);
    for host in &hosts {
        browser.open(&format!("http://{host}/"));
        browser.shows("Down for maintenance");
    }
}
