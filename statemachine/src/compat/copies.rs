//! The stored form of the copies of an app.

use crate::deployments::apps::ProcessName;
use crate::deployments::instances::Active;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The stored form: zero copies and one copy have the bytes of an `Option`, which earlier releases wrote.
#[derive(Serialize, Deserialize)]
enum Stored {
    None,
    One(Active),
    Several(Vec<Active>),
    Named(Vec<(Active, ProcessName)>),
}

pub(crate) fn serialize<S: Serializer>(copies: &[Active], serializer: S) -> Result<S::Ok, S::Error> {
    let stored = match copies {
        _ if copies.iter().any(|copy| !copy.process_name.is_web()) => Stored::Named(
            copies
                .iter()
                .map(|copy| (copy.clone(), copy.process_name.clone()))
                .collect(),
        ),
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
        Stored::Named(named) => named
            .into_iter()
            .map(|(copy, process_name)| Active { process_name, ..copy })
            .collect(),
    })
}
