//! Answers from zones that change.

use super::*;
use onward_node::testing::zones::{changes, everything, name, put, replace};
use onward_statemachine::dns::zones::{self, Command as ZoneCommand};
use proptest::prelude::*;
use proptest::test_runner::TestRunner;

/// Answers depend neither on the zone's history nor on earlier answers.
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
    let steps = prop::collection::vec(
        prop::collection::vec(prop::sample::select(changes()), 1..4),
        1..12,
    );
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
