//! Finds DNS records by a part of their name or data.

use crate::convert::ConvertFrom;
use crate::kinds::PAGE_ROWS;
use crate::wire::zones::Records;
use onward_statemachine::dns::zones::{self, Content, RrsetKey, Set};
use onward_statemachine::{Fault, View, every};

/// The maximum number of names that one search reads, in all zones together.
const NAMES_MAX: usize = 50_000;

pub(crate) struct RecordSearch {
    text: String,
    names_left: usize,
}

impl RecordSearch {
    pub(crate) fn new(text: &str) -> Self {
        RecordSearch {
            text: text.to_lowercase(),
            names_left: NAMES_MAX,
        }
    }

    pub(crate) fn find(
        &mut self,
        view: &dyn View,
        content: &Content,
        limit: usize,
    ) -> Result<Vec<(RrsetKey, Set)>, Fault> {
        let mut found = Vec::new();
        for row in every(|after| zones::records(view, content, after, PAGE_ROWS)).take(self.names_left) {
            let (name, sets) = row?;
            self.names_left -= 1;
            for (kind, set) in sets {
                let set = ((name.clone(), kind), set);
                let Records { name, data, .. } = Records::convert_from(set.clone());
                if std::iter::once(&name)
                    .chain(&data)
                    .any(|text| text.to_lowercase().contains(&self.text))
                {
                    found.push(set);
                }
                if found.len() >= limit {
                    return Ok(found);
                }
            }
        }
        Ok(found)
    }
}
