//! Operations on one app, in turn and without faults, with their outcomes. The site test repeats them with real processes.

use super::{Call, Done, Operator, apps, data};
use crate::plan::Target;
use crate::workloads::Workload;
use crate::writes::Writes;
use onward_api::wire::app_data::Copies;
use onward_statemachine::deployments::data as app_data;
use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

const STEPS: u32 = 8;
/// Enough for an operation, and for the automatic backup that follows it.
const STEP_TIME: Duration = Duration::from_secs(20);

/// An odd seed uses a managed database, and an even one plain files.
pub async fn run(operator: &Rc<Operator>, seed: u64) -> Option<Value> {
    let workload = if seed % 2 == 1 {
        Workload::Shop
    } else {
        Workload::Wiki
    };
    let call = &operator.call(Target::Workload(workload), 0);
    sleep(STEP_TIME).await;
    apps::deploy(call).await?;
    sleep(STEP_TIME).await;
    let app = call.owner()?;
    let (mut marks, mut steps) = (Vec::new(), Vec::new());
    for _ in 0..STEPS {
        // The site test writes one numbered mark before each step. Here, it is the latest write.
        marks.push(call.site.lock().last_write);
        let newest = data::backups(call, &app)
            .await?
            .backups
            .first()
            .map_or(0, |it| it.backup);
        let (operation, backup) = {
            let random = &mut call.site.lock().random;
            let operation =
                *["back_up", "back_up", "restore", "restore", "undo", "undo", "move"].choose(random)?;
            (operation, random.random_range(1..=newest.max(1)))
        };
        let succeeds = request(call, operation, backup).await.is_some();
        sleep(STEP_TIME).await;
        let listed = data::backups(call, &app).await?;
        let copies: Copies = call.api.get(&format!("apps/{app}/data/copies")).await?;
        let host = call.host()?;
        let content = call.site.lock().hosts[host]
            .volume
            .in_place(&app)?
            .files
            .content()
            .clone();
        let present = (0..marks.len()).filter(|it| content.includes(&Writes::from_iter([marks[*it]])));
        let outcome = json!({
            "succeeds": succeeds,
            "marks": Vec::from_iter(present),
            "backups": Vec::from_iter(listed.backups.iter().map(|it| it.backup)),
            "can_undo": listed.can_undo,
            "copies": copies.copies.len(),
        });
        steps.push(json!({"operation": operation, "backup": backup, "outcome": outcome}));
    }
    Some(json!({"is_database": workload == Workload::Shop, "steps": steps}))
}

async fn request(call: &Call, operation: &str, backup: u64) -> Done {
    let app = call.owner()?;
    match operation {
        "back_up" => call.api.post(&format!("apps/{app}/backups")).await,
        "restore" => {
            call.api
                .send(&format!("apps/{app}/data/restore"), json!({"backup": backup}))
                .await
        }
        "undo" => data::undo(call).await,
        _ => {
            let home = call.site.read(|view| app_data::get(view, &app))?.node;
            let node = *call.site.lock().cluster.voters.iter().find(|it| **it != home)?;
            call.api
                .send(&format!("apps/{app}/data/move"), json!({"node": node.0}))
                .await
        }
    }
}
