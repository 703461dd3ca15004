//! What one app or one visitor can take from a node.

use super::{RUN, Source, alarms, ask, declare, home, json, told};
use crate::support::command::words;
use crate::support::{Cluster, eventually, http_builder};
use std::process::Command;

#[test]
fn one_app_cannot_exhaust_its_node() {
    let cluster = Cluster::start(1);
    let settings = "settings set files.quota_mib=8 apps.pids_max=16";
    told(&cluster, settings);
    cluster.nodes[0].cap_memory(512 << 20);
    site_rules_are_bounded(&cluster);
    archives_are_bounded(&cluster);
    backups_and_processes_are_bounded(&cluster);
}

fn site_rules_are_bounded(cluster: &Cluster) {
    let source = Source::new();
    let redirects = format!(
        "/blog/:year/:month/:day/* /news/:year/:month/:day/:splat\n/echo/* /{}\n{}",
        ":splat".repeat(1000),
        "/*.none /\n".repeat(200_000)
    );
    source.write("_redirects", &redirects);
    source.write("_headers", &format!("/many\n{}", " A: b\n".repeat(40_000)));
    told(
        cluster,
        "app set site --archive site.tar.gz --static . --route site.test",
    );
    assert!(
        source
            .deploy(cluster, "site")
            .contains("_redirects has too many rules")
    );

    let http = http_builder().redirect(reqwest::redirect::Policy::none());
    let http = http.build().expect("a client");
    let nested = [":splat", ":day", ":month", ":year"].map(|name| name.repeat(300));
    let nested = format!(
        "/blog/{0}/{1}/{2}/{3}",
        nested[1], nested[3], nested[0], nested[2]
    );
    for (path, status) in [
        (nested, 301),
        (format!("/echo/{}", "x".repeat(8000)), 414),
        ("/x".repeat(5000), 414),
        ("/x".repeat(4000), 404),
        ("/many".to_owned(), 500),
    ] {
        let request = http.get(format!("http://{}{path}", cluster.nodes[0].ingress));
        let response = request.header("host", "site.test").send().expect("a response");
        assert_eq!(response.status().as_u16(), status, "{path:.40}");
    }
}

fn archives_are_bounded(cluster: &Cluster) {
    // A header of this type and size, followed by 1 GiB of zeros: gzip members may be concatenated.
    const WRITE: &str = "
import gzip, sys, tarfile
entry = tarfile.TarInfo('large')
entry.type, entry.size = sys.argv[2].encode(), int(sys.argv[3]) << 30
open(sys.argv[1], 'wb').write(gzip.compress(entry.tobuf(tarfile.GNU_FORMAT)) + gzip.compress(bytes(1 << 20)) * 1024)
";
    let archive = cluster.file("large.tar.gz", "");
    // A long name, which `tar` reads into memory, and a file.
    for (kind, gib, limit) in [("L", "1", "maximum of 1 MiB"), ("0", "5", "maximum 4096 MiB")] {
        let written = Command::new("python3")
            .args(["-c", WRITE, &archive, kind, gib])
            .status();
        assert!(written.expect("python3 runs").success());
        let refusal = cluster.refusal(&["deploy", "site", "--from", &archive]);
        assert!(refusal.contains(limit), "{refusal}");
    }
}

fn backups_and_processes_are_bounded(cluster: &Cluster) {
    let source = Source::new();
    source.write("fork", r#"until [ -e "$DATA_DIR/fork" ]; do sleep 0.1; done; rm "$DATA_DIR/fork"; seq 20 | xargs -P20 -I_ sleep 600"#);
    declare(
        cluster,
        "web",
        &[&RUN.replace("exec", "sh fork & exec"), "backup: {keep: 2}"],
    );
    source.deploy(cluster, "web");
    let score = std::fs::read_to_string(format!("/proc/{}/oom_score_adj", ask(cluster, "web/pid")));
    assert_eq!(score.expect("the app runs"), "500\n");

    let exec = |command: &str| cluster.ok(&["exec", "web", "--", "sh", "-c", command]);
    let fill = |kib: u32| exec(&format!("head -c {kib}K /dev/urandom >$DATA_DIR/rows"));
    fill(1000);
    home(cluster, "web");
    told(cluster, "app backup web");
    fill(3500);
    let refusal = cluster.refusal(&words("app backup web"));
    assert!(
        refusal.contains("quota of 4.0 MiB") && refusal.contains("apps.backup_quota_mib"),
        "{refusal}"
    );
    told(cluster, "settings set apps.backup_quota_mib=100");
    fill(8000);
    let refusal = cluster.refusal(&words("app backup web"));
    assert!(
        refusal.contains("quota of 8.0 MiB") && refusal.contains("files.quota_mib"),
        "{refusal}"
    );
    assert_eq!(json(cluster, "app backups web")["backups"][0]["backup"], 1);

    exec("touch $DATA_DIR/fork");
    eventually("the replica has too many processes", || {
        alarms(cluster).contains("apps.pids_max")
    });

    // The limits also hold before a replica is healthy.
    declare(
        cluster,
        "eager",
        &["run: for n in $(seq 20); do sleep 600 & done; wait"],
    );
    let refusal = cluster.refusal(&["deploy", "eager", "--from", source.path()]);
    assert!(refusal.contains("apps.pids_max"), "{refusal}");
}
