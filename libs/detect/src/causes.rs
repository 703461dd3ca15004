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
const UNSET: [&str; 3] = [
    r#"(?:KeyError:|key not found:|nil for key) ['"]([A-Z][A-Z0-9_]{2,60})['"]"#,
    r#"\b([A-Z][A-Z0-9]{0,30}_[A-Z0-9_]{1,40})\b['"`:]* (?i:(?:(?:env|environment) )?(?:var |variable |setting )?(?:is |was )?(?:not set|not defined|not found|undefined|missing|required|must be (?:set|defined|provided)|must not be empty|unbound variable|parameter not set))"#,
    r"\b(?i:missing|set the|required|undefined|variable not found)\b[^\n]{0,40}?\b([A-Z][A-Z0-9]{0,30}_[A-Z0-9_]{1,40})\b",
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// The kind of add-on, and the variable with its URL.
    MissingDatabase(&'static str, &'static str),
    MissingVariable(String),
    /// As the app has named it.
    MissingDirectory(String),
    /// SQLite does not name the file.
    MissingDatabaseFile,
}

/// `is_set` tells whether the app has a variable.
pub fn find_cause(output: &str, is_set: impl Fn(&str) -> bool) -> Option<Cause> {
    let names = UNSET.iter().flat_map(|pattern| captures(pattern, output));
    let mut names =
        names.filter(|name| !is_set(name) && !name.starts_with("ERR_") && !name.ends_with("_NOT_FOUND"));
    if let Some(name) = names.next() {
        return Some(match DATABASES.iter().find(|(.., variable)| *variable == name) {
            Some(&(kind, _, variable)) => Cause::MissingDatabase(kind, variable),
            None => Cause::MissingVariable(name),
        });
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
        r"(?:ENOENT|EACCES|EROFS): [a-z -]+, (?:mkdir|scandir) '([A-Za-z0-9_./-]{1,300})'",
        output,
    );
    let parent = || {
        capture(
            r"(?:ENOENT: [a-z ]+, open|No such file or directory:|Permission denied:) '([A-Za-z0-9_./-]{1,300})/[^/']+'",
            output,
        )
    };
    // Python has one message for files and directories. A name without an extension is usually a directory.
    let without_extension = || {
        capture(
            r"No such file or directory: '([A-Za-z0-9_./-]{1,300}/[A-Za-z0-9_-]{1,60})'",
            output,
        )
    };
    directory
        .or_else(without_extension)
        .or_else(parent)
        .map(Cause::MissingDirectory)
}

/// Whether a server has not found the app's code.
pub fn cannot_load_app(output: &str) -> bool {
    regex("ModuleNotFoundError|Error loading ASGI app|Failed to find attribute|Cannot find module")
        .is_match(output)
}

/// The language of a dependency whose C or Rust code did not compile.
pub fn failed_native_build(output: &str) -> Option<Language> {
    [
        ("Failed to build|Failed building wheel|metadata-generation-failed|Getting requirements to build wheel", Language::Python),
        ("gyp ERR!", Language::Node),
    ]
    .into_iter()
    .find_map(|(pattern, language)| regex(pattern).is_match(output).then_some(language))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dependency_that_does_not_compile_leads_to_an_older_version() {
        let older = |output, version| failed_native_build(output)?.older_than(version);
        assert_eq!(older("Failed to build greenlet", "3.13.0"), Some("3.11"));
        assert_eq!(older("npm error gyp ERR! not ok", "26.15.1"), Some("22"));
        assert_eq!(older("Failed to build greenlet", "3.7.17"), None);
        assert_eq!(older("SyntaxError", "3.13.0"), None);
    }

    #[test]
    fn the_messages_of_common_runtimes_are_recognized() {
        let variable = |name: &str| Some(Cause::MissingVariable(name.to_owned()));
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
                Some(Cause::MissingDirectory("/app/packages".to_owned())),
            ),
            ("ENOENT: no such file or directory, open 'config.json'", None),
            ("required by x\n  code: 'MODULE_NOT_FOUND'", None),
        ] {
            assert_eq!(find_cause(output, |name| name == "PRESENT"), expected, "{output}");
        }
    }
}
