//! Decides which of a tree's languages runs the app, and merges their plans.

use crate::plan::Plan;
use crate::source::{Source, file_name, regex};
use crate::{
    DetectError, Detected, Language, Site, Tree, dockerfile, examples, generators, go, heroku, node, php,
    python, ruby, rust, storage, unused,
};

type Detector = fn(&Source<'_>) -> Result<Option<Plan>, DetectError>;

/// Each language with the programs that identify it in a Procfile. If nothing else decides, the first one runs the
/// app; Node.js is last because it often only builds assets.
const DETECTORS: [(Language, Detector, &[&str]); 6] = [
    (Language::Ruby, ruby::detect, ruby::PROGRAMS),
    (Language::Php, php::detect, php::PROGRAMS),
    (Language::Python, python::detect, python::PROGRAMS),
    (Language::Go, go::detect, &["go"]),
    (Language::Rust, rust::detect, &["cargo"]),
    (Language::Node, node::detect, node::PROGRAMS),
];

/// Client libraries by the add-on that they suggest.
const ADDONS: [(&str, &str); 4] = [
    (
        "postgres",
        "psycopg psycopg2 psycopg2-binary psycopg-binary asyncpg pg8000 pg pg-promise postgres tokio-postgres \
         github.com/lib/pq github.com/jackc/pgx gorm.io/driver/postgres ext-pgsql ext-pdo_pgsql",
    ),
    (
        "mariadb",
        "mysqlclient pymysql mysql-connector-python aiomysql mariadb mysql mysql2 trilogy mysql_async \
         github.com/go-sql-driver/mysql gorm.io/driver/mysql ext-mysqli ext-pdo_mysql",
    ),
    (
        "redis",
        "redis valkey rq django-redis django-rq ioredis bull bullmq sidekiq resque github.com/redis/go-redis \
         github.com/go-redis/redis github.com/gomodule/redigo predis/predis ext-redis",
    ),
    (
        "mongodb",
        "pymongo motor mongoengine flask-pymongo mongodb mongoose mongo mongoid go.mongodb.org/mongo-driver \
         mongodb/mongodb ext-mongodb",
    ),
];

/// Detects how to build and run a tree.
pub fn detect(tree: &dyn Tree) -> Result<Detected, DetectError> {
    detect_in(&Source::new(tree))
}

/// As [`detect`], for an app that declares what it runs. Its documentation and the members of its workspace are not built.
pub fn detect_dependencies(tree: &dyn Tree) -> Result<Detected, DetectError> {
    let mut source = Source::new(tree);
    source.has_command = true;
    detect_in(&source)
}

fn detect_in(source: &Source<'_>) -> Result<Detected, DetectError> {
    let mut detected = Detected {
        has_dockerfile: source.exists("Dockerfile"),
        has_procfile: source.procfile.is_some(),
        dockerfile_command: dockerfile::command(source),
        notes: unused::deployment_files(source),
        ..Detected::default()
    };
    let is_plain_site =
        !detected.has_procfile && source.exists("index.html") && !node::has_build_script(source);
    let procfile = source.procfile.as_deref().unwrap_or_default();
    let web = procfile
        .lines()
        .find(|line| line.starts_with("web:"))
        .unwrap_or(procfile);

    let mut plans = Vec::new();
    for (language, detector, programs) in DETECTORS {
        match detector(source) {
            Ok(Some(mut plan)) => {
                plan.programs
                    .extend(programs.iter().map(|program| (*program).to_owned()));
                plans.push(plan);
            }
            Ok(None) => {}
            Err(error) => {
                // An invalid file must not stop an app that runs without it.
                let is_unused = detected.has_procfile && !mentions(procfile, programs);
                if !(detected.has_dockerfile || is_plain_site || is_unused) {
                    return Err(error);
                }
                detected
                    .notes
                    .push(format!("Skipped {language}, because {error}."));
            }
        }
    }

    if is_plain_site && !plans.iter().any(|plan| plan.is_server) {
        if plans.iter().any(|plan| plan.run.is_some()) {
            detected.notes.push(
                "The repository has index.html, so all of its files are published as a static site. To run a \
                 server instead, add a Procfile."
                    .to_owned(),
            );
        }
        detected.site = Some(Site {
            directory: ".".to_owned(),
            spa: false,
        });
        unused::note_build_files(source, &mut detected);
        return Ok(detected);
    }

    if !source.has_command
        && plans.iter().all(|plan| plan.run.is_none() && plan.site.is_none())
        && let Some(plans) = generators::detect(source)?
    {
        detected.site = plans.first().and_then(|plan| plan.site.clone());
        merge(plans, &mut detected);
        return Ok(detected);
    }

    if !source.has_command && plans.iter().all(|plan| plan.run.is_none() && plan.site.is_none()) {
        for plan in &mut plans {
            let command = dockerfile::portable_command(source, &plan.programs);
            plan.run = command.map(|it| format!("exec {it}")).or(plan.fallback.take());
        }
    }

    let named_in_procfile = plans.iter().position(|plan| mentions(web, &plan.programs));
    let main = named_in_procfile
        .or_else(|| plans.iter().position(|plan| plan.is_server))
        .or_else(|| plans.iter().position(|plan| plan.site.is_some()))
        .or_else(|| plans.iter().rposition(|plan| plan.run.is_some()));
    if let Some(main) = main {
        plans[..=main].rotate_right(1);
    }
    if !detected.has_procfile
        && let Some(first) = plans.first()
    {
        detected.run = first.run.clone();
        detected.site = first.site.clone();
    }
    if detected.site.is_none()
        && let Some(first) = plans.first()
    {
        let migrates = regex(r"(?m)^release:|migrat|upgrade").is_match(procfile);
        detected.migrate = first.migrate.clone().filter(|_| !migrates);
        detected.data_directories = storage::directories(source);
        if plans.iter().all(|plan| plan.build.is_none()) {
            detected.front_end = node::front_end(source);
        }
        detected.examples = examples::of_settings(source);
        if first.requirement.language == Language::Php && php::has_installer(source) {
            detected.installed_files = storage::installed_files(source, &detected.examples);
        }
        detected.hosts_variable.clone_from(&first.hosts_variable);
    }
    if detected.site.is_some() {
        plans.truncate(1);
    } else if named_in_procfile.is_some() || detected.run.is_some() {
        // Go and Rust beside another language are usually tools, and compiling them is expensive.
        let others = plans.split_off(1).into_iter();
        plans.extend(others.filter(|plan| {
            !matches!(plan.requirement.language, Language::Go | Language::Rust)
                || mentions(procfile, &plan.programs)
        }));
    }
    merge(plans, &mut detected);
    unused::note_build_files(source, &mut detected);
    heroku::apply(source, &mut detected);
    Ok(detected)
}

/// Whether a command line names one of the programs, with or without a directory.
pub(crate) fn mentions<T: AsRef<str>>(commands: &str, programs: &[T]) -> bool {
    let mut words = commands.split(|c: char| c.is_whitespace() || ";&|()'\":".contains(c));
    words.any(|word| programs.iter().any(|program| program.as_ref() == file_name(word)))
}

fn merge(plans: Vec<Plan>, detected: &mut Detected) {
    detected.framework = plans.first().and_then(|plan| plan.framework).map(str::to_owned);
    for (addon, libraries) in ADDONS {
        let is_used = |library| plans.iter().any(|plan| plan.depends_on(library));
        if libraries.split_whitespace().any(is_used) {
            detected.addons.push(addon.to_owned());
        }
    }
    let mut builds = Vec::new();
    for plan in plans {
        // Assets come first, because other builds collect or embed them.
        let position = if plan.requirement.language == Language::Node {
            0
        } else {
            builds.len()
        };
        if let Some(build) = plan.build {
            builds.insert(position, build);
        }
        if plan.needs_runtime {
            detected.languages.push(plan.requirement);
        }
        detected.installs.extend(plan.installs);
        detected.path.extend(plan.path.into_iter().map(str::to_owned));
        detected.notes.extend(plan.notes);
        for (from, to) in [
            (plan.build_env, &mut detected.build_env),
            (plan.env, &mut detected.env),
        ] {
            for (name, value) in from {
                to.entry(name.to_owned()).or_insert_with(|| value.to_owned());
            }
        }
    }
    // Not `&&`, which would disable `set -e` inside the subshells.
    detected.build = match builds.len() {
        0 | 1 => builds.pop(),
        _ => Some(format!("set -e; ({})", builds.join("); ("))),
    };
}
