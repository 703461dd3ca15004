//! Boot templates.

mod convert;
mod diff;
pub(crate) mod manifest;
mod routes;

use crate::convert::{ConvertFrom, shown};
use crate::server::access::Kind;
use crate::server::problem::{Problem, codes};
use crate::subjects::{AffectedObjects, BootTemplateName, HistoryObject, Life, Subject, named, whole};
use crate::wire::netboot as wire;
use onward_statemachine::machines::netboot;
use onward_statemachine::{Event as Logged, Fault, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(netboot::Refusal {
    /// The boot template name is invalid.
    Name => 400 "boot_template_name",
    /// The boot template's machine selector is invalid.
    Selector => 400 "boot_template_selector",
    /// The boot template is empty or too large.
    BodyLength => 400 "boot_template_body_length",
    /// The cluster already has the maximum number of boot templates.
    TooMany => 409 "boot_template_too_many",
    /// The boot template does not exist.
    NotFound => 404 "boot_template_not_found",
    /// The boot template is not at the expected revision.
    RevisionMismatch => 412 "boot_template_revision_mismatch",
    /// The change would serve a wipe template to machines in service.
    Unguarded => 409 "boot_template_unguarded",
});

fn name(event: &netboot::Event) -> &str {
    match event {
        netboot::Event::TemplateSet { name, .. } | netboot::Event::TemplateDeleted { name } => name,
    }
}

impl AffectedObjects for netboot::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.insert(Subject::BootTemplate(BootTemplateName(name(self).to_owned())));
    }
}

impl HistoryObject for BootTemplateName {
    const FORM: &'static str = "boot_template/NAME";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok(named(text, "boot_template").map(BootTemplateName))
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
        Ok(netboot::get(view, &self.0)?.map(|row| shown(&wire::Template::convert_from((row, body)))))
    }
}
