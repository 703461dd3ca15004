//! Apps in manifests.

use super::convert::preview_warning;
use super::ingress::opening_warning;
use crate::convert::{Convert, ConvertFrom};
use crate::kinds::{Kind, PAGE_ROWS, TooMuch};
use crate::server::access;
use crate::wire::Invalid;
use crate::wire::latest::apps::Spec;
use crate::wire::manifest::App;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::{addons, instances};
use onward_statemachine::{Command, Fault, Revision, View, system};

fn declared_app(name: Name, spec: apps::Spec) -> App {
    let mut spec = Spec::convert_from(spec);
    // `source` has the same information, and a user should not have to edit both.
    (spec.image, spec.archive) = (None, None);
    App { name: name.0, spec }
}

/// A published port that bypasses the sign-in rules of `spec`, and did not before.
pub(crate) fn new_bypass(stored: &apps::Spec, spec: &apps::Spec) -> Option<u16> {
    Spec::convert_from(spec.clone()).unconfirmed_bypass(&Spec::convert_from(stored.clone()), &[])
}

/// The warning for a command that makes an app public, or declares previews which inherit from production.
pub(crate) fn warning(view: &dyn View, command: &Command) -> Result<Option<String>, Fault> {
    match command {
        Command::Apps(apps::Command::Set { name, spec, .. }) => {
            let stored = apps::get(view, name)?.map(|row| row.spec);
            if spec.auth.is_empty() && stored.as_ref().is_some_and(|it| !it.auth.is_empty()) {
                return Ok(Some(format!(
                    "app `{name}` loses its sign-in rules, and becomes public"
                )));
            }
            if let Some(warning) = stored.as_ref().and_then(|it| opening_warning(name, it, spec)) {
                return Ok(Some(warning));
            }
            if let Some(port) = stored.and_then(|stored| new_bypass(&stored, spec)) {
                return Ok(Some(Spec::bypass_warning(&name.0, port)));
            }
            preview_warning(view, name, spec)
        }
        _ => Ok(None),
    }
}

impl Kind for App {
    type Desired = (Name, Box<apps::Spec>);
    const OF: access::Kind = access::Kind::App;

    fn name(&self) -> Result<String, Invalid> {
        Ok(self.name.clone())
    }
    fn wanted(self) -> Result<Self::Desired, Invalid> {
        Ok((Name(self.name), Box::new(self.spec.try_convert()?)))
    }
    fn stored((name, mut spec): Self::Desired, view: &dyn View) -> Result<Self::Desired, Fault> {
        apps::resolve_previews(view, &name, &mut spec)?;
        Ok((name, spec))
    }
    fn present((name, _): &Self::Desired, view: &dyn View) -> Result<Option<(Self, Revision)>, Fault> {
        Ok(apps::get(view, name)?.map(|row| (declared_app(name.clone(), row.spec), row.modified)))
    }
    fn shown((name, spec): &Self::Desired, _present: Option<&Self>) -> Self {
        declared_app(name.clone(), apps::Spec::clone(spec))
    }
    fn needs_deploy((name, spec): &Self::Desired, view: &dyn View) -> Result<bool, Fault> {
        let mut needs = instances::needs_deploy(view, name, spec)?;
        let level = system::gate(view)?.feature_level;
        for (environment, differences) in &spec.delivery.environments {
            needs |= instances::needs_deploy(
                view,
                &apps::environment_name(name, environment),
                &spec.environment(name, differences, level),
            )?;
        }
        Ok(needs)
    }
    fn commands(mut changes: Vec<(Self::Desired, Revision)>) -> Vec<Command> {
        changes.sort_by_key(|((_, spec), _)| !spec.is_group());
        let set = |((name, spec), modified)| {
            let expect = Some(modified);
            Command::Apps(apps::Command::Set { name, spec, expect })
        };
        changes.into_iter().map(set).collect()
    }
    fn all(view: &dyn View, _prefix: &[u8]) -> Result<Result<Vec<Self>, TooMuch>, Fault> {
        let (mut found, mut after) = (Vec::new(), None);
        loop {
            let listing = apps::list(view, after.as_ref(), PAGE_ROWS)?;
            // An app that is being deleted is not declared any more, and an environment is declared by its parent.
            let apps = listing
                .items
                .into_iter()
                .filter(|(_, app)| !app.deleting && app.spec.delivery.parent.is_none());
            for (name, app) in apps {
                // An add-on creates its service app.
                if addons::served_by(view, &name)?.is_none() {
                    found.push(declared_app(name, app.spec));
                }
            }
            after = listing.next;
            if after.is_none() {
                return Ok(Ok(found));
            }
        }
    }
}
