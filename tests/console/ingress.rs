//! Ingress rules as an owner sets them in the console, and as a browser meets them.

use super::console_of;
use crate::ingress::{becomes, curl, ingresses, shop, upload, with_input};
use crate::running::{json, told};
use crate::support::eventually;

#[test]
fn a_browser_meets_the_rules_that_were_set_in_the_console() {
    let (cluster, _source) = shop(&["ingress: {/api: {strip_prefix: true, compress: true}}"]);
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
    let settings = browser
        .run("return location.href", &[])
        .as_str()
        .expect("a URL")
        .to_owned();
    edit("Edit access", &[("Password secret", "users")]);
    edit(
        "Edit redirects and files",
        &[("Redirects", "/old=/new"), ("Served directories", "/media=media")],
    );
    edit(
        "Edit responses",
        &[("Headers to set", "X-Frame-Options: SAMEORIGIN")],
    );
    edit("Edit pages", &[("Error page (HTML)", "<h1>Our own apology</h1>")]);
    edit("Edit /api", &[("Headers to remove", "X-Powered-By")]);
    let alice = ["--user", "alice:secret"];
    becomes(
        &cluster,
        "shop.test/media/run.js",
        &alice,
        &["x-frame-options: SAMEORIGIN"],
    );
    let rule = || json(&cluster, "app get shop")["spec"]["ingress"]["/api"].clone();
    assert_eq!(rule()["remove_headers"][0], "X-Powered-By");
    for ingress in ingresses(&cluster) {
        eventually("the header is removed", || {
            !curl(ingress, "shop.test/api", &alice).contains("powered")
        });
    }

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
        browser.open(&format!("http://{host}/api/long"));
        browser.shows("app /long prefix=/api");
        let script = "const request = new XMLHttpRequest(); request.open('GET', '/api/long', false); request.send();
            return ['content-encoding', 'x-frame-options', 'x-powered-by'].map((name) => request.getResponseHeader(name))";
        assert_eq!(
            browser.run(script, &[]),
            serde_json::json!(["gzip", "SAMEORIGIN", null])
        );
    }

    browser.open(&settings);
    browser.press("Remove /api");
    browser.confirm("Apply");
    eventually("the rule is removed", || rule().is_null());
    edit(
        "Add a rule",
        &[
            ("Host or path", "/private/"),
            ("Allowed addresses", "192.0.2.0/24"),
        ],
    );
    becomes(&cluster, "shop.test/private", &alice, &["403 Forbidden"]);
    let all_show = |path: &str, text: &str| {
        for host in &hosts {
            browser.open(&format!("http://{host}{path}"));
            browser.shows(text);
        }
    };
    all_show("/private", "Access denied");
    all_show("//%70rivate", "Access denied");
    told(&cluster, "app maintenance on shop");
    becomes(&cluster, "shop.test/", &[], &["503 Service"]);
    all_show("/", "Down for maintenance");
    told(&cluster, "app maintenance off shop");
    told(&cluster, "app stop shop --yes");
    becomes(&cluster, "shop.test/", &alice, &["no replica"]);
    all_show("/", "Our own apology");
}
