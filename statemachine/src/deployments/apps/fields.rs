//! What a change to each field of an app requires. A field states that once, in its declaration, and deploys, rollbacks and
//! running replicas all follow from it.

use super::{FormerHosts, Lineage, Mount, Process, Site, Spec};
use std::collections::BTreeMap;

/// What it takes for a changed field to reach the running app.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// Nothing: it applies to whichever release runs, and a rollback leaves it alone.
    Live,
    /// A new release of the same build.
    Release,
    /// A new build.
    Build,
}

/// A part of an app's configuration.
pub(super) trait Fields {
    /// Copies the fields that have this effect.
    fn copy(&mut self, effect: Effect, from: &Self);
}

/// Declares a struct in which each field is followed by its [`Effect`], or by `Nested` if its own fields state theirs.
macro_rules! fields {
    ($(#[$meta:meta])* pub struct $Name:ident {
        $($(#[$doc:meta])* pub $field:ident: $Type:ty => $effect:ident,)*
    }) => {
        $(#[$meta])*
        pub struct $Name {
            $($(#[$doc])* pub $field: $Type,)*
        }

        impl super::fields::Fields for $Name {
            fn copy(&mut self, effect: super::Effect, from: &Self) {
                $(fields!(@copy $effect, effect, self.$field, from.$field);)*
            }
        }
    };
    (@copy Nested, $wanted:ident, $to:expr, $from:expr) => {
        super::fields::Fields::copy(&mut $to, $wanted, &$from)
    };
    (@copy $effect:ident, $wanted:ident, $to:expr, $from:expr) => {
        if $wanted == super::Effect::$effect {
            $to.clone_from(&$from);
        }
    };
}
pub(super) use fields;

impl Fields for Option<Site> {
    fn copy(&mut self, effect: Effect, from: &Self) {
        match (self, from) {
            (Some(site), Some(from)) => site.copy(effect, from),
            (site, _) if effect == Effect::Build => site.clone_from(from),
            _ => {}
        }
    }
}

impl Spec {
    /// The spec of a release, with its live fields as they are declared now.
    pub fn as_declared(&self, declared: &Spec) -> Spec {
        let mut spec = self.clone();
        spec.copy(Effect::Live, declared);
        let unscaled = Process::default();
        for name in self.process_names().into_iter().filter(|name| !name.is_web()) {
            let of_procfile = self.lineage.findings.procfile.get(&name).map(|_| &unscaled);
            if let Some(now) = declared.workers.get(&name).or(of_procfile) {
                spec.workers.entry(name).or_default().copy(Effect::Live, now);
            }
        }
        spec
    }

    /// The path of each writable volume, by its name.
    pub fn writable_volumes(&self) -> BTreeMap<String, String> {
        let mounts = self
            .container
            .options
            .mounts
            .iter()
            .filter(|(_, it)| it.is_writable());
        let mut all = self.container.volumes.clone();
        all.extend(mounts.filter_map(|(path, it)| Some((it.volume.clone()?, path.clone()))));
        all
    }

    /// Adds the volumes that were declared after this release, because its files may have moved into them.
    pub fn with_later_volumes(mut self, declared: &Spec, is_used: impl Fn(&str) -> bool) -> Spec {
        let present = self.writable_volumes();
        let may_be_contained = self.is_contained() || (self.detect && self.lineage.detection.is_none());
        for (name, path) in declared.writable_volumes() {
            let options = &self.container.options;
            let is_taken = present.iter().any(|(other, at)| *other == name || *at == path)
                || options.mounts.contains_key(&path)
                || options.tmpfs.contains_key(&path);
            if is_taken
                || self.site.is_some()
                || (path.starts_with('/') && !may_be_contained)
                || !is_used(&name)
            {
                continue;
            }
            if declared.container.volumes.contains_key(&name) {
                self.container.volumes.insert(name, path);
            } else {
                let mount = Mount {
                    volume: Some(name),
                    content: None,
                    is_read_only: false,
                };
                self.container.options.mounts.insert(path, mount);
            }
        }
        self
    }

    /// The declaration that would create this release, with the live fields of `declared`.
    pub(crate) fn to_declaration(&self, declared: &Spec, former: &FormerHosts) -> Spec {
        let mut spec = self.as_declared(declared).without_detection();
        let procfile = &self.lineage.findings.procfile;
        spec.workers.retain(|name, worker| {
            !procfile.contains_key(name)
                || *worker != Process::default()
                || declared.workers.contains_key(name)
        });
        spec.lineage = Lineage::default();
        let redirected = declared.routes.iter().filter(|route| declared.redirects(route));
        spec.routes = Vec::from_iter(std::collections::BTreeSet::from_iter(
            spec.routes.iter().chain(redirected).cloned(),
        ));
        spec.restore_access(declared, former);
        spec
    }

    /// Whether a release differs from a declaration in nothing that takes a deploy.
    pub fn runs_as(&self, declared: &Spec) -> bool {
        let plain = |mut spec: Spec| {
            let says_nothing = |name: &_, worker: &Process| {
                self.lineage.findings.procfile.contains_key(name) && *worker == Process::default()
            };
            spec.workers
                .retain(|name, worker| !says_nothing(name, worker) && !self.is_orphan(name, worker));
            spec.lineage = Lineage::default();
            spec
        };
        plain(self.as_declared(declared).without_detection()) == plain(declared.clone())
    }

    /// Whether a release was built as a declaration says.
    pub fn is_built_as(&self, declared: &Spec) -> bool {
        let released = self.clone().without_detection();
        let mut rebuilt = released.clone();
        rebuilt.copy(Effect::Build, declared);
        rebuilt == released
    }
}
