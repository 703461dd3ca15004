//! Translates the calls of each workload into claims for the log-index checker.
//!
//! Every write is checked against the journals, whichever the workload. Its expected effects, and the answers to reads,
//! are known only for workloads that record them in the form of the checker's models.

use crate::checker::log_index::{Claim, Demand, Level, Query, Statement};
use crate::final_state::Entry;
use crate::history::{Call, Outcome};
use crate::workload::Workload;
use serde_json::{Value, json};

/// The claim of a call of this workload; `None` for a read without a revision.
pub fn of(workload: &dyn Workload, call: &Call) -> Option<Claim> {
    let (f, asked, complete) = (call.invoke.f.as_str(), &call.invoke.value, call.complete.as_ref());
    let result = complete.map_or(&Value::Null, |complete| &complete.value);
    let said = match (call.invoke.command, call.outcome(), call.revision()) {
        // A command that the log refused took place as a refusal, and must not have changed anything.
        (Some(command), Outcome::Ok, _) if workload.expects_refusal(f) => Statement::Failed { command },
        (Some(command), Outcome::Ok, Some(revision)) => {
            let Effect { events, answer } = workload.effect(f, asked, result).unwrap_or_default();
            Statement::Wrote {
                command,
                revision,
                events,
                answer,
            }
        }
        // A success without a revision says no more than an unknown outcome.
        (Some(command), Outcome::Ok | Outcome::Info, _) => Statement::Unknown { command },
        (Some(command), Outcome::Fail, _) => Statement::Failed { command },
        (None, Outcome::Ok, Some(revision)) => Statement::Read {
            level: level(f, asked),
            revision,
            answers: workload.readings(f, asked, result).unwrap_or_default(),
        },
        (None, ..) => return None,
    };
    Some(Claim {
        call: call.id,
        invoked_ns: call.invoke.time_ns,
        completed_ns: complete.map_or(u64::MAX, |complete| complete.time_ns),
        said,
    })
}

/// Gives each acknowledged write the command ID that the journal has at its revision, because the server chooses the IDs
/// of etcd requests. The write's effect and its order are still checked.
pub fn adopt_command_ids(claims: &mut [Claim], journal: &[Entry]) {
    for claim in claims {
        if let Statement::Wrote {
            command, revision, ..
        } = &mut claim.said
            && let Ok(place) = journal.binary_search_by_key(&*revision, |entry| entry.revision)
        {
            *command = journal[place].command_id;
        }
    }
}

/// The consistency level of a read.
fn level(f: &str, asked: &Value) -> Level {
    match (f, asked["at_least"].as_u64()) {
        (_, Some(revision)) => Level::AtLeast(revision),
        ("read" | "get" | "list" | "backup", None) => Level::Linearizable,
        _ => Level::Local,
    }
}

/// What an acknowledged write must have done.
#[derive(Debug, Default)]
pub struct Effect {
    /// Parts of the events that the journal must have for it.
    pub events: Vec<Value>,
    /// The command whose answer the checker's model has to confirm.
    pub answer: Option<Demand>,
}

impl Effect {
    /// One event with these fields.
    pub fn event(event: Value) -> Self {
        Effect {
            events: vec![event],
            answer: None,
        }
    }

    /// A put of a pair.
    pub fn put(key: &str, value: &Value) -> Self {
        Effect::event(json!({"area": "kv", "event": "put", "key": key, "value": value.to_string()}))
    }

    /// An answer that the model has to confirm.
    pub fn answer(demand: Demand) -> Self {
        Effect {
            events: Vec::new(),
            answer: Some(demand),
        }
    }
}

/// The queries of a read, each with its result.
pub type Readings = Vec<(Query, Value)>;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Complete, Invoke};
    use uuid::Uuid;

    fn call(f: &str, asked: Value, outcome: Outcome, answer: Value, writes: bool) -> Call {
        Call {
            id: 4,
            invoke: Invoke {
                time_ns: 1,
                process: 0,
                node: 1,
                f: f.to_owned(),
                value: asked,
                command: writes.then_some(Uuid::nil()),
            },
            complete: Some(Complete {
                time_ns: 2,
                process: 0,
                outcome,
                value: answer,
                revision: (outcome == Outcome::Ok).then_some(9),
                error: None,
            }),
        }
    }

    fn said(workload: &str, call: &Call) -> Option<Statement> {
        let workload = crate::workload::named(workload, std::path::Path::new("")).expect("a workload");
        of(&*workload, call).map(|claim| claim.said)
    }

    #[test]
    fn writes_claim_what_they_did_and_reads_what_they_saw() {
        let key = json!({"key": "register/1", "put": 5});
        let write = call("write", key.clone(), Outcome::Ok, Value::Null, true);
        let wrote = Statement::Wrote {
            command: Uuid::nil(),
            revision: 9,
            events: vec![json!({"area": "kv", "event": "put", "key": "register/1", "value": "5"})],
            answer: None,
        };
        assert_eq!(said("register", &write), Some(wrote));
        for (outcome, expected) in [
            (Outcome::Info, Statement::Unknown { command: Uuid::nil() }),
            (Outcome::Fail, Statement::Failed { command: Uuid::nil() }),
        ] {
            let call = call("write", key.clone(), outcome, Value::Null, true);
            assert_eq!(said("register", &call), Some(expected));
        }
        let seen = json!({"value": 5, "modified": 9});
        let read = call("read", json!({"key": "register/1"}), Outcome::Ok, seen, false);
        let saw = Statement::Read {
            level: Level::Linearizable,
            revision: 9,
            answers: vec![(
                Query::KvGet("register/1".to_owned()),
                json!({"value": "5", "modified": 9}),
            )],
        };
        assert_eq!(said("register", &read), Some(saw));
        let lost = call("read", json!({}), Outcome::Info, Value::Null, false);
        assert_eq!(said("register", &lost), None);
    }

    #[test]
    fn reads_promise_what_they_are_called() {
        for (f, asked, expected) in [
            ("read", json!({}), Level::Linearizable),
            ("read-local", json!({}), Level::Local),
            ("read-at-least", json!({"at_least": 7}), Level::AtLeast(7)),
        ] {
            assert_eq!(level(f, &asked), expected);
        }
    }
}
