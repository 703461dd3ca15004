//! Records as the text of a master file.

use super::forms;
use domain::base::ParsedName;
use domain::base::iana::Rtype;
use domain::base::rdata::ParseAnyRecordData;
use domain::base::zonefile_fmt::{DisplayKind, ZonefileFmt};
use domain::dep::octseq::Parser;
use domain::rdata::AllRecordData;
use onward_statemachine::dns::zones::{RrsetKey, Set};
use std::fmt::Write;
use std::str::FromStr;

/// The name of a type, as `A` or `TYPE1000`.
pub(crate) fn type_name(kind: u16) -> String {
    Rtype::from_int(kind).to_string()
}

/// The number of a type.
pub(crate) fn type_number(name: &str) -> Option<u16> {
    Rtype::from_str(name).ok().map(Rtype::to_int)
}

/// The data of a record as text.
pub(crate) fn data_text(kind: u16, data: &[u8]) -> String {
    if let Some(text) = forms::write(kind, data) {
        return text;
    }
    let mut parser = Parser::from_ref(data);
    let parsed: Result<AllRecordData<&[u8], ParsedName<&[u8]>>, _> =
        AllRecordData::parse_any_rdata(Rtype::from_int(kind), &mut parser);
    match parsed {
        Ok(parsed) if parser.remaining() == 0 => parsed.display_zonefile(DisplayKind::Simple).to_string(),
        _ => format!("\\# {} {}", data.len(), forms::hex(data)),
    }
}

/// Records as lines of a master file, with absolute names.
pub(crate) fn lines((name, kind): &RrsetKey, set: &Set, out: &mut String) {
    let name = name.to_string();
    let kind_name = type_name(*kind);
    for data in set.data.iter() {
        let dot = if name == "." { "" } else { "." };
        let _ = writeln!(
            out,
            "{name}{dot} {} IN {kind_name} {}",
            set.ttl,
            data_text(*kind, data)
        );
    }
}
