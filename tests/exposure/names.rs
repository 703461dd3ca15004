//! Teams that use the same names. These tests must run as root.

use super::isolation::get;
use super::life_cycle::as_token;
use crate::pushes::Clone;
use crate::support::command::{run, said, words};
use crate::support::machine::refused;
use crate::support::secure::Secure;

const MANIFEST: &str = "kind: app
name: shop
spec:
  archive: shop.tar.gz
  run: exec python3 app.py
  secrets: {KEY: key}
  environments: {staging: {secrets: {KEY: key}}}
";

#[test]
fn teams_follow_the_same_instructions() {
    let (site, source) = (Secure::start(1), Clone::new());
    source.write("onward.yaml", MANIFEST);
    let path = source.path().display();
    let members = ["red", "cs"].map(|team| {
        site.ok(&["team", "create", team], "");
        (team, site.ok(&["token", "create", team, "--team", team], ""))
    });
    for (team, token) in &members {
        let onward = |line: &str| said(&as_token(&site, token, line));
        said(&run(
            site.cli(&words("secret put key"))
                .env("ONWARD_TOKEN", token.trim()),
            team,
        ));
        source.commit(team);
        onward(&format!("apply -f {path}/onward.yaml --yes"));
        onward(&format!("deploy shop --from {path}"));
        let plan = onward(&format!("plan -f {path}/onward.yaml -o json"));
        assert!(plan.contains(r#""unchanged": 1"#), "{plan}");
        onward("app get shop-staging");
        onward("why app/shop");
    }
    for ((team, token), stored) in members.iter().zip(["shop", "team-cs--shop"]) {
        assert_eq!(get(&site, stored, "/").expect("it serves"), format!("{team} -"));
        let onward = |line: &str| said(&as_token(&site, token, line));
        assert_eq!(onward("exec shop -- printenv KEY").trim(), *team);
        assert_eq!(onward("run shop -- printenv SHOP_HOST").trim(), "shop.internal");
        onward("exec shop -- getent hosts shop.internal");
    }
    let [(_, red), (_, cs)] = &members;
    let ci = said(&as_token(
        &site,
        cs,
        "token create ci --team cs --app shop --expires 1h",
    ));
    let shown = said(&as_token(
        &site,
        ci.lines().next().expect("a secret"),
        "app get shop",
    ));
    assert!(shown.contains("team-cs--shop"), "{shown}");

    // Another team can neither reach these names nor take them first.
    refused(&as_token(&site, red, "app get team-cs--shop"), "not found");
    said(&as_token(
        &site,
        red,
        "app set team-cs--blog --image nginx --no-deploy",
    ));
    assert!(site.ok(&words("team get red"), "").contains("red--team-cs--blog"));
    // An operator's change means the secret of the app's team too.
    site.ok(&words("app set team-cs--shop --secret OTHER=key"), "");
    assert_eq!(
        said(&as_token(&site, cs, "exec shop -- printenv OTHER")).trim(),
        "cs"
    );
    said(&as_token(&site, cs, "app delete shop --yes"));
    assert!(get(&site, "shop", "/").is_ok());
}
