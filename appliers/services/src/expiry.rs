//! Expires service instances that are not renewed within their TTL.
//!
//! The leader finds instances whose deadline has passed and proposes to expire them. The state machine checks the
//! current deadline again, using log time. A proposal that is late, duplicated or sent by a former leader therefore
//! cannot undo a renewal.
//!
//! Instances cannot renew while the cluster has no leader. A new leader therefore gives each instance a grace
//! period of its full TTL, capped at [`GRACE_MAX`]. A leader that detects that its process was paused restarts the
//! grace period, because it could not accept renewals during the pause.
//!
//! Invariant: after any period in which renewal was impossible, an instance has a full TTL (at most [`GRACE_MAX`])
//! to renew before it expires.

use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::services::catalog::{self, BULK_MAX, Due, TTL_MS_MIN};
use onward_statemachine::{Command, Fault, Millis, View, system};
use std::time::Duration;
use tokio::time::Instant;

/// The longest that a new leader waits before it expires an instance with a longer TTL.
pub const GRACE_MAX: Duration = Duration::from_secs(30);

/// How often to look whether this node leads, and, on the leader, the longest sleep towards a deadline. No deadline is
/// set less than this ahead, so that none is slept through.
const LOOK: Duration = Duration::from_millis(TTL_MS_MIN);
/// The shortest sleep, which is also how long deadlines are gathered into one command.
const GATHER: Duration = Duration::from_millis(50);
/// How often a scan begins with the first deadline. Such a scan passes over the remains of all deadlines renewed since
/// the state was last compacted, so other scans begin where nothing was due.
const WHOLE_LOOK: Duration = Duration::from_secs(60);
/// How much earlier those other scans begin, in ms: a renewal may be applied late.
const LATE_MS: u64 = 10_000;

/// Expires the instances whose deadlines have passed.
#[derive(Debug, Default)]
pub struct Expiry {
    /// No deadline is left before this time.
    clear_until: Millis,
    /// When the last scan from the first deadline was made.
    scanned: Option<Instant>,
}

impl Applier for Expiry {
    const NAME: &'static str = "expiry";
    const ACTOR: &'static str = "applier:services@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = LOOK;

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let (from, now) = (self.begin(Instant::now()), pass.now());
        let Plan { due, pause, is_clear } =
            pass.read(|view| plan(view, from, now, pass.led_for.unwrap_or_default()));
        if is_clear {
            self.clear_until = Millis(now.0.saturating_sub(LATE_MS));
        }
        let (next, count) = (
            Next::new("waiting for service instance TTLs to expire"),
            due.len(),
        );
        if due.is_empty() {
            return Ok(next.after(pause));
        }
        let outcome = pass
            .propose(Command::Catalog(catalog::Command::Expire { due }))
            .await?;
        tracing::info!(
            count,
            revision = outcome.revision().0,
            "service instances expired because they were not renewed within their TTL"
        );
        Ok(next.after(GATHER))
    }

    fn step_down(&mut self) {
        *self = Self::default();
    }
}

impl Expiry {
    /// The deadline at which a scan at `now` begins.
    fn begin(&mut self, now: Instant) -> Millis {
        if self.scanned.is_none_or(|scanned| now - scanned >= WHOLE_LOOK) {
            *self = Expiry {
                clear_until: Millis(0),
                scanned: Some(now),
            };
        }
        self.clear_until
    }
}

/// The instances to expire now, or else how long to wait.
#[derive(Debug, PartialEq, Eq)]
struct Plan {
    due: Vec<Due>,
    pause: Duration,
    /// Whether no deadline has passed.
    is_clear: bool,
}

/// Plans the expiries due from `from` to `now`, for a leader that has led for `led`. Pure: reads `view` and nothing
/// else.
fn plan(view: &dyn View, from: Millis, now: Millis, led: Duration) -> Result<Plan, Fault> {
    // The leader's stamp counts, and log time where that is ahead, as it will for the command.
    let now = now.max(system::clock(view)?.now);
    let mut due = Vec::new();
    let mut after = Some(Due::first(from));
    let mut is_clear = true;
    loop {
        let passed = catalog::due(view, now, after.as_ref(), BULK_MAX)?;
        let whole = passed.len() < BULK_MAX;
        is_clear &= passed.is_empty();
        after = passed.last().cloned().or(after);
        for candidate in passed {
            if led >= GRACE_MAX || led >= grace(view, &candidate)? {
                due.push(candidate);
            }
        }
        if whole || due.len() >= BULK_MAX {
            break;
        }
    }
    due.truncate(BULK_MAX);
    let next = catalog::due(view, now.plus(LOOK.as_millis() as u64), after.as_ref(), 1)?;
    let pause = next.first().map_or(LOOK, |next| {
        Duration::from_millis(next.deadline.since(now)).clamp(GATHER, LOOK)
    });
    Ok(Plan { due, pause, is_clear })
}

/// How long a new leader waits before it may expire an instance.
fn grace(view: &dyn View, due: &Due) -> Result<Duration, Fault> {
    let ttl_ms = catalog::get(view, &due.id)?.and_then(|instance| instance.spec.ttl_ms);
    Ok(Duration::from_millis(ttl_ms.unwrap_or(0)).min(GRACE_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_node::Reader;
    use onward_node::testing::SingleNode;
    use onward_node::testing::services::{instance, propose};
    use onward_statemachine::services::catalog::{Health, Id};
    use std::sync::Arc;

    /// A node on which `web/a` has a TTL of 10 s from time 0, and `web/b` none.
    fn node() -> Arc<SingleNode> {
        let node = Arc::new(SingleNode::new());
        node.set_now(Millis(0));
        let mut a = instance("web", "a");
        a.spec.ttl_ms = Some(10_000);
        propose(
            &node,
            catalog::Command::Register {
                registrations: vec![a, instance("web", "b")],
            },
        );
        node
    }

    fn plan_at(node: &Arc<SingleNode>, now: u64, led: Duration) -> Plan {
        let reader: &dyn Reader = &**node;
        reader.read(|view| plan(view, Millis(0), Millis(now), led))
    }

    fn due_a() -> Due {
        Due {
            deadline: Millis(10_000),
            id: Id::new("web", "a"),
        }
    }

    #[test]
    fn sleeps_towards_the_deadline() {
        let node = node();
        let plan = |now| plan_at(&node, now, GRACE_MAX);
        assert_eq!(
            plan(0),
            Plan {
                due: vec![],
                pause: LOOK,
                is_clear: true
            }
        );
        assert_eq!(
            plan(9_400),
            Plan {
                due: vec![],
                pause: Duration::from_millis(600),
                is_clear: true
            }
        );
        assert_eq!(
            plan(9_999),
            Plan {
                due: vec![],
                pause: GATHER,
                is_clear: true
            }
        );
        assert_eq!(plan(10_000).due, [due_a()]);
    }

    #[test]
    fn looks_begin_where_nothing_was_due_and_now_and_then_at_the_first_deadline() {
        let node = node();
        let reader: &dyn Reader = &*node;
        let due = |from| {
            reader
                .read(|view| plan(view, Millis(from), Millis(20_000), GRACE_MAX))
                .due
        };
        assert_eq!((due(10_000), due(10_001)), (vec![due_a()], vec![]));
        assert!(!plan_at(&node, 20_000, Duration::ZERO).is_clear);
        let (mut expiry, start) = (Expiry::default(), Instant::now());
        assert_eq!(expiry.begin(start), Millis(0));
        expiry.clear_until = Millis(7);
        assert_eq!(expiry.begin(start + WHOLE_LOOK / 2), Millis(7));
        assert_eq!(expiry.begin(start + WHOLE_LOOK), Millis(0));
    }

    #[test]
    fn a_new_leader_lets_an_instance_have_its_ttl() {
        let node = node();
        assert_eq!(plan_at(&node, 60_000, Duration::from_millis(9_999)).due, []);
        assert_eq!(
            plan_at(&node, 60_000, Duration::from_millis(10_000)).due,
            [due_a()]
        );
    }

    #[test]
    fn a_long_ttl_waits_no_longer_than_the_greatest_grace() {
        let node = node();
        let mut c = instance("web", "c");
        c.spec.ttl_ms = Some(3_600_000);
        propose(
            &node,
            catalog::Command::Register {
                registrations: vec![c],
            },
        );
        let late = 7_200_000;
        assert_eq!(
            plan_at(&node, late, GRACE_MAX - Duration::from_millis(1)).due,
            [due_a()]
        );
        assert_eq!(plan_at(&node, late, GRACE_MAX).due.len(), 2);
    }

    #[test]
    fn unripe_deadlines_do_not_hide_ripe_ones() {
        let node = node();
        let many = |ttl_ms| {
            move |n| {
                let mut one = instance("web", &format!("i{ttl_ms}-{n}"));
                one.spec.ttl_ms = Some(ttl_ms);
                one
            }
        };
        let unripe = (0..catalog::BULK_MAX - 96).map(many(20_000));
        propose(
            &node,
            catalog::Command::Register {
                registrations: unripe.collect(),
            },
        );
        let mut other: Vec<_> = (0..200)
            .map(many(20_000))
            .chain((0..5).map(many(25_000)))
            .collect();
        for registration in &mut other {
            registration.id.service = "other".to_owned();
        }
        other[..200]
            .iter_mut()
            .for_each(|registration| registration.spec.ttl_ms = Some(20_000));
        other[200..]
            .iter_mut()
            .for_each(|registration| registration.spec.ttl_ms = Some(1_000));
        node.set_now(Millis(20_000));
        propose(&node, catalog::Command::Register { registrations: other });
        // Page after page of those that the new leader spares, and behind them five with a short TTL.
        let plan = plan_at(&node, 40_000, Duration::from_millis(1_000));
        assert_eq!(plan.due.len(), 5);
    }

    #[tokio::test]
    async fn an_instance_expires_once_it_had_its_ttl_with_this_leader() {
        let (node, mut expiry) = (node(), Expiry::default());
        node.set_now(Millis(3_600_000));
        for (led_s, health) in [(9, Health::Passing), (10, Health::Critical)] {
            let mut pass = node.pass::<Expiry>();
            pass.led_for = Some(Duration::from_secs(led_s));
            expiry.run_once(&pass).await.expect("a pass");
            let a = node.read(|view| catalog::get(view, &Id::new("web", "a")));
            assert_eq!(a.map(|instance| instance.health), Some(health));
        }
    }
}
