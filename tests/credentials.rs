//! Credentials end with the trust that issued them, and keys that a thief can derive can be replaced.

use crate::support::command::{run, said, words};
use crate::support::machine::refused;
use crate::support::peers::{key, path, told, write, zone};
use crate::support::secure::Secure;
use crate::support::{agents, eventually, http_builder};
use onward_api::client::hash_digits;
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

fn admin(cluster: &Secure, line: &str) -> String {
    cluster.ok(&words(line), "").trim().to_owned()
}

fn json(cluster: &Secure, line: &str) -> Value {
    serde_json::from_str(&admin(cluster, &format!("{line} -o json"))).expect("JSON")
}

fn with_token(cluster: &Secure, token: &str, line: &str) -> Output {
    run(cluster.cli(&words(line)).env("ONWARD_TOKEN", token.trim()), "")
}

fn messages(output: &Output) -> String {
    said(output);
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Sends a request as the administrator, and returns the status and the body.
fn post(cluster: &Secure, route: &str, body: &Value) -> (u16, Value) {
    let ca = reqwest::Certificate::from_pem(&fs::read(cluster.text("/ca_file")).expect("readable"));
    let client = http_builder().tls_certs_only([ca.expect("PEM")]).build();
    let token = fs::read_to_string(cluster.text("/token_file")).expect("readable");
    let request = client
        .expect("a client")
        .post(format!("{}{route}", cluster.text("/nodes/0/http")));
    let response = request
        .bearer_auth(token.trim())
        .json(body)
        .send()
        .expect("a response");
    (response.status().as_u16(), response.json().expect("JSON"))
}

/// Renews the cluster's keys, and returns the warnings.
fn renew_keys(cluster: &Secure) -> String {
    let (status, body) = post(cluster, "/v1/cluster/keys", &json!({}));
    assert_eq!(status, 200, "{body}");
    body["warnings"].to_string()
}

fn agent_dir(cluster: &Secure) -> PathBuf {
    let dir = cluster.dir.path().join("agent");
    fs::create_dir_all(&dir).expect("writable");
    let config = format!("data_dir = {:?}\nlisten = \"127.0.0.1:0\"\n", dir.join("data"));
    write(&dir, "onward.toml", &config);
    dir
}

/// The secrets of an invitation of a server and of one of an agent.
struct Secrets {
    server: String,
    agent: String,
}

impl Secrets {
    fn issue(cluster: &Secure, token: &str) -> Self {
        let field = |line: &str, field: &str| {
            let output = said(&with_token(cluster, token, line));
            let output: Value = serde_json::from_str(&output).expect("JSON");
            output[field].as_str().expect("a secret").to_owned()
        };
        Secrets {
            server: field("cluster invite -o json", "secret"),
            agent: field("node invite --name worker -o json", "token"),
        }
    }

    /// Whether a server and an agent can join with them.
    fn admit(&self, cluster: &Secure) -> [bool; 2] {
        let request = json!({"secret": self.server, "id": uuid::Uuid::new_v4()});
        let (status, body) = post(cluster, "/v1/cluster/join", &request);
        assert!(status == 200 || body["code"] == "invitation_invalid", "{body}");
        let joined = agents::join(&agent_dir(cluster), cluster.text("/nodes/0/http"), &self.agent);
        if !joined.status.success() {
            refused(&joined, "expired or revoked");
        }
        [status == 200, joined.status.success()]
    }
}

#[test]
fn invitations_end_when_revoked_with_their_creator_and_with_a_key_renewal() {
    let cluster = Secure::start(1);
    let ann = admin(&cluster, "token create ann --role admin");
    let operator = admin(&cluster, "token create ops --role operator");
    let open = || {
        json(&cluster, "invitation list")["items"]
            .as_array()
            .expect("a list")
            .clone()
    };

    let secrets = Secrets::issue(&cluster, &ann);
    let server_id = &hash_digits(&secrets.server)[..12];
    let seen = said(&with_token(&cluster, &operator, "invitation list"));
    assert!(
        seen.contains("agent worker") && !seen.contains(server_id),
        "{seen}"
    );
    let revoke = format!("invitation revoke {server_id}");
    refused(&with_token(&cluster, &operator, &revoke), "no open invitation");
    assert_eq!(open().len(), 2);
    for invitation in open() {
        assert_eq!(invitation["created_by"], "ann");
        let id = invitation["id"].as_str().expect("an ID");
        admin(&cluster, &format!("invitation revoke {id}"));
    }
    assert_eq!(secrets.admit(&cluster), [false; 2]);

    let secrets = Secrets::issue(&cluster, &ann);
    let revoked = messages(&with_token(&cluster, &ann, "token revoke ann --yes"));
    assert_eq!(revoked.matches("ended invitation").count(), 2, "{revoked}");
    let ann = admin(&cluster, "token create ann --role admin --expires 2h");
    assert_eq!(secrets.admit(&cluster), [false; 2]);
    let shortened = messages(&with_token(&cluster, &ann, "cluster invite --expires 7d"));
    assert!(shortened.contains("the invitation ends with it"), "{shortened}");

    let mut secrets = Secrets::issue(&cluster, &ann);
    renew_keys(&cluster);
    assert!(open().is_empty());
    let later = Secrets::issue(&cluster, &ann);
    // A join token ends with the CA's fingerprint, which is public.
    let (secret, _) = secrets.agent.split_once('.').expect("two parts");
    let (_, fingerprint) = later.agent.split_once('.').expect("two parts");
    secrets.agent = format!("{secret}.{fingerprint}");
    assert_eq!(secrets.admit(&cluster), [false; 2]);
    assert_eq!(later.admit(&cluster), [true; 2]);
}

#[test]
fn a_revocation_names_the_descendants_of_a_token_and_can_include_them() {
    let cluster = Secure::start(1);
    cluster.ok(&["role", "set", "lead", "--allow", "read,write token/red-*"], "");
    let lead = admin(&cluster, "token create lead --role lead --expires 3h");
    for expires in ["", "--expires 4h"] {
        let create = format!("token create red-a --role lead {expires}");
        refused(
            &with_token(&cluster, &lead, &create),
            "cannot give access that lasts longer",
        );
    }
    let child = said(&with_token(
        &cluster,
        &lead,
        "token create red-a --role lead --expires 2h",
    ));
    let grandchild = said(&with_token(
        &cluster,
        &child,
        "token create red-b --role lead --expires 1h",
    ));

    let revoked = messages(&with_token(&cluster, &lead, "token revoke red-a --yes"));
    assert!(revoked.contains("not revoked: red-b"), "{revoked}");
    said(&with_token(&cluster, &grandchild, "whoami"));
    assert_eq!(json(&cluster, "token get red-b")["created_by"], "red-a");

    let revoked = json(&cluster, "token revoke lead --descendants --yes");
    assert_eq!(revoked["descendants"], json!(["red-b"]));
    assert!(!with_token(&cluster, &grandchild, "whoami").status.success());
}

#[test]
fn a_key_renewal_and_an_alarm_tell_how_an_offline_agent_joins_again() {
    let cluster = Secure::start(1);
    let dir = agent_dir(&cluster);
    let invited = json(&cluster, "node invite --name worker");
    let token = invited["token"].as_str().expect("a token");
    said(&agents::join(&dir, cluster.text("/nodes/0/http"), token));
    let agent = agents::run(&dir);
    eventually("the agent is ready", || {
        admin(&cluster, "node list -o json").contains("\"ready\"")
    });
    drop(agent);
    admin(&cluster, "settings set apps.lost_after_s=3");
    eventually("the agent is lost", || {
        alarms(&cluster).contains("is unreachable")
    });

    for text in [renew_keys(&cluster), alarms(&cluster)] {
        assert!(text.contains("onward node invite --replaces 1001"), "{text}");
    }
}

fn alarms(cluster: &Secure) -> String {
    let output = run(&mut cluster.cli(&words("alarm list -o json")), "");
    let list: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    list.to_string()
}

/// Whether a resolver that trusts only this `DS` record accepts the zone.
fn validates(cluster: &Secure, ds: &str) -> bool {
    let (parameters, digest) = ds.rsplit_once(' ').expect("a digest");
    let anchors = format!("trust-anchors {{ example.org. static-ds {parameters} \"{digest}\"; }};\n");
    let anchors = write(cluster.dir.path(), "anchors", &anchors);
    let server = ["@127.0.0.1", "-p", cluster.port(0, "dns")];
    let query = ["-a", path(&anchors), "+root=example.org", "www.example.org"];
    told("delv", &[&server[..], &query].concat())
        .1
        .contains("fully validated")
}

fn transfers(cluster: &Secure, key: &Path) -> bool {
    let port = cluster.port(0, "dns");
    let (_, text) = told(
        "dig",
        &["@127.0.0.1", "-p", port, "-k", path(key), "example.org", "AXFR"],
    );
    text.contains("RRSIG")
}

#[test]
fn derived_keys_raise_alarms_after_a_key_renewal_until_they_are_replaced() {
    let cluster = Secure::start(1);
    let old_tsig = fs::read_to_string(zone(&cluster)).expect("readable");
    let old_tsig = write(cluster.dir.path(), "old.key", &old_tsig);
    admin(&cluster, "dns zone sign example.org");
    admin(&cluster, "machine register S1 --rack 1 --role worker");
    let thumbprint = || json(&cluster, "machine tang S1")["thumbprint"].clone();
    let old_thumbprint = thumbprint();
    let ds = |index: usize| {
        let zone = json(&cluster, "dns zone get example.org");
        zone["signing"]["keys"][index]["ds"]
            .as_str()
            .expect("a key")
            .to_owned()
    };
    let old_ds = ds(0);
    assert!(validates(&cluster, &old_ds));

    for text in [renew_keys(&cluster), alarms(&cluster)] {
        for kind in ["DNSSEC key", "TSIG key", "Tang keys"] {
            assert!(text.contains(kind), "{kind}: {text}");
        }
    }

    // The old keys work until they are removed, although the new key has another seed.
    admin(&cluster, "dns zone rollover example.org");
    assert!(admin(&cluster, "secret list").contains("onward.dns.1"));
    assert!(validates(&cluster, &old_ds) && validates(&cluster, &ds(1)));
    assert!(transfers(&cluster, &old_tsig));
    assert!(alarms(&cluster).contains("DNSSEC key"));

    // Finishing the rollover would have to wait for TTLs. Signing from scratch must not bring the first key back.
    admin(&cluster, "dns zone unsign example.org");
    admin(&cluster, "dns zone unsign example.org --force");
    admin(&cluster, "dns zone sign example.org");
    assert!(validates(&cluster, &ds(0)) && !validates(&cluster, &old_ds));

    let name = json(&cluster, "dns key list")["items"][0]["name"].clone();
    admin(
        &cluster,
        &format!("dns key remove {}", name.as_str().expect("a name")),
    );
    let new_tsig = key(&cluster, "example.org", &["--transfer"]);
    assert!(transfers(&cluster, &new_tsig) && !transfers(&cluster, &old_tsig));

    assert_eq!(thumbprint(), old_thumbprint);
    admin(&cluster, "machine rotate-disk-keys --yes");
    assert_ne!(thumbprint(), old_thumbprint);
    let left = alarms(&cluster);
    assert!(!left.contains("stolen"), "{left}");
}

#[test]
fn one_command_replaces_what_a_stolen_backup_reveals() {
    let cluster = Secure::start(1);
    admin(
        &cluster,
        "app set shop --archive shop.tar.gz --run ./web --no-deploy",
    );
    admin(&cluster, "addon add shop postgres");
    let sql = |statement: &str| {
        cluster.ok(
            &["addon", "shell", "shop", "postgres", "--", "-XAtc", statement],
            "",
        )
    };
    sql("CREATE TABLE orders AS SELECT 42 AS id");
    let password = || {
        cluster.ok(
            &[
                "addon",
                "shell",
                "shop",
                "postgres",
                "--",
                "-XAtc",
                "\\! printenv PGPASSWORD",
            ],
            "",
        )
    };
    admin(
        &cluster,
        "app set site --repository https://127.0.0.1:1/site.git --deploy-on-push --no-deploy",
    );
    cluster.ok(&words("secret put stripe"), "one");
    let webhook = || json(&cluster, "app webhook site")["secret"].clone();
    let (old_password, old_webhook) = (password(), webhook());
    let exposed = || {
        let listed = json(&cluster, "credential list --exposed");
        let items = listed["items"].as_array().expect("a list").iter();
        Vec::from_iter(items.map(|it| it["name"].as_str().expect("a name").to_owned()))
    };
    let has_alarm = || admin(&cluster, "alarm list").contains("credential list --exposed");
    assert!(exposed().is_empty());

    renew_keys(&cluster);
    assert_eq!(exposed(), ["stripe", "shop/postgres", "site"]);
    eventually("an alarm", has_alarm);
    let rotated = run(&mut cluster.cli(&words("credential rotate --yes")), "");
    let advice = messages(&rotated);
    assert!(
        advice.contains("onward app webhook site") && advice.contains("onward secret put stripe"),
        "{advice}"
    );
    assert_ne!(webhook(), old_webhook);
    eventually("a new password", || exposed() == ["stripe"]);
    assert_ne!(password(), old_password);
    assert_eq!(sql("TABLE orders").trim(), "42");
    let old = format!(
        "\\! PGPASSWORD={} psql -XAtc 'TABLE orders' 2>&1",
        old_password.trim()
    );
    assert!(sql(&old).contains("password authentication failed"));

    cluster.ok(&words("secret put stripe"), "two");
    assert!(exposed().is_empty());
    eventually("no alarm", || !has_alarm());
    let before = (password(), webhook());
    admin(&cluster, "addon rotate-password shop postgres --yes");
    admin(&cluster, "app webhook site --rotate");
    assert!(password() != before.0 && webhook() != before.1);
}

#[test]
fn a_person_is_revoked_completely_and_their_access_to_data_is_on_record() {
    let cluster = Secure::start(1);
    let laptop = admin(
        &cluster,
        "token create laptop --role admin --person Ann@north.example",
    );
    let desk = admin(&cluster, "token create desk --role reader");
    admin(&cluster, "token assign desk ann@north.example");
    let script = said(&with_token(
        &cluster,
        &laptop,
        "token create script --role reader",
    ));
    let other = admin(
        &cluster,
        "token create other --role reader --person bo@north.example",
    );
    assert_eq!(
        admin(&cluster, "credential list")
            .matches("ann@north.example")
            .count(),
        3
    );

    let backup = cluster.dir.path().join("stolen.backup");
    said(&with_token(
        &cluster,
        &laptop,
        &format!("cluster backup {}", path(&backup)),
    ));
    let events = json(&cluster, "event list --actor laptop").to_string();
    assert!(
        events.contains("data_accessed") && events.contains("cluster_backup"),
        "{events}"
    );

    let mistyped = "token revoke anne@north.example --person --yes";
    refused(
        &run(&mut cluster.cli(&words(mistyped)), ""),
        "no token or session belongs to",
    );
    admin(&cluster, "token revoke ann@north.example --person --yes");
    for token in [&laptop, &desk, &script] {
        refused(&with_token(&cluster, token, "whoami"), "invalid token");
    }
    said(&with_token(&cluster, &other, "whoami"));
    let empty = with_token(&cluster, "", "whoami");
    assert!(String::from_utf8_lossy(&empty.stderr).contains("ONWARD_TOKEN is set but empty"));
    assert!(!empty.status.success());
}

#[test]
fn git_accepts_the_new_ca_and_the_earlier_ones_after_several_rotations() {
    let cluster = Secure::start(1);
    admin(&cluster, "app create shop");
    let directory = tempfile::tempdir().expect("a directory");
    let mut authorities = vec![admin(&cluster, "https ca")];
    for _ in 0..6 {
        admin(&cluster, "cluster rotate-keys --yes");
        authorities.push(admin(&cluster, "https ca"));
    }
    let accepts = |authority: &str| {
        let file = directory.path().join("ca.pem");
        fs::write(&file, format!("{authority}\n")).expect("writable");
        let mut git = Command::new("git");
        git.args([
            "ls-remote",
            &format!("{}/git/shop", cluster.text("/nodes/0/http")),
        ])
        .envs([
            ("GIT_SSL_CAINFO", file.as_os_str()),
            ("GIT_TERMINAL_PROMPT", "0".as_ref()),
        ]);
        // The server asks for a token only after the handshake.
        String::from_utf8_lossy(&run(&mut git, "").stderr).contains("could not read Username")
    };
    assert!(authorities.iter().all(|it| accepts(it)));

    admin(&cluster, "cluster rotate-keys --yes");
    assert!(!accepts(&authorities[0]));
    let refusal = run(&mut cluster.cli(&words("app list")), "");
    let refusal = String::from_utf8_lossy(&refusal.stderr);
    assert!(refusal.contains("--ca-fingerprint"), "{refusal}");
}
