//! ZODB data formats: pickles, ZEO messages and `Data.fs`. This crate only encodes and decodes data. It never executes
//! code from a pickle.

mod compressed;
pub mod counters;
pub mod filestorage;
mod messagepack;
pub mod pickle;
pub mod records;
mod value;

pub use value::{DecodeError, Encoding, Value};
