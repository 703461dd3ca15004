//! Node pools on EC2.

use super::account::{Account, IMAGE, REGION, elements, pool_tag};
use super::proxy::Fault;
use super::{await_machines, boot, pool, status, text};
use crate::support::command::{run, said, words};
use crate::support::{Cluster, ONWARD, Process, eventually};
use std::process::Command;

fn put_credentials(cluster: &Cluster, key_id: &str, secret_key: &str) {
    let mut put = Command::new(ONWARD);
    put.args(["secret", "put", "aws", "--server", &cluster.servers()]);
    said(&run(
        &mut put,
        &format!("\u{feff}Access key ID,Secret access key\r\n{key_id},{secret_key}\r\n"),
    ));
}

/// Starts servers and an account, and writes the manifest of the pool `burst`.
fn start(servers: usize, fields: &str) -> (Cluster, Account, String) {
    let cluster = Cluster::start_with_keys(servers);
    let account = Account::start(cluster.dir.path());
    put_credentials(&cluster, &account.key_id, &account.secret_key);
    let endpoint = &account.proxy.endpoint;
    let template = format!(
        "{{region: {REGION}, image: {IMAGE}, instance_type: t3.small, disk_gib: 30, endpoint: '{endpoint}'}}"
    );
    let manifest = format!(
        "kind: node_pool\nname: burst\nprovider: ec2\ncredentials_secret: aws\nmax: 3\nhourly_price: 0.024\ntemplate: {template}\n{fields}"
    );
    let manifest = cluster.file("pool.yaml", &manifest);
    (cluster, account, manifest)
}

/// Kills the leader, waits for the next one, and restarts the server.
fn replace_leader(cluster: &Cluster, restarted: &mut [Option<Process>; 3]) {
    let leader = cluster.leader();
    let process = &mut restarted[leader as usize - 1];
    match process.take() {
        Some(process) => process.kill(),
        None => cluster.kill(leader),
    }
    eventually("another server leads", || cluster.leader() != leader);
    *process = Some(cluster.revive(leader));
}

#[test]
#[ignore = "takes more than a minute"]
fn a_pending_replica_gets_exactly_one_machine_although_the_leader_is_killed_at_each_step() {
    let (cluster, account, manifest) = start(3, "autoscale: true\nidle_timeout_s: 3\n");
    let mut restarted = [None, None, None];
    let bystanders = [account.launch(""), account.launch(&pool_tag("burst-1"))];
    let plan = cluster.ok(&["plan", "-f", &manifest]);
    assert!(
        plan.contains("cost: 0.00 to 0.072 USD per hour for 0 to 3 machines"),
        "{plan}"
    );
    cluster.ok(&["apply", "-f", &manifest]);
    assert!(cluster.ok(&["apply", "-f", &manifest]).contains("nothing to do"));
    let declared = std::fs::read_to_string(&manifest).expect("readable");
    let larger = cluster.file("larger.yaml", &declared.replace("t3.", "m7i."));
    let plan = cluster.ok(&["plan", "-f", &larger]);
    assert!(plan.contains("its hourly price is still 0.024 USD"), "{plan}");

    account.proxy.inject("RunInstances", Fault::LoseResponse);
    let page = cluster.dir.path().join("page");
    std::fs::create_dir(&page).expect("a new directory");
    std::fs::write(page.join("index.html"), "from the cloud").expect("writable");
    cluster.ok(&words("settings set apps.run_on_servers=false"));
    cluster.ok(&words("app set shop --archive shop --static . --route shop.test"));
    cluster.ok(&[
        "deploy",
        "shop",
        "--no-wait",
        "--from",
        page.to_str().expect("UTF-8"),
    ]);
    account.proxy.await_loss();
    await_machines(&cluster, &["requested"]);
    replace_leader(&cluster, &mut restarted);
    let machine = await_machines(&cluster, &["starting"]).remove(0);
    replace_leader(&cluster, &mut restarted);

    let mut agent = boot(&cluster, "machine", &account.user_data(text(&machine["id"])));
    eventually("the machine serves the app", || {
        let request = cluster.http.get(format!(
            "http://{}/",
            cluster.nodes[0].ingress.trim_start_matches("http://")
        ));
        let response = request.header("Host", "shop.test").send();
        response
            .and_then(|it| it.text())
            .is_ok_and(|page| page == "from the cloud")
    });
    let node = await_machines(&cluster, &["ready"])[0]["node"]
        .as_u64()
        .expect("an ID");
    assert_eq!(cluster.listed(node)["apps"][0], "shop");
    assert_eq!(cluster.listed(node)["agent"]["name"], machine["name"]);
    assert_eq!(
        cluster.metric(
            cluster.node(cluster.leader()),
            "onward_node_pool_machines{pool=\"burst\",state=\"ready\"}"
        ),
        1.0
    );

    // The servers run no apps, so the drain cannot finish.
    cluster.ok(&words("node pool set burst --autoscale false"));
    cluster.ok(&words("node pool scale burst 0 --wait 0"));
    await_machines(&cluster, &["draining"]);
    replace_leader(&cluster, &mut restarted);
    cluster.ok(&words("node pool set burst --autoscale true --wait 0"));
    await_machines(&cluster, &["ready"]);

    account.proxy.inject("TerminateInstances", Fault::LoseRequest);
    account.proxy.inject("TerminateInstances", Fault::LoseResponse);
    cluster.ok(&words("app stop shop --yes"));
    for _ in 0..2 {
        account.proxy.await_loss();
        await_machines(&cluster, &["terminating"]);
        replace_leader(&cluster, &mut restarted);
    }
    await_machines(&cluster, &[]);
    assert_eq!(agent.process.ended().code(), Some(65));
    assert_eq!(pool(&cluster)["size"], 0);
    assert_eq!(account.running(), bystanders);
    assert_eq!(account.launched().len(), bystanders.len() + 1);
    let history = cluster.ok(&words("why node_pool/burst"));
    assert!(
        history.contains("pending: shop") && history.contains("is idle"),
        "{history}"
    );
}

#[test]
#[ignore = "waits half a minute: `make nightly`"]
fn a_request_that_was_lost_with_its_leader_is_replaced() {
    let (cluster, account, manifest) = start(3, "min: 1\n");
    account.proxy.inject("RunInstances", Fault::LoseRequest);
    cluster.ok(&["apply", "-f", &manifest]);
    account.proxy.await_loss();
    let mut restarted = [None, None, None];
    replace_leader(&cluster, &mut restarted);
    let machines = await_machines(&cluster, &["terminating", "starting"]);
    assert_eq!(account.launched(), [text(&machines[1]["id"])]);
}

#[test]
fn errors_of_ec2_raise_alarms_and_leave_no_machine_behind() {
    let (cluster, account, manifest) = start(1, "");
    put_credentials(&cluster, &account.key_id, "not-the-secret-key");
    cluster.ok(&["apply", "-f", &manifest]);
    let refusal = cluster.refusal(&words("node pool set burst"));
    assert!(
        refusal.contains("DescribeInstances failed: AuthFailure"),
        "{refusal}"
    );
    assert!(status(&cluster).contains("node pool `burst`: EC2 DescribeInstances failed"));
    put_credentials(&cluster, &account.key_id, &account.secret_key);
    eventually("the new credentials work", || pool(&cluster)["error"].is_null());
    assert!(
        cluster
            .refusal(&words("node pool set burst -t ami=x"))
            .contains("unknown EC2 template option `ami`")
    );
    assert!(
        cluster
            .refusal(&words("secret delete aws --yes"))
            .contains("node pool `burst`")
    );
    assert!(
        cluster
            .refusal(&words("node pool scale burst 4"))
            .contains("between 0 and 3")
    );

    for _ in 0..100 {
        account
            .proxy
            .inject("RunInstances", Fault::Reject(500, "InsufficientInstanceCapacity"));
    }
    assert!(
        cluster
            .refusal(&words("node pool scale burst 1"))
            .contains("InsufficientInstanceCapacity")
    );
    assert!(account.launched().is_empty());
    account.proxy.clear();
    for action in ["DescribeInstances", "RunInstances", "RunInstances"] {
        account
            .proxy
            .inject(action, Fault::Reject(503, "RequestLimitExceeded"));
    }
    let machine = await_machines(&cluster, &["starting"]).remove(0);
    let id = text(&machine["id"]);
    assert_eq!(account.launched(), [id]);
    assert_eq!(elements(&account.call("DescribeVolumes"), "size"), ["30"]);
    assert!(
        cluster
            .refusal(&words("node pool set burst -t region=us-east-1"))
            .contains("cannot change `region`")
    );

    // The machine never joins, and its token ends with it.
    cluster.ok(&words("node pool set burst --join-timeout 1s --wait 0"));
    eventually("the machine is terminated", || {
        !account.running().contains(&id.to_owned())
    });
    assert!(status(&cluster).contains("did not join within 1 s"));
    account.launch(&pool_tag(text(&pool(&cluster)["tag"])));
    cluster.ok(&words("node pool delete burst --yes"));
    assert!(account.running().is_empty() && pool(&cluster).is_null());
    let logs = std::fs::read_to_string(cluster.nodes[0].dir.join("onward.log")).expect("a log")
        + &cluster.ok(&words("event list"));
    assert!(!logs.contains(&account.secret_key) && !logs.contains("not-the-secret-key"));
}
