//! The settings of the site in manifests.

use super::values::{flatten, parsed, sections, stored};
use crate::kinds::{Kind, TooMuch};
use crate::server::access;
use crate::wire::Invalid;
use crate::wire::settings::Spec;
use onward_statemachine::settings::{self, Changes, Values};
use onward_statemachine::{Command, Fault, Revision, View};

impl Kind for Spec {
    /// The values, and the changes that lead to them: a caller needs permissions for those alone.
    type Desired = (Values, Changes);
    const OF: access::Kind = access::Kind::Settings;

    fn name(&self) -> Result<String, Invalid> {
        Ok(String::new())
    }
    fn wanted(self) -> Result<Self::Desired, Invalid> {
        let values = flatten(self.0)?
            .into_iter()
            .filter_map(|(name, value)| Some((name, stored(&value)?)));
        Ok((values.collect(), Changes::new()))
    }
    fn stored((values, _): Self::Desired, view: &dyn View) -> Result<Self::Desired, Fault> {
        let changes = settings::site(view)?.changes_to(&values);
        Ok((values, changes))
    }
    fn present(_wanted: &Self::Desired, view: &dyn View) -> Result<Option<(Self, Revision)>, Fault> {
        let site = settings::site(view)?;
        Ok(Some((Spec(sections(parsed(&site.values))), site.modified)))
    }
    fn shown((values, _): &Self::Desired, _present: Option<&Self>) -> Self {
        Spec(sections(parsed(values)))
    }
    fn commands(changes: Vec<(Self::Desired, Revision)>) -> Vec<Command> {
        let change = |((_, changes), modified)| {
            Command::Settings(settings::Command::Change {
                changes,
                expect: Some(modified),
            })
        };
        changes.into_iter().map(change).collect()
    }
    fn all(view: &dyn View, _prefix: &[u8]) -> Result<Result<Vec<Self>, TooMuch>, Fault> {
        let values = settings::site(view)?.values;
        Ok(Ok(Vec::from_iter(
            (!values.is_empty()).then(|| Spec(sections(parsed(&values)))),
        )))
    }
}
