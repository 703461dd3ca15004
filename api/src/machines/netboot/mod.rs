//! Boot templates.

mod client;
mod diff;
mod manifest;
mod routes;
pub mod wire;

use crate::areas::Subject;
use crate::history::{AffectedObjects, HistoryObject, Life, named, shown, whole};
use crate::server::access::Kind;
use crate::server::problem::{Problem, codes};
use onward_statemachine::machines::netboot;
use onward_statemachine::{Command, Event as Logged, Fault, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
pub(crate) use wire::Event;

codes!(netboot::Refusal {
    Name => 400 "boot_template_name",
    Selector => 400 "boot_template_selector",
    BodyLength => 400 "boot_template_body_length",
    TooMany => 409 "boot_template_too_many",
    NotFound => 404 "boot_template_not_found",
    RevisionMismatch => 412 "boot_template_revision_mismatch",
});

/// The template that a command sets.
pub(crate) fn template_set(command: &Command) -> Option<&str> {
    match command {
        Command::Netboot(netboot::Command::SetTemplate { name, .. }) => Some(name),
        _ => None,
    }
}

fn name(event: &netboot::Event) -> &str {
    match event {
        netboot::Event::TemplateSet { name, .. } | netboot::Event::TemplateDeleted { name } => name,
    }
}

impl AffectedObjects for netboot::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.insert(Subject::BootTemplate(Name(name(self).to_owned())));
    }
}

/// The name of a template.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name(pub(crate) String);

impl HistoryObject for Name {
    const FORM: &'static str = "boot_template/NAME";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok(named(text, "boot_template").map(Name))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "boot_template/{}", self.0)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::BootTemplate, self.0.as_bytes().into())
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        matches!(event, Logged::Netboot(event) if name(event) == self.0)
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        Ok(netboot::get(view, &self.0)?.map(|template| whole(template.created, template.modified)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        let body = netboot::body(view, &self.0)?;
        Ok(netboot::get(view, &self.0)?.map(|row| shown(&wire::Template::from((row, body)))))
    }
}
