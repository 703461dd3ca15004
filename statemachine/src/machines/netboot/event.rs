use super::types::*;
use crate::core::{Context, Fault, Generation, Range, Txn};
use crate::log::system;
use crate::machines::registry::Selector;
use serde::{Deserialize, Serialize};

/// Events of boot templates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A template came into being or changed.
    TemplateSet {
        name: String,
        kind: Kind,
        selector: Selector,
        /// The highest wins.
        priority: i32,
        body: String,
    },
    /// A template was deleted.
    TemplateDeleted { name: String },
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    match event {
        Event::TemplateSet {
            name,
            kind,
            selector,
            priority,
            body,
        } => {
            let before = TEMPLATES.get(txn, name)?;
            if let Some(before) = &before
                && system::gate(txn)?.feature_level >= VERSIONS_FEATURE_LEVEL
            {
                keep(txn, before)?;
            }
            let (created, generation) = before.map_or((ctx.revision, Generation(1)), |template| {
                (template.created, template.generation.next())
            });
            let template = Template {
                name: name.clone(),
                kind: *kind,
                selector: selector.clone(),
                priority: *priority,
                body_bytes: body.len() as u64,
                generation,
                created,
                modified: ctx.revision,
            };
            TEMPLATES.put(txn, name, &template);
            BODIES.put(txn, name, body);
        }
        Event::TemplateDeleted { name } => {
            TEMPLATES.delete(txn, name);
            BODIES.delete(txn, name);
            for (key, _) in VERSIONS.list(txn, &Range::within(name), usize::MAX)? {
                VERSIONS.delete(txn, &key);
            }
        }
    }
    Ok(())
}

/// Keeps the previous version of a template, and deletes the oldest.
fn keep(txn: &mut Txn<'_>, template: &Template) -> Result<(), Fault> {
    let (name, generation) = (template.name.clone(), template.generation.0);
    let version = Version {
        template: template.clone(),
        body: BODIES.expect(txn, &name)?,
    };
    VERSIONS.put(txn, &(name.clone(), generation), &version);
    if let Some(old) = generation.checked_sub(VERSIONS_KEPT_MAX) {
        VERSIONS.delete(txn, &(name, old));
    }
    Ok(())
}
