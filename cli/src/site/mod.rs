//! The site as a whole: how it is, and its settings.

pub(crate) mod settings;
pub(crate) mod status;
mod values;
