//! Allowed addresses and passwords, and attempts to get around them.

use super::{STRANGER, becomes, curl, ingresses, responds, shop, with_input};
use crate::running::{Source, declare, json, manifest, told};
use crate::support::{eventually, free_ports};

const BUILT_IN: &str = "shop.apps.onward.internal";
const WEBSOCKET: [&str; 4] = ["-H", "Connection: Upgrade", "-H", "Upgrade: websocket"];
const SPELLINGS: [&str; 7] = [
    "admin/",
    "/admin",
    "%61dmin",
    "ADMIN/x",
    "admin;x",
    "admin%2fx",
    "admin/health;/x",
];

#[test]
fn only_allowed_addresses_get_in() {
    let (cluster, _source) = shop(&[]);
    let (office, stranger) = (["--interface", "127.0.1.5"], ["--interface", STRANGER]);
    let release = || json(&cluster, "app get shop")["serving"]["active"].clone();
    let before = release();
    told(
        &cluster,
        "settings set ingress.trusted_proxies=127.0.0.1,127.0.0.2",
    );
    told(&cluster, "app set shop --for /admin/health --allow-from any");
    told(
        &cluster,
        "app set shop --for shop.test/admin --allow-from 127.0.1.0/24,2001:db8::/32",
    );
    let forged = [
        "--interface",
        STRANGER,
        "-H",
        "X-Forwarded-For: 127.0.1.5",
        "-H",
        "X-Real-IP: 127.0.1.5",
    ];
    becomes(&cluster, "shop.test/admin", &forged, &["403 Forbidden", STRANGER]);
    assert_eq!(release(), before);

    responds(&cluster, "shop.test/admin", &office, &["app /admin"]);
    for open in ["", "administration", "admin/health"] {
        responds(&cluster, &format!("shop.test/{open}"), &stranger, &["200 OK"]);
    }
    for path in SPELLINGS {
        responds(
            &cluster,
            &format!("shop.test/{path}"),
            &stranger,
            &["403 Forbidden"],
        );
    }
    responds(
        &cluster,
        "shop.test/admin/health/../x",
        &stranger,
        &["400 Bad Request"],
    );
    for host in ["SHOP.test.:1", BUILT_IN] {
        responds(&cluster, &format!("{host}/admin"), &stranger, &["403 Forbidden"]);
    }
    responds(
        &cluster,
        "shop.test/admin",
        &[&stranger[..], &WEBSOCKET].concat(),
        &["403 Forbidden"],
    );
    responds(
        &cluster,
        "shop.test/admin",
        &[&office[..], &WEBSOCKET].concat(),
        &["101 Switching"],
    );
    responds(
        &cluster,
        "shop.test/admin",
        &["--http2-prior-knowledge"],
        &["HTTP/2 403"],
    );
    for version in ["--http1.1", "--http2-prior-knowledge"] {
        let head = [version, "--head", "--write-out", "exit %{exitcode}"];
        responds(
            &cluster,
            "shop.test/admin",
            &head,
            &[" 403", "content-length: ", "\r\n\r\nexit 0"],
        );
    }
    for (chain, status) in [
        ("2001:db8::7", "200"),
        ("192.0.2.1, 127.0.1.5:4711, 127.0.0.2", "200"),
        ("127.0.1.5, 192.0.2.1", "403"),
        ("127.0.1.5, é", "403"),
    ] {
        let header = format!("X-Forwarded-For: {chain}");
        responds(
            &cluster,
            "shop.test/admin",
            &["-H", &header],
            &[&format!("HTTP/1.1 {status}")],
        );
    }

    let refusal = cluster.refusal(&[
        "app",
        "set",
        "shop",
        "--for",
        "shpo.test",
        "--allow-from",
        "10.0.0.0/8",
    ]);
    assert!(refusal.contains("no route with this host"), "{refusal}");
    told(
        &cluster,
        "app set blog --archive blog.tar.gz --run false --route shop.test/blog",
    );
    let refusal = cluster.refusal(&[
        "app",
        "set",
        "shop",
        "--for",
        "/blog/drafts",
        "--allow-from",
        "10.0.0.0/8",
    ]);
    assert!(
        refusal.contains("app `blog` serves `shop.test/blog`"),
        "{refusal}"
    );
    told(&cluster, "app set blog --allow-from 10.0.0.0/8");
    told(&cluster, "app delete blog --yes");
    // A manifest that does not mention the rules keeps them.
    let file = manifest(
        &cluster,
        "shop",
        &["run: exec python3 app.py", "volumes: {media: media}"],
    );
    told(&cluster, &format!("apply -f {file}"));
    assert!(
        told(&cluster, "app get shop").contains("shop.test/admin (allow from 127.0.1.0/24 2001:db8::/32)")
    );

    let [port] = free_ports();
    let refusal = cluster.refusal(&["app", "set", "shop", "--publish", &port.port().to_string()]);
    assert!(refusal.contains("would bypass"), "{refusal}");
    told(
        &cluster,
        &format!(
            "app set shop --unset ingress.shop.test/admin --allow-from 127.0.1.0/24 --publish {}",
            port.port()
        ),
    );
    let published = |options: &[&str]| curl(&port.to_string(), "shop.test/", options);
    eventually("the port is open", || published(&office).contains("200 OK"));
    assert_eq!(published(&stranger), "");

    // A new app continues with the data of the deleted one.
    told(&cluster, "app delete shop --yes");
    eventually("the app is gone", || {
        json(&cluster, "app get shop")["name"].is_null()
    });
    declare(&cluster, "shop", &["run: exec python3 app.py"]);
    assert_eq!(
        json(&cluster, "app get shop")["spec"]["ingress"]["/"]["allow_from"][0],
        "127.0.1.0/24"
    );
}

#[test]
fn a_password_protects_apps_and_static_sites() {
    let (cluster, _source) = shop(&[]);
    let refusal = cluster.refusal(&["app", "set", "shop", "--basic-auth", "users"]);
    assert!(refusal.contains("onward secret user add users USER"), "{refusal}");
    with_input(&cluster, &["secret", "put", "token"], "not a password file");
    let refusal = cluster.refusal(&["app", "set", "shop", "--basic-auth", "token"]);
    assert!(
        refusal.contains("line 1 of secret `token`") && !refusal.contains("not a password file"),
        "{refusal}"
    );

    with_input(
        &cluster,
        &["secret", "put", "users"],
        "bob:$apr1$r31.....$HqJZimcKQFAMYayBlzkrA/\r\n",
    );
    std::thread::scope(|scope| {
        for user in ["alice", "carol", "dave"] {
            let cluster = &cluster;
            scope.spawn(move || {
                with_input(cluster, &["secret", "user", "add", "users", user], "päss: word\n");
            });
        }
    });
    assert_eq!(
        json(&cluster, "secret user list users")["items"],
        serde_json::json!(["alice", "bob", "carol", "dave"])
    );
    told(&cluster, "app set shop --for /admin --basic-auth users");
    cluster.ok(&["app", "set", "shop", "--for", "/admin/health", "--basic-auth", ""]);
    becomes(&cluster, "shop.test/admin/health", &[], &["200 OK"]);
    becomes(
        &cluster,
        "shop.test/admin",
        &[],
        &["401 Unauthorized", "www-authenticate: Basic"],
    );
    let (alice, bob) = (["--user", "alice:päss: word"], ["--user", "bob:myPassword"]);
    for user in [alice, bob] {
        responds(&cluster, "shop.test/admin", &user, &["app /admin", "auth=None"]);
    }
    responds(
        &cluster,
        "shop.test/",
        &["--oauth2-bearer", "own"],
        &["auth=Bearer own"],
    );
    for path in SPELLINGS {
        responds(&cluster, &format!("shop.test/{path}"), &[], &["401 Unauthorized"]);
    }
    responds(&cluster, "shop.test/admin", &WEBSOCKET, &["401 Unauthorized"]);
    // An unknown user is compared with the first user's hash.
    for wrong in ["alice:wrong", "alice:", "nobody:päss: word"] {
        responds(
            &cluster,
            "shop.test/admin",
            &["--user", wrong],
            &["401 Unauthorized"],
        );
    }
    for ingress in ingresses(&cluster) {
        let mut guesses = 0..;
        eventually("the guesser is blocked", || {
            let user = format!("bob:{:?}", guesses.next());
            curl(
                ingress,
                "shop.test/admin",
                &["--interface", STRANGER, "--user", &user],
            )
            .contains("429 Too Many")
        });
    }
    responds(&cluster, "shop.test/admin", &bob, &["200 OK"]);
    told(&cluster, "secret user remove users bob");
    becomes(&cluster, "shop.test/admin", &bob, &["401 Unauthorized"]);
    assert!(
        cluster
            .refusal(&["secret", "remove", "users", "--yes"])
            .contains("in use by app `shop`")
    );

    // The second request for a page comes from the ingress's memory.
    let site = Source::new();
    site.write("index.html", "the manual");
    declare(
        &cluster,
        "docs",
        &[
            "static: .",
            "ingress: {/: {basic_auth: users, headers: {X-Robots-Tag: noindex}}}",
        ],
    );
    site.deploy(&cluster, "docs");
    for _ in 0..2 {
        becomes(
            &cluster,
            "docs.test/",
            &alice,
            &["the manual", "x-robots-tag: noindex"],
        );
        responds(&cluster, "docs.test/", &[], &["401 Unauthorized"]);
    }
}

#[test]
fn only_a_request_that_passes_the_rules_wakes_an_app() {
    let (cluster, _source) = shop(&["scale: {min: 0, idle_s: 1}"]);
    with_input(&cluster, &["secret", "user", "add", "users", "alice"], "secret");
    told(
        &cluster,
        "app set shop --allow-from 127.0.0.1 --basic-auth users --redirect /old=/new",
    );
    becomes(&cluster, "shop.test/", &[], &["401 Unauthorized"]);
    eventually("the app sleeps", || told(&cluster, "app list").contains("asleep"));
    let wakes = || {
        told(&cluster, "why app/shop")
            .matches("reason=\"woken by")
            .count()
    };
    let before = wakes();
    let alice = ["--user", "alice:secret"];
    responds(
        &cluster,
        "shop.test/",
        &["--user", "alice:wrong"],
        &["401 Unauthorized"],
    );
    responds(
        &cluster,
        "shop.test/",
        &[&alice[..], &["--interface", STRANGER]].concat(),
        &["403 Forbidden"],
    );
    responds(&cluster, "shop.test/old", &[], &["308 Permanent"]);
    assert_eq!(wakes(), before);
    responds(&cluster, "shop.test/", &alice, &["app / ", "auth=None"]);
    assert!(wakes() > before);
}
