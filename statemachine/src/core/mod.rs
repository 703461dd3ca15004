//! The foundation of all areas. Nothing in this folder imports anything of the crate outside it.

pub(crate) mod bytes_field;
pub mod codec;
mod command;
mod counting;
mod decision;
mod describe;
mod identity;
mod ids;
mod key;
pub mod mutant;
mod page;
mod span;
mod store;
mod table;
mod txn;
mod violation;

pub use command::DiskEffect;
pub(crate) use command::Properties;
pub use counting::CountingView;
pub use decision::{Accepted, Context, Decision, NoReply, Stop};
pub(crate) use describe::{Describe, Tables};
pub use describe::{Row, text};
pub(crate) use identity::object_id;
pub use ids::{
    Actor, CommandId, Generation, Millis, NameError, NodeId, Revision, check_label, check_label_key,
    check_label_value, check_length,
};
pub(crate) use key::{Key, after_prefix, encode_bytes, encode_bytes_prefix, take_array};
pub use page::{Page, every};
pub use span::Span;
pub use store::{Changes, Fault, MemoryStore, Order, ValueVisitor, View, Visit};
pub(crate) use table::{Range, Table};
pub use txn::Txn;
pub use violation::Violation;
