//! The apps of the site. Each has its data in another way.

use onward_statemachine::deployments::addons::{self, Id};
use onward_statemachine::deployments::apps::{
    Backup, EnvValue, Lifecycle, Name, Previews, Protocol, Restart, Service, Source, Spec,
};
use onward_statemachine::deployments::jobs::{Job, QueueOptions};
use onward_statemachine::{Fault, View};

pub const BRANCH: &str = "next";
/// The team that owns [`Workload::Notes`] and [`Workload::Shop`] if the plan creates it, and the names that it claims.
pub const TEAM: &str = "lab";
/// The services of [`Workload::Blog`].
pub const SERVICES: [&str; 3] = ["db", "web", COMPLETING];
/// The service that exits with status 0 once it has started.
const COMPLETING: &str = "setup";
const BROKEN: &str = "BROKEN";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Workload {
    /// Plain files, replicas and jobs.
    Wiki,
    /// The preview of the wiki.
    Preview,
    /// A single instance, whose backups are dumps.
    Notes,
    /// A Compose group.
    Blog,
    /// No files, but a managed PostgreSQL server.
    Shop,
}

impl Workload {
    pub const ALL: [Workload; 5] = [
        Workload::Wiki,
        Workload::Preview,
        Workload::Notes,
        Workload::Blog,
        Workload::Shop,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Workload::Wiki => "wiki",
            Workload::Preview => "wiki-next",
            Workload::Notes => "notes",
            Workload::Blog => "blog",
            Workload::Shop => "shop",
        }
    }

    pub fn app(self) -> Name {
        Name(self.name().to_owned())
    }

    /// The app that owns its data.
    pub fn owner(self, view: &dyn View) -> Result<Option<Name>, Fault> {
        if self != Workload::Shop {
            return Ok(Some(self.app()));
        }
        Ok(addons::get(view, &database())?
            .and_then(|addon| addon.service)
            .map(|service| service.app))
    }

    /// The first declaration of each of its apps. That of a preview follows from its parent's.
    pub fn declarations(self) -> Vec<(Name, Spec)> {
        let source = Source::Repository {
            url: "https://git.example/app".to_owned(),
            reference: "main".to_owned(),
        };
        let plain = Spec {
            run: "./serve".to_owned(),
            ..Spec::of(source.clone())
        };
        let spec = match self {
            Workload::Preview => return Vec::new(),
            Workload::Wiki => {
                let job = |selector: Option<&str>| Job {
                    schedule: None,
                    timezone: None,
                    run: "./job".to_owned(),
                    timeout_s: None,
                    queue: QueueOptions {
                        selector: selector.map(str::to_owned),
                        ..QueueOptions::default()
                    },
                };
                let jobs = [
                    ("import".to_owned(), job(None)),
                    ("report".to_owned(), job(Some("role=batch"))),
                ];
                let mut spec = Spec {
                    jobs: jobs.into(),
                    ..plain
                };
                spec.delivery.previews = Some(Previews::default());
                spec
            }
            Workload::Notes => Spec {
                single: Some(true),
                backup: Backup {
                    run: Some("./dump".to_owned()),
                    restore: Some("./load".to_owned()),
                    ..Backup::default()
                },
                ..plain
            },
            Workload::Blog => Spec {
                services: SERVICES.map(str::to_owned).into(),
                ..Spec::of(source)
            },
            Workload::Shop => Spec {
                needs: ["postgres".to_owned()].into(),
                ..plain
            },
        };
        let services = spec
            .services
            .iter()
            .map(|name| (Name(format!("{}-{name}", self.name())), service(self.app(), name)));
        Vec::from_iter([(self.app(), spec.clone())].into_iter().chain(services))
    }
}

fn service(group: Name, name: &str) -> Spec {
    let service = Service {
        group,
        name: name.to_owned(),
        aliases: [].into(),
        depends_on: SERVICES
            .iter()
            .take_while(|it| **it != name)
            .map(|it| (*it).to_owned())
            .collect(),
        is_one_off: false,
        lifecycle: Lifecycle {
            restart: (name == COMPLETING).then_some(Restart::OnFailure),
            ..Lifecycle::default()
        },
    };
    Spec {
        service: Some(Box::new(service)),
        single: Some(true),
        protocol: Protocol::Tcp,
        ..Spec::of(Source::of_image("example/service:1"))
    }
}

pub fn database() -> Id {
    Id {
        app: Workload::Shop.app(),
        kind: "postgres".to_owned(),
    }
}

pub fn is_stateful(app: &Name) -> bool {
    app.0 != Workload::Shop.name()
}

/// Whether the replicas of a release exit when they start.
pub fn is_broken(spec: &Spec) -> bool {
    spec.env.contains_key(BROKEN)
}

pub fn set_broken(spec: &mut Spec, is_broken: bool) {
    spec.env.remove(BROKEN);
    spec.env
        .extend(is_broken.then(|| (BROKEN.to_owned(), EnvValue::Plain("yes".to_owned()))));
}
