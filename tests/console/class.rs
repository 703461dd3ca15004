//! A class of thirty teams, from sign-in to deletion. This test must run as root.

use super::browser::Browser;
use super::sso::{BUTTON, Site, pass_provider_as, session_of};
use crate::pushes::Clone;
use crate::support::command::{run, said, words};
use crate::support::http_client;
use base64::prelude::{BASE64_STANDARD, Engine};
use std::process::Command;
use std::time::{Duration, Instant};

const TEAMS: usize = 30;
/// Every tenth team also has a database.
const DATABASE_EVERY: usize = 10;
const MANIFEST: &str = r#"kind: app
name: shop
spec:
  run: echo "$KEY" | tee version "$DATA_DIR/key" /tmp/key; exec python3 app.py
  secrets: {KEY: key}
"#;

fn sign_in(site: &Site, team: &str) -> String {
    site.set_groups(&[team]);
    let browser = Browser::start();
    browser.open(site.url(0));
    browser.shows(BUTTON);
    browser.press(BUTTON);
    pass_provider_as(&browser, &format!("student-{team}"), "Live at rev.");
    session_of(&browser)
}

fn push(site: &Site, source: &Clone, session: &str) {
    let login = BASE64_STANDARD.encode(format!("student:{session}"));
    let mut git = Command::new("git");
    git.current_dir(source.path())
        .args(["push", &format!("{}/git/shop", site.url(0)), "main"])
        .envs([
            ("GIT_SSL_CAINFO", site.cluster.text("/ca_file")),
            ("no_proxy", "*"),
            ("GIT_CONFIG_COUNT", "1"),
            ("GIT_CONFIG_KEY_0", "http.extraHeader"),
            ("GIT_CONFIG_VALUE_0", &format!("Authorization: Basic {login}")),
        ]);
    said(&run(&mut git, ""));
}

fn page(site: &Site, app: &str) -> String {
    let request = http_client().get(format!("http://{}/", site.cluster.text("/nodes/0/ingress")));
    let response = request
        .header("Host", format!("{app}.apps.onward.internal"))
        .send();
    response.and_then(|it| it.text()).expect("a response")
}

/// The files that belong to the teams' users or have the name of their app, and the processes that work there.
fn remains(site: &Site) -> String {
    let directory = site.cluster.text("/nodes/0/dir");
    let script =
        r#"find "$0" -uid +69999 -o -name '*shop*'; find /proc/*/cwd -maxdepth 0 -lname "$0/data-*"; true"#;
    let output = run(Command::new("sh").args(["-c", script, directory]), "");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn thirty_teams_follow_one_handout_and_leave_nothing_behind() {
    let site = Site::start(1);
    let admin = |line: &str| site.cluster.ok(&words(line), "");
    let teams = Vec::from_iter((0..TEAMS).map(|number| format!("group{number}")));
    admin("team defaults --apps 3 --disk 500");
    for team in &teams {
        admin(&format!("team create {team}"));
    }
    let roles = Vec::from_iter(
        teams
            .iter()
            .map(|team| format!(r#""group:{team}"=["team:{team}"]"#)),
    );
    admin(&format!("settings set sso.roles={{{}}}", roles.join(",")));
    let source = Clone::new();
    source.write("onward.yaml", MANIFEST);
    source.commit("handout");

    for (number, team) in teams.iter().enumerate() {
        let session = sign_in(&site, team);
        let student = |arguments: &[&str]| said(&site.with_token(&session, arguments));
        said(&run(
            site.cluster
                .cli(&words("secret put key"))
                .env("ONWARD_TOKEN", &session),
            team,
        ));
        push(&site, &source, &session);
        student(&words(&format!(
            "token create {team}-ci --team {team} --app shop --expires 30d"
        )));
        if number % DATABASE_EVERY == 1 {
            student(&words("addon add shop postgres"));
            let sql = format!(r#"psql "$DATABASE_URL" -c 'CREATE TABLE of_{team} ()'"#);
            student(&["exec", "shop", "--", "sh", "-c", &sql]);
        }
    }
    let stored = |number: usize| {
        if number == 0 {
            "shop".to_owned()
        } else {
            format!("{}--shop", teams[number])
        }
    };
    for (number, team) in teams.iter().enumerate() {
        assert_eq!(page(&site, &stored(number)), format!("{team}\n -"));
    }
    assert!(remains(&site).contains("/proc/"));

    let messages = |line: &str| {
        let output = run(&mut site.cluster.cli(&words(line)), "");
        said(&output);
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    // An ordinary token does not identify its holder's sessions.
    admin("token create assistant --role admin");
    let revoked = messages("token revoke assistant --person --yes");
    assert!(revoked.contains("no single sign-on session"), "{revoked}");

    for (number, team) in teams.iter().enumerate() {
        // Earlier deletions have left this team alone.
        assert_eq!(page(&site, &stored(number)), format!("{team}\n -"));
        let export = site.cluster.dir.path().join(team);
        let deleted = messages(&format!(
            "team delete {team} --purge --yes --without-secrets --export {}",
            export.display()
        ));
        assert!(deleted.contains(&format!("from `group:{team}`")), "{deleted}");
        assert_eq!(
            std::fs::read_dir(export.join("data")).expect("exported").count(),
            1
        );
        if number % DATABASE_EVERY == 1 {
            let dump = export.join(format!("addons/{}.postgres.dump", stored(number)));
            let dump = std::fs::read(dump).expect("exported");
            assert!(String::from_utf8_lossy(&dump).contains(&format!("of_{team}")));
        }
    }
    for kind in ["app", "addon", "secret", "file", "team", "alarm"] {
        let listed = admin(&format!("{kind} list -o json"));
        assert!(!listed.contains("group") && !listed.contains("shop"), "{listed}");
    }
    // The students' sessions and tokens are revoked with their teams.
    let tokens = admin("token list -o json");
    assert!(!tokens.contains("team:") && !tokens.contains("-ci"), "{tokens}");
    let started = Instant::now();
    while let left = remains(&site)
        && !left.is_empty()
    {
        assert!(started.elapsed() < Duration::from_secs(180), "{left}");
        std::thread::sleep(Duration::from_secs(1));
    }
}
