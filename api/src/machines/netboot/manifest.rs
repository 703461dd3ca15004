//! Boot templates in manifests.

use super::convert::{parse_spec, set_command};
use crate::convert::ConvertFrom;
use crate::kinds::{Kind, PAGE_ROWS, TooMuch};
use crate::server::access;
use crate::wire::Invalid;
use crate::wire::netboot::Spec;
use onward_statemachine::machines::netboot::{self, Template};
use onward_statemachine::machines::registry::Selector;
use onward_statemachine::{Command, Fault, Revision, View};

impl ConvertFrom<(Template, Option<String>)> for Spec {
    fn convert_from((row, body): (Template, Option<String>)) -> Self {
        Spec {
            name: row.name,
            makes: row.kind.to_string(),
            selector: row.selector.to_string(),
            priority: row.priority,
            body: body.unwrap_or_default(),
        }
    }
}

impl Kind for Spec {
    /// The declaration as the log spells it, with its parsed kind and selector.
    type Desired = (Spec, (netboot::Kind, Selector));
    const OF: access::Kind = access::Kind::BootTemplate;

    fn name(&self) -> Result<String, Invalid> {
        Ok(self.name.clone())
    }
    fn wanted(self) -> Result<Self::Desired, Invalid> {
        let parsed = parse_spec(&self)?;
        let spec = Spec {
            makes: parsed.0.to_string(),
            selector: parsed.1.to_string(),
            ..self
        };
        Ok((spec, parsed))
    }
    fn present((spec, _): &Self::Desired, view: &dyn View) -> Result<Option<(Self, Revision)>, Fault> {
        let body = netboot::body(view, &spec.name)?;
        let row = netboot::get(view, &spec.name)?;
        Ok(row.map(|row| {
            let modified = row.modified;
            (Spec::convert_from((row, body)), modified)
        }))
    }
    fn shown((spec, _): &Self::Desired, _present: Option<&Self>) -> Self {
        spec.clone()
    }
    fn commands(changes: Vec<(Self::Desired, Revision)>) -> Vec<Command> {
        let set =
            |((spec, parsed), modified): (Self::Desired, Revision)| set_command(spec, parsed, Some(modified));
        changes.into_iter().map(set).map(Command::Netboot).collect()
    }
    fn all(view: &dyn View, _prefix: &[u8]) -> Result<Result<Vec<Self>, TooMuch>, Fault> {
        let (mut found, mut after) = (Vec::new(), None);
        loop {
            let listing = netboot::list(view, after.as_ref(), PAGE_ROWS)?;
            for row in listing.items {
                let body = netboot::body(view, &row.name)?;
                found.push(Spec::convert_from((row, body)));
            }
            after = listing.next;
            if after.is_none() {
                return Ok(Ok(found));
            }
        }
    }
}

/// The template that a command sets.
pub(crate) fn template_set(command: &Command) -> Option<&str> {
    match command {
        Command::Netboot(netboot::Command::SetTemplate { name, .. }) => Some(name),
        _ => None,
    }
}
