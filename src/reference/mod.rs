//! Tests that generate the alarm, CLI and settings pages in `docs/reference`. The pages that need a running server are
//! generated in `tests/manual`.

mod alarms;
mod cli;
mod page;
mod settings;
