//! Combinations of languages, and repositories that ran before detection existed.

use super::{Memory, check, detected};
use crate::detect;

const INDEX: (&str, &str) = ("index.html", "");
const FLASK: (&str, &str) = ("requirements.txt", "flask");
const APP: (&str, &str) = ("app.py", "app = Flask(__name__)");
const EXPRESS: (&str, &str) = ("package.json", r#"{"dependencies": {"express": "5"}}"#);
const VITE: (&str, &str) = (
    "package.json",
    r#"{"devDependencies": {"vite": "5"}, "scripts": {"build": "vite build"}}"#,
);
const TOOLING: (&str, &str) = (
    "package.json",
    r#"{"devDependencies": {"serve": "1"}, "scripts": {"start": "serve"}}"#,
);

#[test]
#[rustfmt::skip]
fn repositories_that_ran_before_still_run() {
    let plain_site: &[&str] = &["site: . spa=false", "languages: []", "installs: []", "build: none"];
    let node = ("Procfile", "web: node server.js");
    check(&[
        (&[("Procfile", "web: python3 main.py"), ("main.py", ""), ("main.go", ""), ("index.php", "")], &["languages: []", "run: none"]),
        (&[("Procfile", "web: ./serve"), ("package.json", "{}")], &["languages: []"]),
        (&[("Procfile", "web: ./serve"), ("package.json", "{")], &["languages: []", "Skipped Node.js"]),
        (&[node, EXPRESS, ("node_modules/express/index.js", "")], &["[node]", "installs: []"]),
        (&[node, TOOLING], &["continuing without them"]),
        (&[node, VITE, INDEX], &["site: none", "build: npm run build"]),
        (&[("Procfile", "web: python a.py"), ("requirements.txt", "# none\n")], &["--without-pip", "!pip install"]),
        (&[("Procfile", "web: .venv/bin/flask run"), FLASK, (".venv/bin/flask", "")], &["installs: []"]),
        (&[INDEX], plain_site),
        (&[INDEX, TOOLING], plain_site),
        (&[INDEX, ("package.json", "not JSON")], plain_site),
        (&[INDEX, ("Gemfile", "gem 'jekyll'"), ("requirements.txt", "ruff"), ("main.py", "")], plain_site),
        (&[INDEX, EXPRESS], plain_site),
        (&[INDEX, EXPRESS, ("server.js", "")], &["site: none", "run: exec node server.js"]),
        (&[INDEX, FLASK, APP], &["site: none", "exec gunicorn"]),
        (&[INDEX, ("index.php", "")], &["site: none", "[php]"]),
    ]);
}

#[test]
#[rustfmt::skip]
fn languages_combine() {
    let tool = [("go.mod", "module tool"), ("main.go", "package main")];
    check(&[
        (&[FLASK, APP, VITE], &["languages: [python node]", "framework: Flask", "site: none", "build: npm run build"]),
        (&[("requirements.txt", "django"), ("manage.py", "DJANGO_SETTINGS_MODULE"), ("a/wsgi.py", ""), VITE],
         &["build: set -e; (npm run build); (["]),
        (&[FLASK, EXPRESS, ("Procfile", "worker: python a.py\nweb: node a.js")], &["languages: [node python]"]),
        (&[("requirements.txt", "ruff"), VITE, INDEX], &["languages: [node]", "site: dist"]),
        (&[FLASK, APP, tool[0], tool[1]], &["languages: [python]"]),
        (&[FLASK, tool[0], tool[1], ("Procfile", "web: tool")], &["languages: [go python]"]),
        (&[FLASK, APP, (".venv/bin/python", "")], &["[pip()]"]),
    ]);
}

#[test]
fn a_dockerfile_does_not_hide_the_language() {
    let found = detected(&[("Dockerfile", ""), FLASK, APP]);
    assert!(found.has_dockerfile && !found.has_procfile && found.run.is_some());
    assert_eq!(found.path, [".venv/bin"]);
}

#[test]
#[rustfmt::skip]
fn only_herokus_app_json_is_read() {
    let heroku = r#"{"addons": ["heroku-redis", {"plan": "heroku-postgresql:mini"}, "papertrail"], "env": {"KEY": {}, "SALT": {"generator": "secret"}}}"#;
    check(&[
        (&[EXPRESS, ("app.json", heroku)], &["DYNO", "addons: [redis postgres]", "papertrail", "already: KEY."]),
        (&[EXPRESS, ("app.json", r#"{"expo": {}}"#)], &["!DYNO"]),
    ]);
}

#[test]
fn errors_name_the_file_and_the_line() {
    for (files, start) in [
        (
            &[("package.json", "{\"build\": 1,\n}"), INDEX][..],
            "package.json is not valid JSON: ",
        ),
        (
            &[("Cargo.toml", "[package]\nname = ")],
            "Cargo.toml is not valid TOML: ",
        ),
    ] {
        let message = detect(&Memory(files)).unwrap_err().to_string();
        assert!(
            message.starts_with(start) && message.contains("line 2"),
            "{message}"
        );
    }
}
