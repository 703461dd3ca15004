//! The formats of ZODB: pickles, the messages of ZEO, and `Data.fs`. Pure, and nothing that is read is ever run.

mod compressed;
pub mod counters;
pub mod filestorage;
mod messagepack;
pub mod pickle;
pub mod records;
mod value;

pub use value::{DecodeError, Encoding, Value};
