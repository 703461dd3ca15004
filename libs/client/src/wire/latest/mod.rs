//! Today's declarations of apps and machines. They gain fields; those of [`super::apps`] and [`super::machines`] never do.

pub mod apps;
pub mod machines;
