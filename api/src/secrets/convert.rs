//! Conversions to and from [`wire::secrets`](crate::wire::secrets).

use crate::convert::ConvertFrom;
use crate::wire::secrets::{Event, Secret, SecretName};
use onward_statemachine::secrets;

impl ConvertFrom<(String, secrets::Secret)> for Secret {
    fn convert_from((name, row): (String, secrets::Secret)) -> Self {
        Secret {
            name,
            created: row.created.0,
            modified: row.modified.0,
        }
    }
}

impl ConvertFrom<SecretName> for secrets::Command {
    fn convert_from(SecretName { name }: SecretName) -> Self {
        secrets::Command::Remove { name }
    }
}

impl ConvertFrom<secrets::Event> for Event {
    fn convert_from(event: secrets::Event) -> Self {
        match event {
            secrets::Event::KeySet { .. } => Event::KeySet {},
            secrets::Event::KeyHandedOver { .. } => Event::KeyHandedOver {},
            secrets::Event::Put { name, .. } | secrets::Event::Kept { name, .. } => Event::Put { name },
            secrets::Event::Removed { name } => Event::Removed { name },
            secrets::Event::Read { names, reader } => Event::Read { names, reader },
            secrets::Event::Named { node, names } => Event::Named {
                node: node.0,
                names: names.into_iter().collect(),
            },
        }
    }
}
