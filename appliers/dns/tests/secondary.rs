//! A secondary follows a primary whose zone changes.

use onward_access::{DnsSeed, ED25519, KeyRing, Keys, Networks};
use onward_appliers_dns::SecondaryZones;
use onward_node::Listener;
use onward_node::applier::Applier;
use onward_node::testing::SingleNode;
use onward_node::testing::zones::{changes, everything, name, put, replace};
use onward_servers_dns::{Config, Queries, bind};
use onward_statemachine::Millis;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::AbortOnDropHandle;

use onward_node::{BoxFuture, CallError, Secrets, Unsealed};
use onward_statemachine::dns::zones::{
    self, Command as ZoneCommand, Denial, Name, Set, SigningKey, Stage, kind,
};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

/// Has the secret that keys are made of.
struct Seed;

impl Secrets for Seed {
    fn read(
        &self,
        _: Vec<String>,
        _: String,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Unsealed>, CallError>> {
        unreachable!("DNS reads what the servers keep for themselves")
    }

    fn keep(&self, _: &str, _: &[u8]) -> Result<onward_statemachine::secrets::Command, CallError> {
        unreachable!("nothing stores a secret")
    }

    fn own(&self, _: &str) -> Result<Unsealed, CallError> {
        Ok(Unsealed(b"seed".to_vec()))
    }
}

/// Serves the zones of a node until the test ends.
fn serve(node: &Arc<SingleNode>) -> (SocketAddr, Queries) {
    let any = "127.0.0.1:0".parse().expect("an address");
    let config = Config {
        listen: any,
        listen_tls: any,
        transfers: Networks::from(["127.0.0.1/32".parse().expect("a network")]),
        ..Config::default()
    };
    let (address, sockets) = bind(any).expect("any port will do");
    let keys = KeyRing::fixed(Keys::new().expect("keys are made")).expect("are whole");
    let tls = keys
        .api_tls(vec!["127.0.0.1".to_owned()], None)
        .expect("a certificate is issued");
    let mut context = node.context();
    context.secrets = Some(Arc::new(Seed));
    let queries = Queries::new(&config, context).expect("the zone is one");
    tokio::spawn(
        queries
            .clone()
            .serve(Listener::of(address, sockets), Listener::default(), tls.server),
    );
    (address, queries)
}

/// A node that has its zone from `primary`.
fn secondary(primary: SocketAddr) -> Arc<SingleNode> {
    let node = Arc::new(SingleNode::new());
    let follow = ZoneCommand::Follow {
        zone: name("example"),
        servers: vec![primary],
        key: None,
    };
    put(&node, follow);
    node
}

fn serial(node: &SingleNode) -> u32 {
    let zone = node.read(|view| zones::get(view, &name("example")));
    zone.expect("it is there").serial()
}

/// Makes passes until no refresh runs, and returns the alarms.
async fn settle(node: &Arc<SingleNode>, applier: &mut SecondaryZones) -> Vec<onward_node::alarms::Alarm> {
    let pass = node.pass::<SecondaryZones>();
    while applier
        .run_once(&pass)
        .await
        .expect("a pass")
        .state
        .starts_with("refreshing")
    {
        applier.woken().await;
    }
    pass.context.tasks.alarms()
}

/// Passes full transfers on to a server, and answers those of changes with NOTIMP, as dnsmasq does.
async fn without_ixfr(server: SocketAddr) -> (SocketAddr, AbortOnDropHandle<io::Result<()>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("any port will do");
    let address = listener.local_addr().expect("it is bound");
    let serve = async move {
        loop {
            let (mut client, _) = listener.accept().await?;
            let length = client.read_u16().await?;
            let mut query = vec![0; length.into()];
            client.read_exact(&mut query).await?;
            let mut query = [&length.to_be_bytes()[..], &query].concat();
            // Only IXFR has a record in its authority section.
            if query[11] == 1 {
                query[4..6].copy_from_slice(&[0x80, 4]);
                client.write_all(&query).await?;
                continue;
            }
            let mut server = TcpStream::connect(server).await?;
            server.write_all(&query).await?;
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut server).await });
        }
    };
    (address, AbortOnDropHandle::new(tokio::spawn(serve)))
}

/// The zone refreshes after an hour, retries after a quarter, and expires after a week.
#[tokio::test]
async fn a_copy_follows_a_primary_that_knows_no_ixfr_goes_back_and_falls_silent() {
    const HOUR: u64 = 3_600_000;
    let primary = |serial| {
        let node = Arc::new(SingleNode::new());
        replace(&node, serial, Vec::new());
        (serve(&node).0, node)
    };
    let (address, first) = primary(10);
    let (front, _running) = without_ixfr(address).await;
    let follower = secondary(front);
    let mut applier = SecondaryZones::new(&serve(&follower).1);
    let mut at = async |hours: u64| {
        follower.set_now(Millis(hours * HOUR));
        let alarms = settle(&follower, &mut applier).await;
        let zone = follower
            .read(|view| zones::get(view, &name("example")))
            .expect("it is there");
        (zone.serial(), zone.is_expired, alarms.len())
    };
    assert_eq!(at(0).await, (10, false, 0));
    replace(&first, 11, Vec::new());
    assert_eq!(at(0).await, (10, false, 0), "it is not due");
    assert_eq!(at(1).await, (11, false, 0));

    // The primary is restored from a backup.
    let (front, running) = without_ixfr(primary(5).0).await;
    put(
        &follower,
        ZoneCommand::Follow {
            zone: name("example"),
            servers: vec![front],
            key: None,
        },
    );
    assert_eq!(at(2).await, (5, false, 0));

    drop(running);
    assert_eq!(at(3).await, (5, false, 0));
    assert_eq!(at(4).await, (5, false, 1));
    assert_eq!(at(14 * 24).await, (5, true, 1));
}

#[tokio::test]
async fn a_silent_primary_holds_up_no_other() {
    let node = Arc::new(SingleNode::new());
    replace(&node, 7, Vec::new());
    let follower = secondary(serve(&node).0);
    let silent = TcpListener::bind("127.0.0.1:0").await.expect("any port will do");
    for number in 0..20 {
        let (zone, servers) = (
            name(&format!("a{number}")),
            vec![silent.local_addr().expect("it is bound")],
        );
        put(
            &follower,
            ZoneCommand::Follow {
                zone,
                servers,
                key: None,
            },
        );
    }
    let mut applier = SecondaryZones::new(&serve(&follower).1);
    follower.run_once(&mut applier).await.expect("a pass");
    applier.woken().await;
    assert_eq!(serial(&follower), 7, "it is the first refresh that ends");
}

/// An incremental transfer (IXFR) leads another server to the same zone as a full one (AXFR): signatures and proofs,
/// too.
#[tokio::test]
async fn changes_lead_others_to_the_same_zone() {
    for is_signed in [false, true] {
        let node = Arc::new(SingleNode::new());
        replace(&node, 1, Vec::new());
        let (address, _) = serve(&node);
        if is_signed {
            let key = DnsSeed::new(b"seed".to_vec()).zone_key("example", ED25519, 1);
            let sign = ZoneCommand::Sign {
                zone: name("example"),
                denial: Denial::Nsec,
                keys: vec![SigningKey {
                    algorithm: ED25519,
                    number: 1,
                    public: key.expect("it is known").public(),
                    stage: Stage::Present,
                }],
                expect: None,
            };
            put(&node, sign);
        }
        let follower = secondary(address);
        let (_, server) = serve(&follower);
        let mut applier = SecondaryZones::new(&server);
        let mut refresh = async |secondary: &Arc<SingleNode>| {
            server.notifications().add(name("example"));
            settle(secondary, &mut applier).await;
            assert_eq!(serial(secondary), serial(&node));
            secondary.read(|view| Ok(everything(view)))
        };
        let mut runner = TestRunner::new(ProptestConfig::default());
        for round in 0..30 {
            for _ in 0..round % 4 + 1 {
                let sets = prop::collection::vec(prop::sample::select(changes()), 1..4).new_tree(&mut runner);
                let change = ZoneCommand::Change {
                    zone: name("example"),
                    sets: sets.expect("it generates").current(),
                    expect: None,
                    soa: None,
                };
                put(&node, change);
            }
            let changed = refresh(&follower).await;
            let whole = refresh(&secondary(address)).await;
            // Sets that one of them has, by name and type.
            let places = |zone: &[(Name, zones::Sets)], other: &[(Name, zones::Sets)]| -> Vec<String> {
                let sets = zone
                    .iter()
                    .flat_map(|(name, sets)| sets.iter().map(move |(kind, set)| (name, kind, set)));
                let is_there = |name: &Name, kind: &u16, set: &Set| {
                    let there = other.iter().find(|(owner, _)| owner == name);
                    there.is_some_and(|(_, sets)| sets.get(kind) == Some(set))
                };
                sets.filter(|(name, kind, set)| !is_there(name, kind, set))
                    .map(|(name, kind, set)| format!("{name} {kind} {set:?}"))
                    .collect()
            };
            let differing = (places(&changed, &whole), places(&whole, &changed));
            assert_eq!(differing, (Vec::new(), Vec::new()), "round {round}");
            let has_proofs = changed.iter().any(|(_, sets)| sets.contains_key(&kind::NSEC));
            assert_eq!(has_proofs, is_signed);
        }
    }
}
