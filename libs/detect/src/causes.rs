//! Recognizes the usual causes of a failure in the output of an app.

use crate::Language;
use crate::source::{capture, captures, regex};

/// The kinds of add-on, with their usual ports or sockets, and the variable that has their URL.
const DATABASES: [(&str, &[&str], &str); 4] = [
    ("postgres", &["5432", ".s.PGSQL"], "DATABASE_URL"),
    (
        "mariadb",
        &["3306", "mysqld.sock", "MySQL server"],
        "DATABASE_URL",
    ),
    ("redis", &["6379"], "REDIS_URL"),
    ("mongodb", &["27017"], "MONGODB_URI"),
];
const VARIABLES_MAX: usize = 5;
const UNSET: [&str; 4] = [
    r"\b(?i:please (?:configure|set|provide|specify|define))(?: [a-z]+){0,3} [`']?([A-Z][A-Z0-9_]{3,60})\b",
    r#"(?:KeyError:|key not found:|nil for key) ['"]([A-Z][A-Z0-9_]{2,60})['"]"#,
    r#"\b([A-Z][A-Z0-9]{0,30}_[A-Z0-9_]{1,40})\b['"`:]* (?i:(?:(?:env|environment) )?(?:var |variable |setting )?(?:is |was )?(?:not set|not defined|not found|undefined|missing|required|must be (?:set|defined|provided)|must not be empty|unbound variable|parameter not set))"#,
    r"\b(?i:missing|set the|required|undefined|variable not found)\b[^\n]{0,40}?\b([A-Z][A-Z0-9]{0,30}_[A-Z0-9_]{1,40})\b",
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// The kind of add-on, and the variable with its URL.
    MissingDatabase(&'static str, &'static str),
    MissingVariables(Vec<String>),
    MissingTable,
    PortInUse,
    /// Relative to the working directory if it is in there, or beginning with `~/`.
    MissingDirectory(String),
    /// SQLite does not name the file.
    MissingDatabaseFile,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BuildCause {
    /// The problem, and the build variable that solves it.
    NeedsSetting(&'static str, &'static str),
    MissingVariable(String),
    /// With the command that updates it.
    OutdatedLockFile(&'static str),
    /// By its name in Debian.
    MissingPackage(&'static str),
    Download,
}

const BUILD_CAUSES: [(&str, BuildCause); 12] = [
    (
        "ENOTFOUND|EAI_AGAIN|npm error code E40[134]|Failed to download|No matching distribution|Could not resolve host",
        BuildCause::Download,
    ),
    (
        "ERR_OSSL_EVP_UNSUPPORTED",
        BuildCause::NeedsSetting(
            "the build uses an old version of webpack",
            "NODE_OPTIONS=--openssl-legacy-provider",
        ),
    ),
    (
        "ERESOLVE",
        BuildCause::NeedsSetting(
            "npm cannot satisfy the peer dependencies",
            "npm_config_legacy_peer_deps=true",
        ),
    ),
    (
        "JavaScript heap out of memory",
        BuildCause::NeedsSetting(
            "Node.js has run out of memory",
            "NODE_OPTIONS=--max-old-space-size=4096",
        ),
    ),
    (
        "can only install packages when|npm error code EUSAGE",
        BuildCause::OutdatedLockFile("npm install"),
    ),
    (
        "ERR_PNPM_OUTDATED_LOCKFILE",
        BuildCause::OutdatedLockFile("pnpm install"),
    ),
    (
        "lockfile needs to be updated|lockfile would have been modified",
        BuildCause::OutdatedLockFile("yarn install"),
    ),
    (
        r"changed significantly since poetry\.lock",
        BuildCause::OutdatedLockFile("poetry lock"),
    ),
    (r"pg_config|libpq-fe\.h", BuildCause::MissingPackage("libpq-dev")),
    (
        r"(?:mysql|mariadb)_config|MYSQLCLIENT_CFLAGS",
        BuildCause::MissingPackage("libmariadb-dev"),
    ),
    (r"lber\.h|ldap\.h", BuildCause::MissingPackage("libldap-dev")),
    (r"sasl\.h", BuildCause::MissingPackage("libsasl2-dev")),
];

/// The variables that the output reports as missing, in its order.
fn missing_variables(output: &str, is_set: impl Fn(&str) -> bool) -> Vec<String> {
    let mut names = Vec::new();
    for name in UNSET.iter().flat_map(|pattern| captures(pattern, output)) {
        let is_error_code = name.starts_with("ERR_") || name.ends_with("_NOT_FOUND");
        if !is_set(&name) && !is_error_code && !names.contains(&name) && names.len() < VARIABLES_MAX {
            names.push(name);
        }
    }
    names
}

/// `is_set` tells whether the build has a variable.
pub fn find_build_cause(output: &str, is_set: impl Fn(&str) -> bool) -> Option<BuildCause> {
    let mut known = BUILD_CAUSES.into_iter();
    if let Some((_, cause)) = known.find(|(pattern, _)| regex(pattern).is_match(output)) {
        return Some(cause);
    }
    // A compiler reports its undefined macros in the same words.
    if too_new_language(output).is_some() {
        return None;
    }
    missing_variables(output, is_set)
        .into_iter()
        .next()
        .map(BuildCause::MissingVariable)
}

/// `is_set` tells whether the app has a variable.
pub fn find_cause(output: &str, is_set: impl Fn(&str) -> bool) -> Option<Cause> {
    let names = missing_variables(output, is_set);
    if let Some(first) = names.first() {
        return Some(match DATABASES.iter().find(|(.., variable)| variable == first) {
            Some(&(kind, _, variable)) => Cause::MissingDatabase(kind, variable),
            None => Cause::MissingVariables(names),
        });
    }
    if regex(r#"no such table|relation "\w+" does not exist|Table '[\w.]+' doesn't exist"#).is_match(output) {
        return Some(Cause::MissingTable);
    }
    if regex("EADDRINUSE|Address already in use").is_match(output) {
        return Some(Cause::PortInUse);
    }
    let is_refused = regex(r"(?i)refused|connect.*(failed|error)|(can't|cannot|could not|unable to) connect");
    let is_local = regex(r"localhost|127\.0\.0\.1|::1|socket");
    for line in output
        .lines()
        .filter(|line| is_refused.is_match(line) && is_local.is_match(line))
    {
        let named = DATABASES
            .iter()
            .find(|(_, marks, _)| marks.iter().any(|it| line.contains(it)));
        if let Some(&(kind, _, variable)) = named {
            return Some(Cause::MissingDatabase(kind, variable));
        }
    }
    if regex("unable to open database file|SQLITE_CANTOPEN|database because the directory does not exist")
        .is_match(output)
    {
        return Some(Cause::MissingDatabaseFile);
    }
    let directory = capture(
        r"(?:ENOENT|EACCES|EROFS): [a-z -]+, (?:mkdir|scandir) '([A-Za-z0-9_.@/-]{1,300})'",
        output,
    );
    let parent = || {
        capture(
            r"(?:ENOENT: [a-z ]+, open|No such file or directory:|Permission denied:) '([A-Za-z0-9_.@/-]{1,300})/[^/']+'",
            output,
        )
    };
    // Python has one message for files and directories. A name without an extension is usually a directory.
    let without_extension = || {
        capture(
            r"(?:No such file or directory|Permission denied): '([A-Za-z0-9_.@/-]{0,300}/[A-Za-z0-9_-]{1,60})'",
            output,
        )
    };
    let described = || {
        capture(
            r"(?i)(?:directory|folder)[^'\n]{0,60}'([A-Za-z0-9_.@/-]{1,300})' does(?: not|n't) exist",
            output,
        )
    };
    directory
        .or_else(described)
        .or_else(without_extension)
        .or_else(parent)
        .map(|path| Cause::MissingDirectory(as_volume_path(&path)))
}

/// Shortens a path in the working directory or the home directory of a replica or a release command.
fn as_volume_path(path: &str) -> String {
    let Some(found) =
        regex(r"(?:^|/[0-9-]+@[0-9]+|/run-[0-9a-f-]{36})/app(?:/|$)|(?:@[0-9]+|[0-9a-f-]{36})/(home)/")
            .captures(path)
    else {
        return path.trim_start_matches("./").to_owned();
    };
    let base = if found.get(1).is_some() { "~/" } else { "" };
    format!("{base}{}", &path[found.get_match().end()..])
}

/// Whether a server has not found the app's code, or a program has only printed its usage.
pub fn cannot_load_app(output: &str) -> bool {
    regex(r"ModuleNotFoundError|Error loading ASGI app|Failed to find attribute|Cannot find module|required positional argument|\b[Uu]sage: |Commands:|--help")
        .is_match(output)
}

/// Whether Gunicorn, Uvicorn or uWSGI reports that a worker has exited.
pub fn has_failed_workers(output: &str) -> bool {
    regex(r"Worker \(pid:\d+\) exited|Worker failed to boot|Child process \[\d+\] died|DAMN ! worker")
        .is_match(output)
}

/// The language for which a dependency does not compile, or which has removed something that the app uses.
pub fn too_new_language(output: &str) -> Option<Language> {
    [
        ("Failed to build|Failed building wheel|metadata-generation-failed|Getting requirements to build wheel|ChefBuildError|PEP517 build", Language::Python),
        (r"No module named '(?:imp|distutils|pkg_resources|cgi|crypt|imghdr|audioop|asyncore|smtpd|pipes|telnetlib)'|has no attribute 'ImpImporter'", Language::Python),
        (r"gyp ERR!|SlowBuffer|util\.is\w+ is not a function|createCipher is not|Unexpected identifier 'assert'", Language::Node),
    ]
    .into_iter()
    .find_map(|(pattern, language)| regex(pattern).is_match(output).then_some(language))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dependency_that_does_not_compile_leads_to_an_older_version() {
        let older = |output, version| too_new_language(output)?.older_than(version);
        assert_eq!(older("Failed to build greenlet", "3.13.0"), Some("3.11"));
        assert_eq!(older("npm error gyp ERR! not ok", "26.15.1"), Some("22"));
        assert_eq!(older("Failed to build greenlet", "3.7.17"), None);
        assert_eq!(older("No module named 'imghdr'", "3.13.0"), Some("3.11"));
        assert_eq!(older("SyntaxError", "3.13.0"), None);
    }

    #[test]
    fn the_failures_of_builds_are_recognized() {
        for (output, expected) in [
            (
                "Error: pg_config executable not found.\nFailed to build psycopg2",
                Some(BuildCause::MissingPackage("libpq-dev")),
            ),
            (
                "ERR_PNPM_OUTDATED_LOCKFILE Cannot install",
                Some(BuildCause::OutdatedLockFile("pnpm install")),
            ),
            (
                "Error: APP_URL is not defined",
                Some(BuildCause::MissingVariable("APP_URL".to_owned())),
            ),
            ("error: V8_API is not defined\ngyp ERR! not ok", None),
        ] {
            assert_eq!(find_build_cause(output, |_| false), expected, "{output}");
        }
    }

    #[test]
    fn the_messages_of_common_runtimes_are_recognized() {
        let variable = |name: &str| {
            Some(Cause::MissingVariables(
                name.split(' ').map(str::to_owned).collect(),
            ))
        };
        let postgres = Some(Cause::MissingDatabase("postgres", "DATABASE_URL"));
        for (output, expected) in [
            ("KeyError: 'SECRET_KEY'", variable("SECRET_KEY")),
            (
                "ImproperlyConfigured: The SECRET_KEY setting must not be empty.",
                variable("SECRET_KEY"),
            ),
            ("Set the API_TOKEN environment variable", variable("API_TOKEN")),
            ("start.sh: 1: APP_KEY: parameter not set", variable("APP_KEY")),
            ("KeyError: 'PRESENT'", None),
            ("Please configure a REPOSITORY path", variable("REPOSITORY")),
            (
                "JWT_SECRET: undefined\nSITE_URL is required",
                variable("JWT_SECRET SITE_URL"),
            ),
            ("OperationalError: no such table: user", Some(Cause::MissingTable)),
            (
                "listen EADDRINUSE: address already in use :::3000",
                Some(Cause::PortInUse),
            ),
            (
                "Permission denied: '/datastore'",
                Some(Cause::MissingDirectory("/datastore".to_owned())),
            ),
            (
                "error: Environment variable not found: DATABASE_URL.",
                postgres.clone(),
            ),
            ("Error: connect ECONNREFUSED 127.0.0.1:5432", postgres),
            ("Error: connect ECONNREFUSED 10.0.0.7:5432", None),
            (
                "Error 111 connecting to localhost:6379. Connection refused.",
                Some(Cause::MissingDatabase("redis", "REDIS_URL")),
            ),
            (
                "sqlite3.OperationalError: unable to open database file",
                Some(Cause::MissingDatabaseFile),
            ),
            (
                "ENOENT: no such file or directory, open 'data/users.json'",
                Some(Cause::MissingDirectory("data".to_owned())),
            ),
            (
                "[Errno 2] No such file or directory: '/app/packages'",
                Some(Cause::MissingDirectory("packages".to_owned())),
            ),
            (
                "ENOENT: no such file or directory, mkdir '/var/lib/onward/apps/instances/app/1-4@89/app/var/app/x'",
                Some(Cause::MissingDirectory("var/app/x".to_owned())),
            ),
            (
                "The directory '/var/lib/onward/apps/instances/shop/1-4@89/home/.shop' does not exist",
                Some(Cause::MissingDirectory("~/.shop".to_owned())),
            ),
            ("ENOENT: no such file or directory, open 'config.json'", None),
            ("required by x\n  code: 'MODULE_NOT_FOUND'", None),
        ] {
            assert_eq!(find_cause(output, |name| name == "PRESENT"), expected, "{output}");
        }
    }
}
