//! The names and the declaration of an add-on's service app.

use super::hook::has_data;
use onward_statemachine::deployments::addons::{Id, Service};
use onward_statemachine::deployments::apps::{
    Backup, Instruction, Name, Process, ProcessName, Protocol, Source, Spec,
};
use onward_statemachine::files::Digest;
use std::collections::BTreeSet;
use uuid::Uuid;

/// MariaDB's user names and PostgreSQL's identifiers allow more, but MySQL's user names do not.
const DATABASE_BYTES_MAX: usize = 32;
const SUFFIX_DIGITS: usize = 8;
/// Includes initializing the data directory, or recovering from a crash.
const START_DEADLINE_MS: u64 = 300_000;
const STOP_GRACE_MS: u64 = 60_000;

/// A hexadecimal string of at most 64 random digits.
pub(super) fn random_hex(digits: usize) -> String {
    let mut text = format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
    text.truncate(digits);
    text
}

pub(super) fn new_service(id: &Id, server_secret: Option<String>) -> Service {
    let suffix = random_hex(SUFFIX_DIGITS);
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
            run: Some(r#"./hook dump >"$DATA_DIR/backup/dump""#.to_owned()),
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
