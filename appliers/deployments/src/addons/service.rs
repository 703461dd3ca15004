//! The names and the declaration of an add-on's service app.

use super::hook::has_data;
use onward_statemachine::deployments::addons::{Id, Options, Service};
use onward_statemachine::deployments::apps::{
    Backup, EnvValue, Instruction, Name, Process, ProcessName, Protocol, Source, Spec,
};
use onward_statemachine::files::Digest;
use std::collections::BTreeSet;
use uuid::Uuid;

/// MariaDB's user names and PostgreSQL's identifiers allow more, but MySQL's user names do not.
const DATABASE_BYTES_MAX: usize = 32;
const SUFFIX_DIGITS: usize = 8;
/// Includes initializing the data directory, or recovering from a crash.
const START_DEADLINE_MS: u64 = 300_000;
/// A server also unpacks a physical backup before it listens.
const RESTORE_DEADLINE_MS: u64 = 3_600_000;
const DUMP: &str = r#"./hook dump >"$DATA_DIR/backup/dump""#;
/// Tells a hook that its dump is a backup, which may therefore be physical.
const AS_BACKUP: &str = "export ADDON_PURPOSE=backup; ";
pub(super) const VERSION: &str = "ADDON_VERSION";
const MEMORY: &str = "ADDON_MEMORY_MIB";
const ARCHIVE: &str = "ADDON_ARCHIVE";
/// It does nothing if the image has Patroni.
const ADD_PATRONI: &str = "./hook install-patroni";
const STOP_GRACE_MS: u64 = 60_000;

/// A hexadecimal string of at most 64 random digits.
pub(super) fn random_hex(digits: usize) -> String {
    let mut text = format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
    text.truncate(digits);
    text
}

pub(super) fn new_service(id: &Id, random: Uuid, server_secret: Option<String>) -> Service {
    let suffix = &random.simple().to_string()[..SUFFIX_DIGITS];
    let named = |stem: &str, bytes_max: usize| {
        let stem = &stem[..stem.len().min(bytes_max - suffix.len() - 1)];
        format!("{}-{suffix}", stem.trim_end_matches('-'))
    };
    // An identifier must not begin with a digit, and PostgreSQL reserves `pg_`.
    let app = &id.app.0;
    let is_reserved =
        app.starts_with(|first: char| first.is_ascii_digit()) || format!("{app}-").starts_with("pg-");
    let stem = if is_reserved {
        format!("app-{app}")
    } else {
        app.clone()
    };
    Service {
        app: Name(named(&format!("{app}-{}", id.kind), 63)),
        database: named(&stem, DATABASE_BYTES_MAX).replace('-', "_"),
        server_secret,
    }
}

/// Whether [`new_service`] can have generated the name of a database.
pub(super) fn is_database_name(name: &str) -> bool {
    name.rsplit_once('_').is_some_and(|(_, suffix)| {
        suffix.len() == SUFFIX_DIGITS && suffix.bytes().all(|digit| digit.is_ascii_hexdigit())
    })
}

/// The source whose archive contains the hook.
pub(super) fn source(hook: Digest) -> Source {
    Source::Archive {
        file: "addon-hook".to_owned(),
        reference: hook.to_string(),
    }
}

/// The source is a placeholder until the hook is stored.
pub(super) fn declaration(kind: &str, service: &Service, image: Option<String>) -> Spec {
    let mut spec = Spec::of(source(Digest([0; 32])));
    spec.protocol = Protocol::Tcp;
    spec.single = Some(true);
    spec.uses = Some(BTreeSet::new());
    if image.is_some() {
        spec.container.base_image = image;
        spec.container.ignored = BTreeSet::from([Instruction::Entrypoint, Instruction::Healthcheck]);
    }
    let mut restore = r#"./hook restore <"$DATA_DIR/backup/dump""#.to_owned();
    if service.is_external() {
        // Only an app with data is backed up, and commands need a running instance.
        let run = r#"echo external >"$DATA_DIR/mode"; exec sleep infinity"#.to_owned();
        spec.workers.insert(
            ProcessName("client".to_owned()),
            Process {
                run,
                ..Process::default()
            },
        );
        spec.stop_grace_ms = 0;
    } else {
        spec.run = "exec ./hook serve".to_owned();
        spec.health.deadline_ms = START_DEADLINE_MS;
        spec.stop_grace_ms = STOP_GRACE_MS;
        // Pooled connections stay open, so draining would only time out. A busy database is not hung.
        spec.drain_ms = 0;
        spec.hung_after_s = 0;
        restore = format!("./hook ensure >/dev/null && {restore}");
    }
    spec.backup = if has_data(kind) {
        Backup {
            run: Some(DUMP.to_owned()),
            restore: Some(restore),
            ..Backup::default()
        }
    } else {
        Backup {
            scheduled: false,
            ..Backup::default()
        }
    };
    spec
}

pub(super) fn schedule_backups(backup: &mut Backup) {
    if backup.run.is_some() {
        backup.every_s = Some(24 * 3600);
        backup.keep_daily = 7;
        backup.keep_weekly = 4;
    }
}

/// WAL expires only once a later backup exists, so archiving requires a schedule.
pub(super) fn set_recovery(spec: &mut Spec, days: u32) {
    if days == 0 {
        spec.env.remove(ARCHIVE);
    } else if spec
        .env
        .insert(ARCHIVE.to_owned(), EnvValue::Plain("yes".to_owned()))
        .is_none()
        && spec.backup.every_s.is_none()
    {
        schedule_backups(&mut spec.backup);
    }
}

pub(crate) fn archives(spec: &Spec) -> bool {
    spec.env.contains_key(ARCHIVE)
}

/// Leaves a backup command alone that a user has changed.
pub(super) fn allow_physical_backups(spec: &mut Spec) {
    if spec.backup.run.as_deref() == Some(DUMP) {
        for command in [&mut spec.backup.run, &mut spec.backup.restore]
            .into_iter()
            .flatten()
        {
            command.insert_str(0, AS_BACKUP);
        }
        spec.health.deadline_ms = RESTORE_DEADLINE_MS;
    }
}

/// Has the build of a replicated server's image add Patroni. Leaves a build command alone that a user has set.
pub(super) fn add_patroni(spec: &mut Spec, options: &Options) {
    if spec.build.as_deref().is_none_or(|it| it == ADD_PATRONI) {
        spec.build = (options.is_replicated() && spec.is_contained()).then(|| ADD_PATRONI.to_owned());
    }
}

/// The variables by which a hook learns the options. An empty one is not set.
pub(super) fn option_variables(options: &Options) -> [(&'static str, String); 5] {
    let settings = options
        .settings
        .iter()
        .map(|(name, value)| format!("{name}={value}"));
    [
        (VERSION, options.version.clone().unwrap_or_default()),
        ("ADDON_LOCALE", options.locale.clone().unwrap_or_default()),
        (
            "ADDON_EXTENSIONS",
            Vec::from_iter(options.extensions.clone()).join(" "),
        ),
        (
            MEMORY,
            options.memory_mib.map(|mib| mib.to_string()).unwrap_or_default(),
        ),
        ("ADDON_SETTINGS", Vec::from_iter(settings).join(" ")),
    ]
}

pub(super) fn apply_options(spec: &mut Spec, options: &Options) {
    // A limit that a user has set on the service app itself stays.
    if options.memory_mib.is_some() || spec.env.contains_key(MEMORY) {
        spec.container.memory_mib = options.memory_mib;
    }
    if let Some(days) = options.recovery_days {
        set_recovery(spec, days);
    }
    if options.image.is_some() {
        spec.container.base_image.clone_from(&options.image);
    }
    for (name, value) in option_variables(options) {
        if value.is_empty() {
            spec.env.remove(name);
        } else {
            spec.env.insert(name.to_owned(), EnvValue::Plain(value));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::check_label;

    #[test]
    fn names_are_valid_for_every_app() {
        for app in [
            "shop",
            "2048",
            "pg",
            "pg-admin",
            &"a-".repeat(31)[..61],
            &"x".repeat(63),
        ] {
            let service = new_service(
                &Id {
                    app: Name(app.to_owned()),
                    kind: "postgres".to_owned(),
                },
                Uuid::new_v4(),
                None,
            );
            assert!(check_label("app", &service.app.0).is_ok(), "{service:?}");
            let database = &service.database;
            assert!(
                database.len() <= DATABASE_BYTES_MAX && !database.contains('-'),
                "{database}"
            );
            assert!(
                database.starts_with(char::is_lowercase) && !database.starts_with("pg_"),
                "{database}"
            );
        }
    }
}
