//! Decodes JSON through one non-generic function for each type.
//!
//! `Deserialize` is generic, so each crate that calls it compiles the decoder again. That includes a crate that merely
//! awaits a method of the client. An implementation of [`Decode`] is compiled once, in this crate.

/// A type that is the whole body of a request, a response or a stream message.
#[diagnostic::on_unimplemented(note = "add the type to a list in libs/client/src/wire/decoders.rs")]
pub trait Decode: Sized {
    /// Decodes one JSON document.
    fn decode(json: &[u8]) -> serde_json::Result<Self>;
}

/// Implements [`Decode`] for types that implement `Deserialize`.
macro_rules! decoders {
    ($($Type:ty),* $(,)?) => {$(
        impl $crate::decode::Decode for $Type {
            #[inline(never)]
            fn decode(json: &[u8]) -> serde_json::Result<Self> {
                serde_json::from_slice(json)
            }
        }
    )*};
}

pub(crate) use decoders;
