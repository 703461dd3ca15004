//! How the code of an app comes to it, and the apps that its declaration makes besides: environments and previews.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::container::refuse;
use super::{
    Backup, Env, ISOLATION_FEATURE_LEVEL, Name, ProcessName, Refusal, Route, Source, Spec,
    enforces_isolation, query,
};
use crate::core::{Fault, Millis, View, check_label};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What stands for the branch in the host of previews.
pub const BRANCH: &str = "{branch}";
const ENVIRONMENTS_MAX: usize = 16;
const PREVIEWS_MAX: u32 = 100;
/// The most that a branch adds to a name.
const SLUG_BYTES_MAX: usize = 40;

/// A change of it needs no deploy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    pub push: Push,
    /// By name; each is the app `APP-NAME`.
    pub environments: BTreeMap<String, Environment>,
    pub previews: Option<Previews>,
    /// Of an environment or a preview. No declaration has it.
    pub parent: Option<Parent>,
}

/// What a push to the app's repository does.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Push {
    /// Whether each new commit of its ref is deployed; see [`Spec::follows`].
    pub deploy: Option<bool>,
    /// The shortest time between two looks at a repository elsewhere, in s; 0 where hooks alone count.
    pub poll_s: Option<u32>,
    /// The kind of server that is told the state of commits.
    pub report: Option<Forge>,
    /// Whether a push to the cluster is refused where its deploy fails.
    pub refuse_failed: bool,
}

/// A kind of git server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Forge {
    Github,
    /// Forgejo, too.
    Gitea,
    Gitlab,
}

/// How an environment differs from its app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Environment {
    pub reference: Option<String>,
    /// Beside the plain variables of the app, whose secrets it does not get.
    pub env: Env,
    /// Sorted, without duplicates.
    pub routes: Vec<Route>,
    pub replicas: Option<u32>,
    /// In the place of [`Push::deploy`].
    pub deploy: Option<bool>,
    /// Added to the app's plain build variables. Stored by [`Spec`].
    #[serde(skip)]
    pub build_env: Env,
    /// Replica counts of workers. Stored by [`Spec`].
    #[serde(skip)]
    pub processes: BTreeMap<ProcessName, u32>,
    /// The jobs that run; `None` for all. Stored by [`Spec`].
    #[serde(skip)]
    pub jobs: Option<BTreeSet<String>>,
}

/// An app for each branch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Previews {
    /// With [`BRANCH`] in it.
    pub host: Option<String>,
    /// A name, or a prefix and `*`.
    pub branches: String,
    /// Whether only branches with an open pull request get one.
    pub pull_requests: bool,
    pub limit: u32,
    /// How long one lasts after the last push to its branch, in s; 0 for ever.
    pub expire_s: u32,
    /// As [`Environment::env`].
    pub env: Env,
    /// As [`Environment::build_env`]. Stored by [`Spec`].
    #[serde(skip)]
    pub build_env: Env,
    /// Whether previews get the app's plain variables, release command and workers; see [`Spec::isolates_previews`]. Stored by
    /// [`Spec`].
    #[serde(skip)]
    pub inherit: Option<bool>,
}

impl Default for Previews {
    fn default() -> Self {
        Previews {
            host: None,
            branches: "*".to_owned(),
            pull_requests: false,
            limit: 5,
            expire_s: 7 * 24 * 3600,
            env: Env::new(),
            build_env: Env::new(),
            inherit: None,
        }
    }
}

impl Previews {
    /// When the preview of a branch ends that was last pushed to at this time.
    pub fn end(&self, pushed: Millis) -> Option<Millis> {
        (self.expire_s > 0).then_some(Millis(pushed.0 + u64::from(self.expire_s) * 1000))
    }
}

/// The previews of an app that a push creates. There are none until the cluster can isolate them from production.
pub fn automatic_previews(view: &dyn View) -> Result<Option<Previews>, Fault> {
    let isolated = Previews {
        inherit: Some(false),
        ..Previews::default()
    };
    Ok(enforces_isolation(view)?.then_some(isolated))
}

/// Decides whether previews that specify nothing (`previews: {}`) inherit.
///
/// Isolated previews stay isolated: older clients drop `inherit` when they change any other field. Other previews are marked as
/// inheriting if they could be mistaken for those that a push enabled.
pub fn resolve_previews(view: &dyn View, app: &Name, spec: &mut Spec) -> Result<(), Fault> {
    if spec.delivery.previews != Some(Previews::default()) || !enforces_isolation(view)? {
        return Ok(());
    }
    let inherit = if query::get(view, app)?.is_some_and(|row| row.spec.isolates_previews(app)) {
        Some(false)
    } else {
        spec.isolates_previews(app).then_some(true)
    };
    spec.delivery.previews = Some(Previews {
        inherit,
        ..Previews::default()
    });
    Ok(())
}

/// The app whose declaration makes another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parent {
    pub app: Name,
    /// Of a preview.
    pub branch: Option<String>,
}

/// The name of an environment as an app.
pub fn environment_name(app: &Name, environment: &str) -> Name {
    Name(format!("{app}-{environment}"))
}

/// The name of a branch's preview as an app.
pub fn preview_name(app: &Name, branch: &str) -> Name {
    environment_name(app, &slug(app, branch))
}

/// A branch as part of a DNS label. Where that loses more than case and punctuation, it ends with a hash.
fn slug(app: &Name, branch: &str) -> String {
    let words = branch.split(|c: char| !c.is_ascii_alphanumeric());
    let slug = Vec::from_iter(words.filter(|word| !word.is_empty()))
        .join("-")
        .to_ascii_lowercase();
    let room = SLUG_BYTES_MAX.min(62_usize.saturating_sub(app.0.len()));
    if branch.is_ascii() && (1..=room).contains(&slug.len()) {
        return slug;
    }
    // FNV-1a.
    let hash = branch.bytes().fold(0x811c_9dc5_u32, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    });
    let kept = &slug[..slug.len().min(room.saturating_sub(7))];
    format!("{}-{:06x}", kept.trim_end_matches('-'), hash >> 8)
        .trim_start_matches('-')
        .to_owned()
}

impl Spec {
    /// Whether each new commit of its ref is deployed; by default where the cluster keeps the repository.
    pub fn follows(&self) -> bool {
        self.delivery
            .push
            .deploy
            .unwrap_or(self.source.pushed_to().is_some())
    }

    /// Whether a deploy first applies the `onward.yaml` of its source. By default, only a push does, and only with detection.
    pub fn applies_manifest(&self, app: &Name) -> bool {
        let is_pushed = self.source.pushed_to().as_ref() == Some(app);
        self.delivery.parent.is_none() && self.apply_manifest.unwrap_or(self.detect && is_pushed)
    }

    /// Whether such a deploy reads that file from another Git server.
    pub fn fetches_manifest(&self, app: &Name) -> bool {
        self.applies_manifest(app) && self.source.repository().is_some() && self.source.pushed_to().is_none()
    }

    /// Whether a push to its repository may concern it.
    pub fn watches(&self) -> bool {
        self.follows() || self.delivery.previews.is_some()
    }

    /// As [`Spec::secrets`], with those of its environments, previews and ingress rules.
    pub fn all_secrets(&self) -> impl Iterator<Item = (&str, &str)> {
        let Delivery {
            environments,
            previews,
            ..
        } = &*self.delivery;
        let others = environments
            .values()
            .flat_map(|it| [&it.env, &it.build_env])
            .chain(previews.iter().flat_map(|it| [&it.env, &it.build_env]));
        let others = others
            .flatten()
            .filter_map(|(variable, value)| Some((variable.as_str(), value.secret()?)));
        let passwords = self.password_secrets().map(|secret| ("basic_auth", secret));
        self.secrets().chain(others).chain(passwords)
    }

    /// Whether a branch is one that may have a preview: none of those that the app and its environments run.
    pub fn previews(&self, branch: &str) -> bool {
        let fits = |previews: &Previews| match previews.branches.strip_suffix('*') {
            Some(prefix) => branch.starts_with(prefix),
            None => branch == previews.branches,
        };
        let others = self
            .delivery
            .environments
            .values()
            .filter_map(|it| it.reference.as_deref());
        let mut running = others.chain([self.source.reference()]);
        self.delivery.previews.as_ref().is_some_and(fits)
            && !running.any(|it| {
                it.strip_prefix(crate::deployments::pushes::BRANCHES)
                    .unwrap_or(it)
                    == branch
            })
    }

    /// Whether the previews of `app` are isolated from production, once the cluster is at [`ISOLATION_FEATURE_LEVEL`].
    ///
    /// Before that level, a first push stored the default previews without a marker. Those count as isolated.
    pub fn isolates_previews(&self, app: &Name) -> bool {
        let Some(previews) = &self.delivery.previews else {
            return false;
        };
        match previews.inherit {
            Some(inherit) => !inherit,
            None => *previews == Previews::default() && self.source.pushed_to().as_ref() == Some(app),
        }
    }

    /// The declaration of an environment of `app`, at a feature level.
    pub fn environment(&self, app: &Name, environment: &Environment, level: u32) -> Spec {
        let mut spec = self.clone();
        if let Some(own) = &environment.reference {
            let (Source::Repository { reference, .. }
            | Source::Image { reference, .. }
            | Source::Archive { reference, .. }) = &mut spec.source;
            reference.clone_from(own);
        }
        spec.env.retain(|_, value| value.secret().is_none());
        spec.env.extend(environment.env.clone());
        if level >= ISOLATION_FEATURE_LEVEL {
            spec.build_env.retain(|_, value| value.secret().is_none());
        }
        spec.build_env.extend(environment.build_env.clone());
        spec.approved_hosts.clear();
        spec.routes.clone_from(&environment.routes);
        spec.route_options.retain(|route, _| {
            route.host.is_empty() || environment.routes.iter().any(|it| it.host == route.host)
        });
        spec.ingress = self.inherited_ingress(&environment.routes);
        spec.replicas = environment.replicas.unwrap_or(spec.replicas);
        spec.every_node &= environment.replicas.is_none();
        if let Some(replicas) = environment.replicas {
            // A fixed number of replicas ends autoscaling, but an environment of an app that sleeps may sleep too.
            let sleeping = spec.scale.filter(super::Scale::may_sleep);
            spec.scale = sleeping.map(|scale| super::Scale {
                max: replicas,
                ..scale
            });
        }
        for (name, &replicas) in &environment.processes {
            let worker = spec.workers.entry(name.clone()).or_default();
            worker.replicas = replicas;
            worker.every_node = false;
        }
        if let Some(jobs) = &environment.jobs {
            spec.jobs.retain(|name, _| jobs.contains(name));
        }
        spec.repository_manifest = None;
        spec.apply_manifest = None;
        spec.container.options.remove_uninherited();
        (spec.ports, spec.paused) = (BTreeMap::new(), false);
        *spec.delivery = Delivery {
            push: Push {
                deploy: environment.deploy.or(self.delivery.push.deploy),
                ..self.delivery.push.clone()
            },
            parent: Some(Parent {
                app: app.clone(),
                branch: None,
            }),
            ..Delivery::default()
        };
        spec
    }

    /// The declaration of the preview of a branch: an environment with one copy, and without jobs and backups.
    pub(super) fn preview(&self, app: &Name, branch: &str, level: u32) -> Option<Spec> {
        let previews = self.delivery.previews.as_ref()?;
        let route = |host: &String| Route {
            host: host.replace(BRANCH, &slug(app, branch)),
            path: "/".to_owned(),
        };
        let environment = Environment {
            reference: Some(branch.to_owned()),
            env: previews.env.clone(),
            routes: previews.host.iter().map(route).collect(),
            replicas: Some(1),
            deploy: Some(true),
            build_env: previews.build_env.clone(),
            ..Environment::default()
        };
        let mut spec = self.environment(app, &environment, level);
        if level >= ISOLATION_FEATURE_LEVEL && self.isolates_previews(app) {
            spec.env = environment.env;
            spec.build_env = environment.build_env;
            spec.container.options.remove_files();
            spec.uses = Some(BTreeSet::new());
            spec.workers.clear();
            spec.web_only = true;
        }
        spec.jobs.clear();
        spec.backup = Backup {
            scheduled: false,
            ..Backup::default()
        };
        spec.delivery.push.refuse_failed = false;
        spec.delivery.parent = Some(Parent {
            app: app.clone(),
            branch: Some(branch.to_owned()),
        });
        Some(spec)
    }
}

pub(super) fn check(spec: &Spec) -> Result<(), Refusal> {
    let Delivery {
        push,
        environments,
        previews,
        ..
    } = &*spec.delivery;
    let url = spec.source.repository();
    let deploys = |it: &Environment| it.deploy == Some(true);
    if url.is_none() && (*push != Push::default() || previews.is_some() || environments.values().any(deploys))
    {
        return refuse(
            "push, previews",
            "they take a repository as the source, and the app has an image or an archive",
        );
    }
    if push.report.is_some() && !url.is_some_and(|url| url.starts_with("https://")) {
        return refuse(
            "push.report",
            "it takes a repository over https, whose login is the token",
        );
    }
    if push.refuse_failed && spec.source.pushed_to().is_none() {
        return refuse(
            "push.refuse_failed",
            "only pushes to the cluster can be refused: take `onward:APP` as the repository",
        );
    }
    if environments.len() > ENVIRONMENTS_MAX {
        return refuse("environments", "an app has at most 16");
    }
    for (name, environment) in environments {
        check_label("name of an environment", name)?;
        if environment.processes.keys().any(ProcessName::is_web) {
            return refuse(
                &format!("environments.{name}.processes"),
                "set the number of `web` replicas with the environment's `replicas` field",
            );
        }
        if let Some(job) = environment
            .jobs
            .iter()
            .flatten()
            .find(|job| !spec.jobs.contains_key(*job))
        {
            let rule = format!("the app has no job `{}`", job.escape_debug());
            return refuse(&format!("environments.{name}.jobs"), &rule);
        }
    }
    match previews {
        Some(it) if it.host.as_ref().is_some_and(|host| !host.contains(BRANCH)) => refuse(
            "previews.host",
            "it has `{branch}` in it, as `{branch}.shop.example`",
        ),
        Some(it) if !(1..=PREVIEWS_MAX).contains(&it.limit) => refuse("previews.limit", "it takes 1 to 100"),
        Some(it)
            if it.branches.len() > 255
                || it
                    .branches
                    .strip_suffix('*')
                    .unwrap_or(&it.branches)
                    .contains('*') =>
        {
            refuse(
                "previews.branches",
                "it is the name of a branch, or the beginning of names and `*`",
            )
        }
        Some(it) if it.pull_requests && spec.source.pushed_to().is_some() => refuse(
            "previews.pull_requests",
            "a repository of the cluster has none: leave it out",
        ),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Content, EnvValue, Mount, ProcessName};
    use super::*;

    fn shop(previews: Previews) -> (Name, Spec) {
        let app = Name("shop".to_owned());
        let mut spec = Spec::of(Source::of_pushes(&app, "main"));
        let plain = |name: &str| (name.to_owned(), EnvValue::Plain("production".to_owned()));
        spec.env = [plain("DATABASE_URL")].into();
        spec.build_env = [
            plain("API_URL"),
            ("NPM_TOKEN".to_owned(), EnvValue::Secret("npm".to_owned())),
        ]
        .into();
        spec.before = Some("./migrate".to_owned());
        let settings = Mount {
            volume: None,
            content: Some(Content::Text("production".to_owned())),
            is_read_only: false,
        };
        spec.container
            .options
            .mounts
            .insert("local.py".to_owned(), settings);
        spec.delivery.previews = Some(previews);
        (app, spec)
    }

    fn preview_at(level: u32, previews: Previews) -> Spec {
        let (app, spec) = shop(previews);
        let mut preview = spec.preview(&app, "fix", level).expect("previews are on");
        preview.lineage.findings.procfile = ["web", "release", "mail"]
            .map(|name| (ProcessName(name.to_owned()), "true".to_owned()))
            .into();
        preview
    }

    #[test]
    fn previews_that_a_push_enabled_get_nothing_from_production() {
        // Without a marker, as earlier releases stored them, and with one.
        for inherit in [None, Some(false)] {
            let previews = Previews {
                inherit,
                ..Previews::default()
            };
            let preview = preview_at(ISOLATION_FEATURE_LEVEL, previews);
            assert!(preview.env.is_empty() && preview.build_env.is_empty());
            assert_eq!(preview.container.options.files().count(), 0);
            assert_eq!(preview.uses, Some(BTreeSet::new()));
            assert_eq!(preview.before(), None);
            assert_eq!(preview.release_command(), Some("./migrate"));
            assert_eq!(preview.process_names(), [ProcessName::default()]);
        }
        let earlier = preview_at(ISOLATION_FEATURE_LEVEL - 1, Previews::default());
        assert_eq!((earlier.env.len(), earlier.build_env.len()), (1, 2));
    }

    #[test]
    fn declared_previews_inherit_plain_variables_and_name_their_own_build_secrets() {
        let previews = Previews {
            build_env: [("OWN".to_owned(), EnvValue::Secret("preview".to_owned()))].into(),
            ..Previews::default()
        };
        assert!(
            shop(previews.clone())
                .1
                .all_secrets()
                .any(|(_, name)| name == "preview")
        );
        let preview = preview_at(ISOLATION_FEATURE_LEVEL, previews);
        assert!(preview.env.contains_key("DATABASE_URL"));
        assert_eq!(Vec::from_iter(preview.build_env.keys()), ["API_URL", "OWN"]);
        assert_eq!(preview.before(), Some("./migrate"));
        assert_eq!(preview.process_names().len(), 2);
    }

    #[test]
    fn every_branch_makes_a_name() {
        let name = |app: &str, branch: &str| preview_name(&Name(app.to_owned()), branch).0;
        assert_eq!(name("shop", "Feature/JIRA_12--x"), "shop-feature-jira-12-x");
        let long = "x".repeat(200);
        let odd = ["größe", "grüße", "修正", "___", &long, &long[1..]];
        for app in ["shop", &long[..55]] {
            let names = odd.map(|branch| name(app, branch));
            assert!(
                names.iter().all(|name| check_label("app", name).is_ok()),
                "{names:?}"
            );
            assert_eq!(
                std::collections::BTreeSet::from_iter(&names).len(),
                odd.len(),
                "{names:?}"
            );
        }
    }
}
