//! From the bytes of a query to those of its answer.

use crate::answer::Resolution;
use crate::authority::{Asker, Authority};
use crate::cache::{Cache, Question};
use crate::config::Config;
use crate::cookies::{self, Cookies};
use crate::denials::Denials;
use crate::limits::{Limits, Verdict};
use crate::lookup::{Chain, Lookup};
use crate::notifications::Notifications;
use crate::request::Request;
use crate::signer::Signer;
use crate::trace::Tally;
use crate::tsig::{Keys, TsigKey, now};
use crate::zone::Zone;
use crate::{transfer, updates};
use domain::base::Message;
use domain::base::iana::{Class, Opcode, OptRcode, Rtype};
use domain::base::message_builder::MessageBuilder;
use domain::tsig::ServerSequence;
use onward_access::Networks;
use onward_node::{BoxFuture, NodeContext};
use onward_statemachine::dns::zones::{self, Name, kind};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{SystemTime, UNIX_EPOCH};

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
    pub(crate) lookup: Arc<Lookup>,
    pub(crate) connections_max: usize,
    pub(crate) context: NodeContext,
    /// The clients that are answered; others are refused.
    networks: Networks,
    /// The clients that may transfer zones.
    transfers: Networks,
    cache: Cache,
    denials: Denials,
    signer: Arc<Signer>,
    pub(crate) keys: Keys,
    cookies: Cookies,
    limits: Limits,
    pub(crate) notifications: Arc<Notifications>,
    pub(crate) tally: Arc<Tally>,
}

impl Responder {
    pub(crate) fn new(zone: Zone, config: &Config, context: NodeContext) -> Self {
        let signer = Arc::new(Signer::new(context.reader.clone(), context.secrets.clone()));
        signer.load_seeds();
        let keys = Keys::new(context.reader.clone(), context.secrets.clone(), signer.clone());
        // Servers that share the secret accept each other's cookies; without it, each server has its own.
        let secret = match signer.seed(0) {
            Some(seed) => seed.shared("cookies", 0, 16),
            None => RandomState::new().hash_one(0).to_be_bytes().repeat(2),
        };
        Responder {
            lookup: Arc::new(Lookup::new(
                Authority::new(zone, config, &context, signer.clone()),
                config,
            )),
            connections_max: config.connections_max,
            networks: config.networks.clone(),
            transfers: config.transfers.clone(),
            cache: Cache::default(),
            denials: Denials::default(),
            notifications: Arc::default(),
            signer,
            keys,
            cookies: Cookies::new(secret.try_into().expect("16 bytes")),
            limits: Limits::new(config.rate_limit),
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

    /// The reply to `query`. Responses, and anything shorter than a header, get none.
    ///
    /// A panic leaves only this query unanswered, not the later ones.
    pub(crate) fn respond(self: &Arc<Self>, query: &[u8], transport: Transport, ends: Ends) -> Reply {
        catch_unwind(AssertUnwindSafe(|| self.process(query, transport, ends))).unwrap_or_else(|_| {
            tracing::error!(
                bytes = query.len(),
                ?transport,
                "internal error while processing a DNS query; the query was dropped"
            );
            Reply::None
        })
    }

    fn process(self: &Arc<Self>, query: &[u8], transport: Transport, ends: Ends) -> Reply {
        let usual =
            Question::read(query, transport, self.lookup.class_of(ends.client)).filter(|_| self.allows(ends));
        let usual = usual.and_then(|(question, options)| Some((question, cookies::read(options).ok()?)));
        let known = usual.as_ref().and_then(|(question, _)| {
            let cached = self.cache.get(question, &self.context.reader);
            let mut answer = cached.or_else(|| self.cached_denial(question, ends.client))?;
            answer[..2].copy_from_slice(&query[..2]);
            Some(answer)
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

    pub(crate) fn cached_denial(&self, question: &Question, client: Option<IpAddr>) -> Option<Vec<u8>> {
        let (name, kind) = question.name_and_kind().filter(|(_, kind)| !is_transfer(*kind))?;
        let (answer, validity) = self.denials.get(question, &name)?;
        if !self.lookup.is_answered_by(&validity.source, &name, client)
            || !validity.holds(&self.context.reader)
        {
            return None;
        }
        self.tally
            .of(&validity.source.zone, kind)
            .fetch_add(1, Ordering::Relaxed);
        Some(answer)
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
        if is_transfer(request.kind) {
            return self.transfer(request);
        }
        if !self.allows(request.ends) && request.sequence.is_none() {
            return request.reply(&Resolution::new(OptRcode::REFUSED));
        }
        let (header, client) = (request.message.header(), request.ends.client);
        let asker = Asker {
            here: request.ends.here,
            wants_signatures: request.edns.is_some_and(|(_, wanted)| wanted),
            is_unchecked: header.cd(),
            is_trusted: self.may_transfer(&request),
            ..self.lookup.asker(client, header.rd())
        };
        let mut chain = Chain::new(request.name.clone(), request.kind, asker);
        let open = self.lookup.walk(&mut chain);
        let count = self.tally.of(&chain.zone, request.kind);
        if chain.found.code != OptRcode::REFUSED || open.is_some() {
            count.fetch_add(1, Ordering::Relaxed);
        }
        let Some(open) = open else {
            let reply = request.reply(&chain.found);
            let class = self.lookup.class_of(client);
            if let (Some(Reply::Now(answer)), Some(source), None) =
                (&reply, chain.found.source, &request.sequence)
                && let Some((question, _)) =
                    Question::read(request.message.as_slice(), request.transport, class)
            {
                if let Some(gap) = chain.found.gap
                    && self.lookup.is_answered_by(&source, &request.name, client)
                {
                    let form = request.form();
                    self.denials
                        .put(&question, source.clone(), *gap, answer, form.limit - form.reserve);
                }
                self.cache
                    .put(&question, source, count, answer, chain.found.is_open_ended);
            }
            return reply;
        };
        let this = Arc::clone(self);
        Some(Reply::Later(Box::pin(async move {
            this.lookup.complete(&mut chain, open).await;
            let Reply::Now(answer) = request.reply(&chain.found)? else {
                return None;
            };
            this.tally
                .count(request.transport, request.ends, &answer, seconds());
            Some(vec![answer])
        })))
    }

    /// Whether the client may have the whole zone that it names.
    fn may_transfer(&self, request: &Request) -> bool {
        let by_key =
            |sequence: &ServerSequence<TsigKey>| sequence.wrapped_key().row.may_transfer(&request.name);
        request.sequence.as_ref().is_some_and(by_key)
            || request
                .ends
                .client
                .is_some_and(|client| self.transfers.contain(client))
    }

    /// Serves a full or incremental zone transfer.
    fn transfer(self: &Arc<Self>, mut request: Request) -> Option<Reply> {
        let is_whole = request.kind == Rtype::AXFR.to_int();
        if !self.may_transfer(&request) || is_whole && request.transport == Transport::Udp {
            return request.reply(&Resolution::new(OptRcode::REFUSED));
        }
        if request.transport == Transport::Udp {
            // The start of authority alone has a client that lags come again over TCP (RFC 1995, 2).
            let asker = Asker {
                is_trusted: true,
                ..Asker::default()
            };
            let mut chain = Chain::new(request.name.clone(), kind::SOA, asker);
            self.lookup.walk(&mut chain);
            return request.reply(&chain.found);
        }
        let serial = transfer::serial(&request.message).filter(|_| !is_whole);
        let this = Arc::clone(self);
        let work = move || {
            this.signer.load_seeds();
            let Request {
                message,
                name,
                ends,
                sequence,
                ..
            } = request;
            let reader = &this.context.reader;
            let own = (&this.lookup.authority.zone, ends.here);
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

fn is_transfer(kind: u16) -> bool {
    matches!(Rtype::from_int(kind), Rtype::AXFR | Rtype::IXFR)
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

pub(crate) fn seconds() -> u32 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_secs() as u32
}
