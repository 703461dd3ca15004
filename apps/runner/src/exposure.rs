//! Finds replicas that should be reachable only through the ingress, but listen on all addresses.

use crate::Assignment;
use onward_node::alarms::HostAlarm;
use onward_runner_drivers::{InstanceId, Registry};
use onward_statemachine::deployments::instances::State;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Each check reads all of `/proc`.
const CHECKS_PER_PASS: usize = 5;

/// The exposed port of each replica that has been checked.
#[derive(Default)]
pub(crate) struct Exposure(BTreeMap<InstanceId, Option<u16>>);

impl Exposure {
    /// Checks each replica once, when it has begun to serve. Returns the current alarms.
    pub(crate) async fn pass(&mut self, assignment: &Assignment, drivers: &Registry) -> Vec<HostAlarm> {
        self.0.retain(|id, _| assignment.instance(id).is_some());
        let mut unchecked = Vec::new();
        for app in assignment.apps.values() {
            for (id, instance) in &app.instances {
                let address = instance
                    .process
                    .as_ref()
                    .and_then(|it| it.address.parse::<IpAddr>().ok());
                if instance.state == State::Active
                    && !self.0.contains_key(id)
                    && address.is_some_and(|address| address.is_loopback())
                    && app
                        .release(id.release)
                        .is_some_and(|release| !release.spec.is_contained())
                {
                    unchecked.push(id);
                }
            }
        }
        for id in unchecked.into_iter().take(CHECKS_PER_PASS) {
            let listens = drivers.activity(id).await.listens;
            let exposed = listens.iter().find(|address| address.ip().is_unspecified());
            self.0.insert(id.clone(), exposed.map(|address| address.port()));
            if exposed.is_some() {
                drivers
                    .append_log(id, &format!("onward: this replica {}\n", HostAlarm::EXPOSED))
                    .await;
            }
        }
        let ports = BTreeMap::from_iter(self.0.iter().filter_map(|(id, port)| Some((&id.app, (*port)?))));
        ports
            .into_iter()
            .map(|(app, port)| HostAlarm::Exposed {
                app: app.clone(),
                port,
            })
            .collect()
    }
}
