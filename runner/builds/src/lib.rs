//! Builds the source of an app.
