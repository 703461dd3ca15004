//! Exports of any size, for clients.

use crate::endpoints::EXPORT;
use crate::transport::{Answer, Client, Error, Paging};
use crate::wire::Stamped;
use crate::wire::manifest::{Declaration, Exported, KINDS, Pair};
use serde_json::Value;

/// The number of key-value entries that an export reads with one request.
const PAGE_ENTRIES: usize = 1000;

impl Client {
    /// Exports all objects of these kinds (of every kind if `kinds` is empty), limited to the key-value entries whose
    /// keys begin with `prefix`. Entries that exceed the size of one response are read in pages, at one revision.
    pub async fn export_paged(&self, kinds: &[String], prefix: &str) -> Answer<Exported> {
        let selected = |kind: &&str| kinds.is_empty() || kinds.iter().any(|wanted| wanted == kind);
        let names: Vec<&str> = kinds.iter().map(String::as_str).collect();
        let revision = match self.export_once(&names, prefix).await {
            Err(Error::Refused(problem)) if problem.code == "export_too_large" => match problem.revision {
                Some(revision) => revision,
                None => return Err(Error::Refused(problem)),
            },
            exported => return exported,
        };
        let client = self.clone().as_of(Some(revision));
        let mut objects = Vec::new();
        for kind in KINDS.into_iter().filter(selected) {
            if kind == "kv" {
                objects.extend(client.export_entries(prefix).await?);
            } else {
                objects.extend(client.export_once(&[kind], "").await?.value.objects);
            }
        }
        Ok(Stamped {
            value: Exported { objects },
            revision,
            age_ms: None,
        })
    }

    async fn export_once(&self, kinds: &[&str], prefix: &str) -> Answer<Exported> {
        let mut call = EXPORT.call();
        for kind in kinds {
            call = call.query("kind", *kind);
        }
        if !prefix.is_empty() {
            call = call.query("prefix", prefix);
        }
        self.read(call).await
    }

    async fn export_entries(&self, prefix: &str) -> Result<Vec<Value>, Error> {
        let mut objects = Vec::new();
        let mut cursor = None;
        loop {
            let limit = Some(PAGE_ENTRIES);
            let page = self
                .kv_list_permanent(prefix, Paging { limit, cursor })
                .await?
                .value;
            for entry in page.items {
                let pair = Declaration::Kv(Pair {
                    key: entry.key,
                    key_base64: entry.key_base64,
                    value: entry.value,
                    value_base64: entry.value_base64,
                });
                objects.push(serde_json::to_value(pair).expect("wire types are maps with text keys"));
            }
            cursor = page.next;
            if cursor.is_none() {
                return Ok(objects);
            }
        }
    }
}
