//! The types that programs were written against, under the paths `wire::apps` and `wire::machines`. Today's types are in
//! [`wire::latest`](crate::wire::latest).

pub mod apps;
pub mod machines;
pub(crate) mod uploads;
