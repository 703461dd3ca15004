//! Responses that are reused for other names.

use super::*;
use crate::cache::Question;
use hickory_proto::op::Edns;
use onward_access::DnsSeed;
use onward_node::testing::zones::{changes, name, put, replace};
use onward_node::{BoxFuture, CallError, NodeContext, Secrets, Unsealed};
use onward_statemachine::dns::zones::{self, Command as ZoneCommand, Denial, SigningKey, Stage};
use onward_statemachine::secrets;

const SEED: [u8; 32] = [7; 32];
const ED25519: u8 = 15;

struct Seed;

impl Secrets for Seed {
    fn read(
        &self,
        _: Vec<String>,
        _: String,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Unsealed>, CallError>> {
        unreachable!()
    }

    fn own(&self, _: &str) -> Result<Unsealed, CallError> {
        Ok(Unsealed(SEED.to_vec()))
    }

    fn keep(&self, _: &str, _: &[u8]) -> Result<secrets::Command, CallError> {
        unreachable!()
    }
}

/// The zone `example`, with other sources of names below it that it does not delegate to.
fn zone(denial: Option<Denial>) -> Arc<SingleNode> {
    let node = Arc::new(SingleNode::new());
    replace(&node, 1, Vec::new());
    let row = <dyn Reader>::read(&*node, |view| zones::get(view, &name("example"))).expect("exists");
    put(
        &node,
        ZoneCommand::Replace {
            zone: name("child.example"),
            soa: row.soa,
            sets: Vec::new(),
            expect: None,
        },
    );
    if let Some(denial) = denial {
        let key = DnsSeed::new(SEED.to_vec())
            .zone_key("example", ED25519, 1)
            .expect("a key");
        let keys = vec![SigningKey {
            algorithm: ED25519,
            number: 1,
            public: key.public(),
            stage: Stage::Present,
        }];
        put(
            &node,
            ZoneCommand::Sign {
                zone: name("example"),
                denial,
                keys,
                expect: None,
            },
        );
    }
    node
}

#[test]
fn a_reused_denial_equals_a_fresh_one() {
    let mut config = config("127.0.0.1:0".parse().unwrap(), "built-in.example");
    config.catalog = "catalog.example".to_owned();
    config.rate_limit = 0;
    let long = ["n".repeat(63), "m".repeat(63), "e".repeat(63)].join(".");
    let labels = [
        "0",
        "aa",
        "a",
        "B",
        "c.b.a",
        "0.b.a",
        "q.z.a",
        "*",
        "child",
        "x.child",
        "catalog",
        "ns.built-in",
        "d",
        "w.d",
        "x.d",
        "f.x.d",
        "z",
        &long,
    ];
    for denial in [None, Some(Denial::Nsec), Some(Denial::Nsec3)] {
        let node = zone(denial);
        let responder = || {
            let context = NodeContext {
                secrets: Some(Arc::new(Seed)),
                ..node.context()
            };
            Arc::new(Responder::new(Zone::new(&config).unwrap(), &config, context))
        };
        let caching = responder();
        let mut reused = 0;
        for change in changes().into_iter().cycle().step_by(15).take(28) {
            put(
                &node,
                ZoneCommand::Change {
                    zone: name("example"),
                    sets: vec![change],
                    expect: None,
                    soa: None,
                },
            );
            for label in labels {
                let mut asked = query("example.", RecordType::A);
                asked.queries[0].name =
                    hickory_proto::rr::Name::from_ascii(format!("{label}.example.")).unwrap();
                let mut edns = Edns::new();
                edns.set_dnssec_ok(true).set_max_payload(700);
                let asked = asked.set_edns(edns).to_vec().unwrap();
                let (question, _) = Question::read(&asked, Transport::Udp, 0).unwrap();
                reused += usize::from(caching.cached_denial(&question, None).is_some());
                let respond = |responder| raw::respond(responder, &asked, Transport::Udp).unwrap();
                let fresh = responder();
                assert_eq!(respond(&caching), respond(&fresh), "{label} with {denial:?}");
            }
        }
        assert!(reused > 10, "{reused} with {denial:?}");
    }
}
