//! The machinery of the server, which knows no area: how requests are read and answered, and metrics.

pub(crate) mod access;
pub(crate) mod alarm_access;
pub(crate) mod answer;
pub(crate) mod app;
pub(crate) mod app_metrics;
pub(crate) mod audit;
pub(crate) mod census;
mod compression;
pub(crate) mod cursor;
pub(crate) mod cut_off;
pub(crate) mod endpoints;
pub(crate) mod hosts;
mod lookup;
pub(crate) mod members;
pub(crate) mod metrics;
pub(crate) mod names;
pub(crate) mod params;
pub mod problem;
pub(crate) mod receiving;
pub(crate) mod recent_uploads;
pub(crate) mod redaction;
pub(crate) mod request;
pub(crate) mod routes;
pub(crate) mod sessions;
pub(crate) mod streams;
