//! The routes of an agent's ingress and private names, from the state that it last received.

use onward_agent_protocol::State;
use onward_node::{BoxFuture, Live};
use onward_runner_drivers::InstanceId;
use onward_servers_ingress::routes::{Endpoint, Exposure, Routes};
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{Active, Ordinal, Process, Routing};
use onward_statemachine::deployments::releases;
use std::collections::BTreeMap;

pub(crate) struct AgentRoutes {
    pub(crate) state: Live<State>,
    /// The instances that were restarted while the agent was cut off, and may listen elsewhere now.
    pub(crate) restarted: Live<BTreeMap<InstanceId, Process>>,
}

impl Routes for AgentRoutes {
    fn revision(&self) -> Revision {
        self.state.get().revision()
    }

    fn changed(&self, seen: Revision) -> BoxFuture<'_, ()> {
        Box::pin(self.state.until(move |state| state.revision() != seen))
    }

    fn routing(&self) -> Routing {
        self.state.get().routing()
    }

    fn exposures(&self) -> BTreeMap<Name, Exposure> {
        let state = self.state.get();
        state
            .routes
            .iter()
            .map(|(name, app)| (name.clone(), app.exposure.clone()))
            .collect()
    }

    fn replicas(&self, app: &Name) -> Vec<Active> {
        self.state
            .get()
            .routes
            .get(app)
            .map(|app| app.replicas.clone())
            .unwrap_or_default()
    }

    fn local_instance(&self, app: &Name, release: releases::Number, ordinal: Ordinal) -> Option<Endpoint> {
        let state = self.state.get();
        let assigned = state.assignment.apps.get(app)?;
        let (id, instance) = assigned
            .instance(ordinal)
            .filter(|(id, _)| id.release == release)?;
        let restarted = self.restarted.get();
        let process = restarted.get(id).or(instance.process.as_ref())?;
        Some(Endpoint {
            address: process.address.clone(),
            port: process.port,
            is_contained: assigned.release(release).is_some_and(|it| it.spec.is_contained()),
        })
    }

    fn connects_through_nodes(&self) -> bool {
        true
    }
}
