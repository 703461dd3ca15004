//! Data: which machine has an app's data folder. An app that has data runs there and nowhere else; an app without data
//! runs anywhere.
//!
//! The node that finds data of an app in its folder reports it, under an id that lies beside the data: the machine may
//! join anew as another member, and still has them. The first to report has the app; others that find a folder of the
//! same app, such as an old one, are refused. While the node is out of contact the app waits for it, and the leader notes
//! since when. A user who has lost the machine gives its data up, and the app starts elsewhere without them.
//!
//! Rows outlive their app: the folder does, and an app that is declared again finds it.
//!
//! Backups of the data are among the files of the cluster. An app is held still while one is restored, on any node; a move is
//! a backup of the still app that is restored elsewhere.
//!
//! Owns the `app data` and `app backups` tables. Limits: [`PATH_BYTES_MAX`].

mod backups;
mod check;
mod command;
mod coverage;
mod event;
mod types;

pub use backups::{
    Backup, BackupCommand, BackupEvent, Backups, HOLDERS, Restoring, UPLOADED, all_backups, backups, holder,
};
pub(crate) use check::check;
pub use command::{Command, Refusal, decide};
pub use coverage::Coverage;
pub use event::Event;
pub(crate) use event::evolve;
pub(crate) use types::TABLES;
pub use types::*;
