//! From the bytes of a query to those of its answer.

use crate::answer::{self, Builder, Form, Notes, Resolution, Rrset, finish};
use crate::cache::{Cache, Question, Source};
use crate::config::Config;
use crate::cookies::{self, Cookies};
use crate::limits::{Limits, Verdict};
use crate::notifications::Notifications;
use crate::resolve::Resolver;
use crate::signer::Signer;
use crate::trace::Tally;
use crate::tsig::{Keys, TsigKey, now};
use crate::zone::Zone;
use crate::zone_index::ZoneIndex;
use crate::{UDP_BYTES_MAX, records, reverse, transfer, updates};
use domain::base::Message;
use domain::base::iana::{Class, Opcode, OptRcode, Rtype};
use domain::base::message_builder::MessageBuilder;
use domain::base::opt::{Opt, OptRecord, UnknownOptData};
use domain::tsig::ServerSequence;
use onward_access::Networks;
use onward_node::{BoxFuture, NodeContext, QueryTrace};
use onward_statemachine::dns::zones::{self, Name};
use std::cell::RefCell;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

/// The largest answer over UDP to a client that does not name a larger size (RFC 1035, 4.2.1).
const PLAIN_BYTES_MAX: u16 = 512;
const HEADER_BYTES: usize = 12;

/// The transport of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Transport {
    Udp,
    Tcp,
    Tls,
    Https,
}

/// The server and client addresses of a query, as far as known.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Ends {
    /// The address that was asked.
    pub(crate) here: Option<IpAddr>,
    /// The client's address.
    pub(crate) client: Option<IpAddr>,
}

/// The reply to a query.
pub(crate) enum Reply {
    /// No reply is sent.
    None,
    Now(Vec<u8>),
    /// A deferred answer; a zone transfer may have several messages.
    Later(BoxFuture<'static, Option<Vec<Vec<u8>>>>),
}

/// Answers queries.
pub(crate) struct Responder {
    zone: Zone,
    pub(crate) context: NodeContext,
    /// The clients that are answered; others are refused.
    networks: Networks,
    /// The clients that may transfer zones.
    transfers: Networks,
    /// A counter that varies each lottery.
    turn: AtomicU64,
    cache: Cache,
    zone_index: ZoneIndex,
    signer: Arc<Signer>,
    pub(crate) keys: Keys,
    cookies: Cookies,
    limits: Limits,
    pub(crate) notifications: Arc<Notifications>,
    resolver: Option<Resolver>,
    pub(crate) tally: Arc<Tally>,
}

/// A parsed request.
struct Request {
    message: Message<Vec<u8>>,
    name: Name,
    kind: u16,
    /// With EDNS: the size that fits, and whether signatures are wanted.
    edns: Option<(u16, bool)>,
    transport: Transport,
    ends: Ends,
    /// Signs the answer, where the request was signed.
    sequence: Option<ServerSequence<TsigKey>>,
}

impl Responder {
    pub(crate) fn new(zone: Zone, config: &Config, context: NodeContext) -> Self {
        let signer = Arc::new(Signer::new(context.secrets.clone()));
        let keys = Keys::new(context.reader.clone(), context.secrets.clone(), signer.clone());
        // Servers that share the secret accept each other's cookies; without it, each server has its own.
        let secret = match signer.seed() {
            Some(seed) => seed.shared("cookies", 0, 16),
            None => RandomState::new().hash_one(0).to_be_bytes().repeat(2),
        };
        Responder {
            zone,
            networks: config.networks.clone(),
            transfers: config.transfers.clone(),
            turn: AtomicU64::new(RandomState::new().hash_one(0)),
            cache: Cache::default(),
            zone_index: ZoneIndex::default(),
            notifications: Arc::default(),
            signer,
            keys,
            cookies: Cookies::new(secret.try_into().expect("16 bytes")),
            limits: Limits::new(config.rate_limit),
            resolver: Resolver::new(config),
            tally: Arc::default(),
            context,
        }
    }

    /// The responder that takes the place of this one when the settings change.
    pub(crate) fn successor(&self, zone: Zone, config: &Config) -> Self {
        Responder {
            notifications: Arc::clone(&self.notifications),
            tally: Arc::clone(&self.tally),
            ..Responder::new(zone, config, self.context.clone())
        }
    }

    pub(crate) fn own_zone(&self) -> Name {
        self.zone.name().clone()
    }

    /// The reply to `query`. Responses, and anything shorter than a header, get none.
    ///
    /// A panic leaves only this query unanswered, not the later ones.
    pub(crate) fn respond(self: &Arc<Self>, query: &[u8], transport: Transport, ends: Ends) -> Reply {
        catch_unwind(AssertUnwindSafe(|| self.process(query, transport, ends))).unwrap_or_else(|_| {
            tracing::error!(
                bytes = query.len(),
                ?transport,
                "a DNS query was given up in a panic"
            );
            Reply::None
        })
    }

    fn process(self: &Arc<Self>, query: &[u8], transport: Transport, ends: Ends) -> Reply {
        let usual = Question::read(query, transport).filter(|_| self.allows(ends));
        let usual = usual.and_then(|(question, options)| Some((question, cookies::read(options).ok()?)));
        let known = usual.as_ref().and_then(|(question, _)| {
            let applied = || self.context.reader.stamp().applied;
            let is_present = |source: &Source| self.context.reader.read(|view| source.is_present(view));
            self.cache.get(question, query, applied, is_present)
        });
        let mut answer = match known {
            Some(answer) => answer,
            None => match self.consider(query, transport, ends) {
                Some(Reply::Now(answer)) => answer,
                other => return other.unwrap_or(Reply::None),
            },
        };
        let now = seconds();
        // Unusual queries may be signed, so their answers are sent unchanged.
        if let (Some((_, cookie)), Some(client)) = (usual, ends.client) {
            if transport == Transport::Udp
                && !cookie.is_some_and(|cookie| self.cookies.is_known(cookie, client, now))
            {
                match self.limits.check(client, kind_of(&answer), now) {
                    Verdict::Send => {}
                    Verdict::Cut => cut(&mut answer),
                    Verdict::Drop => return Reply::None,
                }
            }
            if let Some(cookie) = cookie {
                self.cookies.add(&mut answer, cookie, client, now);
            }
        }
        self.tally.count(transport, ends, &answer, now);
        Reply::Now(answer)
    }

    fn allows(&self, ends: Ends) -> bool {
        ends.client.is_none_or(|client| self.networks.allow(client))
    }

    /// Answers a query that is not cached; `None` if it gets no reply.
    fn consider(self: &Arc<Self>, query: &[u8], transport: Transport, ends: Ends) -> Option<Reply> {
        let mut request = Request {
            message: Message::from_octets(query.to_vec()).ok()?,
            name: Name::default(),
            kind: 0,
            edns: None,
            transport,
            ends,
            sequence: None,
        };
        if request.message.header().qr() {
            return None;
        }
        let Ok(version) = request.read_edns() else {
            return request.reply(&Resolution::new(OptRcode::FORMERR));
        };
        match ServerSequence::request(&self.keys, &mut request.message, now()) {
            Ok(sequence) => request.sequence = sequence,
            Err(error) => {
                let refusal = error.build_message(&request.message, MessageBuilder::new_vec());
                return Some(Reply::Now(refusal.ok()?.finish()));
            }
        }
        // RFC 6891, 6.1.3.
        if version > 0 {
            return request.reply(&Resolution::new(OptRcode::BADVERS));
        }
        let class = request.read_question();
        let code = match (request.message.header().opcode(), class) {
            (Opcode::QUERY, Some(Class::IN)) => return self.query(request),
            (Opcode::NOTIFY, Some(_)) => return self.notified(request),
            (Opcode::UPDATE, Some(_)) => return self.update(request),
            (Opcode::QUERY, Some(_)) => OptRcode::REFUSED,
            (Opcode::QUERY | Opcode::NOTIFY | Opcode::UPDATE, None) => OptRcode::FORMERR,
            _ => OptRcode::NOTIMP,
        };
        request.reply(&Resolution::new(code))
    }

    fn query(self: &Arc<Self>, mut request: Request) -> Option<Reply> {
        if matches!(Rtype::from_int(request.kind), Rtype::AXFR | Rtype::IXFR) {
            return self.transfer(request);
        }
        if !self.allows(request.ends) && request.sequence.is_none() {
            return request.reply(&Resolution::new(OptRcode::REFUSED));
        }
        let wants_signatures = request.edns.is_some_and(|(_, wanted)| wanted);
        let (name, kind, here) = (&request.name, request.kind, request.ends.here);
        if let Some(found) = self.find(name, kind, here, wants_signatures, Notes::default()) {
            let zone = found
                .source
                .as_ref()
                .map_or(self.zone.name(), |source| &source.zone);
            let count = self.tally.of(zone, kind);
            count.fetch_add(1, Ordering::Relaxed);
            let reply = request.reply(&found);
            if let (Some(Reply::Now(answer)), Some(source), None) = (&reply, found.source, &request.sequence)
                && let Some((question, _)) = Question::read(request.message.as_slice(), request.transport)
            {
                self.cache.put(&question, source, count, answer);
            }
            return reply;
        }
        let resolver = self.resolver.as_ref().filter(|resolver| {
            request.message.header().rd() && request.ends.client.is_some_and(|client| resolver.serves(client))
        });
        match resolver {
            Some(_) => {
                self.tally
                    .of(&Name::default(), kind)
                    .fetch_add(1, Ordering::Relaxed);
                let this = Arc::clone(self);
                Some(Reply::Later(Box::pin(async move {
                    let form = request.form();
                    let resolver = this.resolver.as_ref()?;
                    let answer = resolver.resolve(&request.message, &request.name, form).await?;
                    this.tally
                        .count(request.transport, request.ends, &answer, seconds());
                    Some(vec![answer])
                })))
            }
            None => request.reply(&Resolution::new(OptRcode::REFUSED)),
        }
    }

    /// The authoritative answer; `None` for external names.
    fn find(
        &self,
        name: &Name,
        kind: u16,
        here: Option<IpAddr>,
        wants_signatures: bool,
        notes: Notes<'_>,
    ) -> Option<Resolution> {
        let signer = wants_signatures.then(|| {
            // Load the seed before reading the state, since loading reads the state too.
            self.signer.seed();
            &*self.signer
        });
        let is_own = self.zone.contains(name);
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        // A zone of the log that is below that of services and machines has its own names.
        let depth = if is_own { self.zone.depth() + 1 } else { 0 };
        self.context.reader.read(|view| {
            let top = self.zone_index.of(view, name, kind)?;
            match top.filter(|top| top.name.depth() >= depth) {
                Some(top) => records::answer(view, &top, name, kind, signer, notes).map(Some),
                None if is_own => self.zone.answer(view, name, kind, turn, here, notes).map(Some),
                None => reverse::answer(view, &self.zone, name, kind, notes),
            }
        })
    }

    /// The answer that a client would get, with an explanation.
    pub(crate) async fn explain(&self, name: Name, kind: u16, client: IpAddr) -> QueryTrace {
        let notes = RefCell::default();
        let found = self.find(&name, kind, None, false, Notes(Some(&notes)));
        let mut steps = notes.into_inner();
        let found = match (found, &self.resolver) {
            (Some(found), _) => found,
            (None, Some(resolver)) if resolver.serves(client) => {
                steps.push("no zone here has it".to_owned());
                let (found, how) = resolver.explain(&name, kind).await;
                steps.extend(how);
                found
            }
            (None, _) => {
                steps.push(format!("no zone here has it, and {client} is not in dns.resolve, which may ask for names of others"));
                Resolution::new(OptRcode::REFUSED)
            }
        };
        let shown = |sets: Vec<Rrset>| {
            sets.into_iter()
                .map(|set| (set.name, set.kind, set.set))
                .collect()
        };
        QueryTrace {
            code: found.code.to_string(),
            is_authoritative: found.is_authoritative,
            answers: shown(found.answers),
            authorities: shown(found.authorities),
            steps,
        }
    }

    /// Serves a full or incremental zone transfer.
    fn transfer(self: &Arc<Self>, mut request: Request) -> Option<Reply> {
        let by_key = request.sequence.as_ref().is_some_and(|sequence| {
            let key = sequence.wrapped_key();
            key.row.may_transfer(&request.name)
        });
        let by_address = request
            .ends
            .client
            .is_some_and(|client| self.transfers.contain(client));
        let is_allowed = (by_key || by_address) && request.transport != Transport::Udp;
        if !is_allowed {
            return request.reply(&Resolution::new(OptRcode::REFUSED));
        }
        let is_whole = request.kind == Rtype::AXFR.to_int();
        let serial = transfer::serial(&request.message).filter(|_| !is_whole);
        let this = Arc::clone(self);
        let work = move || {
            this.signer.seed();
            let Request {
                message,
                name,
                ends,
                sequence,
                ..
            } = request;
            let reader = &this.context.reader;
            let own = (&this.zone, ends.here);
            reader
                .read(|view| transfer::transfer(view, &message, &name, serial, (&this.signer, own), sequence))
        };
        // Transferring a signed zone is slow.
        Some(Reply::Later(Box::pin(async move {
            tokio::task::spawn_blocking(work).await.ok()
        })))
    }

    /// Handles a NOTIFY: has the zone refreshed at once (RFC 1996).
    fn notified(&self, mut request: Request) -> Option<Reply> {
        let origin = self
            .context
            .reader
            .read(|view| zones::origin(view, &request.name));
        let Some(origin) = origin else {
            return request.reply(&Resolution::new(OptRcode::NOTIMP));
        };
        let is_from = |client: IpAddr| {
            let client = client.to_canonical();
            origin
                .servers
                .iter()
                .any(|server| server.ip().to_canonical() == client)
        };
        if request.sequence.is_none() && !request.ends.client.is_some_and(is_from) {
            return request.reply(&Resolution::new(OptRcode::REFUSED));
        }
        self.notifications.add(request.name.clone());
        let mut found = Resolution::new(OptRcode::NOERROR);
        found.is_authoritative = true;
        request.reply(&found)
    }

    /// Handles a dynamic update from a client with a key for it (RFC 2136).
    fn update(self: &Arc<Self>, mut request: Request) -> Option<Reply> {
        let Some(key) = request
            .sequence
            .as_ref()
            .map(|sequence| sequence.wrapped_key().name.clone())
        else {
            return request.reply(&Resolution::new(OptRcode::REFUSED));
        };
        let command = match updates::command(request.message.for_slice(), &key) {
            Ok(command) => command,
            Err(code) => return request.reply(&Resolution::new(code)),
        };
        let this = Arc::clone(self);
        Some(Reply::Later(Box::pin(async move {
            let code = updates::update(&this.context, &key, command).await;
            match request.reply(&Resolution::new(code)) {
                Some(Reply::Now(answer)) => Some(vec![answer]),
                _ => None,
            }
        })))
    }
}

impl Request {
    /// Reads the EDNS record and returns its version; an error for a malformed message.
    fn read_edns(&mut self) -> Result<u8, ()> {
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
    fn read_question(&mut self) -> Option<Class> {
        let asked = self.message.sole_question().ok()?;
        let (name, kind, class) = (updates::name_of(asked.qname())?, asked.qtype(), asked.qclass());
        (self.name, self.kind) = (name, kind.to_int());
        Some(class)
    }

    fn form(&self) -> Form {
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

    fn reply(&mut self, found: &Resolution) -> Option<Reply> {
        let built = answer::message(self.message.for_slice(), found, self.form());
        let mut built: Builder = match built {
            Ok(built) => built,
            Err(error) => {
                tracing::warn!(%error, "a DNS answer does not encode");
                return None;
            }
        };
        if let Some(sequence) = &mut self.sequence {
            sequence.answer(&mut built, now()).ok()?;
        }
        Some(Reply::Now(finish(built)))
    }
}

/// The rate-limiting key of an answer: its code and, if it has records, its question.
fn kind_of(answer: &[u8]) -> &[u8] {
    let has_records = answer.get(6..8).is_some_and(|count| count != [0, 0]);
    let end = match has_records {
        true => question_end(answer).unwrap_or(HEADER_BYTES),
        false => 4,
    };
    // The last byte of the flags has the code.
    answer.get(3..end).unwrap_or_default()
}

fn question_end(answer: &[u8]) -> Option<usize> {
    let mut end = HEADER_BYTES;
    while *answer.get(end)? != 0 {
        end += 1 + usize::from(answer[end]);
    }
    Some(end + 5)
}

/// Truncates an answer to its question, and sets the bit that has clients retry over TCP.
fn cut(answer: &mut Vec<u8>) {
    if let Some(end) = question_end(answer).filter(|end| *end <= answer.len()) {
        answer.truncate(end);
        answer[2] |= 0b10;
        answer[6..HEADER_BYTES].fill(0);
    }
}

fn seconds() -> u32 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_secs() as u32
}
