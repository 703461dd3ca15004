//! Node pools in manifests.

use crate::convert::{Convert, ConvertFrom};
use crate::kinds::{Kind, TooMuch};
use crate::server::access;
use crate::wire::Invalid;
use crate::wire::pools::Spec;
use onward_statemachine::deployments::pools;
use onward_statemachine::{Command, Fault, Revision, View};

impl Kind for Spec {
    type Desired = pools::Spec;
    const OF: access::Kind = access::Kind::Cluster;

    fn access_key(&self) -> Result<(access::Kind, Vec<u8>), Invalid> {
        Ok((Self::OF, Vec::new()))
    }
    fn name(&self) -> Result<String, Invalid> {
        Ok(self.name.clone())
    }
    fn wanted(self) -> Result<Self::Desired, Invalid> {
        Ok(self.convert())
    }
    fn present(wanted: &Self::Desired, view: &dyn View) -> Result<Option<(Self, Revision)>, Fault> {
        Ok(pools::get(view, &wanted.name)?.map(|pool| (pool.spec.convert(), pool.modified)))
    }
    fn shown(wanted: &Self::Desired, _present: Option<&Self>) -> Self {
        wanted.clone().convert()
    }
    fn commands(changes: Vec<(Self::Desired, Revision)>) -> Vec<Command> {
        let set = |(spec, modified)| pools::Command::Set {
            spec: Box::new(spec),
            expect: Some(modified),
        };
        changes.into_iter().map(set).map(Command::Pools).collect()
    }
    fn all(view: &dyn View, _prefix: &[u8]) -> Result<Result<Vec<Self>, TooMuch>, Fault> {
        Ok(Ok(pools::list(view)?
            .into_iter()
            .map(|pool| pool.spec.convert())
            .collect()))
    }
}

/// The effects of a declaration that its difference does not show.
pub(crate) fn warnings(view: &dyn View, command: &Command) -> Result<Vec<String>, Fault> {
    let Command::Pools(pools::Command::Set { spec, .. }) = command else {
        return Ok(Vec::new());
    };
    let pools::Spec {
        name, provider, max, ..
    } = &**spec;
    let before = pools::get(view, name)?;
    let mut warnings = Vec::new();
    if provider != "ec2" && before.as_ref().is_none_or(|pool| pool.spec.provider != *provider) {
        warnings.push(format!(
            "node pool `{name}` requires the hook `pools/{provider}` on every server, because only the provider `ec2` is built in"
        ));
    }
    if let Some(before) = &before {
        warnings.extend(Spec::convert_from((**spec).clone()).price_reminder(&before.spec.clone().convert()));
    }
    if let Some(size) = before.map(|pool| pool.size).filter(|size| size > max) {
        warnings.push(format!(
            "node pool `{name}` shrinks from {size} to {max}, so machines will be drained and terminated"
        ));
    }
    Ok(warnings)
}
