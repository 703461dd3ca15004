//! Raw messages, as `dig` would not send them.

use super::{ZONE, config, register, site};
use crate::UDP_BYTES_MAX;
use crate::responder::{Ends, Reply, Responder, Transport};
use crate::zone::Zone;
use hickory_proto::op::{Edns, Message, MessageType, Query, ResponseCode};
use hickory_proto::rr::rdata::opt::EdnsOption;
use hickory_proto::rr::{Name, RData, RecordType};
use onward_node::testing::SingleNode;
use onward_node::testing::services::instance;
use onward_node::{BoxFuture, Freshness, NodeContext, Past, PastError, ReadError, Reader, Stamp};
use onward_statemachine::{Fault, Revision, View};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;

fn responder() -> Arc<Responder> {
    responder_over(site().context())
}

fn responder_over(context: NodeContext) -> Arc<Responder> {
    let config = config("127.0.0.1:53".parse().expect("an address"), ZONE);
    let zone = Zone::new(&config).expect("it is a zone");
    Arc::new(Responder::new(zone, &config, context))
}

/// The one answer that comes at once.
pub(super) fn respond(responder: &Arc<Responder>, query: &[u8], transport: Transport) -> Option<Vec<u8>> {
    match responder.respond(query, transport, Ends::default()) {
        Reply::None => None,
        Reply::Now(answer) => Some(answer),
        Reply::Later(_) => panic!("it takes a while"),
    }
}

pub(super) fn query(name: &str, kind: RecordType) -> Message {
    let mut query = Message::query();
    query.add_query(Query::query(Name::from_str(name).expect("a name"), kind));
    query
}

fn ask(responder: &Arc<Responder>, query: &Message) -> Option<Message> {
    let bytes = query.to_vec().expect("it encodes");
    let answer = respond(responder, &bytes, Transport::Udp)?;
    Some(Message::from_vec(&answer).expect("what it answers decodes"))
}

#[test]
fn answers_are_not_answered() {
    let mut query = query("web.svc.onward.internal.", RecordType::A);
    query.metadata.message_type = MessageType::Response;
    assert_eq!(ask(&responder(), &query), None);
}

#[test]
fn one_question_at_a_time() {
    let responder = responder();
    let mut two = query("web.svc.onward.internal.", RecordType::A);
    two.add_query(two.queries[0].clone());
    let mut none = two.clone();
    none.queries.clear();
    for query in [two, none] {
        let answer = ask(&responder, &query).expect("an answer");
        assert_eq!(answer.metadata.response_code, ResponseCode::FormErr);
    }
}

#[test]
fn malformed_queries_get_format_errors() {
    let responder = responder();
    let bytes = query("web.svc.onward.internal.", RecordType::A)
        .to_vec()
        .expect("it encodes");
    for length in 12..bytes.len() {
        let answer = respond(&responder, &bytes[..length], Transport::Udp).expect("an answer");
        let answer = Message::from_vec(&answer).expect("it decodes");
        assert_eq!(
            answer.metadata.response_code,
            ResponseCode::FormErr,
            "cut at {length}"
        );
    }
    assert_eq!(respond(&responder, &bytes[..11], Transport::Udp), None);
}

/// A replica that cannot be read.
struct Broken;

impl Reader for Broken {
    fn barrier(&self, _: Freshness) -> BoxFuture<'_, Result<Stamp, ReadError>> {
        unreachable!("DNS answers what is there")
    }
    fn with_view(&self, _: &mut dyn FnMut(&dyn View) -> Result<(), Fault>) {
        panic!("as a test demands");
    }
    fn confirm_state(&self, _: Revision) -> BoxFuture<'_, Result<(), ReadError>> {
        unreachable!("DNS answers what is there")
    }
    fn stamp(&self) -> Stamp {
        unreachable!("DNS goes by the view")
    }
    fn past(&self, _: Revision) -> BoxFuture<'_, Result<Arc<dyn Past>, PastError>> {
        unreachable!("DNS answers what is there now")
    }
    fn changed(&self, _: Revision) -> BoxFuture<'_, Revision> {
        unreachable!("DNS keeps nothing that would change")
    }
}

#[test]
fn a_panic_costs_one_answer() {
    let mut context = site().context();
    context.reader = Arc::new(Broken);
    let responder = responder_over(context);
    assert_eq!(
        ask(&responder, &query("web.svc.onward.internal.", RecordType::A)),
        None
    );
    let other = ask(&responder, &query("example.org.", RecordType::AXFR)).expect("an answer");
    assert_eq!(other.metadata.response_code, ResponseCode::Refused);
}

#[test]
fn heavier_instances_come_first_more_often() {
    let node = Arc::new(SingleNode::new());
    let weighed = [("light", 1), ("heavy", 9), ("spare", 0)].map(|(name, weight)| {
        let mut one = instance("web", name);
        one.spec.weight = weight;
        one
    });
    register(&node, weighed.to_vec());
    let responder = responder_over(node.context());
    let query = query("web.svc.onward.internal.", RecordType::SRV);
    let mut first: BTreeMap<u16, u32> = BTreeMap::new();
    for _ in 0..1000 {
        let answer = ask(&responder, &query).expect("an answer");
        let RData::SRV(srv) = &answer.answers[0].data else {
            panic!("{answer:?}");
        };
        *first.entry(srv.weight).or_default() += 1;
    }
    // 900 expected, with a standard deviation of 10.
    let heavy = first[&9];
    assert!((850..950).contains(&heavy), "{first:?}");
    assert_eq!(
        heavy + first[&1],
        1000,
        "the one without weight never comes first"
    );
}

#[test]
fn a_public_network_is_sent_no_flood() {
    let responder = responder();
    let client: IpAddr = "192.0.2.1".parse().expect("an address");
    let mut query = query("web.svc.onward.internal.", RecordType::A);
    let count = |responder: &Arc<Responder>, query: &[u8], client| {
        let ends = Ends {
            client: Some(client),
            ..Ends::default()
        };
        let replies: Vec<_> = (0..2000)
            .map(|_| responder.respond(query, Transport::Udp, ends))
            .collect();
        let whole = |reply: &&Reply| match reply {
            // The truncation bit.
            Reply::Now(answer) => answer[2] & 0b10 == 0,
            _ => false,
        };
        (replies.iter().filter(whole).count(), replies)
    };
    let plain = query.to_vec().expect("it encodes");
    let started = std::time::Instant::now();
    let answered = count(&responder, &plain, client).0;
    // The limit is 200 in each second that the queries reach into.
    let seconds = started.elapsed().as_secs() as usize + 2;
    assert!((200..=200 * seconds).contains(&answered), "{answered}");
    assert_eq!(
        count(&responder, &plain, "10.0.0.1".parse().expect("an address")).0,
        2000
    );
    // A client that returns a cookie has proved its address.
    let mut edns = Edns::new();
    edns.options_mut().insert(EdnsOption::Unknown(10, vec![7; 8]));
    query.set_edns(edns);
    let (_, replies) = count(
        &responder,
        &query.to_vec().expect("it encodes"),
        "10.0.0.1".parse().expect("an address"),
    );
    let Some(Reply::Now(answer)) = replies.first() else {
        panic!("no answer");
    };
    assert_eq!(answer[answer.len() - 28..][..4], [0, 10, 0, 24]);
    let ends = Ends {
        client: Some(client),
        ..Ends::default()
    };
    let bytes = query.to_vec().expect("it encodes");
    let Reply::Now(answer) = responder.respond(&bytes, Transport::Tcp, ends) else {
        panic!("no answer");
    };
    let cookie = answer[answer.len() - 24..].to_vec();
    let mut edns = Edns::new();
    edns.options_mut().insert(EdnsOption::Unknown(10, cookie));
    query.set_edns(edns);
    assert_eq!(
        count(&responder, &query.to_vec().expect("it encodes"), client).0,
        2000
    );
}

#[test]
fn compression_that_leads_nowhere_is_a_format_error() {
    let responder = responder();
    // A question whose name points to itself, and one that points ahead.
    for pointer in [[0xc0, 12], [0xc0, 40]] {
        let query = [&[0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0][..], &pointer, &[0, 1, 0, 1]].concat();
        let answer = respond(&responder, &query, Transport::Udp).expect("an answer");
        assert_eq!(answer[3] & 0b1111, 1, "{answer:?}");
    }
}

proptest! {
    /// For any input, the output is a valid message, is not too large, and answers that query.
    #[test]
    fn hostile_bytes_do_no_harm(
        noise in prop::collection::vec(any::<u8>(), 0..300), place in 0usize..60, keep in any::<bool>(), edns in any::<bool>(),
    ) {
        let responder = responder();
        let mut base = query("_http._tcp.web.svc.onward.internal.", RecordType::SRV);
        if edns {
            base.set_edns(Edns::new());
        }
        let mut bytes = base.to_vec().expect("it encodes");
        let place = place.min(bytes.len());
        if keep {
            // Damage in the middle of a good query.
            let end = (place + noise.len().min(8)).min(bytes.len());
            bytes.splice(place..end, noise.iter().copied().take(8));
        } else {
            bytes = noise;
        }
        for (transport, max) in [(Transport::Udp, UDP_BYTES_MAX), (Transport::Tcp, u16::MAX)] {
            let Some(answer) = respond(&responder, &bytes, transport) else { continue };
            prop_assert!(answer.len() <= max.into());
            let answer = Message::from_vec(&answer).expect("what it answers decodes");
            prop_assert_eq!(&answer.metadata.id.to_be_bytes()[..], &bytes[..2]);
            prop_assert_eq!(answer.metadata.message_type, MessageType::Response);
        }
    }

    /// Names of every shape under the zone resolve to something or nothing, and never to a fault.
    #[test]
    fn any_name_is_answered(
        labels in prop::collection::vec(prop_oneof![
            Just("svc".to_owned()), Just("node".to_owned()), Just("web".to_owned()), Just("_tcp".to_owned()),
            Just("_http".to_owned()), Just("a".to_owned()), "[ -~]{1,20}",
        ], 0..6),
        kind in 0u16..300,
    ) {
        let labels = labels.iter().map(|label| label.as_bytes());
        let name = Name::from_labels(labels.chain(["onward", "internal"].map(str::as_bytes)));
        prop_assume!(name.is_ok());
        let mut asked = query("x.", RecordType::from(kind));
        asked.queries[0].name = name.expect("assumed");
        prop_assume!(asked.to_vec().is_ok_and(|bytes| Message::from_vec(&bytes).is_ok()));
        let answer = ask(&responder(), &asked).expect("an answer");
        let codes = [ResponseCode::NoError, ResponseCode::NXDomain, ResponseCode::Refused];
        prop_assert!(codes.contains(&answer.metadata.response_code), "{answer:?}");
        if answer.metadata.response_code != ResponseCode::Refused {
            prop_assert_eq!(answer.answers.is_empty(), !answer.authorities.is_empty());
        }
    }
}
