//! Two teams share a cluster.

use super::Clone;
use crate::support::command::{run, said, status_text, words};
use crate::support::engine::Engine;
use crate::support::machine::refused;
use crate::support::secure::Secure;
use serde_json::Value;
use std::process::Output;

/// A member of a team, with a clone of an app.
struct Member<'a> {
    site: &'a Secure,
    token: String,
    clone: Clone,
}

impl<'a> Member<'a> {
    fn of_new_team(site: &'a Secure, team: &str) -> Self {
        site.ok(&["team", "create", team], "");
        let token = site.ok(&["token", "create", team, "--team", team], "");
        let mut clone = Clone::new();
        clone
            .environment
            .push(("GIT_SSL_CAINFO", site.text("/ca_file").to_owned()));
        Member {
            site,
            token: token.trim().to_owned(),
            clone,
        }
    }

    fn run(&self, line: &str) -> Output {
        run(
            self.site.cli(&words(line)).env("ONWARD_TOKEN", &self.token),
            "value",
        )
    }

    fn ok(&self, line: &str) -> String {
        said(&self.run(line))
    }

    /// The Git arguments that push to an app.
    fn push(&self, app: &str) -> String {
        let server = self.site.text("/nodes/0/http");
        let server = server.replace("https://", &format!("https://git:{}@", self.token));
        format!("push {server}/git/{app} main")
    }
}

#[test]
fn a_member_needs_no_role_and_other_teams_see_nothing() {
    let site = Secure::start(1);
    let [red, blue] = ["red", "blue"].map(|team| Member::of_new_team(&site, team));
    // A first push needs no limits of its own.
    site.ok(&words("team set red --memory 1024 --cpus 1"), "");
    assert!(red.clone.git(&red.push("shop")).contains("is serving"));
    blue.clone.git(&blue.push("blog"));
    red.ok("secret put key");
    red.ok("app set shop --secret KEY=key");
    refused(
        &blue.run("app set blog --secret KEY=key"),
        "secret `blue--key` not found",
    );
    refused(&blue.run("logs shop"), "app `blue--shop` not found");
    for line in ["app list", "secret list", "team list -o wide", "status"] {
        // `status` fails while the cluster has any alarm, such as one about a slow disk.
        let shown = if line == "status" {
            status_text(&blue.run(line))
        } else {
            blue.ok(line)
        };
        assert!(
            !shown.contains("shop") && !shown.contains("key"),
            "{line}: {shown}"
        );
    }
    red.clone.git(&format!("{}:draft", red.push("shop")));
    let owned = red.ok("team get red");
    assert!(
        owned.contains("512 MiB of 1024 MiB")
            && owned.contains("secret/key")
            && owned.contains("app/shop-draft"),
        "{owned}"
    );

    // Other teams get an app's address only if its owner shares it, and they ask for it.
    assert!(!blue.ok("run blog -- env").contains("SHOP_PORT"));
    red.ok("team share shop --with blue");
    assert!(!blue.ok("run blog -- env").contains("SHOP_PORT"));
    blue.ok("app set blog --uses shop");
    assert!(blue.ok("run blog -- env").contains("SHOP_PORT"));
    refused(&blue.run("app get shop"), "app `blue--shop` not found");

    // The name is that of each team's own app.
    assert!(blue.clone.git(&blue.push("shop")).contains("blue--shop"));
    blue.ok("app delete shop --yes");

    // A quota stops one team and not the other.
    site.ok(&words("team set red --apps 1 --storage 0"), "");
    red.clone.refused(&red.push("second"), "quota");
    refused(
        &red.run("app set second --image nginx"),
        "the limit is 1 (2 in use)",
    );
    refused(&red.run("team set red --apps 9"), "write team/red");
    blue.ok("app set second --image nginx");
    refused(&red.run("addon add shop redis"), "quota `apps`");
    assert!(status_text(&red.run("status")).contains("add-on `redis` of app `shop` failed"));

    site.ok(&words("team set blue --replicas 2"), "");
    blue.clone
        .write("Procfile", "web: exec python3 app.py\nworker: sleep 600\n");
    blue.clone.commit("worker");
    let (_, pushed) = blue.clone.try_git(&blue.push("blog"));
    assert!(pushed.contains("quota `replicas` of team `blue`"), "{pushed}");

    site.ok(
        &words("team set blue --unset replicas --containers-only true"),
        "",
    );
    blue.clone.commit("two");
    let (_, pushed) = blue.clone.try_git(&blue.push("blog"));
    assert!(pushed.contains("only in containers"), "{pushed}");
    refused(&blue.run("run blog -- env"), "only in containers");
    refused(&blue.run("exec blog -- env"), "only in containers");
}

#[test]
fn a_team_that_takes_over_a_name_does_not_see_its_history() {
    let site = Secure::start(1);
    let declared = site.ok(&words("app set wiki --image nginx --env OLD=hidden -o json"), "");
    let revision = &serde_json::from_str::<Value>(&declared).expect("JSON")["revision"];
    let red = Member::of_new_team(&site, "red");
    site.ok(&words("app delete wiki --yes"), "");
    let earlier = format!("app get wiki -o json --at {revision}");
    assert!(site.ok(&words(&earlier), "").contains("hidden"));
    refused(&red.run(&earlier), "read app/wiki");

    red.ok("app set wiki --image nginx --env NEW=shown");
    refused(&red.run(&earlier), "read app/wiki");
    for line in [
        "why app/wiki --all",
        "event list",
        &format!("diff --from {revision}"),
        "diff --from 1",
    ] {
        let line = format!("{line} -o json");
        assert!(!red.ok(&line).contains("hidden"), "{line}");
        let is_unchanged = line.starts_with("diff --from 1 ");
        assert!(
            is_unchanged || site.ok(&words(&line), "").contains("hidden"),
            "{line}"
        );
    }
    assert!(red.ok("why app/wiki -o json").contains("shown"));
}

#[test]
fn a_team_that_is_restricted_to_containers_builds_and_runs_them() {
    let engine = Engine::start();
    let mut site = Secure::start(1);
    site.restart_with(|text| text.replace("[apps]", &format!("[apps]\ndocker_host = \"{}\"", engine.host())));
    let red = Member::of_new_team(&site, "red");
    site.ok(
        &words("team set red --containers-only true --memory 1024 --cpus 1"),
        "",
    );
    red.clone.git("rm -q Procfile app.py");
    Engine::write_source(red.clone.path(), "contained");
    red.clone.commit("two");
    let pushed = red.clone.git(&red.push("shop"));
    assert!(pushed.contains("is serving"), "{pushed}");
    assert_eq!(
        red.ok("exec shop -- /bin/busybox cat /www/index.html").trim(),
        "contained"
    );
    let container = engine.docker(&words("ps --quiet --filter name=-shop-"));
    let limits = engine.docker(&[
        "inspect",
        "--format",
        "{{.HostConfig.Memory}} {{.HostConfig.NanoCpus}}",
        container.trim(),
    ]);
    assert_eq!(limits.trim(), format!("{} 250000000", 256 << 20));
}

#[test]
fn protection_ends_only_on_request() {
    let site = Secure::start(1);
    let red = Member::of_new_team(&site, "red");
    red.ok("secret put loki");
    refused(
        &run(&mut site.cli(&words("secret put loki")), "other"),
        "belongs to team `red`",
    );
    refused(
        &run(&mut site.cli(&words("secret put loki --team blue")), "other"),
        "does not belong",
    );
    site.ok(&words("secret put loki --team red"), "other");

    red.ok("app set wiki --image nginx --auth hard --no-deploy");
    let is_protected_after = |fields: &str| {
        let manifest = format!("kind: app\nname: wiki\nspec: {{image: nginx, env: {{A: b}}{fields}}}\n");
        site.ok(&words("apply -f - --yes"), &manifest);
        red.ok("app get wiki -o json").contains("\"hard\"")
    };
    site.ok(&words("app set wiki -f - --no-deploy"), "image: nginx\n");
    assert!(is_protected_after(""));
    assert!(!is_protected_after(", auth: {}"));

    let [port] = crate::support::free_ports().map(|address| address.port());
    site.ok(&words(&format!("app set wiki --publish {port} --no-deploy")), "");
    let protect = "app set wiki --auth hard --no-deploy";
    refused(&red.run(protect), "which sign-in does not protect");
    red.ok(&format!("{protect} --publish {port}"));
    red.ok("app set wiki --env B=c --no-deploy");
    red.ok(&format!("app set wiki --publish {port}- --no-deploy"));
    let spec = format!("{{image: nginx, ports: [{{listen: {port}}}]}}");
    let manifest = format!("kind: app\nname: wiki\nspec: {spec}\n");
    for (command, file) in [
        ("apply -f - --yes", &manifest),
        ("app set wiki -f - --no-deploy", &spec),
    ] {
        refused(&run(&mut site.cli(&words(command)), file), "sign-in");
    }
    let confirmed = manifest.replace("ports:", "auth: {/: {mode: hard}}, ports:");
    site.ok(&words("apply -f - --yes"), &confirmed);

    // The upload is refused before it is received, also without its size.
    site.ok(&words("team set red --storage 1"), "");
    let ca = reqwest::Certificate::from_pem(&std::fs::read(site.text("/ca_file")).expect("readable"));
    let client = crate::support::http_builder()
        .tls_certs_only([ca.expect("PEM")])
        .build()
        .expect("a client");
    let content = vec![7; 2 << 20];
    for body in [
        content.clone().into(),
        reqwest::blocking::Body::new(std::io::Cursor::new(content)),
    ] {
        let request = client.put(format!("{}/v1/files/large", site.text("/nodes/0/http")));
        let problem: Value = request
            .bearer_auth(&red.token)
            .body(body)
            .send()
            .and_then(|it| it.json())
            .expect("JSON");
        assert!(
            problem["detail"].to_string().contains("quota `storage_mib`"),
            "{problem}"
        );
        assert!(problem["revision"].is_null(), "{problem}");
    }

    // The content of a replaced file stays on disk for an hour.
    let replacements = (0..10).take_while(|byte| {
        let request = client.put(format!("{}/v1/files/small", site.text("/nodes/0/http")));
        let response = request
            .bearer_auth(&red.token)
            .body(vec![*byte; 900 << 10])
            .send();
        response.expect("a response").status().is_success()
    });
    assert!((4..=6).contains(&replacements.count()));
}

#[test]
fn a_members_manifest_generates_and_mounts_only_the_secrets_of_their_team() {
    let site = Secure::start(1);
    let [red, blue] = ["red", "blue"].map(|team| Member::of_new_team(&site, team));
    blue.ok("secret put theirs");
    red.ok("secret put ours");
    let declare = |secret: &str| {
        let spec = format!("{{generate: {{KEY: 32}}, files: {{local.ini: {{secret: {secret}}}}}}}");
        red.clone
            .write("onward.yaml", &format!("kind: app\nname: shop\nspec: {spec}\n"));
        red.clone.commit(secret);
    };
    declare("theirs");
    let (is_accepted, output) = red.clone.try_git(&red.push("shop"));
    assert!(!is_accepted && output.contains("theirs"), "{output}");

    declare("ours");
    red.clone.git(&red.push("shop"));
    assert_eq!(red.ok("exec shop -- cat local.ini"), "value");
    assert_eq!(red.ok("exec shop -- printenv KEY").trim().len(), 32);
    assert!(red.ok("secret list").contains("shop-key"));
    assert!(!blue.ok("secret list").contains("shop-key"));
}
