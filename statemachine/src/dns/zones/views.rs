//! The names under which the records of a view are stored: those of `example.org` for the view `inside` are the zone
//! `example.org.inside._view`. So views are imported, changed, exported and granted as other zones are.

use super::Name;

const TOP: &[u8] = b"_view";

impl Name {
    /// The name under which a view has this one; `None` where that is too long.
    #[must_use]
    pub fn in_view(&self, view: &str) -> Option<Name> {
        Name::from_labels([view.as_bytes(), TOP])?.join(self)
    }

    /// The view that stores something under this name, and the name that its clients ask for.
    pub fn out_of_view(&self) -> Option<(&str, Name)> {
        let mut labels = self.labels();
        labels.next().filter(|top| *top == TOP)?;
        let view = std::str::from_utf8(labels.next()?).ok()?;
        Some((view, self.inside(&self.up_to(2))?))
    }
}
