//! `/v1/boot-diff`: the effect of a change on the boot documents of machines.

use crate::manifest::routes::shown;
use crate::manifest::{Manifest, draft};
use crate::server::access::Kind as BuildId;
use crate::server::answer::Answer;
use crate::server::app::{App, BootDocument};
use crate::server::endpoints::endpoints;
use crate::server::params::Read;
use crate::server::problem;
use crate::server::request::{LargeJson, Params};
use crate::wire::Invalid;
use crate::wire::netboot::{Change, Changes, Difference};
use onward_statemachine::machines::netboot::Kind;
use onward_statemachine::machines::registry::{self, Machine, Selector};
use onward_statemachine::{Fault, Outcome, View};
use similar::TextDiff;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The most machines whose documents are compared.
const MACHINES_MAX: usize = 1000;
/// Shorter values of a machine are found all over a document.
const OWN_BYTES_MIN: usize = 4;

endpoints! {
    tag "machines";

    /// Show how a manifest would change the boot documents of machines
    BOOT_DIFF => diff,
        Some(Read, Machine), query<Read>, body<Change>, answer<Changes>;
}

async fn diff(app: App, Params(read): Params<Read>, LargeJson(change): LargeJson<Change>) -> Answer {
    let objects = Manifest::read(change.objects)?;
    let selector = Selector::parse(&change.selector);
    let selector = selector.map_err(|error| Invalid::new("selector", error.to_string()))?;
    let document = app.dependencies.boot_document;
    let seen = app
        .read(read.fresh, |view| {
            let draft = match draft(view, &objects)? {
                Ok(draft) => draft,
                Err(hidden) => return Ok(Err(hidden)),
            };
            let Some((then, outcome)) = draft.tried(view)? else {
                return Ok(Ok(Ok(Changes::default())));
            };
            if let Outcome::Refused { refusal, .. } = outcome {
                return Ok(Ok(Err(refusal)));
            }
            let mut machines = registry::list(view, &selector, None, MACHINES_MAX)?;
            machines
                .items
                .retain(|machine| view.may_read(BuildId::Machine, machine.serial.0.as_bytes()));
            let changes = Changes {
                changes: compare((view, &then), &machines.items, document)?,
                machines: machines.items.len(),
                more: machines.next.is_some(),
            };
            Ok(Ok(Ok(changes)))
        })
        .await?;
    let seen = shown(&app, seen)?;
    let revision = seen.revision;
    match &seen.value {
        Ok(_) => {}
        Err(refusal) => return Err(problem::refused(revision, refusal)),
    }
    seen.map(|found| found.unwrap_or_default()).answer()
}

/// The documents that differ in the second state, for the machines of the first.
fn compare(
    (before, after): (&dyn View, &dyn View),
    machines: &[Machine],
    document: BootDocument,
) -> Result<Vec<Difference>, Fault> {
    let mut found: BTreeMap<(&str, String), Difference> = BTreeMap::new();
    for machine in machines {
        let Some(then) = registry::get(after, &machine.serial)? else {
            continue;
        };
        for kind in Kind::ALL {
            let (old, new) = (document(before, kind, machine)?, document(after, kind, &then)?);
            if old == new {
                continue;
            }
            let failure = new.as_ref().err().cloned();
            let (old, new) = (old.unwrap_or_default(), new.unwrap_or_default());
            let diff = TextDiff::from_lines(&old, &new).unified_diff().to_string();
            let serial = machine.serial.0.clone();
            let addresses = registry::ips(before, machine)?;
            let same = (
                kind.name(),
                anybodys(failure.as_ref().unwrap_or(&diff), machine, &addresses),
            );
            let difference = found.entry(same).or_insert_with(|| Difference {
                document: kind.to_string(),
                machines: Vec::new(),
                diff,
                failure,
            });
            difference.machines.push(serial);
        }
    }
    Ok(found.into_values().collect())
}

/// A diff without the machine's own values, so that machines with the same change can be grouped.
fn anybodys(diff: &str, machine: &Machine, addresses: &[IpAddr]) -> String {
    // Lines around a change begin with a space.
    let changed = diff.lines().filter(|line| !line.starts_with([' ', '@']));
    let mut text = changed.collect::<Vec<_>>().join("\n");
    let own = [machine.serial.0.clone()].into_iter();
    let own = own.chain(machine.macs.iter().map(ToString::to_string));
    let own = own.chain(addresses.iter().map(ToString::to_string));
    for (place, own) in own.enumerate() {
        if own.len() >= OWN_BYTES_MIN {
            text = text.replace(&own, &format!("\0{place}\0"));
        }
    }
    text
}
