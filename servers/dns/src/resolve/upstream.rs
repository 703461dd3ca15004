//! An upstream name server, asked over UDP and, for large answers, over TCP.

use super::memory::Question;
use crate::answer::{Resolution, Rrset, domain, one};
use crate::updates::{data_of, name_of};
use domain::base::iana::{Class, Rtype};
use domain::base::message_builder::MessageBuilder;
use domain::base::{Message, RecordSection};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

/// How long it may take to answer.
const PATIENCE: Duration = Duration::from_millis(1500);
/// How long a server that did not answer is tried after the others, in seconds.
const DOWN_FOR: u64 = 30;
const UDP_BYTES: u16 = 1232;

pub(super) struct Upstream {
    address: SocketAddr,
    /// When it last did not answer, in seconds since 1970.
    failed: AtomicU64,
}

fn seconds() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs()
}

impl Upstream {
    pub(super) fn new(address: SocketAddr) -> Self {
        Upstream {
            address,
            failed: AtomicU64::new(0),
        }
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Whether it did not answer lately.
    pub(super) fn is_down(&self) -> bool {
        self.failed.load(Relaxed) + DOWN_FOR > seconds()
    }

    pub(super) async fn ask(&self, question: &Question) -> io::Result<Resolution> {
        let answered = self.exchange(question).await;
        self.failed
            .store(if answered.is_ok() { 0 } else { seconds() }, Relaxed);
        answered
    }

    async fn exchange(&self, question: &Question) -> io::Result<Resolution> {
        let query = query(question)?;
        let answer = timeout(PATIENCE, self.over_udp(&query)).await??;
        let answer = match answer.header().tc() {
            true => timeout(PATIENCE, self.over_tcp(&query)).await??,
            false => answer,
        };
        found(&answer)
    }

    /// Waits for the answer to this query, and ignores other datagrams.
    async fn over_udp(&self, query: &Message<Vec<u8>>) -> io::Result<Message<Vec<u8>>> {
        let any: SocketAddr = match self.address {
            SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
            SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
        };
        // A new port for each query, which a spoofer would have to guess.
        let socket = UdpSocket::bind(any).await?;
        socket.connect(self.address).await?;
        socket.send(query.as_slice()).await?;
        let mut bytes = vec![0; UDP_BYTES.into()];
        loop {
            let length = socket.recv(&mut bytes).await?;
            if let Ok(answer) = Message::from_octets(bytes[..length].to_vec())
                && is_answer(query, &answer)
            {
                return Ok(answer);
            }
        }
    }

    async fn over_tcp(&self, query: &Message<Vec<u8>>) -> io::Result<Message<Vec<u8>>> {
        let mut stream = TcpStream::connect(self.address).await?;
        let length = u16::try_from(query.as_slice().len()).map_err(io::Error::other)?;
        let framed = [&length.to_be_bytes()[..], query.as_slice()].concat();
        stream.write_all(&framed).await?;
        let mut bytes = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut bytes).await?;
        let answer = Message::from_octets(bytes).map_err(io::Error::other)?;
        match is_answer(query, &answer) {
            true => Ok(answer),
            false => Err(io::Error::other("it answered another question")),
        }
    }
}

fn query(question: &Question) -> io::Result<Message<Vec<u8>>> {
    let mut builder = MessageBuilder::new_vec();
    let header = builder.header_mut();
    header.set_random_id();
    header.set_rd(true);
    header.set_cd(question.is_unchecked);
    let mut section = builder.question();
    let name = domain(&question.name);
    section
        .push((&name, Rtype::from_int(question.kind)))
        .map_err(io::Error::other)?;
    let mut section = section.additional();
    let opt = section.opt(|opt| {
        opt.set_udp_payload_size(UDP_BYTES);
        opt.set_dnssec_ok(question.wants_signatures);
        Ok(())
    });
    opt.map_err(io::Error::other)?;
    Ok(section.into_message())
}

fn is_answer(query: &Message<Vec<u8>>, answer: &Message<Vec<u8>>) -> bool {
    let same_question = match (query.sole_question(), answer.sole_question()) {
        (Ok(ours), Ok(theirs)) => ours == theirs,
        _ => false,
    };
    answer.header().qr() && answer.header().id() == query.header().id() && same_question
}

/// The content of a message, without its hop-by-hop records.
pub(super) fn found(answer: &Message<Vec<u8>>) -> io::Result<Resolution> {
    let mut found = Resolution::resolved(answer.opt_rcode());
    found.is_authentic = answer.header().ad();
    let answer = answer.for_slice();
    found.answers = sets(answer.answer().map_err(io::Error::other)?)?;
    found.authorities = sets(answer.authority().map_err(io::Error::other)?)?;
    found.additionals = sets(answer.additional().map_err(io::Error::other)?)?;
    Ok(found)
}

fn sets(section: RecordSection<'_, [u8]>) -> io::Result<Vec<Rrset>> {
    let mut sets = Vec::new();
    for record in section {
        let record = record.map_err(io::Error::other)?;
        if record.rtype() == Rtype::OPT || record.class() != Class::IN {
            continue;
        }
        let broken = || io::Error::other("it sent a broken record");
        let name = name_of(&record.owner()).ok_or_else(broken)?;
        let data = data_of(&record).ok_or_else(broken)?;
        let set = one(record.ttl().as_secs(), data);
        sets.push(Rrset::new(&name, record.rtype().to_int(), &set));
    }
    Ok(sets)
}
