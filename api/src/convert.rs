//! Conversions between wire types and the types of the state machine and the node.
//!
//! Both sides are defined in other crates, so the orphan rule forbids `From` and `TryFrom` here. These traits take their
//! place, and each area implements them for its own types.

use crate::wire::{Entry, Event, Invalid, Time};
use chrono::{DateTime, Utc};
use onward_statemachine::journal::Record;
use onward_statemachine::{Millis, Revision};
use serde_json::Value;

impl ConvertFrom<(Revision, Record)> for Entry {
    fn convert_from((revision, record): (Revision, Record)) -> Self {
        Entry {
            revision: revision.0,
            at: time(record.at),
            actor: record.actor.to_string(),
            command_id: record.command_id.0,
            events: record.events.into_iter().map(Event::convert_from).collect(),
        }
    }
}

/// The wire form of log time. Moments beyond what the calendar holds become the last one that it does.
pub(crate) fn time(at: Millis) -> Time {
    let ms = i64::try_from(at.0).unwrap_or(i64::MAX);
    Time(DateTime::from_timestamp_millis(ms).unwrap_or(DateTime::<Utc>::MAX_UTC))
}

/// The counterpart of `From`, for conversions between wire types and the types of the state machine.
pub trait ConvertFrom<T> {
    fn convert_from(value: T) -> Self;
}

/// The counterpart of `TryFrom`.
pub(crate) trait TryConvertFrom<T>: Sized {
    fn try_convert_from(value: T) -> Result<Self, Invalid>;
}

impl<T, U: ConvertFrom<T>> TryConvertFrom<T> for U {
    fn try_convert_from(value: T) -> Result<Self, Invalid> {
        Ok(U::convert_from(value))
    }
}

/// The counterpart of `Into` and `TryInto`.
pub(crate) trait Convert: Sized {
    fn convert<U: ConvertFrom<Self>>(self) -> U {
        U::convert_from(self)
    }

    fn try_convert<U: TryConvertFrom<Self>>(self) -> Result<U, Invalid> {
        U::try_convert_from(self)
    }
}

impl<T> Convert for T {}

pub(crate) fn shown<T: serde::Serialize>(value: &T) -> Value {
    serde_json::to_value(value).expect("wire types are maps with text keys")
}
