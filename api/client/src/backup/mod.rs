//! Reads and verifies backup files. The module `backup` of `onward-statemachine` specifies the format and writes it.

mod format;
mod read;
mod rows;

pub use format::{Header, MAGIC, Trailer, VERSION, files_folder};
pub use read::{Damage, Part, Reader, Summary};
pub use rows::{Contents, Row};
