//! Redirects, pages, headers, prefixes, compression and served directories.

use super::{becomes, responds, shop, upload};
use crate::running::told;

const BROWSER: [&str; 2] = ["-H", "Accept: text/html"];

#[test]
fn redirects_and_pages_need_no_replica() {
    let (cluster, _source) = shop(&[]);
    told(
        &cluster,
        "app set shop --redirect www.shop.test=shop.test --redirect /old=/ --redirect /docs=/docs/v2 --no-deploy",
    );
    becomes(
        &cluster,
        "www.shop.test:81/a/b?c=d",
        &[],
        &["308 Permanent", "location: http://shop.test:81/a/b?c=d\r"],
    );
    for (path, location) in [
        ("old", ""),
        ("old//evil.test", "/evil.test"),
        ("docs/a?b", "docs/v2/a?b"),
    ] {
        let location = format!("location: http://shop.test/{location}\r");
        responds(&cluster, &format!("shop.test/{path}"), &[], &[&location]);
    }
    for path in ["older", "docs/v2/a"] {
        responds(&cluster, &format!("shop.test/{path}"), &[], &["200 OK"]);
    }
    assert!(told(&cluster, "domain list").contains("www.shop.test"));

    let message = [
        "--message",
        "Back <soon>",
        "--retry-after",
        "30m",
        "--allow-from",
        "127.0.1.5",
    ];
    cluster.ok(&[&["app", "maintenance", "on", "shop"], &message[..]].concat());
    becomes(
        &cluster,
        "shop.test/",
        &[],
        &["503 Service", "retry-after: 1800", "Back <soon>"],
    );
    responds(
        &cluster,
        "shop.test/",
        &BROWSER,
        &["<h1>Down for maintenance", "Back &lt;soon>"],
    );
    responds(&cluster, "shop.test/", &["--interface", "127.0.1.5"], &["200 OK"]);
    assert!(told(&cluster, "app list").contains("in maintenance"));
    cluster.ok(&[
        "settings",
        "set",
        "ingress.maintenance_page=<h1>North is busy</h1>",
    ]);
    becomes(
        &cluster,
        "shop.test/",
        &BROWSER,
        &["503 Service", "North is busy"],
    );
    let page = cluster.file("page.html", "\u{feff}<h1>Our own page</h1>");
    told(&cluster, &format!("app maintenance on shop --page {page}"));
    becomes(
        &cluster,
        "shop.test/",
        &BROWSER,
        &["503 Service", "\n<h1>Our own page"],
    );
    told(&cluster, "app maintenance off shop");
    becomes(&cluster, "shop.test/", &[], &["200 OK"]);

    told(&cluster, "app stop shop --yes");
    becomes(
        &cluster,
        "shop.test/",
        &[],
        &["503 Service", "app `shop`: no replica"],
    );
    for accepted in ["text/html", "*/*", "application/json"] {
        let visitor = [
            "-H",
            &format!("Accept: {accepted}"),
            "-H",
            "X-Forwarded-For: 192.0.2.1",
        ];
        responds(
            &cluster,
            "shop.test/",
            &visitor,
            &["is temporarily unavailable", "!shop", "!replica"],
        );
    }
    responds(&cluster, "www.shop.test/", &[], &["308 Permanent"]);
    told(&cluster, "domain remove shop www.shop.test");
    becomes(&cluster, "www.shop.test/", &[], &["404 Not Found"]);
    cluster.ok(&["settings", "set", "ingress.error_page=<h1>North is sorry</h1>"]);
    becomes(
        &cluster,
        "shop.test/",
        &BROWSER,
        &["503 Service", "North is sorry"],
    );
    told(&cluster, &format!("app set shop --error-page {page}"));
    becomes(&cluster, "shop.test/", &BROWSER, &["503 Service", "Our own page"]);
}

#[test]
fn responses_are_changed_and_directories_are_served() {
    let (cluster, _source) = shop(&[
        "ingress:",
        "  /: {compress: true, headers: {X-Frame-Options: DENY}, remove_headers: [x-powered-by]}",
        "  shop.test/api/: {strip_prefix: true, headers: {X-Frame-Options: SAMEORIGIN}}",
    ]);
    becomes(
        &cluster,
        "shop.test/api/a?b",
        &[],
        &["app /a?b prefix=/api ", "x-frame-options: SAMEORIGIN"],
    );
    responds(&cluster, "shop.test/api", &[], &["app / prefix=/api "]);
    responds(
        &cluster,
        "shop.test/apis",
        &["--compressed"],
        &["app /apis prefix=None", "DENY", "!powered", "!gzip"],
    );
    let long = format!("\r\n\r\n{}", "app /long prefix=None auth=None\n".repeat(1000));
    responds(
        &cluster,
        "shop.test/long",
        &["--compressed"],
        &["content-encoding: gzip", &long],
    );
    responds(
        &cluster,
        "shop.test/long",
        &["-H", "Accept-Encoding: gzip;q=0"],
        &["vary: accept-encoding", &long],
    );

    for (path, content) in [
        ("file/a.png", "0123456789"),
        ("file/page.html", "<script>"),
        ("file/run.js", "run()"),
        ("file/logo.svg", "<svg/>"),
        ("file/.env", "private"),
        ("link/alias.png", "a.png"),
        ("link/absolute.txt", "$DATA_DIR/private"),
        ("link/relative.txt", "../private"),
        ("link/up", ".."),
    ] {
        upload(&cluster, path, content);
    }
    told(
        &cluster,
        "app set shop --serve /media=media --serve /static=static --serve /up=media/up",
    );
    becomes(
        &cluster,
        "shop.test/media/a.png",
        &[],
        &["image/png", "nosniff", "DENY", "0123456789"],
    );
    responds(
        &cluster,
        "shop.test/media/alias.png",
        &["--range", "2-4"],
        &["206 Partial", "\n234", "!attachment"],
    );
    responds(
        &cluster,
        "shop.test/static/site.js",
        &[],
        &["text/javascript", "// site", "!attachment"],
    );
    for name in ["page.html", "run.js"] {
        responds(
            &cluster,
            &format!("shop.test/media/{name}"),
            &[],
            &["application/octet-stream", "attachment"],
        );
    }
    responds(
        &cluster,
        "shop.test/media/logo.svg",
        &[],
        &["image/svg+xml", "attachment", "sandbox"],
    );
    for path in [
        "media",
        "media/.env",
        "media/absolute.txt",
        "media/relative.txt",
        "media/up/private",
        "media/../private",
        "media/%2e%2e%2fprivate",
        "static/../app.py",
        "up/private",
    ] {
        responds(&cluster, &format!("shop.test/{path}"), &[], &["404 Not Found"]);
    }
    responds(
        &cluster,
        "shop.test/media/a.png",
        &["--request", "DELETE"],
        &["405 Method"],
    );
    told(&cluster, "app set shop --serve /media=media --serve-active");
    becomes(
        &cluster,
        "shop.test/media/page.html",
        &[],
        &["text/html", "<script>"],
    );
}
