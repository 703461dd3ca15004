//! Static sites: files that every ingress serves, and nothing that runs.

use crate::support::{Cluster, Node, eventually};
use reqwest::StatusCode;
use reqwest::blocking::{Client, Response};
use reqwest::header::{self, HeaderMap, HeaderName};
use std::fs;
use std::path::Path;

fn write_site(folder: &Path, text: &str) {
    fs::create_dir_all(folder.join("docs")).expect("writable");
    let write = |name: &str, text: &str| fs::write(folder.join(name), text).expect("writable");
    write("index.html", text);
    write("about.html", "about");
    write("404.html", "lost");
    write("docs/index.html", "documents");
    write("app.js", &"console.log('hello');\n".repeat(500));
    write(".env", "SECRET=1");
    write("größe.txt", "0123456789");
    let _ = std::os::unix::fs::symlink("/etc/hostname", folder.join("leak.txt"));
}

/// Sends the request twice, because the second response may come from memory.
fn ask(http: &Client, node: &Node, path: &str, headers: &[(HeaderName, &str)]) -> Response {
    let url = format!("http://{}{path}", node.ingress);
    let mut request = http.get(url).header("Host", "page.test");
    for (name, value) in headers {
        request = request.header(name, *value);
    }
    let send = || {
        let mut response = request
            .try_clone()
            .expect("no body")
            .send()
            .expect("the ingress answers");
        response.headers_mut().remove("date");
        response
    };
    let (first, second) = (send(), send());
    if first.status().is_success() && first.headers().get("etag") == second.headers().get("etag") {
        assert_eq!(first.headers(), second.headers(), "{path}");
    }
    second
}

fn said(headers: &HeaderMap, name: HeaderName) -> &str {
    headers
        .get(name)
        .map_or("", |value| value.to_str().expect("ASCII"))
}

#[test]
fn a_folder_is_served_as_web_servers_do() {
    let cluster = Cluster::start(3);
    let folder = tempfile::tempdir().expect("a directory");
    let path = folder.path().to_str().expect("UTF-8");
    write_site(folder.path(), "first");
    cluster.ok(&[
        "app",
        "set",
        "page",
        "--archive",
        "page.tar.gz",
        "--static",
        ".",
        "--route",
        "page.test",
    ]);
    cluster.ok(&["deploy", "page", "--from", path]);
    let http = Client::builder()
        .redirect(reqwest::redirect::Policy::none())
        .build()
        .expect("a client");
    let node = &cluster.nodes[0];
    for node in &cluster.nodes {
        eventually("every ingress has it", || {
            ask(&http, node, "/", &[]).text().expect("text") == "first"
        });
    }
    let text = |path: &str| {
        let answer = ask(&http, node, path, &[]);
        let kind = said(answer.headers(), header::CONTENT_TYPE).to_owned();
        (answer.status().as_u16(), kind, answer.text().expect("text"))
    };
    let page = |status: u16, text: &str| (status, "text/html; charset=utf-8".to_owned(), text.to_owned());
    assert_eq!(text("/about"), page(200, "about"));
    assert_eq!(text("/docs/"), page(200, "documents"));
    for missing in [
        "/nothing",
        "/nothing.js",
        "/.env",
        "/leak.txt",
        "/docs/../../../etc/passwd",
        "/%2e%2e/x",
        "/a%00b",
    ] {
        assert_eq!(text(missing), page(404, "lost"), "{missing}");
    }
    let moved = ask(&http, node, "/docs?a=1", &[]);
    assert_eq!(moved.status(), StatusCode::MOVED_PERMANENTLY);
    assert_eq!(said(moved.headers(), header::LOCATION), "./docs/?a=1");

    let name = "/gr%C3%B6%C3%9Fe.txt";
    let part = ask(&http, node, name, &[(header::RANGE, "bytes=2-4")]);
    assert_eq!(part.status(), StatusCode::PARTIAL_CONTENT);
    assert_eq!(said(part.headers(), header::CONTENT_RANGE), "bytes 2-4/10");
    assert_eq!(part.text().expect("text"), "234");
    let whole = ask(&http, node, "/app.js", &[]);
    let length = whole.bytes().expect("is read").len();
    let packed = ask(&http, node, "/app.js", &[(header::ACCEPT_ENCODING, "br, gzip")]);
    assert_eq!(said(packed.headers(), header::CONTENT_ENCODING), "gzip");
    assert_eq!(
        said(packed.headers(), header::CONTENT_TYPE),
        "text/javascript; charset=utf-8"
    );
    let tag = said(packed.headers(), header::ETAG).to_owned();
    assert!(packed.bytes().expect("is read").len() < length / 10);
    // Another node serves the same content under the same tag.
    let known = [
        (header::ACCEPT_ENCODING, "gzip"),
        (header::IF_NONE_MATCH, tag.as_str()),
    ];
    assert_eq!(
        ask(&http, &cluster.nodes[1], "/app.js", &known).status(),
        StatusCode::NOT_MODIFIED
    );

    let refused = cluster.cli(&["exec", "page", "--", "ls"]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("onward run"));
    assert!(cluster.ok(&["run", "page", "--", "ls"]).contains("about.html"));

    // A new release keeps the tags of unchanged files; and a restarted node keeps serving.
    write_site(folder.path(), "second");
    cluster.ok(&[
        "app",
        "set",
        "page",
        "--archive",
        "page.tar.gz",
        "--static",
        ".",
        "--spa",
        "--route",
        "page.test",
    ]);
    cluster.ok(&["deploy", "page", "--from", path]);
    eventually("the second release is served", || {
        ask(&http, node, "/", &[]).text().expect("text") == "second"
    });
    assert_eq!(
        ask(&http, node, "/app.js", &known).status(),
        StatusCode::NOT_MODIFIED
    );
    assert_eq!(text("/orders/17"), page(200, "second"));
    assert_eq!(text("/missing.png").0, 404);
    let app = cluster.ok(&["app", "get", "page", "-o", "json"]);
    let app: serde_json::Value = serde_json::from_str(&app).expect("JSON");
    let home = app["serving"]["active"]["node"].as_u64().expect("it serves");
    cluster.kill(home);
    let _again = cluster.revive(home);
    eventually("it is served again", || {
        cluster.nodes.iter().all(|node| {
            let answer = http
                .get(format!("http://{}/", node.ingress))
                .header("Host", "page.test")
                .send();
            answer.is_ok_and(|answer| answer.status() == StatusCode::OK)
        })
    });
    let instances = cluster.ok(&["app", "instances", "page", "-o", "json"]);
    assert!(
        !instances.contains("static site after the node restarted"),
        "{instances}"
    );
}
