//! What a member of a database can do with the keys of its group, which was formed at the revision `formed`.

use super::{Store, patroni};
use onward_node::CallError;
use onward_statemachine::Revision;
use onward_statemachine::deployments::addons::replication::{self, Entry, Group, Meaning, Value};
use onward_statemachine::deployments::addons::{self, Id};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::{data, nodes};
use std::collections::BTreeSet;

/// The errors of etcd that Patroni distinguishes, with their codes.
#[derive(Debug, Clone, Copy)]
pub enum Error {
    NotFound = 100,
    Mismatch = 101,
    Exists = 105,
    Unauthorized = 110,
    Invalid = 209,
    /// Patroni reads all keys again.
    WatchEnded = 401,
}

pub struct Key {
    pub name: String,
    pub text: String,
    pub index: u64,
}

/// What a write expects of its key.
#[derive(Debug, Clone, Copy, Default)]
pub struct Conditions<'a> {
    pub exists: Option<bool>,
    pub index: Option<u64>,
    pub text: Option<&'a str>,
}

impl Conditions<'_> {
    fn check(self, entry: Option<&Entry>, is_deletion: bool) -> Result<(), Error> {
        let Conditions { exists, index, text } = self;
        match entry {
            None if is_deletion || exists == Some(true) || index.is_some() || text.is_some() => {
                Err(Error::NotFound)
            }
            None => Ok(()),
            Some(_) if exists == Some(false) => Err(Error::Exists),
            Some(entry)
                if index.is_some_and(|index| index != entry.modified.0)
                    || text.is_some_and(|text| text != entry.value.text) =>
            {
                Err(Error::Mismatch)
            }
            Some(_) => Ok(()),
        }
    }
}

impl Store {
    /// Linearizable. `None` if the app is no longer a member of that group.
    async fn group(&self, member: &Name, formed: Revision) -> Result<Option<(Id, Group)>, CallError> {
        self.confirm_leadership().await?;
        let current = self
            .context
            .reader
            .read(|view| replication::group_of(view, member));
        Ok(current.filter(|(_, group)| group.formed == formed))
    }

    /// All keys, for a member that reaches the private ports at `host`.
    pub async fn list(
        &self,
        member: &Name,
        formed: Revision,
        host: &str,
    ) -> Result<Result<Vec<Key>, Error>, CallError> {
        let memory = self.memory(formed);
        let memory = memory.lock().await;
        let Some((id, group)) = self.group(member, formed).await? else {
            return Ok(Err(Error::Unauthorized));
        };
        let (configuration, drained) = self.context.reader.read(|view| {
            let nodes = nodes::drained(view)?;
            let mut drained = BTreeSet::new();
            for member in &group.members {
                if data::get(view, member)?.is_some_and(|data| nodes.contains_key(&data.node)) {
                    drained.insert(member.clone());
                }
            }
            Ok((addons::configuration(view, &id)?, drained))
        });
        let excused = patroni::excused(&group, &drained);
        let config = patroni::config(&group, configuration.wanted());
        let mut all = vec![Key {
            name: patroni::CONFIG.to_owned(),
            // Patroni reloads its configuration when the index differs.
            index: u64::from(crc32fast::hash(config.as_bytes())) + 1,
            text: config,
        }];
        for (key, entry) in &group.keys {
            let latest = memory.get(key).filter(|it| it.modified == entry.modified);
            let mut text = latest
                .map_or(&entry.value.text, |it| &it.text)
                .replace(patroni::ANY_NODE, host);
            if matches!(&entry.value.meaning, Meaning::Member(member, _) if excused.contains(&member)) {
                text = patroni::with_nosync(&text);
            }
            all.push(Key {
                name: key.clone(),
                text,
                index: entry.modified.0,
            });
        }
        Ok(Ok(all))
    }

    /// Sets or deletes a key, and returns its index.
    pub async fn set(
        &self,
        member: &Name,
        formed: Revision,
        key: &str,
        text: Option<&str>,
        conditions: Conditions<'_>,
    ) -> Result<Result<Revision, Error>, CallError> {
        let memory = self.memory(formed);
        let mut memory = memory.lock().await;
        let Some((id, group)) = self.group(member, formed).await? else {
            return Ok(Err(Error::Unauthorized));
        };
        if key == patroni::CONFIG && text.is_some() {
            return Ok(Err(Error::Invalid));
        }
        if let Err(error) = conditions.check(group.keys.get(key), text.is_none()) {
            return Ok(Err(error));
        }
        let value = text.map(|text| Value {
            meaning: patroni::meaning(key, text, group.leader()),
            text: text.to_owned(),
        });
        let written = self.write((&id, &group), &mut memory, key, value).await?;
        Ok(written.ok_or(Error::Exists))
    }
}
