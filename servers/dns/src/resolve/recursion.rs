//! Recursive resolution from the root, for a site that has no other resolver.

use super::memory::Question;
use super::upstream::found;
use crate::answer::Resolution;
use domain::base::Message as Read;
use domain::base::iana::OptRcode;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::op::{Message, Query, ResponseCode};
use hickory_resolver::proto::rr::{Name, RData, Record, RecordType};
use hickory_resolver::recursor::{Recursor, RecursorError, RecursorOptions};
use std::io;
use std::net::IpAddr;
use std::time::Instant;

/// The root servers (IANA, <https://www.iana.org/domains/root/servers>).
const ROOTS: [[u8; 4]; 13] = [
    [198, 41, 0, 4],
    [170, 247, 170, 2],
    [192, 33, 4, 12],
    [199, 7, 91, 13],
    [192, 203, 230, 10],
    [192, 5, 5, 241],
    [192, 112, 36, 4],
    [198, 97, 190, 53],
    [192, 36, 148, 17],
    [192, 58, 128, 30],
    [193, 0, 14, 129],
    [199, 7, 83, 42],
    [202, 12, 27, 33],
];
/// The most answers of intermediate servers that are cached, besides the resolver's own cache.
const ANSWERS_MAX: u64 = 50_000;

pub(super) struct Recursion(Recursor<TokioRuntimeProvider>);

impl Recursion {
    /// Starts at these root servers; if there are none, at those of the internet, and then follows no referral to a
    /// private address.
    pub(super) fn new(roots: &[IpAddr]) -> Result<Self, RecursorError> {
        let mut options = RecursorOptions {
            response_cache_size: ANSWERS_MAX,
            case_randomization: true,
            ..RecursorOptions::default()
        };
        let roots = match roots.is_empty() {
            true => ROOTS.map(IpAddr::from).to_vec(),
            false => {
                options.deny_server.clear();
                roots.to_vec()
            }
        };
        Recursor::with_options(&roots, options, TokioRuntimeProvider::default()).map(Recursion)
    }

    pub(super) async fn ask(&self, question: &Question) -> io::Result<Resolution> {
        let name = Name::from_labels(labels(&question.name)).map_err(io::Error::other)?;
        let query = Query::query(name, RecordType::from(question.kind));
        let answered = self.0.resolve(query, Instant::now(), false).await;
        let message = match answered {
            Ok(message) => message,
            Err(error) => negative(error)?,
        };
        let bytes = message.to_vec().map_err(io::Error::other)?;
        let read = Read::from_octets(bytes).map_err(io::Error::other)?;
        let mut found = found(&read)?;
        if ![OptRcode::NOERROR, OptRcode::NXDOMAIN].contains(&found.code) {
            return Err(io::Error::other(format!("the answer is {}", found.code)));
        }
        found.is_authentic = false;
        Ok(found)
    }
}

fn labels(name: &onward_statemachine::dns::zones::Name) -> Vec<Vec<u8>> {
    let mut labels: Vec<_> = name.labels().map(<[u8]>::to_vec).collect();
    labels.reverse();
    labels
}

/// Turns the recursor's error for a missing name or type into a negative answer.
fn negative(error: RecursorError) -> io::Result<Message> {
    let is_nothing = error.is_no_records_found() || error.is_nx_domain();
    if !is_nothing {
        return Err(io::Error::other(error));
    }
    let mut message = Message::response(0, hickory_resolver::proto::op::OpCode::Query);
    message.metadata.response_code = match error.is_nx_domain() {
        true => ResponseCode::NXDomain,
        false => ResponseCode::NoError,
    };
    if let Some(soa) = error.into_soa() {
        let data = RData::SOA(soa.data);
        message.add_authority(Record::from_rdata(soa.name, soa.ttl, data));
    }
    Ok(message)
}
