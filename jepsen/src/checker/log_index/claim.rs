//! Claims: the answers that clients report having received.

use crate::history::TimeNs;
use serde_json::Value;
use uuid::Uuid;

/// The claim of one call.
#[derive(Debug, Clone, PartialEq)]
pub struct Claim {
    /// Which call it is, by [`crate::history::Call::id`].
    pub call: u64,
    pub invoked_ns: TimeNs,
    pub completed_ns: TimeNs,
    pub said: Statement,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Statement {
    /// This command was done.
    Wrote {
        command: Uuid,
        /// The revision that it made.
        revision: u64,
        /// Events that it must have caused, in order, among others maybe: each with at least these members, as
        /// `{"area": "kv", "event": "put", "key": "a", "value": "1"}`. With none, it may have changed nothing.
        events: Vec<Value>,
        /// The request and its answer, where a naive model can predict the answer.
        answer: Option<Demand>,
    },
    /// This was read.
    Read {
        /// The consistency level that was promised.
        level: Level,
        /// The revision of the state that it saw.
        revision: u64,
        /// The queries, each with its answer: the body of the response; null where nothing was found.
        answers: Vec<(Query, Value)>,
    },
    /// This command may have been done, may be yet, or never.
    Unknown { command: Uuid },
    /// This command was not done, and never will be.
    Failed { command: Uuid },
}

/// How fresh a read was to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    /// It sees all that was acknowledged before it began.
    Linearizable,
    /// It sees this revision.
    AtLeast(u64),
    /// It sees some state of the past.
    Local,
}

/// A write whose answer depends on what was there.
#[derive(Debug, Clone, PartialEq)]
pub enum Demand {
    /// `POST /v1/kv/txn`: the body, and the body of the answer.
    KvTxn(Value, Value),
    /// `DELETE /v1/kv/{key}` or `?prefix=`: the named keys, and how many were deleted.
    KvDelete(Keys, u64),
    /// `POST /v1/objects/transactions`: the body, and the tid that was answered.
    ObjectsCommit(Value, String),
    /// `POST /v1/machines/{serial}/state`: the machine, and the state that it is to be taken to.
    MachineState(String, String),
}

/// Keys that a deletion names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Keys {
    One(String),
    /// All keys with this prefix.
    Prefix(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Query {
    /// `GET /v1/kv/{key}`: a pair.
    KvGet(String),
    /// `GET /v1/kv?prefix=`: all pairs, all pages together.
    KvList(String),
    /// `GET /v1/services/{service}/instances/{instance}`.
    Instance(String, String),
    /// `GET /v1/services/{service}/instances`: all of them.
    Instances(String),
    /// `GET /v1/machines/{serial}`.
    Machine(String),
    /// `GET /v1/machines`: all of them.
    Machines,
    /// `GET /v1/objects/{oid}`: the current serial and size are judged; the journal does not have the bytes.
    Object(String),
    /// `GET /v1/apps/{app}`.
    App(String),
}
