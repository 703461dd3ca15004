//! Single sign-on through npm's `oidc-provider`.

use super::browser::{Browser, ENTER, npm_package};
use crate::support::command::{run, said, words};
use crate::support::secure::Secure;
use crate::support::{ONWARD, Process, eventually, free_ports, http_client};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::process::{Command, Output, Stdio};

/// The characters must survive form encoding inside HTTP Basic authentication.
const CLIENT_SECRET: &str = "s3cret: +%&";
/// A provider with new signing keys. It reads each person's groups from a file, and sends them only from its userinfo endpoint.
const PROVIDER: &str = r#"
const [directory, address, redirect, secret, groups] = process.argv.slice(1);
const { default: Provider } = await import(`${directory}/lib/index.js`);
const { generateKeyPairSync } = await import("node:crypto");
const { readFileSync } = await import("node:fs");
const key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" });
const provider = new Provider(`http://${address}`, {
  clients: [{ client_id: "onward", client_secret: secret, redirect_uris: [redirect] }],
  jwks: { keys: [key] },
  pkce: { required: () => true },
  claims: { email: ["email", "email_verified"], profile: ["groups"] },
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, email: `${sub}@north.example`, email_verified: true, groups: JSON.parse(readFileSync(groups)) }),
  }),
});
provider.listen(Number(address.split(":")[1]), "127.0.0.1");
"#;
/// An app that shows what it learns about its visitor.
const APP: &str = r#"
require("node:http").createServer(({ url, headers }, response) => {
  response.end(`${url} for ${headers["x-onward-user"]} in ${headers["x-onward-groups"]}\n${headers["x-onward-token"]}`);
}).listen(process.env.PORT, process.env.HOST);
"#;
/// Verifies a token as an app would, with the `jose` library that the provider depends on. Prints the subject.
const VERIFY: &str = r#"
const [directory, keys, token, issuer, audience] = process.argv.slice(1);
const { createLocalJWKSet, jwtVerify } = await import(`${directory}/../jose/dist/webapi/index.js`);
console.log((await jwtVerify(token, createLocalJWKSet(JSON.parse(keys)), { issuer, audience })).payload.sub);
"#;
pub(super) const BUTTON: &str = "Sign in with single sign-on";

pub(super) struct Site {
    pub(super) cluster: Secure,
    address: SocketAddr,
    provider: Option<Process>,
}

impl Site {
    pub(super) fn start(servers: usize) -> Site {
        let [address] = free_ports();
        let cluster = Secure::start(servers);
        cluster.ok(&["secret", "put", "sso"], CLIENT_SECRET);
        let settings = [
            "settings",
            "set",
            &format!("sso.issuer=http://{address}"),
            &format!("sso.url={}", cluster.text("/nodes/0/http")),
            "sso.client_id=onward",
            "sso.credentials_secret=sso",
            r#"sso.roles={"group:devs" = ["developer"]}"#,
        ];
        cluster.ok(&settings, "");
        let mut site = Site {
            cluster,
            address,
            provider: None,
        };
        site.set_groups(&["devs", "choir"]);
        site.start_provider();
        site
    }

    fn start_provider(&mut self) {
        let provider = Command::new("node")
            .args([
                "--input-type=module",
                "--eval",
                PROVIDER,
                &npm_package("oidc-provider"),
            ])
            .args([
                &self.address.to_string(),
                &format!("{}/ui/", self.url(0)),
                CLIENT_SECRET,
            ])
            .arg(self.cluster.dir.path().join("groups"))
            .stdout(Stdio::null())
            .spawn();
        self.provider = Some(Process::of(provider.expect("Node.js runs")));
        eventually("the provider listens", || {
            http_client()
                .get(format!("http://{}/jwks", self.address))
                .send()
                .is_ok()
        });
    }

    pub(super) fn url(&self, server: usize) -> &str {
        self.cluster.text(&format!("/nodes/{server}/http"))
    }

    pub(super) fn set_groups(&self, groups: &[&str]) {
        std::fs::write(self.cluster.dir.path().join("groups"), json!(groups).to_string()).expect("writable");
    }

    pub(super) fn with_token(&self, token: &str, arguments: &[&str]) -> Output {
        run(self.cluster.cli(arguments).env("ONWARD_TOKEN", token), "")
    }

    /// A program of a person who has only their saved login.
    fn personal(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        let home = self.cluster.dir.path().join("home");
        std::fs::create_dir_all(&home).expect("a directory");
        command
            .current_dir(&home)
            .env("HOME", &home)
            .env("XDG_CONFIG_HOME", &home);
        command
    }
}

/// Signs in and consents on the provider's pages, if it shows them, until the console shows `text`.
#[track_caller]
fn pass_provider(browser: &Browser, text: &str) {
    pass_provider_as(browser, "ann", text);
}

#[track_caller]
pub(super) fn pass_provider_as(browser: &Browser, person: &str, text: &str) {
    let script = format!(
        "const form = document.querySelector('form[action*=interaction]');
        if (form && !window.isSubmitted) {{
            if (form.login) [form.login.value, form.password.value] = ['{person}', 'any'];
            window.isSubmitted = true;
            form.submit();
        }}
        return location.protocol === 'https:' && document.body.innerText.includes({})",
        json!(text)
    );
    browser.until_redirected(text, &script);
}

pub(super) fn session_of(browser: &Browser) -> String {
    let secret = browser.run("return sessionStorage.getItem('onward.session')", &[]);
    secret.as_str().expect("a session").to_owned()
}

#[track_caller]
fn assert_refused(output: &Output, expected: &str) {
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains(expected), "{output:?}");
}

#[test]
fn a_session_follows_the_provider_and_the_settings() {
    let mut site = Site::start(2);
    // A session joins only the teams that are older than it.
    let roles = r#"sso.roles={"group:devs" = ["team:lab"]}"#;
    assert_refused(
        &run(&mut site.cluster.cli(&["settings", "set", roles]), ""),
        "does not exist",
    );
    site.cluster.ok(&["team", "create", "lab", "--apps", "3"], "");
    let browser = Browser::start();
    browser.open(site.url(1));
    browser.shows(BUTTON);
    assert_eq!(browser.barriers(), Vec::<String>::new());
    browser.press(BUTTON);
    pass_provider(&browser, "Live at rev.");
    browser.shows("ann@north.example");
    assert_eq!(browser.run("return location.search", &[]), "");

    let session = session_of(&browser);
    said(&site.with_token(&session, &["kv", "put", "by", "ann", "--server", site.url(1)]));
    assert!(
        site.cluster
            .ok(&["why", "kv/by"], "")
            .contains("ann@north.example")
    );
    assert_refused(
        &site.with_token(&session, &["token", "list"]),
        "permission denied",
    );
    site.cluster.ok(&["settings", "set", roles], "");
    said(&site.with_token(&session, &["app", "set", "notes", "--image", "nginx"]));
    browser.open(&format!("{}/ui/?member", site.url(0)));
    browser.shows("1 of 3");
    browser.shows("Apps");
    let roles = r#"sso.roles={"group:devs" = ["operator"]}"#;
    site.cluster.ok(&["settings", "set", roles], "");
    said(&site.with_token(&session, &["token", "list"]));
    let takeover = ["settings", "set", r#"sso.roles={"group:devs" = ["admin"]}"#];
    assert_refused(&site.with_token(&session, &takeover), "permission denied");
    browser.press("Sign out");
    browser.shows(BUTTON);
    assert_refused(&site.with_token(&session, &["kv", "get", "by"]), "revoked");

    // The provider is unreachable, and returns with other keys.
    let elsewhere = format!("sso.issuer=http://{}", free_ports::<1>()[0]);
    site.cluster.ok(&["settings", "set", &elsewhere], "");
    site.provider = None;
    browser.press(BUTTON);
    browser.shows("cannot use the identity provider");
    site.start_provider();
    site.cluster.ok(
        &["settings", "set", &format!("sso.issuer=http://{}", site.address)],
        "",
    );
    browser.press(BUTTON);
    pass_provider(&browser, "Live at rev.");

    let session = session_of(&browser);
    site.set_groups(&["choir"]);
    browser.run("sessionStorage.clear()", &[]);
    browser.open(&format!("{}/ui/?again#sso", site.url(0)));
    pass_provider(&browser, "ann@north.example has no role");
    browser.shows("group:choir");
    assert_refused(&site.with_token(&session, &["kv", "get", "by"]), "revoked");

    let forged = "const post = (path, body) => fetch(`../v1/sso/${path}`, {
            method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body),
        }).then((response) => response.json());
        return post('start', {}).then(({ flow, url }) => {
            const state = new URL(url).searchParams.get('state');
            const attempts = [{ flow, state: 'other' }, { flow: flow.replace('.1', '.2'), state }, { flow, state }];
            return Promise.all(attempts.map((attempt) => post('finish', { code: 'guess', ...attempt })));
        });";
    let problems = browser.run(forged, &[]);
    for (index, expected) in ["another browser tab", "another browser tab", "invalid_grant"]
        .iter()
        .enumerate()
    {
        let problem = &problems[index];
        assert!(
            problem["code"] == "sso_rejected" && problem.to_string().contains(expected),
            "{problem}"
        );
    }
}

#[test]
fn the_cli_and_git_sign_in_with_a_code() {
    let site = Site::start(1);
    let ca = site.cluster.text("/ca_file");
    let mut login = site.personal(ONWARD);
    login.args(["login", site.url(0), "--sso", "--no-open", "--ca", ca]);
    let mut login = login.stderr(Stdio::piped()).spawn().expect("it starts");
    let mut lines = BufReader::new(login.stderr.take().expect("piped")).lines();
    let mut login = Process::of(login);
    let mut last_word = || {
        let line = lines.next().expect("a line").expect("text");
        line.rsplit(' ').next().expect("a word").to_owned()
    };
    let (link, code) = (last_word(), last_word());

    let browser = Browser::start();
    browser.open(&link);
    browser.fill("Code", &format!("0000-0000{ENTER}"));
    browser.shows("wrong code");
    assert_eq!(browser.barriers(), Vec::<String>::new());
    browser.fill("Code", &code.to_lowercase());
    browser.press("Approve");
    pass_provider(&browser, "The CLI is signed in as ann@north.example");
    assert!(login.ended().success());

    let onward = |arguments: &[&str], input| said(&run(site.personal(ONWARD).args(arguments), input));
    let who: Value = serde_json::from_str(&onward(&["whoami", "-o", "json"], "")).expect("JSON");
    assert_eq!(who["token"]["roles"], json!(["developer"]));
    browser.open(onward(&["console", "--no-open"], "").trim());
    browser.shows("Live at rev.");

    let git = |arguments: &[&str]| {
        let mut git = site.personal("git");
        git.env("GIT_SSL_CAINFO", ca).env("GIT_TERMINAL_PROMPT", "0");
        git.args(["-c", "user.name=Ann", "-c", "user.email=ann@north.example"]);
        said(&run(
            git.args(["-c", &format!("credential.helper=!{ONWARD} git-credential")])
                .args(arguments),
            "",
        ))
    };
    std::fs::write(site.cluster.dir.path().join("home/index.html"), "hello").expect("writable");
    git(&["init", "--initial-branch", "main"]);
    git(&["add", "index.html"]);
    git(&["commit", "--message", "First"]);
    git(&["push", &format!("{}/git/page", site.url(0)), "main"]);
    assert!(
        site.cluster
            .ok(&["why", "app/page"], "")
            .contains("ann@north.example")
    );
    assert_eq!(
        onward(&["git-credential", "get"], "protocol=https\nhost=git.example\n"),
        ""
    );

    onward(&["logout"], "");
    assert!(!site.cluster.ok(&["token", "list"], "").contains("ann@"));
}

#[test]
fn a_visitor_signs_in_to_an_app() {
    let site = Site::start(2);
    let ok = |line: &str| site.cluster.ok(&words(line), "");
    let source = site.cluster.dir.path().join("wiki");
    std::fs::create_dir(&source).expect("writable");
    std::fs::write(source.join("app.js"), APP).expect("writable");
    site.cluster.ok(
        &["app", "set", "wiki", "--archive", "wiki", "--run", "node app.js"],
        "",
    );
    ok("app set wiki --auth hard --public /health");
    ok(&format!("deploy wiki --from {}", source.display()));
    let host = "wiki.apps.onward.internal";
    let app = |node, path: &str| format!("https://{host}:{}{path}", site.cluster.port(node, "ingress_tls"));

    let browser = Browser::start();
    browser.open(&app(0, "/health"));
    browser.shows("/health for undefined");
    browser.open(&format!(
        "http://{host}:{}/page?a=1&b=%23",
        site.cluster.port(0, "ingress")
    ));
    pass_provider(&browser, "/page?a=1&b=%23 for ann@north.example in choir,devs");
    assert!(!ok("token list").contains("ann@"));
    let token = browser.text().lines().last().expect("a token").to_owned();
    browser.open(&app(0, "/.onward/jwks.json"));
    let keys = browser.run("return document.querySelector('pre').textContent", &[]);
    let mut verify = Command::new("node");
    verify.args([
        "--input-type=module",
        "--eval",
        VERIFY,
        &npm_package("oidc-provider"),
    ]);
    verify.args([
        keys.as_str().expect("text"),
        &token,
        site.url(0),
        &format!("https://{host}"),
    ]);
    assert_eq!(said(&run(&mut verify, "")).trim(), "ann");

    // The session works on the other node, and new rules apply to it.
    let opens = |node, text: &str| {
        eventually(text, || {
            browser.open(&app(node, "/"));
            browser.text().contains(text)
        });
    };
    opens(1, &token);
    let pasted = ["app", "set", "wiki", "--allow", "group:admins \r"];
    site.cluster.ok(&pasted, "");
    assert!(ok("app get wiki").contains("/ hard (group:admins); /health off"));
    opens(1, "ann@north.example is not allowed to open this page");
    browser.open(&app(1, "/.onward/sign-out"));
    browser.open(&app(1, "/health"));
    ok("app set wiki --auth soft");
    opens(1, "/ for undefined");

    // A person without a role needs the app's permission. Too many groups do not overflow the cookie.
    let many = Vec::from_iter((0..300).map(|number| format!("department-of-studies-{number}")));
    site.set_groups(&Vec::from_iter(many.iter().map(String::as_str)));
    browser.open(&app(1, "/.onward/sign-in?next=/later"));
    pass_provider(&browser, "ann@north.example is not allowed to open wiki");
    assert_eq!(browser.barriers(), Vec::<String>::new());
    ok("app set wiki --allow group:department-of-studies-299");
    browser.press("Try again");
    pass_provider(
        &browser,
        "/later for ann@north.example in department-of-studies-299\n",
    );

    // Revoking the person ends the sign-in.
    site.set_groups(&["devs"]);
    browser.open(&format!("{}/ui/#sso", site.url(0)));
    pass_provider(&browser, "Live at rev.");
    opens(1, "/ for ann@north.example");
    let tokens = ok("token list");
    let session = tokens.split_whitespace().find(|word| word.starts_with("ann@"));
    ok(&format!(
        "token revoke {} --person --yes",
        session.expect("a session")
    ));
    opens(1, "/ for undefined");
}
