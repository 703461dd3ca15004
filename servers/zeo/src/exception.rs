//! Errors as a client raises them: the name of a Python class, and its arguments (`ZEO.asyncio.marshal`).

use crate::bytes::{oid, tid};
use onward_node::FilesError;
use onward_statemachine::objects::{Conflict, Failure, Oid, Refusal};
use onward_zodb::Value;

/// An exception for the client that asked.
#[derive(Debug, Clone, PartialEq)]
pub struct PythonException {
    class: &'static str,
    made_of: Value,
    /// Whether to close the connection: programs retry a transaction after losing their server, and after no other
    /// error.
    pub is_lost: bool,
}

fn text(text: impl Into<String>) -> Value {
    Value::Text(text.into())
}

impl PythonException {
    fn with(class: &'static str, words: impl Into<String>) -> Self {
        PythonException {
            class,
            made_of: Value::Tuple(vec![text(words)]),
            is_lost: false,
        }
    }

    /// The transaction was given up while this node was out of contact.
    pub fn lost() -> Self {
        let words = "the transaction was aborted because this server lost contact with the cluster";
        PythonException {
            is_lost: true,
            ..PythonException::transaction_error(words)
        }
    }

    pub fn value_error(words: impl Into<String>) -> Self {
        PythonException::with("builtins.ValueError", words)
    }

    pub fn storage_error(words: impl Into<String>) -> Self {
        PythonException::with("ZODB.POSException.StorageError", words)
    }

    /// The transaction is not the one that is under way.
    pub fn transaction_error(words: impl Into<String>) -> Self {
        PythonException::with("ZODB.POSException.StorageTransactionError", words)
    }

    pub fn key_error(words: impl Into<String>) -> Self {
        PythonException::with("builtins.KeyError", words)
    }

    pub fn read_only() -> Self {
        PythonException {
            class: "ZODB.POSException.ReadOnlyError",
            made_of: Value::Tuple(Vec::new()),
            is_lost: false,
        }
    }

    pub fn no_object(missing: Oid) -> Self {
        PythonException {
            class: "ZODB.POSException.POSKeyError",
            made_of: Value::Tuple(vec![oid(missing)]),
            is_lost: false,
        }
    }

    fn conflict(class: &'static str, words: &str, conflict: &Conflict) -> Self {
        let serials = Value::Tuple(vec![tid(conflict.actual), tid(conflict.expected)]);
        let fields = [
            ("message", text(words)),
            ("oid", oid(conflict.oid)),
            ("serials", serials),
            ("class_name", Value::None),
        ];
        PythonException {
            class,
            made_of: Value::Dict(fields.map(|(name, value)| (text(name), value)).into()),
            is_lost: false,
        }
    }

    /// The exception as the value of a reply.
    pub fn into_value(self) -> Value {
        Value::Tuple(vec![text(self.class), self.made_of])
    }
}

impl From<FilesError> for PythonException {
    fn from(error: FilesError) -> Self {
        PythonException::storage_error(error.to_string())
    }
}

impl From<&Failure> for PythonException {
    fn from(failure: &Failure) -> Self {
        match failure {
            Failure::Missing { oid } => PythonException::no_object(*oid),
            Failure::Deleted(conflict) => PythonException::conflict(
                "ZODB.POSException.ConflictError",
                "database conflict error",
                conflict,
            ),
            Failure::Read(conflict) => PythonException::conflict(
                "ZODB.POSException.ReadConflictError",
                "database read conflict error",
                conflict,
            ),
            Failure::NotUndoable { .. } => {
                PythonException::with("ZODB.POSException.UndoError", failure.to_string())
            }
            Failure::ChangedSince(oids) => {
                let error = |changed: &Oid| {
                    let why = text("Some data were modified by a later transaction");
                    Value::Tuple(vec![oid(*changed), why])
                };
                let errors = Value::List(oids.iter().map(error).collect());
                PythonException {
                    class: "ZODB.POSException.MultipleUndoErrors",
                    made_of: Value::Dict(vec![(text("_errs"), errors)]),
                    is_lost: false,
                }
            }
        }
    }
}

impl From<&Refusal> for PythonException {
    fn from(refusal: &Refusal) -> Self {
        match refusal {
            Refusal::Failed(failure) => failure.into(),
            Refusal::NotPending { .. } => PythonException::lost(),
            Refusal::NotReady { .. } | Refusal::Voted => {
                PythonException::transaction_error(refusal.to_string())
            }
            _ => PythonException::storage_error(refusal.to_string()),
        }
    }
}
