//! From `git push` to an answer: pushes to the cluster, hooks of git servers, environments and previews.

mod deploy_hooks;
mod detection;
mod files;
mod hooks;
mod limits;
mod manifests;
mod package_managers;
mod php;
mod previews;
mod reports;
mod signed_in;
mod teams;

use crate::https::ask;
use crate::running::{json, told};
use crate::support::command::words;
use crate::support::{Cluster, eventually};
use std::path::Path;
use std::process::Command;

/// Somebody's clone of `running/app.py`.
pub struct Clone {
    dir: tempfile::TempDir,
    environment: Vec<(&'static str, String)>,
}

impl Clone {
    pub fn new() -> Clone {
        let clone = Clone {
            dir: tempfile::tempdir().expect("a directory"),
            environment: Vec::new(),
        };
        clone.git("init -q -b main");
        clone.write("app.py", include_str!("../running/app.py"));
        clone.write("Procfile", "web: exec python3 app.py\n");
        clone.commit("one");
        clone
    }

    /// A repository with the files of a directory.
    pub fn of_directory(source: &str) -> Clone {
        let clone = Clone::new();
        clone.git("rm -q app.py");
        let copied = Command::new("cp")
            .arg("-R")
            .arg(format!("{source}/."))
            .arg(clone.path())
            .status();
        assert!(copied.expect("cp runs").success());
        clone.commit("two");
        clone
    }

    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    pub fn write(&self, name: &str, text: &str) {
        let path = self.path().join(name);
        std::fs::create_dir_all(path.parent().expect("a directory")).expect("writable");
        std::fs::write(path, text).expect("writable");
    }

    /// Commits a version, and returns the commit.
    pub fn commit(&self, version: &str) -> String {
        self.write("version", version);
        self.git("add --all");
        self.git(&format!(
            "-c user.name=test -c user.email=test@onward.test commit -q -m {version}"
        ));
        self.git("rev-parse HEAD").trim().to_owned()
    }

    /// Whether git succeeds, and both of its outputs.
    pub fn try_git(&self, line: &str) -> (bool, String) {
        let mut git = Command::new("git");
        git.args(words(line))
            .current_dir(self.path())
            .envs(self.environment.clone());
        git.envs([
            ("GIT_CONFIG_GLOBAL", "/dev/null"),
            ("GIT_CONFIG_NOSYSTEM", "1"),
            ("GIT_TERMINAL_PROMPT", "0"),
            ("no_proxy", "*"),
        ]);
        let output = git.output().expect("git runs");
        (
            output.status.success(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    }

    pub fn git(&self, line: &str) -> String {
        let (is_done, said) = self.try_git(line);
        assert!(is_done, "git {line}: {said}");
        said
    }

    fn refused(&self, line: &str, why: &str) {
        let (is_done, said) = self.try_git(line);
        assert!(!is_done && said.contains(why), "git {line}: {said}");
    }
}

/// What a host answers at the last node; nothing unless that is 200.
pub fn page(cluster: &Cluster, host: &str) -> String {
    let node = cluster.nodes.last().expect("a node");
    let answer = cluster
        .http
        .get(format!("http://{}/", node.ingress))
        .header("Host", host)
        .send();
    answer
        .and_then(|answer| answer.error_for_status()?.text())
        .unwrap_or_default()
}

fn shows(cluster: &Cluster, host: &str, text: &str) {
    eventually(&format!("{host} answers `{text}`"), || {
        page(cluster, host) == text
    });
}

pub fn is_gone(cluster: &Cluster, app: &str) {
    eventually(&format!("{app} is gone"), || {
        json(cluster, &format!("app get {app}"))["name"].is_null()
    });
}

#[test]
fn a_push_makes_an_app_and_each_branch_has_its_address_for_as_long_as_it_lasts() {
    let (cluster, clone) = (Cluster::start(3), Clone::new());
    let remote = |node: u64| format!("{}/git/hello.git", cluster.node(node).http);
    let said = clone.git(&format!("push {} main", remote(1)));
    assert!(
        said.contains("remote: hello: https://hello.apps.onward.internal:"),
        "{said}"
    );
    let authority = cluster.ok(&["https", "authority"]);
    let text =
        |host: &str| ask(&cluster.nodes[0].ingress_tls, &authority, host).and_then(|answer| answer.text());
    assert_eq!(text("hello.apps.onward.internal").expect("an answer"), "one -");

    clone.git("switch -q -c fix/Cart");
    let fix = clone.commit("fix");
    let said = clone.git(&format!("push {} fix/Cart", remote(2)));
    assert!(
        said.contains("https://hello-fix-cart.apps.onward.internal:"),
        "{said}"
    );
    shows(&cluster, "hello-fix-cart.apps.onward.internal", "fix -");
    assert!(json(&cluster, "app get hello-fix-cart")["expires"].is_string());

    // The repository outlives the node that took it.
    cluster.kill(1);
    told(&cluster, "kv put leader there");
    for version in [0, 2] {
        clone.git(&format!(
            "-c protocol.version={version} clone -q --bare {} copy{version}",
            remote(3)
        ));
        assert_eq!(
            clone.git(&format!("-C copy{version} rev-parse fix/Cart")).trim(),
            fix
        );
    }
    clone.git(&format!("push {} :fix/Cart", remote(3)));
    shows(&cluster, "hello-fix-cart.apps.onward.internal", "");
}

#[test]
fn a_push_shows_its_build_and_is_refused_where_that_fails() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    clone.git(&format!("remote add onward {}/git/shop", cluster.nodes[0].http));
    let build = "echo compiling $(cat version); ! grep -q broken version";
    cluster.ok(&[
        "app",
        "set",
        "shop",
        "--repository",
        "onward:shop",
        "--build",
        build,
        "--route",
        "shop.test",
        "--refuse-failed",
    ]);
    assert!(clone.git("push onward main").contains("remote: compiling one"));
    clone.commit("broken");
    clone.refused("push onward main", "remote: compiling broken");
    let two = clone.commit("two");
    assert!(!clone.git("ls-remote onward").contains(&two) && page(&cluster, "shop.test") == "one -");
    clone.git("push onward main");
    assert_eq!(page(&cluster, "shop.test"), "two -");

    // A rollback stays until a newer commit.
    told(&cluster, "rollback shop");
    let said = clone.git("push onward main:other");
    assert!(
        said.contains("other is not the production branch") && page(&cluster, "shop.test") == "one -",
        "{said}"
    );
    clone.commit("three");
    clone.git("push onward main");
    assert_eq!(page(&cluster, "shop.test"), "three -");
    clone.refused(
        "push onward main:refs/heads/other/below",
        "the name conflicts with the existing ref",
    );

    // With the app goes its repository, and returns with it from the trash.
    let refs = clone.git("ls-remote onward");
    told(&cluster, "env set shop ROLLED_BACK=yes");
    told(&cluster, "rollback shop 1");
    let served = page(&cluster, "shop.test");
    assert_ne!(served, "three -");
    let delete = |times| {
        told(&cluster, "app delete shop --yes");
        is_gone(&cluster, "shop");
        eventually("the repository is gone", || {
            told(&cluster, "event list -o json").matches("dropped").count() == times
        });
    };
    delete(1);
    told(&cluster, "trash restore shop");
    assert_eq!(
        (clone.git("ls-remote onward"), page(&cluster, "shop.test")),
        (refs, served)
    );
    assert!(!told(&cluster, "env list shop").contains("ROLLED_BACK"));
    delete(2);
    clone.git("rm -q Procfile app.py");
    clone.commit("four");
    clone.refused("push onward main", "cannot detect how to run the app");
    clone.refused(
        &format!("push {}/git/No_Name main", cluster.nodes[0].http),
        "lowercase",
    );
    told(&cluster, "app set other --image busybox");
    clone.refused(
        &format!("push {}/git/other main", cluster.nodes[0].http),
        "--repository onward:other",
    );
}

#[test]
fn many_pushes_and_a_large_one_leave_a_whole_repository() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    clone.git(&format!("remote add onward {}/git/shop", cluster.nodes[0].http));
    told(
        &cluster,
        "app set shop --repository onward:shop --deploy-on-push false",
    );
    // More than git sends at once, and than a request may have.
    let noise = String::from_iter((0..400_000).map(|_| uuid::Uuid::new_v4().simple().to_string()));
    clone.write("large", &noise);
    for number in 0..53 {
        clone.commit(&number.to_string());
        clone.git("push -q onward main");
    }
    clone.git(&format!("clone -q {}/git/shop copy", cluster.nodes[0].http));
    clone.git("-C copy fsck --strict");
    assert_eq!(clone.git("-C copy rev-list --count HEAD").trim(), "54");
    let packs =
        std::fs::read_dir(cluster.nodes[0].dir.join("data/apps/pushed/shop/objects/pack")).expect("a copy");
    assert!(packs.count() <= 6, "the packs were joined");
}

#[test]
fn one_declaration_has_environments_that_follow_their_branches() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    let manifest = |greeting: &str| {
        let text = format!(
            "kind: app\nname: shop\nspec:\n  source: {{repository: 'onward:shop', ref: main}}\n  env: {{GREETING: live}}\n  \
             routes: [{{host: shop.test}}]\n  environments:\n    \
             stage: {{ref: next, env: {{GREETING: {greeting}}}, routes: [{{host: stage.test}}]}}\n  \
             previews: {{host: '{{branch}}.shop.test', limit: 1, env: {{GREETING: preview}}}}\n"
        );
        cluster.file("shop.yaml", &text)
    };
    told(&cluster, &format!("apply -f {}", manifest("stage")));
    clone.git(&format!("remote add onward {}/git/shop", cluster.nodes[0].http));
    clone.git("push onward main main:next");
    clone.commit("two");
    clone.git("push onward main:next main:a");
    let pages = || ["shop.test", "stage.test", "a.shop.test"].map(|host| page(&cluster, host));
    assert_eq!(pages(), ["one live", "two stage", "two preview"]);
    told(
        &cluster,
        &format!("apply --deploy --yes -f {}", manifest("changed")),
    );
    told(&cluster, "promote shop-stage shop");
    assert_eq!(pages(), ["two live", "two changed", "two preview"]);

    assert!(
        cluster
            .refusal(&["app", "set", "shop-stage", "A=1"])
            .contains("is managed by app `shop`")
    );
    let exported = cluster.file("all.yaml", &cluster.ok(&["export"]));
    assert_eq!(json(&cluster, &format!("plan -f {exported}"))["update"], 0);
    clone.git("push onward main:b");
    assert_eq!(
        ["a.shop.test", "b.shop.test"].map(|host| page(&cluster, host)),
        ["", "two preview"],
        "the limit is one"
    );
    told(&cluster, "app delete shop --yes");
    is_gone(&cluster, "shop-b");
    assert_eq!(page(&cluster, "stage.test"), "two changed");
}
