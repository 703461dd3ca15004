//! Zones that change: what is answered, and what other servers make of it.

use super::*;
use onward_access::{DnsSeed, ED25519, Networks};
use onward_node::{BoxFuture, Secrets, Unsealed};
use onward_statemachine::View;
use onward_statemachine::dns::zones::{
    self, Command as ZoneCommand, Data, Denial, Name, Place, Set, SigningKey, Stage, kind,
};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

const SOA: &[u8] = b"\x02ns\x00\x01h\x00\0\0\0\x01\0\0\x0e\x10\0\0\x03\x84\0\x09\x3a\x80\0\0\x01\x2c";

fn set(ttl: u32, records: &[&[u8]]) -> Set {
    let data = Data::new(records.iter().map(|record| record.to_vec()).collect());
    Set { ttl, data }
}

fn name(text: &str) -> Name {
    text.parse().expect("a name")
}

/// Changes at a few names, among which some are below others, wildcards, aliases and delegations.
fn change() -> impl Strategy<Value = (Place, Set)> {
    let labels = prop::sample::select(vec!["a", "b.a", "c.b.a", "*", "*.a", "d", "x.d", "e.x.d"]);
    let records = prop_oneof![
        Just((1, set(60, &[&[10, 0, 0, 1]]))),
        Just((1, set(30, &[&[10, 0, 0, 2], &[10, 0, 0, 3]]))),
        Just((16, set(60, &[b"\x01x"]))),
        Just((2, set(60, &[b"\x01a\x07example\x00"]))),
        Just((1, set(0, &[]))),
        Just((16, set(0, &[]))),
        Just((2, set(0, &[]))),
    ];
    (labels, records).prop_map(|(label, (kind, set))| ((name(&format!("{label}.example")), kind), set))
}

fn put(node: &SingleNode, command: ZoneCommand) {
    node.accept(Command::Zones(command));
}

fn replace(node: &SingleNode, serial: u32, sets: Vec<(Place, Set)>) {
    let zone = name("example");
    let soa = zones::with_serial_of(&set(60, &[SOA]), serial);
    put(
        node,
        ZoneCommand::Replace {
            zone,
            soa,
            sets,
            expect: None,
        },
    );
}

fn everything(view: &dyn View) -> Vec<(Name, zones::Sets)> {
    let zone = name("example");
    let Ok(Some(row)) = zones::get(view, &zone) else {
        return Vec::new();
    };
    let page = zones::records(view, &row.content(&zone), None, usize::MAX).expect("readable");
    page.items
}

/// What is answered does not depend on how the zone came to be as it is, nor on what was answered before.
#[test]
fn answers_are_those_of_the_zone_as_it_is() {
    let config = config("127.0.0.1:0".parse().expect("an address"), ZONE);
    let responder = |node: &Arc<SingleNode>| {
        let zone = Zone::new(&config).expect("it is a zone");
        Arc::new(Responder::new(zone, &config, node.context()))
    };
    let ask = |responder: &Arc<Responder>| -> Vec<Vec<u8>> {
        let names = ["a", "b.a", "z.a", "c.b.a", "d", "x.d", "e.x.d", "y", "z.y"];
        let asked = names
            .iter()
            .flat_map(|label| [1, 16, 2].map(|kind| (label, kind)));
        let answer = |(label, kind): (&&str, u16)| {
            let asked = query(&format!("{label}.example."), RecordType::from(kind));
            let mut bytes = asked.to_vec().expect("it encodes");
            bytes[..2].copy_from_slice(&[0, 0]);
            match responder.respond(&bytes, Transport::Tcp, Ends::default()) {
                Reply::Now(answer) => answer,
                _ => panic!("no answer"),
            }
        };
        asked.map(answer).collect()
    };
    let mut runner = TestRunner::new(ProptestConfig::with_cases(40));
    let steps = prop::collection::vec(prop::collection::vec(change(), 1..4), 1..12);
    let checked = runner.run(&steps, |steps| {
        let (node, fresh) = (Arc::new(SingleNode::new()), Arc::new(SingleNode::new()));
        replace(&node, 1, Vec::new());
        let changing = responder(&node);
        for sets in steps {
            let change = ZoneCommand::Change {
                zone: name("example"),
                sets,
                expect: None,
                soa: None,
            };
            put(&node, change);
            ask(&changing);
        }
        let records = <dyn Reader>::read(&*node, |view| Ok(everything(view)));
        let sets = records.into_iter().flat_map(|(owner, sets)| {
            sets.into_iter()
                .map(move |(kind, set)| ((owner.clone(), kind), set))
        });
        let present = <dyn Reader>::read(&*node, |view| zones::get(view, &name("example")));
        replace(&fresh, present.expect("it is there").serial(), sets.collect());
        prop_assert_eq!(ask(&changing), ask(&responder(&fresh)));
        Ok(())
    });
    checked.expect("equal");
}

/// Has the secret that keys are made of.
struct Seed;

impl Secrets for Seed {
    fn read(&self, _: Vec<String>, _: String) -> BoxFuture<'_, Result<BTreeMap<String, Unsealed>, String>> {
        unreachable!("DNS reads what the servers keep for themselves")
    }

    fn own(&self, _: &str) -> Result<Unsealed, String> {
        Ok(Unsealed(b"seed".to_vec()))
    }
}

/// A server that has its zone from `primary`, while it lives.
struct Follower {
    node: Arc<SingleNode>,
    copies: Arc<crate::copies::Copies>,
    running: JoinHandle<()>,
}

impl Follower {
    fn start(config: &Config, primary: SocketAddr) -> Self {
        let node = Arc::new(SingleNode::new());
        let follow = ZoneCommand::Follow {
            zone: name("example"),
            servers: vec![primary],
            key: None,
        };
        put(&node, follow);
        let zone = Zone::new(config).expect("it is a zone");
        let copies = Responder::new(zone, config, node.context()).copies();
        let task = Arc::new(node.context().tasks.add("test", Vec::new()));
        let running = tokio::spawn(copies.clone().run(task));
        Follower {
            node,
            copies,
            running,
        }
    }

    /// All records, once it has those with this serial.
    async fn reach(&self, serial: u32) -> Vec<(Name, zones::Sets)> {
        self.copies.refresh(&name("example"));
        loop {
            let read = |view: &dyn View| Ok((zones::get(view, &name("example"))?, everything(view)));
            let (zone, records) = <dyn Reader>::read(&*self.node, read);
            if zone.is_some_and(|zone| zone.serial() == serial) {
                return records;
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.running.abort();
    }
}

/// What another server makes of the changes since it last asked (IXFR) is what it would have taken as a whole (AXFR): signatures
/// and proofs, too.
#[tokio::test]
async fn changes_lead_others_to_the_same_zone() {
    for is_signed in [false, true] {
        let node = Arc::new(SingleNode::new());
        replace(&node, 1, Vec::new());
        let mut config = config("127.0.0.1:0".parse().expect("an address"), ZONE);
        config.transfers = Networks::from(["127.0.0.1/32".parse().expect("a network")]);
        let bound = bind(&config).expect("any port will do");
        let (address, token) = (bound.address(), CancellationToken::new());
        let keys = KeyRing::fixed(Keys::new().expect("keys are made")).expect("are whole");
        let tls = keys
            .api_tls(vec!["127.0.0.1".to_owned()], None)
            .expect("a certificate is issued");
        let mut context = node.context();
        context.secrets = Some(Arc::new(Seed));
        let (running, _) = bound.start(context, tls.server, token.clone());
        let primary = tokio::spawn(running);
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
        let follower = Follower::start(&config, address);
        let mut runner = TestRunner::new(ProptestConfig::default());
        for round in 0..30 {
            for _ in 0..round % 4 + 1 {
                let sets = prop::collection::vec(change(), 1..4).new_tree(&mut runner);
                let change = ZoneCommand::Change {
                    zone: name("example"),
                    sets: sets.expect("it generates").current(),
                    expect: None,
                    soa: None,
                };
                put(&node, change);
            }
            let zone = <dyn Reader>::read(&*node, |view| zones::get(view, &name("example")));
            let serial = zone.expect("it is there").serial();
            let changed = follower.reach(serial).await;
            let whole = Follower::start(&config, address).reach(serial).await;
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
        token.cancel();
        primary.await.expect("it ends when cancelled");
    }
}
