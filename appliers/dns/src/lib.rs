//! Keeps zones current: [`Maintenance`] renews signatures and rolls keys over, [`SecondaryZones`] transfers zones from their
//! primaries, and [`Notifier`] tells secondaries of changes.

mod catalogs;
mod maintenance;
mod notify;
mod secondary;

pub use catalogs::Catalogs;
pub use maintenance::Maintenance;
pub use notify::Notifier;
pub use secondary::SecondaryZones;
