//! Selects the `auth` rules that apply to a request.

use crate::paths::{binding, canonical, covers};
use onward_statemachine::deployments::apps::{Auth, AuthMode, Route};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Rule {
    route: Route,
    /// The path in the form of [`canonical`].
    canonical: String,
    pub(super) mode: AuthMode,
}

/// The rules of one app, the narrowest first.
#[derive(Debug)]
pub(crate) struct Rules(Vec<(Rule, BTreeSet<String>)>);

impl Rules {
    pub(crate) fn new(rules: BTreeMap<Route, Auth>) -> Self {
        let mut rules = Vec::from_iter(rules.into_iter().map(|(route, Auth { mode, allow })| {
            let canonical = canonical(&route.path).unwrap_or_default();
            (
                Rule {
                    route,
                    canonical,
                    mode,
                },
                allow,
            )
        }));
        rules.sort_by_key(|(rule, _)| std::cmp::Reverse((rule.route.path.len(), rule.route.host.len())));
        Rules(rules)
    }

    /// The mode and the `allow` list of each [`binding`] rule; `None` if the path is not acceptable.
    pub(super) fn find(&self, host: &str, path: &str) -> Option<Vec<(AuthMode, &BTreeSet<String>)>> {
        let canonical = canonical(path)?;
        let for_host = || {
            self.0
                .iter()
                .filter(|(rule, _)| rule.route.host.is_empty() || rule.route.host == host)
        };
        let numbered = for_host()
            .enumerate()
            .map(|(index, (rule, own))| ((index, rule, own), &*rule.route.path, &*rule.canonical));
        let found = binding(numbered, path, &canonical)
            .into_iter()
            .map(|(index, rule, own)| {
                let wider = for_host()
                    .skip(index)
                    .filter(|(wider, _)| covers(&wider.route.path, &rule.route.path));
                let mut lists = wider.map(|(_, allow)| allow);
                (rule.mode, lists.find(|allow| !allow.is_empty()).unwrap_or(own))
            });
        Some(found.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use AuthMode::{Hard, Off, Soft};

    fn rules() -> Rules {
        let rule = |host: &str, path: &str, mode, allow: &[&str]| {
            let route = Route {
                host: host.to_owned(),
                path: path.to_owned(),
            };
            let allow = allow.iter().map(|it| (*it).to_owned()).collect();
            (route, Auth { mode, allow })
        };
        Rules::new(BTreeMap::from([
            rule("", "/", Soft, &["group:staff"]),
            rule("", "/admin", Hard, &[]),
            rule("", "/admin/health", Off, &[]),
            rule("", "/grades.html", Hard, &[]),
            rule("intranet", "/", Hard, &["group:ops"]),
        ]))
    }

    #[test]
    fn no_spelling_of_a_protected_path_is_open() {
        let rules = rules();
        let is_protected = |path| {
            rules
                .find("h", path)
                .map(|found| found.iter().any(|(mode, _)| *mode == Hard))
        };
        for path in [
            "/",
            "/administration",
            "/admin/health",
            "/admin/health/Deep%20check",
        ] {
            assert_eq!(is_protected(path), Some(false), "{path}");
        }
        for path in [
            "/admin",
            "/admin/",
            "//admin",
            "/Admin",
            "/%61dmin",
            "/%2561dmin",
            "/admin;x/y",
            "/;x/admin",
            "/\\admin",
            "/admin%2fx",
            "/admin%3f",
            "/admin/HEALTH",
            "/%61dmin/health",
            "/admin/health;/x",
            "/admin/healthy",
            "/admin.html",
            "/grades",
            "/grades/",
        ] {
            assert_eq!(is_protected(path), Some(true), "{path}");
        }
        for path in [
            "/x/../admin",
            "/admin/health/%2e%2E/x",
            "/admin/health/..;/x",
            "/admin/health/..%5cx",
            "/./admin",
        ] {
            assert_eq!(is_protected(path), None, "{path}");
        }
    }

    #[test]
    fn a_rule_without_a_list_has_the_next_wider_one() {
        let rules = rules();
        for (host, path, mode, group) in [
            ("h", "/admin", Hard, "group:staff"),
            ("intranet", "/x", Hard, "group:ops"),
            ("intranet", "/admin", Hard, "group:ops"),
        ] {
            let allow = BTreeSet::from([group.to_owned()]);
            assert_eq!(rules.find(host, path), Some(vec![(mode, &allow)]), "{host}{path}");
        }
    }
}
