//! Completes the names that people type, who rarely write the trailing dot.

use domain::base::iana::Rtype;

/// Whether a name has no trailing dot, but ends with its zone and so is fully qualified. `lab` in the zone `lab` is a host.
pub fn ends_with_zone(name: &str, zone: &str) -> bool {
    let dotted = format!(".{name}").to_ascii_lowercase();
    name.contains('.') && !name.ends_with('.') && dotted.ends_with(&format!(".{zone}").to_ascii_lowercase())
}

/// Whether the data of this record type ends with a domain name.
pub fn has_target(kind: u16) -> bool {
    matches!(
        Rtype::from_int(kind),
        Rtype::NS | Rtype::CNAME | Rtype::DNAME | Rtype::PTR | Rtype::MX | Rtype::SRV
    )
}

/// The fully qualified form of a name in a zone, in lower case and with the trailing dot.
pub fn qualified_name(name: &str, zone: &str) -> String {
    let zone = zone.trim_end_matches('.');
    let qualified = if name == "@" {
        format!("{zone}.")
    } else if name.ends_with('.') {
        name.to_owned()
    } else if ends_with_zone(name, zone) || zone.is_empty() {
        format!("{name}.")
    } else {
        format!("{name}.{zone}.")
    };
    qualified.to_ascii_lowercase()
}

/// A target such as `shop.cdn.example`: it has dots but no trailing one, so it could be inside or outside the zone. It is inside
/// only if the zone has records at [`in_zone`](Self::in_zone).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct AmbiguousTarget {
    /// The target as typed, in lower case.
    pub typed: String,
    /// The fully qualified name that it would have inside the zone.
    pub in_zone: String,
}

impl AmbiguousTarget {
    /// The target of a record of the type `kind`, such as `MX`, if it is ambiguous.
    pub fn of(kind: &str, data: &str, zone: &str) -> Option<Self> {
        if !has_target(kind.parse::<Rtype>().ok()?.to_int()) {
            return None;
        }
        let typed = data.split_whitespace().next_back()?.to_ascii_lowercase();
        let (_, top_level) = typed.rsplit_once('.')?;
        let in_zone = qualified_name(&typed, zone);
        let is_ambiguous = top_level.starts_with(|letter: char| letter.is_ascii_alphabetic())
            && in_zone != format!("{typed}.");
        is_ambiguous.then_some(AmbiguousTarget { typed, in_zone })
    }

    /// Marks the target in `data` as outside the zone, and returns a note for the user.
    pub fn qualify(&self, data: &mut String) -> String {
        *data = format!("{}.", data.trim_end());
        let AmbiguousTarget { typed, in_zone } = self;
        format!(
            "`{typed}` is treated as a fully qualified name because `{in_zone}` does not exist in the zone"
        )
    }
}
