//! Conversions to and from [`wire::netboot`](crate::wire::netboot).

use crate::convert::{ConvertFrom, TryConvertFrom};
use crate::wire::Invalid;
use crate::wire::netboot::{Delete, Event, Set, Spec, Template};
use onward_statemachine::Revision;
use onward_statemachine::machines::netboot;
use onward_statemachine::machines::registry::Selector;

/// The command that sets the template, with the parsed kind and selector.
pub(crate) fn set_command(
    spec: Spec,
    (kind, selector): (netboot::Kind, Selector),
    expect: Option<Revision>,
) -> netboot::Command {
    netboot::Command::SetTemplate {
        name: spec.name,
        kind,
        selector,
        priority: spec.priority,
        body: spec.body,
        expect,
    }
}

/// The parsed document kind and selector.
pub(crate) fn parse_spec(spec: &Spec) -> Result<(netboot::Kind, Selector), Invalid> {
    let kind = spec.makes.parse();
    let kind = kind.map_err(|error: netboot::KindError| Invalid::new("makes", error.to_string()))?;
    let selector = Selector::parse(&spec.selector);
    Ok((
        kind,
        selector.map_err(|error| Invalid::new("selector", error.to_string()))?,
    ))
}

impl ConvertFrom<(netboot::Template, Option<String>)> for Template {
    fn convert_from((template, body): (netboot::Template, Option<String>)) -> Self {
        Template {
            name: template.name,
            makes: template.kind.to_string(),
            selector: template.selector.to_string(),
            priority: template.priority,
            body_bytes: template.body_bytes,
            body,
            generation: template.generation.0,
            created: template.created.0,
            modified: template.modified.0,
        }
    }
}

impl TryConvertFrom<Set> for netboot::Command {
    fn try_convert_from(command: Set) -> Result<Self, Invalid> {
        let parsed = parse_spec(&command.template)?;
        Ok(set_command(
            command.template,
            parsed,
            command.expect_revision.map(Revision),
        ))
    }
}

impl ConvertFrom<Delete> for netboot::Command {
    fn convert_from(delete: Delete) -> Self {
        netboot::Command::DeleteTemplate {
            name: delete.name,
            expect: delete.expect_revision.map(Revision),
        }
    }
}

impl ConvertFrom<netboot::Event> for Event {
    fn convert_from(event: netboot::Event) -> Self {
        match event {
            netboot::Event::TemplateSet {
                name,
                kind,
                selector,
                priority,
                body,
            } => Event::TemplateSet {
                name,
                makes: kind.to_string(),
                selector: selector.to_string(),
                priority,
                body,
            },
            netboot::Event::TemplateDeleted { name } => Event::TemplateDeleted { name },
        }
    }
}
