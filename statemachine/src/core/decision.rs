//! The inputs and results of `decide`.

use super::{Actor, Fault, Millis, Revision};

/// The inputs of `decide` and `evolve` besides the state.
#[derive(Debug, Clone)]
pub struct Context {
    /// The revision being made.
    pub revision: Revision,
    /// Log time.
    pub now: Millis,
    pub actor: Actor,
}

/// The result of a `decide`: events, refusals and replies are those of the area.
pub type Decision<E, R, A = NoReply> = Result<Accepted<E, A>, Stop<R>>;

/// The reply of areas that tell the caller nothing but the revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoReply {}

/// The events and reply of an accepted command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Accepted<E, A = NoReply> {
    /// To evolve, in this order.
    pub events: Vec<E>,
    /// The reply to the caller, beyond the revision.
    pub reply: Option<A>,
}

impl<E, A> Accepted<E, A> {
    pub fn events(events: Vec<E>) -> Self {
        Accepted { events, reply: None }
    }

    pub fn event(event: E) -> Self {
        Accepted::events(vec![event])
    }

    /// The state already is as the command wants it.
    pub fn unchanged() -> Self {
        Accepted::events(Vec::new())
    }

    /// Wraps the events and the reply into the enums over all areas.
    pub(crate) fn map<F, B: From<A>>(self, wrap: impl FnMut(E) -> F) -> Accepted<F, B> {
        Accepted {
            events: self.events.into_iter().map(wrap).collect(),
            reply: self.reply.map(B::from),
        }
    }
}

/// How `decide` ends early.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stop<R> {
    /// The command is refused, on every node alike.
    Refuse(R),
    /// This node is broken.
    Fault(Fault),
}

impl<R> From<Fault> for Stop<R> {
    fn from(fault: Fault) -> Self {
        Stop::Fault(fault)
    }
}

impl<R> Stop<R> {
    /// The same stop, its refusal wrapped into the enum over all areas.
    pub(crate) fn map<S>(self, wrap: impl FnOnce(R) -> S) -> Stop<S> {
        match self {
            Stop::Refuse(refusal) => Stop::Refuse(wrap(refusal)),
            Stop::Fault(fault) => Stop::Fault(fault),
        }
    }
}
