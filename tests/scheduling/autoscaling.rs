//! No request fails while the number of replicas changes.

use super::{is_asleep, replicas};
use crate::running::{RUN, Source, declare, told};
use crate::support::{Cluster, TIMEOUT, eventually};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::sleep;
use std::time::Duration;

struct Visitors<'a> {
    cluster: &'a Cluster,
    ingresses: Vec<&'a str>,
}

impl Visitors<'_> {
    /// One request, through any ingress, that takes up to `ms` in the app.
    fn visit(&self, rng: &mut StdRng, ms: u64) {
        let ingress = self.ingresses[rng.random_range(0..self.ingresses.len())];
        // A POST is not retried by the client, nor by the ingress once it was sent.
        let request = self
            .cluster
            .http
            .post(format!("http://{ingress}/slow/{}", rng.random_range(0..ms)));
        let response = request
            .header("Host", "web.test")
            .timeout(TIMEOUT)
            .send()
            .expect("a response");
        assert_eq!(response.status(), 200, "through {ingress}: {:?}", response.text());
    }

    /// Keeps `count` visitors going, each with random pauses, while `meanwhile` runs.
    fn during(&self, rng: &mut StdRng, count: usize, pause_ms: &Range<u64>, meanwhile: impl FnOnce() + Send) {
        let is_done = &AtomicBool::new(false);
        std::thread::scope(|scope| {
            for _ in 0..count {
                let mut rng = StdRng::from_rng(rng);
                scope.spawn(move || {
                    while !is_done.load(Relaxed) {
                        self.visit(&mut rng, 400 / (1 + pause_ms.start));
                        sleep(Duration::from_millis(rng.random_range(pause_ms.clone())));
                    }
                });
            }
            let outcome = scope.spawn(meanwhile).join();
            is_done.store(true, Relaxed);
            assert!(outcome.is_ok());
        });
    }
}

fn scale_up_down_and_sleep(seed: u64, naps: usize) {
    let rng = &mut StdRng::seed_from_u64(seed);
    let cluster = Cluster::start_with_agents(3, 2);
    told(&cluster, "settings set apps.lost_after_s=4");
    declare(
        &cluster,
        "web",
        &[RUN, "scale: {min: 0, max: 3, concurrency: 2, idle_s: 2}"],
    );
    Source::new().deploy(&cluster, "web");
    let leader = cluster.leader();
    let servers = cluster
        .others(leader)
        .into_iter()
        .map(|server| server.ingress.as_str());
    let agents = cluster.agents.iter().map(|agent| agent.ingress.as_str());
    let visitors = Visitors {
        cluster: &cluster,
        ingresses: servers.chain(agents).collect(),
    };

    eventually("the app sleeps", || is_asleep(&cluster, "web"));
    let delay = Duration::from_millis(rng.random_range(0..1500));
    visitors.during(rng, 12, &(0..10), || {
        sleep(delay);
        cluster.kill(leader);
        eventually("the app has scaled up", || replicas(&cluster, "web") == 3);
    });
    visitors.during(rng, 1, &(20..200), || {
        eventually("the app has scaled down", || replicas(&cluster, "web") == 1);
    });
    for _ in 0..naps {
        // The app falls asleep two to three seconds after its last request.
        sleep(Duration::from_millis(rng.random_range(1900..3300)));
        visitors.visit(rng, 10);
    }
    eventually("the app sleeps again", || is_asleep(&cluster, "web"));
    visitors.visit(rng, 10);
    let history = told(&cluster, "why app/web");
    assert!(
        history.contains("woken by a request from 127.0.0.1 for web.test/slow/"),
        "{history}"
    );
}

#[test]
fn no_request_fails_around_scaling_sleep_and_a_leader_change() {
    scale_up_down_and_sleep(1, 3);
}

#[test]
#[ignore = "takes four minutes"]
fn no_request_fails_at_many_random_moments() {
    for seed in 2..5 {
        scale_up_down_and_sleep(seed, 20);
    }
}
