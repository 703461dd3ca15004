//! Host names in place of serials.

use crate::server::access::Kind;
use crate::server::app::App;
use crate::server::problem::Problem;
use crate::server::request::Fresh;
use onward_access::AuthorizedView;
use onward_statemachine::journal::{self, Record};
use onward_statemachine::machines::registry::{self, Alias, Machine, Serial};
use onward_statemachine::{Event, Fault, Revision, View};

/// The machine with this serial or host name, if the caller may read it.
pub(super) fn find(view: &AuthorizedView<'_>, word: &str) -> Result<Option<Machine>, Fault> {
    let machine = registry::by_serial_or_name(view, &Serial::unpadded(word))?;
    Ok(machine.filter(|machine| view.may_read(Kind::Machine, machine.serial.0.as_bytes())))
}

/// The serial of the machine with this host name. Any other word is taken as a serial.
pub(super) async fn serial(app: &App, word: &str) -> Result<Serial, Problem> {
    let serial = Serial::unpadded(word);
    if app
        .dependencies
        .reader
        .read(|view| registry::by_serial(view, &serial))
        .is_some()
    {
        return Ok(serial);
    }
    // Names move between machines, so this replica must be up to date.
    let found = app.read(Fresh::default(), |view| find(view, word)).await?;
    Ok(found.value.map_or(serial, |machine| machine.serial))
}

/// These words, with each host name replaced by its machine's serial.
pub(super) async fn serials(app: &App, words: Vec<String>) -> Result<Vec<String>, Problem> {
    let resolved = app.read(Fresh::default(), |view| {
        let serial = |word: String| Ok(find(view, &word)?.map_or(word, |machine| machine.serial.0));
        words.into_iter().map(serial).collect()
    });
    Ok(resolved.await?.value)
}

/// The machine that last had this host name, if no machine has it now. Searches the newest `scan_max` revisions.
pub(crate) fn former_owner(view: &dyn View, word: &Serial, scan_max: usize) -> Result<Option<Serial>, Fault> {
    if registry::by_serial_or_name(view, word)?.is_some() {
        return Ok(None);
    }
    let name = word.folded();
    let owner = |record: &Record| {
        record.events.iter().find_map(|event| match event {
            Event::Registry(registry::Event::Aliased { serial, aliases })
                if aliases.get(&Alias::Name) == Some(&name) =>
            {
                Some(serial.clone())
            }
            _ => None,
        })
    };
    let page = journal::read_back(view, Revision(u64::MAX), Revision(0), 1, scan_max, |record| {
        owner(record).is_some()
    })?;
    Ok(page.records.first().and_then(|(_, record)| owner(record)))
}

/// A machine as messages name it: its serial in backticks, followed by its host name if it has one.
pub(crate) fn describe(view: &dyn View, serial: &Serial) -> Result<String, Fault> {
    Ok(match registry::host_name(view, serial)? {
        Some(name) if name != serial.folded() => format!("`{serial}` ({name})"),
        _ => format!("`{serial}`"),
    })
}
