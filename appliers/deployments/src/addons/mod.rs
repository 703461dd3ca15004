//! Creates, repairs and removes add-ons.
//!
//! The leader chooses servers, manages service apps and runs the hooks for external servers. The node that runs a managed
//! server runs its `ensure`, and deletes its data in the end. If that node is an agent, the leader does so remotely.

mod archive;
mod bucket;
mod health;
mod hook;
mod host;
mod load;
mod members;
mod operations;
mod orphans;
mod plan;
mod provision;
mod rotation;
mod service;
mod start;
pub(crate) mod store;
mod upgrade;
mod variables;
mod verify;

pub(crate) use health::HealthChecks;
pub(crate) use host::LocalHost;
pub use host::{AddonHost, HookInput};
pub(crate) use operations::{Operations, delete_copy};
pub(crate) use orphans::Orphans;
pub(crate) use variables::{Sources, readiness};

use onward_node::Reader;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_runner::InFlight;
use onward_servers_ingress::deployments_changed;
use onward_statemachine::{Revision, deployments};
use plan::{Deploying, Snapshot, Task};
pub(crate) use service::archives;
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct Addons {
    operations: Arc<Operations>,
    reader: Arc<dyn Reader>,
    snapshot: Snapshot,
    deploying: Deploying,
    /// The last change to deployments that `snapshot` includes, and whether this node led then.
    seen: Option<(Revision, bool)>,
    /// The revision of the replica before the last pass.
    applied: Revision,
    tasks: InFlight<Task>,
}

impl Addons {
    pub(crate) fn new(operations: Arc<Operations>, reader: Arc<dyn Reader>) -> Self {
        Addons {
            operations,
            reader,
            snapshot: Snapshot::default(),
            deploying: Deploying::default(),
            seen: None,
            applied: Revision(0),
            tasks: InFlight::default(),
        }
    }
}

impl Applier for Addons {
    const NAME: &'static str = "add-ons";
    const ACTOR: &'static str = "applier:addons@{node}";
    const SCOPE: Scope = Scope::ActiveSite;
    // A drill needs its managed add-ons. The hooks for external servers get no credentials then.
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);
    const PROPOSE_DEADLINE: Duration = crate::PROPOSE_DEADLINE;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        for error in self.tasks.take_errors() {
            pass.failed(error);
        }
        self.applied = pass.status.applied;
        let leads = pass.leads();
        pass.read(|view| {
            let current = Some((deployments::changed(view)?, leads));
            if self.seen != current {
                self.snapshot
                    .refresh(view, leads.then_some(&mut self.deploying))?;
                self.seen = current;
            }
            Ok(())
        });
        pass.set_alarms(if leads {
            self.snapshot.alarms().collect()
        } else {
            Vec::new()
        });
        let planned = plan::plan(&self.snapshot, pass.status.node, leads, pass.now());
        self.tasks.retain(|task| planned.contains(task));
        for task in planned {
            let work = Arc::clone(&self.operations).perform(pass.clone(), task.clone());
            self.tasks.start(task.clone(), task, Box::pin(work));
        }
        Ok(Next::new(self.tasks.summary()))
    }

    async fn woken(&mut self) {
        let seen = self.seen.map(|(changed, _)| changed);
        tokio::select! {
            biased;
            () = self.tasks.finished() => {}
            () = deployments_changed(&*self.reader, self.applied, seen) => {}
        }
    }
}
