//! Runs the passes of an applier.

use super::{Applier, Next, Pass, Reach, Scope};
use crate::read::ROWS_READ;
use crate::{NodeContext, Role};
use onward_statemachine::recovery;
use std::cell::Cell;

use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// How much later than planned a pass may begin before the node counts as having been paused.
const PAUSE: Duration = Duration::from_secs(1);

/// Regular passes begin at multiples of this, so that an idle server wakes once for all appliers instead of once for each.
const TICK: Duration = Duration::from_millis(250);

/// The last tick within `interval` from now. `first` is any earlier tick.
fn next_tick(first: Instant, interval: Duration) -> Instant {
    let latest = Instant::now() + interval;
    let excess = (latest - first).as_nanos() % TICK.min(interval).as_nanos();
    latest - Duration::from_nanos(excess as u64)
}

/// Adds an applier to the tasks of the node; it runs for as long as the future is polled.
pub fn drive<A: Applier>(mut applier: A, context: NodeContext) -> impl Future<Output = ()> + Send {
    let mut pass = Pass::first::<A>(context);
    let mut leadership = Leadership::default();
    ROWS_READ.scope(Cell::default(), async move {
        loop {
            pass.status = pass.context.cluster.status();
            let term = (pass.status.role == Role::Leader).then_some(pass.status.term);
            if leadership.term.is_some_and(|(led, _)| Some(led) != term) {
                applier.step_down();
                pass.clear_alarms();
            }
            pass.led_for = leadership.observe(Instant::now(), term);
            let is_held = A::REACH == Reach::Outside && pass.read(recovery::is_drill);
            let mut has_run = false;
            let next = match A::SCOPE {
                _ if is_held => Next::new("held: this cluster is a restore drill"),
                Scope::Leader if !pass.leads() => Next::new("idle: this task runs only on the leader"),
                Scope::ActiveSite if pass.context.cluster.is_observer() => {
                    Next::new("idle: this node is an observer")
                }
                _ => {
                    has_run = true;
                    applier.run_once(&pass).await.unwrap_or_else(|error| {
                        pass.failed(error);
                        Next::new("waiting to retry")
                    })
                }
            };
            let rows = ROWS_READ.with(Cell::take);
            tracing::trace!(
                applier = A::NAME,
                revision = pass.status.applied.0,
                rows,
                "pass finished"
            );
            pass.set_state(&next.state);
            let due = match next.after {
                Some(delay) if delay != A::INTERVAL => Instant::now() + delay,
                _ => next_tick(pass.context.tasks.created.into(), A::INTERVAL),
            };
            leadership.due = Some(due);
            let changed = async {
                let delay = next.after_change?;
                pass.context.reader.changed(pass.status.applied).await;
                sleep(delay).await;
                Some(())
            };
            tokio::select! {
                            biased;
                            () = sleep_until(due) => {}
                            Some(()) = changed => {}
                            // Only a pass consumes what has woken an applier.
            () = applier.woken(), if has_run => {}
                        }
        }
    })
}

/// Counts how long this node has led. A leader that was paused has heard nobody meanwhile, so it counts anew.
#[derive(Debug, Default)]
struct Leadership {
    /// The term in which it leads, and since when.
    term: Option<(u64, Instant)>,
    /// When the next pass is due.
    due: Option<Instant>,
}

impl Leadership {
    /// Records whether this node leads in `term` at `now`; returns how long it has led.
    fn observe(&mut self, now: Instant, term: Option<u64>) -> Option<Duration> {
        let was_paused = self.due.is_some_and(|due| now > due + PAUSE);
        self.term = match self.term {
            Some((led, _)) if Some(led) == term && !was_paused => self.term,
            _ => term.map(|term| (term, now)),
        };
        self.term.map(|(_, since)| now - since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ProposeError;
    use crate::applier::PassError;
    use crate::testing::SingleNode;
    use onward_statemachine::{Command, Revision, journal, system};
    use std::sync::{Arc, mpsc};

    #[test]
    fn leading_is_counted_from_election_and_from_the_last_pause() {
        let mut led = Leadership::default();
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut look = |ms, term| {
            let answer = led.observe(at(ms), term);
            led.due = Some(at(ms + 1000));
            answer.map(|led| led.as_millis())
        };
        assert_eq!(look(0, None), None);
        assert_eq!(look(1000, Some(1)), Some(0));
        assert_eq!(look(2000, Some(1)), Some(1000));
        assert_eq!(look(3900, Some(1)), Some(2900));
        assert_eq!(look(6000, Some(1)), Some(0), "it was paused");
        assert_eq!(
            look(7000, Some(2)),
            Some(0),
            "another leader may have led between"
        );
        assert_eq!(look(8000, None), None);
        assert_eq!(look(9000, Some(2)), Some(0));
    }

    /// Raises the feature level once, and reports each call.
    struct Probe(mpsc::Sender<&'static str>);

    impl Applier for Probe {
        const NAME: &'static str = "probe";
        const ACTOR: &'static str = "applier:probe@{node}";
        const SCOPE: Scope = Scope::Leader;
        const REACH: Reach = Reach::Outside;
        const INTERVAL: Duration = Duration::from_secs(10);

        async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
            self.0.send("pass")?;
            if pass.status.feature_level == 1 {
                pass.propose(Command::System(system::Command::RaiseFeatureLevel { level: 2 }))
                    .await?;
            }
            Ok(Next::new("waits").or_after_change(Duration::from_secs(2)))
        }

        fn step_down(&mut self) {
            self.0.send("step down").expect("the test listens");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn passes_pause_after_a_failure_follow_the_log_and_end_with_the_leadership() {
        let node = Arc::new(SingleNode::new());
        let (context, (sender, calls)) = (node.context(), mpsc::channel());
        let calls_within = async |seconds| {
            sleep(Duration::from_secs(seconds)).await;
            calls.try_iter().collect::<Vec<_>>()
        };
        let task = || context.tasks.status().remove(0);
        node.fail_next(ProposeError::NoLeader);
        tokio::spawn(drive(Probe(sender), context.clone()));
        assert_eq!(calls_within(9).await, ["pass"]);
        assert_eq!(
            task().error.expect("it failed").text,
            ProposeError::NoLeader.to_string()
        );

        assert_eq!(calls_within(2).await, ["pass"]);
        let record = context.reader.read(|view| journal::at(view, Revision(1)));
        assert_eq!(record.expect("it proposed").actor.as_str(), "applier:probe@1");
        assert_eq!(calls_within(2).await, ["pass"], "its own entry wakes it");
        assert_eq!((calls_within(8).await.len(), task().state), (0, "waits".into()));

        node.set_role(Role::Follower);
        assert_eq!(calls_within(60).await, ["step down"]);
        assert_eq!(task().state, "idle: this task runs only on the leader");
        node.set_role(Role::Leader);
        assert_eq!(calls_within(10).await, ["pass"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_drill_holds_an_applier_that_acts_outside_until_it_ends() {
        let node = SingleNode::newest();
        node.accept(Command::Recovery(recovery::Command::Begin {
            cause: recovery::Cause::Restore,
            shared: Revision(1),
            serial: 1,
            drill: Some(recovery::Drill {
                suspends_tokens: None,
                copied_at: onward_statemachine::Millis(0),
            }),
        }));
        let (context, (sender, calls)) = (node.context(), mpsc::channel());
        tokio::spawn(drive(Probe(sender), context.clone()));
        sleep(Duration::from_secs(65)).await;
        assert_eq!(calls.try_iter().count(), 0);
        assert_eq!(
            context.tasks.status()[0].state,
            "held: this cluster is a restore drill"
        );

        node.accept(Command::Recovery(recovery::Command::EndDrill));
        sleep(Duration::from_secs(10)).await;
        assert_eq!(calls.try_recv(), Ok("pass"));
    }
}
