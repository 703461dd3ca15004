//! The checksum over the whole state that backup files end with. It takes a scan of all rows;
//! [`replica_hash`](super::replica_hash) is kept as the state changes.

use crate::core::{Fault, Order, View};
use crate::keys;
use crate::log::system;
use onward_formats::backup::{StateHasher, table};
use std::ops::ControlFlow;

const _: () =
    assert!(table::SYSTEM == keys::SYSTEM && table::JOURNAL == keys::JOURNAL && table::BASE == keys::BASE);

/// Two CRC-32s side by side, one over the rows and one over the rows with their lengths, of everything but the journal
/// below its floor and the base that takes it up, which each node does in its own time. It finds divergence, not
/// forgery.
pub fn state_hash(view: &dyn View) -> Result<u64, Fault> {
    let mut hasher = StateHasher::new(system::gate(view)?.journal_floor.0);
    view.scan(&[], &[], Order::Ascending, &mut |key, value| {
        hasher.row(key, value);
        ControlFlow::Continue(())
    })?;
    Ok(hasher.finish())
}
