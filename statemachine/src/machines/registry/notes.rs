//! Notes: free text that people keep about a machine. Nothing is computed from them, and no selector reads them.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::types::*;
use crate::core::{Fault, NameError, Table, View, check_length};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The longest title of a note, in bytes.
pub const NOTE_TITLE_BYTES_MAX: usize = 128;
/// The most that all notes of a machine have together, in bytes, with their titles.
pub const NOTES_BYTES_MAX: usize = 4096;

/// Texts by their titles. No text is empty; texts may contain line breaks.
pub type Notes = BTreeMap<String, String>;

/// The declaration of a machine, with its notes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpecWithNotes {
    pub spec: Spec,
    /// All its notes.
    pub notes: Notes,
}

pub(super) const NOTES: Table<String, Notes> = Table::new(keys::MACHINE_NOTES, "machine_notes");

/// The notes of a machine; none where there is no such machine.
pub fn notes(view: &dyn View, serial: &Serial) -> Result<Notes, Fault> {
    Ok(NOTES.get(view, &serial.0)?.unwrap_or_default())
}

/// Whether a machine can have these notes.
///
/// # Errors
/// Names what is too long, empty, or holds characters that no text has.
pub fn check_notes(notes: &Notes) -> Result<(), NameError> {
    let mut length = 0;
    for (title, text) in notes {
        check_length("title of a note", title, NOTE_TITLE_BYTES_MAX)?;
        check_length(&format!("note `{title}`"), text, NOTES_BYTES_MAX)?;
        let control = |c: char| c.is_control() && c != '\n' && c != '\t';
        if title.contains(char::is_control) || text.contains(control) {
            return Err(NameError::Characters {
                field: "note".to_owned(),
                value: format!("{title}: {text}"),
                rule: "no control characters but line ends and tabs in the text".to_owned(),
            });
        }
        length += title.len() + text.len();
    }
    if length > NOTES_BYTES_MAX {
        return Err(NameError::Length {
            field: "text of all notes".to_owned(),
            length,
            max: NOTES_BYTES_MAX,
        });
    }
    Ok(())
}
