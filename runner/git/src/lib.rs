//! Fetches the source of an app from a git repository.
