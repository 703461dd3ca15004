//! Which rows a command is going to read, as far as the command names them.

use crate::areas::Command;
use crate::core::Revision;
use crate::log::{Envelope, idempotency, system};

/// The most keys that are taken of one command: further rows are read when `decide` asks for them, if the command is not
/// refused before.
const KEYS_MAX: usize = 4096;

/// The keys of rows that a dry run of `command` reads.
pub fn of_dry_run(command: &Command) -> Vec<Vec<u8>> {
    let mut keys = vec![system::clock_key()];
    add(&mut keys, command);
    keys
}

/// The keys of rows that applying `envelopes` reads: those of replies and commands, and the rows that every entry
/// reads.
pub fn of_entries<'a>(envelopes: impl Iterator<Item = &'a Envelope>) -> Vec<Vec<u8>> {
    let mut keys = system::entry_keys().to_vec();
    for envelope in envelopes {
        keys.push(idempotency::key(envelope.command_id));
        add(&mut keys, &envelope.command);
    }
    keys
}

/// The only revision that can create the row at `key`, if the key contains it. An earlier state need not be searched.
pub fn written_at(key: &[u8]) -> Option<Revision> {
    let revision = key.strip_prefix(&[crate::keys::KV_CHANGES])?.first_chunk()?;
    Some(Revision(u64::from_be_bytes(*revision)))
}

fn add(keys: &mut Vec<Vec<u8>>, command: &Command) {
    let keys_max = keys.len() + KEYS_MAX;
    command.prefetch(keys, keys_max);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply;
    use crate::core::{
        Actor, CommandId, Fault, MemoryStore, Millis, Order, Revision, Txn, ValueVisitor, View, Visit,
    };
    use crate::services::kv::{self, Key, Op, Selection};
    use std::cell::RefCell;
    use std::collections::BTreeSet;
    use uuid::Uuid;

    /// Remembers which keys were read.
    #[derive(Default)]
    struct Watched {
        store: MemoryStore,
        read: RefCell<BTreeSet<Vec<u8>>>,
    }

    impl View for Watched {
        fn find(&self, key: &[u8], found: ValueVisitor<'_>) -> Result<(), Fault> {
            self.read.borrow_mut().insert(key.to_vec());
            self.store.find(key, found)
        }

        fn scan(&self, from: &[u8], to: &[u8], order: Order, visit: Visit<'_>) -> Result<(), Fault> {
            self.store.scan(from, to, order, visit)
        }
    }

    #[test]
    fn what_is_prefetched_is_read() {
        let key = |name: &str| Key(name.into());
        let put = |name: &str| Op::Put {
            key: key(name),
            value: vec![1],
        };
        let commands = vec![
            Command::Kv(kv::Command::Put {
                key: key("a"),
                value: vec![1],
                expect: None,
            }),
            Command::Kv(kv::Command::Delete {
                keys: Selection::Key(key("b")),
                expect: None,
            }),
            Command::Kv(kv::Command::Txn {
                compares: Vec::new(),
                then: vec![put("c"), Op::Get(key("d")), Op::Delete(Selection::Key(key("e")))],
                otherwise: Vec::new(),
            }),
        ];
        let envelope = Envelope {
            command_id: CommandId(Uuid::from_u128(7 << 76)),
            actor: Actor::new("test"),
            proposed_at: Millis(0),
            command: Command::Batch(commands),
        };
        let prefetched = of_entries(std::iter::once(&envelope));
        assert_eq!(prefetched.len(), 9);
        let watched = Watched::default();
        system::gate(&watched).expect("as a store does for each batch");
        apply::apply_envelope(&mut Txn::new(&watched), Revision(1), envelope).expect("applies");
        let read = watched.read.into_inner();
        for key in prefetched {
            assert!(read.contains(&key), "{key:02x?} is not read");
        }
    }

    #[test]
    fn the_keys_of_one_command_are_bounded() {
        let ops = (0..KEYS_MAX * 2).map(|number| Op::Get(Key(number.to_string().into())));
        let command = Command::Kv(kv::Command::Txn {
            compares: Vec::new(),
            then: ops.collect(),
            otherwise: Vec::new(),
        });
        let mut keys = vec![system::clock_key()];
        add(&mut keys, &command);
        assert_eq!(keys.len(), 1 + KEYS_MAX);
    }
}
