//! Site generators, conda environments, workspaces and files that are not used.

use super::{Memory, check};
use crate::{check_member, detect_dependencies};

const FLASK: (&str, &str) = ("requirements.txt", "flask");
const APP: (&str, &str) = ("app.py", "app = Flask(__name__)");
const MKDOCS: (&str, &str) = ("mkdocs.yml", "theme: {name: material}");
const CONDA: (&str, &str) = (
    "environment.yml",
    "dependencies:\n  - python=3.11\n  - conda-forge::Flask>=2\n  - pip: [psycopg]",
);
const ROOT: (&str, &str) = ("package.json", r#"{"workspaces": ["apps/*", "./libs/*"]}"#);
const STORE: (&str, &str) = (
    "apps/store/package.json",
    r#"{"scripts": {"start": "node a.js"}, "dependencies": {"a": "*"}}"#,
);
const BLOG: (&str, &str) = (
    "apps/blog/package.json",
    r#"{"scripts": {"build": "vite build"}, "devDependencies": {"vite": "5", "b": "1"}}"#,
);
const A: (&str, &str) = (
    "libs/a/package.json",
    r#"{"name": "a", "scripts": {"build": "tsc"}, "dependencies": {"b": "*"}}"#,
);
const B: (&str, &str) = (
    "libs/b/package.json",
    r#"{"name": "b", "scripts": {"build": "tsc", "start": "tsc -w"}}"#,
);

#[test]
#[rustfmt::skip]
fn a_site_is_generated_only_if_nothing_else_runs() {
    check(&[
        (&[MKDOCS, ("docs/requirements.txt", "")], &["site: site", "-r docs/requirements.txt -- mkdocs mkdocs-material"]),
        (&[MKDOCS, FLASK, APP], &["site: none", "mkdocs.yml is not used"]),
        (&[("docs/conf.py", "html_theme = 'furo'"), ("docs/index.rst", "")], &["site: _build/html", "-- sphinx furo"]),
        (&[("conf.py", ""), ("index.rst", "")], &["exclude_patterns"]),
        (&[("conf.py", "")], &["site: none"]),
        (&[("hugo.toml", "")], &["languages: []", "site: public"]),
        (&[("config.toml", "baseURL = 'https://example.org/'")], &["framework: Hugo"]),
        (&[("config.toml", "port = 1")], &["site: none"]),
    ]);
    let declared = detect_dependencies(&Memory(&[MKDOCS, FLASK])).unwrap();
    assert_eq!((declared.build, declared.notes), (None, Vec::new()));
}

#[test]
#[rustfmt::skip]
fn files_are_used_or_named() {
    check(&[
        (&[CONDA, APP], &["languages: []", "installs: [conda()]", "exec gunicorn", "addons: [postgres]", "!not used"]),
        (&[CONDA, FLASK, APP], &["[pip(", "environment.yml is not used"]),
        (&[("index.html", ""), ("compose.yaml", ""), ("_config.yml", "")], &["compose.yaml is not used", "_config.yml is not used"]),
        (&[("pom.xml", "")], &["pom.xml is not used"]),
        (&[FLASK, APP, ("app.json", r#"{"env": {},}"#)], &["app.json is not valid JSON", "line 1"]),
    ]);
}

#[test]
#[rustfmt::skip]
fn the_only_app_of_a_workspace_runs() {
    let index = ("apps/blog/index.html", "");
    let pnpm = ("pnpm-workspace.yaml", "packages:\n  # apps\n  - 'apps/*'\n  - \"!apps/store\"\nother:\n  - apps/store");
    let uv = ("pyproject.toml", "[tool.uv.workspace]\nmembers = ['services/*']");
    let api = ("services/api/pyproject.toml", "[project]\ndependencies = ['flask']");
    check(&[
        (&[ROOT, STORE, A, B], &["build: (cd ./libs/b && npm run build) && (cd ./libs/a && npm run build)\n", "run: cd ./apps/store"]),
        (&[ROOT, STORE, BLOG, index], &["run: none", "several apps: apps/blog, apps/store"]),
        (&[ROOT, STORE, A, ("Procfile", "web: npm start -w store")], &["build: none"]),
        (&[("package.json", "{}"), ("pnpm-lock.yaml", ""), pnpm, STORE, BLOG, index], &["site: apps/blog/dist", "pnpm run build"]),
        (&[uv, ("uv.lock", ""), api, ("services/api/app.py", APP.1)], &["--all-packages", "run: cd ./services/api && exec gunicorn"]),
    ]);
}

#[test]
fn a_member_is_not_cut_off_from_its_local_packages() {
    let repository = Memory(&[ROOT, STORE, BLOG, A, B]);
    assert!(
        check_member(&repository, "apps/store")
            .unwrap_err()
            .contains("package `a`")
    );
    assert_eq!(check_member(&repository, "apps/blog"), Ok(()));
}
