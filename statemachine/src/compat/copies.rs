//! The stored form of the copies of an app.

use crate::deployments::instances::Active;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The stored form: zero copies and one copy have the bytes of an `Option`, which earlier releases wrote.
#[derive(Serialize, Deserialize)]
enum Stored {
    None,
    One(Active),
    Several(Vec<Active>),
}

pub(crate) fn serialize<S: Serializer>(copies: &[Active], serializer: S) -> Result<S::Ok, S::Error> {
    let stored = match copies {
        [] => Stored::None,
        [one] => Stored::One(one.clone()),
        several => Stored::Several(several.to_vec()),
    };
    stored.serialize(serializer)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Active>, D::Error> {
    Ok(match Stored::deserialize(deserializer)? {
        Stored::None => Vec::new(),
        Stored::One(one) => vec![one],
        Stored::Several(several) => several,
    })
}
