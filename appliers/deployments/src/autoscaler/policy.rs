//! A pure function from the load of an app over time to its number of replicas, modelled on Knative's autoscaler.

use onward_node::AppLoad;
use onward_statemachine::Millis;
use onward_statemachine::deployments::apps::Scale;
use std::collections::VecDeque;

/// The number of samples, one per second, whose mean the replica count follows.
const STABLE_SAMPLES: usize = 60;
/// The shorter window that applies during a burst, which begins when this window calls for twice the replicas.
const BURST_SAMPLES: usize = 6;

/// One second of an app.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    pub(super) now: Millis,
    /// `None` if no node has seen a request lately.
    pub(super) load: Option<AppLoad>,
    /// Whether every node has reported. Otherwise the load may be higher.
    pub(super) is_complete: bool,
    /// Whether a rollout, a job or a backup keeps the app awake.
    pub(super) is_working: bool,
}

/// What the leader remembers of an app. A new leader starts over, and so waits for `idle_s` before it scales down.
#[derive(Debug)]
pub(super) struct History {
    in_flight: VecDeque<u32>,
    last_active: Millis,
    burst_until: Millis,
    /// Since when fewer replicas would have sufficed, and the most that were needed since.
    surplus: Option<(Millis, u32)>,
}

impl History {
    pub(super) fn new(now: Millis) -> Self {
        History {
            in_flight: VecDeque::new(),
            last_active: now,
            burst_until: Millis(0),
            surplus: None,
        }
    }

    /// The mean of the last `count` samples, rounded up. Samples that are missing count as 0, so that one spike is no trend.
    fn mean(&self, count: usize) -> u32 {
        let sum: u64 = self
            .in_flight
            .iter()
            .rev()
            .take(count)
            .map(|sample| u64::from(*sample))
            .sum();
        sum.div_ceil(self.in_flight.len().clamp(BURST_SAMPLES.min(count), count) as u64) as u32
    }

    /// The new number of replicas and the reason for it, if it differs from `current`.
    pub(super) fn next(&mut self, scale: Scale, current: u32, sample: Sample) -> Option<(u32, String)> {
        let Sample {
            now,
            load,
            is_complete,
            is_working,
        } = sample;
        let in_flight = load.map_or(0, |load| load.in_flight);
        if self.in_flight.len() == STABLE_SAMPLES {
            self.in_flight.pop_front();
        }
        self.in_flight.push_back(in_flight);
        // The idle time of an app that wakes runs from its start.
        let idle_ms = if is_working || current == 0 {
            Some(0)
        } else {
            load.map(|load| load.idle_ms)
        };
        self.last_active = self
            .last_active
            .max(Millis(idle_ms.map_or(0, |ms| now.0.saturating_sub(ms))));
        if current == 0 {
            self.in_flight.clear();
            return (in_flight > 0).then(|| (1, "woken by connections that were still open".to_owned()));
        }
        let quiet_ms = u64::from(scale.idle_s) * 1000;
        let window = STABLE_SAMPLES.min(scale.idle_s as usize).max(BURST_SAMPLES);
        let replicas_for = |mean: u32| scale.clamp(mean.div_ceil(scale.concurrency)).max(1);
        let mut mean = self.mean(window);
        let recent = self.mean(BURST_SAMPLES);
        if recent.div_ceil(scale.concurrency) >= 2 * current {
            self.burst_until = now.plus(window as u64 * 1000);
        }
        if now < self.burst_until {
            mean = mean.max(recent);
        }
        let needed = replicas_for(mean);
        // The mean still shows a dip after the load has returned.
        let kept = needed.max(replicas_for(recent));
        self.surplus = match self.surplus {
            _ if kept >= current => None,
            Some((since, peak)) => Some((since, kept.max(peak))),
            None => Some((now, kept)),
        };
        if needed > current {
            return Some((
                needed,
                format!(
                    "{mean} requests are in flight, and the target is {} per replica",
                    scale.concurrency
                ),
            ));
        }
        if !is_complete {
            return None;
        }
        if scale.may_sleep() && now.since(self.last_active) >= quiet_ms {
            return Some((0, format!("idle for {} s", scale.idle_s)));
        }
        let (_, peak) = self.surplus.take_if(|(since, _)| now.since(*since) >= quiet_ms)?;
        Some((peak, format!("the load has been lower for {} s", scale.idle_s)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCALE: Scale = Scale {
        min: 1,
        max: 8,
        concurrency: 10,
        idle_s: 30,
    };

    /// The changes of the replica count, each with its second, for phases of `(seconds, requests in flight, is complete)`.
    fn changes(scale: Scale, phases: &[(u64, u32, bool)]) -> Vec<(u64, u32)> {
        let mut history = History::new(Millis(0));
        let mut changes = vec![(0, 1)];
        let seconds = phases.iter().flat_map(|&(seconds, in_flight, is_complete)| {
            (0..seconds).map(move |_| (in_flight, is_complete))
        });
        for (second, (in_flight, is_complete)) in (1..).zip(seconds) {
            let load = (in_flight > 0).then_some(AppLoad {
                in_flight,
                idle_ms: 0,
            });
            let sample = Sample {
                now: Millis(second * 1000),
                load,
                is_complete,
                is_working: false,
            };
            let current = changes[changes.len() - 1].1;
            changes.extend(
                history
                    .next(scale, current, sample)
                    .map(|(replicas, _)| (second, replicas)),
            );
        }
        changes.split_off(1)
    }

    #[test]
    fn a_burst_is_followed_within_seconds_up_to_the_maximum() {
        assert_eq!(changes(SCALE, &[(60, 5, true), (10, 500, true)]), [(61, 8)]);
        assert_eq!(
            changes(SCALE, &[(60, 5, true), (20, 40, true)]).last(),
            Some(&(65, 4))
        );
    }

    #[test]
    fn steady_load_and_a_short_dip_change_nothing() {
        assert_eq!(changes(SCALE, &[(200, 10, true)]), []);
        assert_eq!(
            changes(SCALE, &[(60, 30, true), (20, 0, true), (60, 30, true)]).last(),
            Some(&(5, 3))
        );
    }

    #[test]
    fn replicas_go_only_after_the_quiet_time_and_while_all_nodes_report() {
        let down = changes(SCALE, &[(60, 30, true), (120, 0, true)]);
        assert_eq!(down[2..], [(100, 2), (131, 1)]);
        assert_eq!(
            changes(SCALE, &[(60, 30, true), (120, 0, false)]).last(),
            Some(&(5, 3))
        );
    }

    #[test]
    fn one_open_connection_keeps_an_app_awake() {
        let scale = Scale { min: 0, ..SCALE };
        assert_eq!(
            changes(scale, &[(100, 1, true), (100, 0, true), (1, 1, true)]),
            [(130, 0), (201, 1)]
        );
        assert_eq!(changes(scale, &[(100, 0, false)]), []);
    }
}
