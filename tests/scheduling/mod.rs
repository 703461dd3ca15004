//! Autoscaling, reservations and work queues, with real processes on loopback.

mod autoscaling;
mod queues;
mod reservations;
mod sleep;

use crate::running::{copies, json};
use crate::support::{Cluster, eventually};

fn replicas(cluster: &Cluster, app: &str) -> usize {
    copies(cluster, app, "web").len()
}

fn is_asleep(cluster: &Cluster, app: &str) -> bool {
    json(cluster, &format!("app get {app}"))["scaling"]["replicas"] == 0
}

fn wait_for_sleep(cluster: &Cluster, app: &str) {
    eventually(&format!("{app} sleeps"), || is_asleep(cluster, app));
}
