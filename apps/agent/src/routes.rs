//! The routes of an agent's ingress and private names, from the state that it last received.

use crate::connection::Connection;
use onward_agent_protocol::Request;
use onward_node::{BoxFuture, CallError, Live, Unsealed};
use onward_runner_drivers::InstanceId;
use onward_servers_ingress::routes::{Endpoint, Routes, Routing, SAMPLE_MAX};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{Active, Ordinal, Process};
use onward_statemachine::deployments::releases;
use onward_statemachine::{NodeId, Revision};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, timeout};

pub(crate) struct AgentRoutes {
    pub(crate) connection: Arc<Connection>,
    /// The replicas of large apps that a server last named, and when they were requested.
    pub(crate) samples: Mutex<BTreeMap<Name, (Instant, Vec<Active>)>>,
    /// The instances that were restarted while the agent was cut off, and may listen elsewhere now.
    pub(crate) restarted: Live<BTreeMap<InstanceId, Process>>,
}

/// How long a sample is used, and how long a connection waits for a new one.
const SAMPLE_TIME: Duration = Duration::from_secs(1);

impl AgentRoutes {
    fn samples(&self) -> MutexGuard<'_, BTreeMap<Name, (Instant, Vec<Active>)>> {
        self.samples.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Some replicas of a large app. The last sample stays in use while no server responds.
    async fn sample(&self, app: &Name) -> Vec<Active> {
        let known = self.samples().get(app).cloned();
        let is_fresh = known.as_ref().is_some_and(|(at, _)| at.elapsed() < SAMPLE_TIME);
        let mut sample = known.map(|(_, sample)| sample).unwrap_or_default();
        if is_fresh || *self.connection.is_cut_off.get() {
            return sample;
        }
        // Concurrent connections use the last sample instead of waiting too.
        self.samples()
            .insert(app.clone(), (Instant::now(), sample.clone()));
        if let Ok(Ok(new)) = timeout(SAMPLE_TIME, self.connection.call(Request::Replicas(app.clone()))).await
        {
            sample = new;
        }
        let apps = self.routing().apps;
        let mut samples = self.samples();
        samples.insert(app.clone(), (Instant::now(), sample.clone()));
        samples.retain(|app, _| apps.get(app).is_some_and(|routes| routes.is_partial));
        sample
    }
}

impl Routes for AgentRoutes {
    fn revision(&self) -> Revision {
        self.connection.state.get().revision()
    }

    fn changed(&self, seen: Revision) -> BoxFuture<'_, ()> {
        Box::pin(self.connection.state.until(move |state| state.revision() != seen))
    }

    fn routing(&self) -> Routing {
        self.connection.state.get().routing()
    }

    fn replicas<'a>(&'a self, app: &'a Name) -> BoxFuture<'a, Vec<Active>> {
        Box::pin(async move {
            let routing = self.routing();
            let pushed = routing.replicas(app, rand::random::<u32>() as usize, SAMPLE_MAX);
            if routing.apps.get(app).is_none_or(|routes| !routes.is_partial) {
                return pushed;
            }
            let own = self.connection.enrollment.get().node;
            let mut sample = self.sample(app).await;
            // The port of a local replica that has ended may belong to another app by now.
            sample.retain(|it| it.node != own || self.local_instance(app, it.release, it.ordinal).is_some());
            // The sample may be from before a deploy.
            if !sample
                .iter()
                .any(|it| pushed.iter().any(|new| new.release == it.release))
                || *self.connection.is_cut_off.get()
            {
                sample.extend(pushed);
            }
            sample
        })
    }

    fn wake(&self, app: Name, cause: String) -> BoxFuture<'_, Result<(), CallError>> {
        Box::pin(self.connection.read(Request::Wake { app, cause }))
    }

    fn passwords<'a>(&'a self, app: &'a Name, secret: &'a str) -> BoxFuture<'a, Result<Unsealed, CallError>> {
        Box::pin(async move {
            if *self.connection.is_cut_off.get() {
                return Err(CallError::transient("no server is reachable"));
            }
            let (app, secret) = (app.clone(), secret.to_owned());
            self.connection.read(Request::Passwords { app, secret }).await
        })
    }

    fn local_instance(&self, app: &Name, release: releases::Number, ordinal: Ordinal) -> Option<Endpoint> {
        let state = self.connection.state.get();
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

    fn servers(&self) -> Vec<NodeId> {
        self.connection.state.get().site.servers.keys().copied().collect()
    }

    fn connects_through_nodes(&self) -> bool {
        true
    }
}
