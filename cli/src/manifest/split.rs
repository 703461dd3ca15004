//! `onward apply --split`: manifests that are too large for one log entry, such as the export of a large site.

use super::objects::{Object, located, values};
use crate::shell::{Result, Session};
use onward_api_client::wire::Stamped;
use onward_api_client::wire::manifest::{KINDS, Manifest, Plan};
use serde_json::Value;

/// Well below the limits of a batch, because one object can become several commands.
const PART_OBJECTS_MAX: usize = 1000;
const PART_BYTES_MAX: usize = 2 << 20;

/// An object depends only on objects of earlier kinds, and a service on its group.
fn rank(object: &Value) -> (Option<usize>, bool) {
    let kind = KINDS.iter().position(|kind| object["kind"] == *kind);
    (kind, object["spec"].get("services").is_none())
}

fn parts(mut objects: Vec<Object>) -> Vec<Vec<Object>> {
    objects.sort_by_key(|object| rank(&object.value));
    let mut parts: Vec<Vec<Object>> = Vec::new();
    let mut bytes = 0;
    for object in objects {
        let size = object.value.to_string().len();
        bytes += size;
        match parts.last_mut() {
            Some(part)
                if part.len() < PART_OBJECTS_MAX
                    && bytes <= PART_BYTES_MAX
                    && part[0].value["kind"] == object.value["kind"] =>
            {
                part.push(object);
            }
            _ => {
                parts.push(vec![object]);
                bytes = size;
            }
        }
    }
    parts
}

/// Applies one part after another, and returns their changes together.
pub(super) async fn apply(session: &mut Session<'_>, objects: Vec<Object>) -> Result<Option<Stamped<Plan>>> {
    let total = objects.len();
    let mut applied = 0;
    let mut all: Option<Stamped<Plan>> = None;
    for part in parts(objects) {
        let manifest = Manifest {
            objects: values(&part),
            expect_revision: None,
        };
        let mut done = session.client.apply(&manifest).await.map_err(|error| {
            located(error, &part).and(&format!(
                "\napplied {applied} of {total} objects; fix the cause, and run the command again"
            ))
        })?;
        applied += part.len();
        session
            .output
            .step(&format!("applied {applied} of {total} objects"));
        if let Some(Stamped {
            value: mut earlier, ..
        }) = all
        {
            earlier.steps.append(&mut done.value.steps);
            done.value.steps = earlier.steps;
            done.value.create += earlier.create;
            done.value.update += earlier.update;
            done.value.unchanged += earlier.unchanged;
        }
        all = Some(done);
    }
    Ok(all)
}
