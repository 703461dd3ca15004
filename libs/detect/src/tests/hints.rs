//! What is detected from files that were written for other purposes.

use super::{Memory, check, detected};
use crate::missing_settings_file;

#[test]
fn the_version_of_the_authors_is_preferred_if_the_constraint_allows_it() {
    let range = (
        "package.json",
        r#"{"engines": {"node": ">=20"}, "scripts": {"start": "node ."}}"#,
    );
    let python = ("requirements.txt", "flask");
    for (files, expected) in [
        ([range, (".nvmrc", "v22.3.0")], "22"),
        (
            [
                range,
                (
                    "Dockerfile",
                    "ARG V=24\r\nFROM --platform=$P docker.io/node:${V}-alpine AS a\r\nFROM nginx:1",
                ),
            ],
            "24",
        ),
        ([range, ("Dockerfile", "FROM node:18")], "26"),
        ([python, ("Dockerfile", "FROM python:3.11.4-slim")], "3.11"),
        ([python, ("Dockerfile", "FROM python:3-slim")], "3.13"),
    ] {
        assert_eq!(detected(&files).languages[0].preferred(), expected, "{files:?}");
    }
}

#[test]
fn a_start_command_comes_from_the_dockerfile_or_from_the_projects_programs() {
    let packages = ("requirements.txt", "tornado");
    let project = (
        "pyproject.toml",
        "[project]\nname = 'chat'\n[project.scripts]\nchat = 'a:b'\nchat-admin = 'a:c'",
    );
    let setup = "setup(install_requires=[\n  'Tornado>=6',\n],\nentry_points={'console_scripts': ['chat = a.b:main']})";
    check(&[
        (
            &[
                packages,
                (
                    "Dockerfile",
                    "ENTRYPOINT [\"/init\"]\nCMD [\"python\", \\\n \"./chat.py\"]",
                ),
            ],
            &["run: exec python ./chat.py"],
        ),
        (
            &[packages, ("Dockerfile", "CMD python /app/chat.py")],
            &["run: none"],
        ),
        (&[packages, project], &["run: exec chat\n", "--no-deps -e ."]),
        (
            &[packages, project, ("main.py", "")],
            &["run: exec python3 main.py", "!--no-deps"],
        ),
        (
            &[packages, project, ("mkdocs.yml", "site_name: a")],
            &["run: none", "site: site"],
        ),
        (
            &[("setup.py", setup)],
            &["run: exec chat\n", "framework: Tornado"],
        ),
        (
            &[(
                "package.json",
                r#"{"bin": {"chat": "./cli.js"}, "dependencies": {"a": "1"}}"#,
            )],
            &["run: exec node ./cli.js"],
        ),
    ]);
}

#[test]
fn migrations_and_allowed_hosts_are_found_unless_the_procfile_migrates() {
    let mut files = vec![
        ("requirements.txt", "django"),
        (
            "manage.py",
            "os.environ.setdefault('DJANGO_SETTINGS_MODULE', 'site1.settings')",
        ),
        ("site1/wsgi.py", ""),
        (
            "site1/settings.py",
            "ALLOWED_HOSTS = env.list('SITE_ALLOWED_HOSTS')",
        ),
    ];
    let found = detected(&files);
    assert_eq!(found.migrate.as_deref(), Some("python manage.py migrate"));
    assert_eq!(found.hosts_variable.as_deref(), Some("SITE_ALLOWED_HOSTS"));
    files.push(("Procfile", "web: python manage.py migrate && gunicorn site1.wsgi"));
    assert_eq!(detected(&files).migrate, None);
}

#[test]
fn only_the_example_of_a_file_that_the_output_misses_is_named() {
    let tree = Memory(&[
        ("conf/app.sample.json", ""),
        ("local.py.example", ""),
        (".env.example", ""),
    ]);
    let file = |output| missing_settings_file(&tree, output).map(|(_, file)| file);
    assert_eq!(
        file("ENOENT: no such file, open 'conf/app.json'").as_deref(),
        Some("conf/app.json")
    );
    assert_eq!(file("No module named 'local'").as_deref(), Some("local.py"));
    assert_eq!(file("loaded .env\nCannot find module 'express'"), None);
}

#[test]
fn data_directories_come_from_the_image_the_compose_file_and_the_ignored_files() {
    let found = detected(&[
        ("index.php", ""),
        (
            "Dockerfile",
            "WORKDIR /srv/app/\nVOLUME [\"/srv/app/boards\", \"/var/lib/other\"]",
        ),
        (
            "compose.yaml",
            "    volumes:\n      - './a:/srv/app/images/logos'\n      - .:/srv/app\n      - ./src:/srv/app/src\n",
        ),
        (
            ".gitignore",
            "/data/*\ndata/uploads/\ndb\ntests/data\nnode_modules\ncontent/*\nconfig.inc.*\nuser/config.php\n",
        ),
        ("src/app.php", ""),
        ("content/.keep", ""),
        ("install.php", ""),
        ("db/migrations/1.sql", ""),
        ("user/config-sample.php", ""),
        ("phpunit.xml.dist", ""),
    ]);
    assert_eq!(
        found.data_directories,
        ["boards", "content", "data", "images/logos"]
    );
    assert_eq!(found.installed_files, ["config.inc.php"]);
    assert_eq!(
        found.examples,
        [("user/config-sample.php".to_owned(), "user/config.php".to_owned())]
    );
}

#[test]
fn a_php_app_may_have_its_packages_and_its_index_elsewhere() {
    let composer = r#"{"require": {"a/b": "1"}, "config": {"vendor-dir": "lib/vendor"}}"#;
    check(&[(
        &[
            ("composer.json", composer),
            ("lib/vendor/autoload.php", ""),
            ("go.php", ""),
            ("admin/index.php", ""),
        ],
        &["run: exec heroku-php-apache2 .", "lib/vendor is committed"],
    )]);
}

#[test]
fn a_front_end_in_a_subdirectory_is_found_if_the_app_builds_nothing() {
    let client = ("client/package.json", r#"{"scripts": {"build": "vite build"}}"#);
    let found = detected(&[client, ("package.json", r#"{"scripts": {"start": "node ."}}"#)]);
    assert_eq!(
        found.front_end.unwrap().1,
        "cd client && npm install --include=dev && npm run build"
    );
    let root = (
        "package.json",
        r#"{"scripts": {"start": "node .", "build": "tsc"}}"#,
    );
    assert_eq!(detected(&[client, root]).front_end, None);
}
