//! A request: what it asks, and the form that its answer takes.

use crate::answer::{self, Builder, Form, Resolution, finish};
use crate::responder::{Ends, Reply, Transport};
use crate::tsig::{TsigKey, now};
use crate::{UDP_BYTES_MAX, cookies, updates};
use domain::base::Message;
use domain::base::iana::{Class, Rtype};
use domain::base::opt::{Opt, OptRecord, UnknownOptData};
use domain::tsig::ServerSequence;
use onward_statemachine::dns::zones::Name;

/// The largest answer over UDP to a client that does not name a larger size (RFC 1035, 4.2.1).
const PLAIN_BYTES_MAX: u16 = 512;

/// A parsed request.
pub(crate) struct Request {
    pub(crate) message: Message<Vec<u8>>,
    pub(crate) name: Name,
    pub(crate) kind: u16,
    /// With EDNS: the size that fits, and whether signatures are wanted.
    pub(crate) edns: Option<(u16, bool)>,
    pub(crate) transport: Transport,
    pub(crate) ends: Ends,
    /// Signs the answer, where the request was signed.
    pub(crate) sequence: Option<ServerSequence<TsigKey>>,
}

impl Request {
    /// Reads the EDNS record and returns its version; an error for a malformed message.
    pub(crate) fn read_edns(&mut self) -> Result<u8, ()> {
        let mut version = None;
        for record in self.message.iter() {
            let (record, _) = record.map_err(drop)?;
            if record.rtype() != Rtype::OPT {
                continue;
            }
            let opt = record.to_record::<Opt<_>>().ok().flatten().ok_or(())?;
            let opt = OptRecord::from(opt);
            let mut options = opt.opt().iter::<UnknownOptData<_>>();
            let is_sound = |option: Result<UnknownOptData<&[u8]>, _>| {
                option.is_ok_and(|option| {
                    option.code().to_int() != cookies::OPTION || cookies::is_sound(option.data().len())
                })
            };
            // There is one at most (RFC 6891, 6.1.1).
            if version.replace(opt.version()).is_some() || !options.all(is_sound) {
                return Err(());
            }
            self.edns = Some((opt.udp_payload_size(), opt.dnssec_ok()));
        }
        Ok(version.unwrap_or_default())
    }

    /// Reads the question and returns its class; `None` unless there is exactly one.
    pub(crate) fn read_question(&mut self) -> Option<Class> {
        let asked = self.message.sole_question().ok()?;
        let (name, kind, class) = (updates::name_of(asked.qname())?, asked.qtype(), asked.qclass());
        (self.name, self.kind) = (name, kind.to_int());
        Some(class)
    }

    pub(crate) fn form(&self) -> Form {
        let is_udp = self.transport == Transport::Udp;
        let size = self.edns.map_or(PLAIN_BYTES_MAX, |(size, _)| size);
        let limit = match is_udp {
            true => size.clamp(PLAIN_BYTES_MAX, UDP_BYTES_MAX),
            false => u16::MAX,
        };
        let signature = self
            .sequence
            .as_ref()
            .map_or(0, |sequence| sequence.key().compose_len());
        let cookie = if self.edns.is_some() {
            cookies::ANSWER_BYTES
        } else {
            0
        };
        Form {
            limit: limit.into(),
            is_udp,
            edns: self.edns.map(|(_, wants_signatures)| wants_signatures),
            reserve: usize::from(signature) + cookie,
        }
    }

    pub(crate) fn reply(&mut self, found: &Resolution) -> Option<Reply> {
        let built = answer::message(self.message.for_slice(), found, self.form());
        let mut built: Builder = match built {
            Ok(built) => built,
            Err(error) => {
                tracing::warn!(%error, "cannot encode a DNS response");
                return None;
            }
        };
        if let Some(sequence) = &mut self.sequence {
            sequence.answer(&mut built, now()).ok()?;
        }
        Some(Reply::Now(finish(built)))
    }
}
