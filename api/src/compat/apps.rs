//! Converts the app declarations of the first release.

use crate::convert::{Convert, TryConvertFrom};
use crate::wire::Invalid;
use crate::wire::apps::Set;
use crate::wire::latest::apps::Set as FullSet;
use onward_statemachine::deployments::apps;

impl TryConvertFrom<Set> for apps::Command {
    fn try_convert_from(set: Set) -> Result<Self, Invalid> {
        FullSet {
            name: set.name,
            spec: set.spec.into(),
            expect_revision: set.expect_revision,
        }
        .try_convert()
    }
}
