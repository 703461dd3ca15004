//! The commands of etcd clients: transactions, leases and compaction, on keys of their own.

use super::Client;
use crate::sim::site::Seat;
use onward_statemachine::Command;
use onward_statemachine::services::kv::ranges::KeyRange;
use onward_statemachine::services::kv::transaction::{Condition, Operand, Operation, Put, Transaction};
use onward_statemachine::services::kv::{self, Key, LeaseId, Relation};
use rand::RngExt;

/// Every change to this key requires the version that its client has read.
pub(in crate::sim) const COUNTER: &[u8] = b"e/counter";
const LEASES: u64 = 3;

impl Client {
    pub(super) async fn etcd_command(&mut self, seat: &Seat) -> Command {
        let id = LeaseId(self.rng.random_range(1..=LEASES));
        let all = || (1..=LEASES).map(LeaseId).collect();
        let key = Key(format!("e/keys/{}", self.rng.random_range(0..4)).into_bytes());
        let (version, revision) = observe(seat).await.unwrap_or_default();
        let unconditional = |operation| {
            kv::Command::Transact(Transaction {
                conditions: Vec::new(),
                then: vec![operation],
                otherwise: Vec::new(),
            })
        };
        Command::Kv(match self.rng.random_range(0..20) {
            0..6 => kv::Command::Transact(Transaction {
                conditions: vec![Condition {
                    keys: KeyRange::One(Key(COUNTER.to_vec())),
                    relation: Relation::Equal,
                    operand: Operand::Version(version.cast_signed()),
                }],
                then: vec![self.put(Key(COUNTER.to_vec()), None)],
                otherwise: Vec::new(),
            }),
            6..9 => unconditional(self.put(key, Some(id))),
            9 => unconditional(self.put(key, None)),
            10 => unconditional(Operation::Delete {
                keys: KeyRange::Span {
                    start: key,
                    end: Some(Key(b"e/keys0".to_vec())),
                },
                returns_previous: true,
            }),
            11..13 => kv::Command::GrantLease {
                id: Some(id),
                ttl_s: 1,
            },
            13 => kv::Command::RenewLeases { ids: vec![id] },
            14 => kv::Command::RevokeLease { id },
            // On a server, appliers propose these three.
            15 => kv::Command::ExpireLeases { ids: all() },
            16 => kv::Command::RecordVersions,
            17 => kv::Command::Prune,
            18 => kv::Command::Compact { revision },
            _ => kv::Command::ShortenRetention {
                prefix: Key(b"e/keys/0".to_vec()),
            },
        })
    }

    fn put(&mut self, key: Key, lease: Option<LeaseId>) -> Operation {
        Operation::Put(Put {
            key,
            value: self.value(),
            lease,
            ..Put::default()
        })
    }
}

/// The counter's version and etcd's revision, as far as this node has them.
async fn observe(seat: &Seat) -> Option<(u64, u64)> {
    let ports = seat.ports()?;
    let read = async {
        ports.reader.read(|view| {
            let counter = kv::get(view, &Key(COUNTER.to_vec()))?;
            Ok((
                counter.map_or(0, |pair| pair.version),
                kv::versions::timeline(view)?.revision(),
            ))
        })
    };
    seat.machine.run(read).await
}
