//! One node in memory behind the interfaces of this crate, for the tests of others: every proposal is applied at once,
//! and everything is deterministic. Built only with the feature `testing`.
//!
//! Never in a product build: it has no log, no durability and no peers.

pub mod services;
pub mod zones;

use crate::applier::{Applier, Next, Pass, PassError};
use crate::{
    Backup, BackupError, BackupPieces, Backups, BoxFuture, Change, ChangeError, ChangeRefusal, Changed,
    Cluster, ClusterStatus, Freshness, Member, Members, Metric, NodeContext, Past, PastError, Proposal,
    ProposeError, Proposer, ReadError, Reader, Reading, Role, Serve, Stamp, Stream, Tasks,
};
use onward_statemachine::CountingView;
use onward_statemachine::apply::{ENVELOPE_BYTES_MAX, apply_envelope};
use onward_statemachine::{
    Actor, Command, CommandId, Envelope, Fault, MemoryStore, Millis, NodeId, Outcome, Revision, Txn, View,
    backup, codec, history, system,
};
use std::cell::Cell;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;

/// A node in memory that orders and applies whatever is proposed to it. Implements [`Proposer`], [`Reader`] and
/// [`Cluster`].
#[derive(Debug, Default)]
pub struct SingleNode {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    store: MemoryStore,
    rows_read: Cell<usize>,
    applied: u64,
    now: u64,
    ids: u64,
    /// The errors that the next proposals return instead of an outcome, in order.
    failures: Vec<ProposeError>,
    /// The error that every non-local barrier returns.
    unreadable: Option<ReadError>,
    waiting: Vec<Waker>,
    /// `None` for the leader.
    role: Option<Role>,
}

impl SingleNode {
    /// A node with nothing in it, at log time 0.
    pub fn new() -> Self {
        SingleNode::default()
    }

    /// A node at the newest feature level.
    pub fn newest() -> Arc<Self> {
        let node = Arc::new(SingleNode::new());
        let level = system::FEATURE_LEVEL_MAX;
        node.accept(Command::System(system::Command::RaiseFeatureLevel { level }));
        node
    }

    /// Sets the role that its status shows.
    pub fn set_role(&self, role: Role) {
        self.state().role = Some(role);
    }

    /// A pass for an applier, on a node that has led for an hour.
    pub fn pass<A: Applier>(self: &Arc<Self>) -> Pass {
        let mut pass = Pass::first::<A>(self.context());
        pass.led_for = Some(Duration::from_secs(3600));
        pass
    }

    /// Makes one such pass.
    pub async fn run_once<A: Applier>(self: &Arc<Self>, applier: &mut A) -> Result<Next, PassError> {
        applier.run_once(&self.pass::<A>()).await
    }

    /// Reads one value out of its state.
    pub fn read<T>(&self, read: impl FnOnce(&dyn View) -> Result<T, Fault>) -> T {
        <dyn Reader>::read(self, read)
    }

    /// The number of rows that commands and reads have looked at since the last call.
    pub fn take_rows_read(&self) -> usize {
        self.state().rows_read.take()
    }

    /// Declares the apps `app-0`, `app-1`, and so on, each with a route.
    pub fn declare_apps(&self, count: usize) {
        for number in 0..count {
            self.declare_app(&format!("app-{number}"), "./serve");
        }
    }

    pub fn declare_app(&self, name: &str, run: &str) {
        let spec = serde_json::json!({
            "source": {"repository": "/srv/git/app", "reference": "main"}, "build_env": {}, "run": run,
            "protocol": "Http", "env": {}, "routes": [{"host": format!("{name}.example"), "path": "/"}],
            "health": {"probe": "Tcp", "interval_ms": 250, "timeout_ms": 2000, "deadline_ms": 30000},
            "stop_grace_ms": 10000, "drain_ms": 30000,
        });
        self.accept_json(&serde_json::json!({"Apps": {"Set": {"name": name, "spec": spec}}}).to_string());
    }

    /// Checks that the pass after a change to one app reads no more rows in a site that is ten times as large.
    pub async fn assert_incremental<A: Applier>(applier: impl Fn(&Arc<Self>) -> A) {
        let mut rows = Vec::new();
        for size in [10, 100] {
            let node = SingleNode::newest();
            node.declare_apps(size);
            let mut applier = applier(&node);
            node.run_once(&mut applier).await.expect("a pass");
            node.declare_app("app-0", "./changed");
            node.take_rows_read();
            node.run_once(&mut applier).await.expect("a pass");
            rows.push(node.take_rows_read());
        }
        assert!(
            rows[0] > 0 && rows[1] <= rows[0],
            "rows read with 10 and 100 apps: {rows:?}"
        );
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the clock that stamps the next proposals.
    pub fn set_now(&self, now: Millis) {
        self.state().now = now.0;
    }

    /// Lets the next proposal end with `error`: `Unknown` after it was applied, all else before.
    pub fn fail_next(&self, error: ProposeError) {
        self.state().failures.push(error);
    }

    /// Lets every barrier but a local one end with `error`, until `None`.
    pub fn fail_barriers(&self, error: Option<ReadError>) {
        self.state().unreadable = error;
    }

    /// The context for a server or loop, with this node behind every handle.
    pub fn context(self: &Arc<Self>) -> NodeContext {
        NodeContext {
            proposer: self.clone(),
            reader: self.clone(),
            cluster: self.clone(),
            tasks: Tasks::new(std::time::Instant::now),
            secrets: None,
        }
    }

    /// Applies an entry that carries no command, as a change of the membership does.
    pub fn apply_blank(&self) {
        let mut state = self.state();
        state.applied += 1;
        state.waiting.drain(..).for_each(Waker::wake);
    }

    /// Applies a command that has to be accepted.
    #[track_caller]
    pub fn accept(&self, command: Command) {
        let outcome = self.run(Proposal::new(Actor::new("test"), command));
        assert!(matches!(outcome, Ok(Outcome::Accepted { .. })), "{outcome:?}");
    }

    /// The same for a command in the JSON of the log.
    #[track_caller]
    pub fn accept_json(&self, command: &str) {
        self.accept(serde_json::from_str(command).expect("a command"));
    }

    fn run(&self, proposal: Proposal) -> Result<Outcome, ProposeError> {
        let mut state = self.state();
        let failure = (!state.failures.is_empty()).then(|| state.failures.remove(0));
        if let Some(failure) = &failure
            && !matches!(failure, ProposeError::Unknown(_))
        {
            return Err(failure.clone());
        }
        state.ids += 1;
        let counter = state.ids.to_be_bytes();
        let mut random = [0; 10];
        random[2..].copy_from_slice(&counter);
        let fresh = uuid::Builder::from_unix_timestamp_millis(state.now, &random).into_uuid();
        let envelope = Envelope {
            command_id: proposal.command_id.unwrap_or(CommandId(fresh)),
            actor: proposal.actor,
            proposed_at: Millis(state.now),
            command: proposal.command,
        };
        let command_id = envelope.command_id;
        let bytes = codec::encode(&envelope).len();
        if bytes > ENVELOPE_BYTES_MAX {
            let max = ENVELOPE_BYTES_MAX;
            return Err(ProposeError::TooLarge { bytes, max });
        }
        let revision = Revision(state.applied + 1);
        let store = CountingView(&state.store, &state.rows_read);
        let mut txn = Txn::new(&store);
        let outcome = apply_envelope(&mut txn, revision, envelope)
            .map_err(|fault| ProposeError::Rejected(fault.to_string()))?;
        let changes = txn.into_changes();
        state.store.write(changes);
        state.applied = revision.0;
        state.waiting.drain(..).for_each(Waker::wake);
        match failure {
            Some(_) => Err(ProposeError::Unknown(command_id)),
            None => Ok(outcome),
        }
    }
}

impl Proposer for SingleNode {
    fn propose(&self, proposal: Proposal, _deadline_ms: u64) -> BoxFuture<'_, Result<Outcome, ProposeError>> {
        Box::pin(async move { self.run(proposal) })
    }

    fn now(&self) -> Millis {
        Millis(self.state().now)
    }
}

impl Reader for SingleNode {
    fn barrier(&self, freshness: Freshness) -> BoxFuture<'_, Result<Stamp, ReadError>> {
        let stamp = self.stamp();
        let unreadable = self.state().unreadable.clone();
        Box::pin(async move {
            match (freshness, unreadable) {
                (Freshness::Local, _) => Ok(stamp),
                // This error arises only after the state was read.
                (_, Some(ReadError::StateUnconfirmed { .. })) => Ok(stamp),
                (_, Some(error)) => Err(error),
                (Freshness::AtLeast(wanted), None) if wanted > stamp.applied => Err(ReadError::NotApplied {
                    wanted,
                    applied: stamp.applied,
                }),
                _ => Ok(stamp),
            }
        })
    }

    fn with_view(&self, read: &mut dyn FnMut(&dyn View) -> Result<(), Fault>) {
        let state = self.state();
        if let Err(fault) = read(&CountingView(&state.store, &state.rows_read)) {
            panic!("the node stops: {fault}");
        }
    }

    fn confirm_state(&self, _seen: Revision) -> BoxFuture<'_, Result<(), ReadError>> {
        let unreadable = self.state().unreadable.clone();
        Box::pin(async { unreadable.map_or(Ok(()), Err) })
    }

    fn stamp(&self) -> Stamp {
        let applied = Revision(self.state().applied);
        Stamp { applied, age_ms: 0 }
    }

    fn past(&self, at: Revision) -> BoxFuture<'_, Result<Arc<dyn Past>, PastError>> {
        let state = self.state();
        let past = past(&state.store, at, Revision(state.applied));
        drop(state);
        Box::pin(async move { past })
    }

    fn changed(&self, after: Revision) -> BoxFuture<'_, Revision> {
        Box::pin(std::future::poll_fn(move |task| {
            let mut state = self.state();
            if state.applied > after.0 {
                return Poll::Ready(Revision(state.applied));
            }
            state.waiting.push(task.waker().clone());
            Poll::Pending
        }))
    }
}

/// The state as of `at`, folded from what `view` has: the [`Reader::past`] of readers in tests.
///
/// # Panics
/// Where `view` is broken.
pub fn past(view: &dyn View, at: Revision, head: Revision) -> Result<Arc<dyn Past>, PastError> {
    history::check(view, at, head).expect("the store is sound")?;
    let past = history::in_memory(view, at).expect("the store is sound");
    Ok(Arc::new(Folded(past)))
}

struct Folded(MemoryStore);

impl Past for Folded {
    fn with_view(&self, read: &mut dyn FnMut(&dyn View) -> Result<(), Fault>) {
        if let Err(fault) = read(&self.0) {
            panic!("the node stops: {fault}");
        }
    }
}

impl Cluster for SingleNode {
    fn status(&self) -> ClusterStatus {
        let state = self.state();
        let applied = Revision(state.applied);
        let log_time = system::clock(&state.store).map_or(Millis(0), |clock| clock.now);
        ClusterStatus {
            cluster_id: uuid::Uuid::nil(),
            node: NodeId(1),
            role: state.role.unwrap_or(Role::Leader),
            leader: state.unreadable.is_none().then_some(NodeId(1)),
            term: 1,
            last_log: applied,
            committed: applied,
            applied,
            snapshot: Revision(0),
            first_log: Revision(1),
            log_time,
            members: vec![Member {
                id: NodeId(1),
                peer_address: "127.0.0.1:7401".to_owned(),
                http_url: "http://127.0.0.1:7400".to_owned(),
                voter: true,
                matched: Some(applied),
                last_contact_ms: Some(0),
                disk: None,
                feature_level_max: Some(system::FEATURE_LEVEL_MAX),
            }],
            healthy: state.unreadable.is_none(),
            observers: Vec::new(),
            under_way: None,
            agreed: Revision(0),
            oldest: Revision(0),
            journal_bytes: None,
            alarms: Vec::new(),
            notes: Vec::new(),
            feature_level: system::gate(&state.store).map_or(1, |gate| gate.feature_level),
            feature_level_max: system::FEATURE_LEVEL_MAX,
        }
    }

    fn metrics(&self) -> Vec<Metric> {
        let applied = Reading::Gauge(self.state().applied);
        vec![Metric::new(
            "onward_applied_revision",
            "The last entry that was applied.",
            applied,
        )]
    }

    /// As the leader of a cluster of one would answer. A node that is added never starts.
    fn change(&self, change: Change, _deadline_ms: u64) -> BoxFuture<'_, Result<Changed, ChangeError>> {
        let me = NodeId(1);
        Box::pin(std::future::ready(match change {
            Change::Add {
                replaces: Some(id), ..
            }
            | Change::Remove { id }
            | Change::Transfer { to: Some(id) }
                if id != me =>
            {
                let members = vec![me];
                Err(ChangeRefusal::NotMember { id, members }.into())
            }
            Change::Add { .. } => Ok(Changed::Admitted {
                id: NodeId(2),
                through: "127.0.0.1:7401".to_owned(),
                cluster_name: "test".to_owned(),
            }),
            Change::Remove { id } => Err(ChangeRefusal::LastVoter { id }.into()),
            Change::Transfer { to: Some(id) } => Ok(Changed::Leads { id }),
            Change::Transfer { to: None } => Err(ChangeRefusal::NoTransferTarget { id: me }.into()),
        }))
    }
}

/// A backup in memory, in pieces of a few bytes.
struct Pieces(std::vec::IntoIter<u8>);

impl BackupPieces for Pieces {
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Vec<u8>, crate::CallError>>> {
        let piece: Vec<u8> = self.0.by_ref().take(100).collect();
        Box::pin(std::future::ready((!piece.is_empty()).then_some(Ok(piece))))
    }
}

impl Backups for SingleNode {
    fn take(&self, freshness: Freshness, _patience_ms: u64) -> BoxFuture<'_, Result<Backup, BackupError>> {
        Box::pin(async move {
            let stamp = self.barrier(freshness).await?;
            if freshness == Freshness::Linearizable {
                self.confirm_state(stamp.applied).await?;
            }
            Ok(self.backup())
        })
    }
}

impl SingleNode {
    fn backup(&self) -> Backup {
        let state = self.state();
        let header = backup::Header {
            cluster_id: uuid::Uuid::from_u128(1),
            cluster_name: "single".to_owned(),
            node: 1,
            release: env!("CARGO_PKG_VERSION").to_owned(),
            revision: state.applied,
            term: 1,
            feature_level: 1,
            log_time_ms: state.now,
            taken_at_ms: state.now,
            journal_floor: 0,
            node_max: 1,
            sealed_ca: None,
        };
        let mut bytes = Vec::new();
        let mut writer = backup::Writer::new(&header, &mut bytes);
        for (key, value) in state.store.rows() {
            writer.row(key, value, &mut bytes);
        }
        writer.end(&mut bytes);
        Backup {
            header,
            pieces: Box::new(Pieces(bytes.into_iter())),
        }
    }
}

/// A cluster of one member.
pub struct Alone;

impl Members for Alone {
    fn connect<'a>(&'a self, node: NodeId, _: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move { Err(io::Error::other(format!("there is no node {node}"))) })
    }

    fn serve(&self, _: &str, _: Serve) {}
}
