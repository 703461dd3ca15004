//! What is detected for each language.

use super::check;

const FLASK: &str = "app = Flask(__name__)";

#[test]
#[rustfmt::skip]
fn python_package_managers() {
    let project = "[project]\nrequires-python = '>=3.12'\ndependencies = ['flask>=3; os_name != \"nt\"']";
    let package = "[project]\ndependencies = ['flask']\n[build-system]";
    let poetry = "[tool.poetry.dependencies]\npython = '^3.11'\nredis = '*'";
    check(&[
        (&[("requirements.txt", "-r deps/a.txt"), ("deps/a.txt", "-c ../c.txt\nPsycopg2_Binary==2"), ("c.txt", "-r deps/a.txt"),
           (".python-version", "# comment\n3.12.4 # why")],
         &["[python3.12.4]", "[pip(requirements.txt deps/a.txt c.txt)]", "addons: [postgres]", "run: none"]),
        (&[("requirements.txt", "-e ."), ("runtime.txt", "python-3.11.2")], &["[python3.11.2]", "[pip()]"]),
        (&[("requirements.txt", "libs/a")], &["[pip()]"]),
        (&[("requirements.txt", "--find-links wheels\na")], &["[pip()]"]),
        (&[("requirements.txt", "-r ../../etc/passwd")], &["[pip()]"]),
        (&[("requirements.txt", "a @ https://example.org/a.whl")], &["[pip(requirements.txt)]"]),
        (&[("pyproject.toml", project)], &["[python>=3.12]", "[pip(pyproject.toml)]", "-- 'flask>=3; os_name != \"nt\"'"]),
        (&[("pyproject.toml", project), ("uv.lock", "")], &["[uv(pyproject.toml uv.lock)]"]),
        (&[("pyproject.toml", project), ("uv.lock", "a-1-cp312-cp312-manylinux [[package]] b-1-cp313-cp313-manylinux")],
         &["[python>=3.12, <3.13]", "without wheels"]),
        (&[("pyproject.toml", project), ("uv.lock", "a-1-cp39-cp39-manylinux")], &["[python>=3.12]"]),
        (&[("pyproject.toml", package), ("uv.lock", "")], &["uv for the project itself()"]),
        (&[("pyproject.toml", poetry), ("poetry.lock", "")], &["[python^3.11]", "Poetry(pyproject.toml poetry.lock)", "[redis]"]),
        (&[("Pipfile", "[packages]\na = '*'\n[requires]\npython_version = '3.10'"), ("Pipfile.lock", "")],
         &["[python3.10]", "pipenv sync"]),
        (&[("Pipfile", "[packages]\na = {path = 'a'}"), (".tool-versions", "nodejs 22\npython 3.9.1")],
         &["[python3.9.1]", "[Pipenv()]"]),
        (&[("pyproject.toml", "[tool.ruff]")], &["languages: []"]),
    ]);
}

#[test]
#[rustfmt::skip]
fn python_servers() {
    let manage = "os.environ.setdefault('DJANGO_SETTINGS_MODULE', 'shop.settings')";
    check(&[
        (&[("requirements.txt", "Django"), ("manage.py", manage), ("shop/wsgi.py", "")],
         &["framework: Django", "collectstatic", "off gunicorn", r#"exec gunicorn --bind "$HOST:$PORT" shop.wsgi:application"#]),
        (&[("requirements.txt", "django\nuvicorn"), ("src/manage.py", manage), ("src/shop/asgi.py", "")],
         &["--app-dir src shop.asgi:application", "!off uvicorn"]),
        (&[("requirements.txt", "flask\ngunicorn"), ("app.py", FLASK)], &["\" app:app", "!off gunicorn"]),
        (&[("requirements.txt", "flask"), ("blog/__init__.py", "def create_app():")], &["'blog:create_app()'"]),
        (&[("requirements.txt", "flask"), ("app.py", FLASK), ("Procfile", "web: flask run")], &["run: none", "!off gunicorn"]),
        (&[("requirements.txt", "fastapi[standard]"), ("app/main.py", "api: FastAPI = FastAPI()")],
         &[r#"exec uvicorn --host "$HOST" --port "$PORT" app.main:api"#, "!off uvicorn"]),
        (&[("requirements.txt", "streamlit"), ("app.py", "")], &["exec streamlit run app.py"]),
        (&[("main.py", "")], &["[python]", "installs: []", "run: exec python3 main.py"]),
    ]);
}

#[test]
#[rustfmt::skip]
fn node_package_managers() {
    let express = ("package.json", r#"{"dependencies": {"express": "5", "pg": "8"}, "scripts": {"start": "node .", "build": "tsc"}}"#);
    check(&[
        (&[express, ("package-lock.json", ""), (".nvmrc", "v20.11.0")],
         &["[node20.11.0]", "npm(package.json package-lock.json)", "npm ci", "build: npm run build", "run: exec npm start", "[postgres]"]),
        (&[express, ("yarn.lock", "")], &["yarn@1 ", "--frozen-lockfile", "build: yarn run build"]),
        (&[express, ("yarn.lock", "__metadata:\n  version: 8")], &["cli-dist@4", "--immutable", "YARN_NODE_LINKER"]),
        (&[express, ("pnpm-lock.yaml", "lockfileVersion: '6.0'")], &["pnpm@8"]),
        (&[("package.json", r#"{"packageManager": "pnpm@10.1.0+sha512.a", "dependencies": {"a": "1"}}"#)], &["pnpm@10.1.0 "]),
        (&[("package.json", r#"{"dependencies": {"a": "file:lib/a"}}"#)], &["[npm()]"]),
        (&[("package.json", r#"{"workspaces": ["a"]}"#)], &["[npm()]"]),
        (&[("package.json", r#"{"scripts": {"postinstall": "make"}}"#)], &["[npm()]"]),
        (&[("package.json", r#"{"scripts": {"prepare": "husky"}, "devDependencies": {"husky": "9"}}"#)], &["[npm(package.json)]"]),
        (&[("package.json", r#"{"scripts": {"build": "a", "heroku-postbuild": "b"}}"#)], &["build: npm run heroku-postbuild"]),
        (&[("package.json", r#"{"main": "it's $(a).js"}"#), ("it's $(a).js", "")], &[r"run: exec node 'it'\''s $(a).js'"]),
        (&[("package.json", r#"{"main": "missing.js"}"#), ("server.js", "")], &["run: exec node server.js"]),
    ]);
}

#[test]
#[rustfmt::skip]
fn node_frameworks() {
    let angular = r#"{"projects": {"a": {"architect": {"build": {"builder": "@angular/build:application"}}}}}"#;
    for (dependencies, start, file, expected) in [
        ("vite", "vite", ("index.html", ""), "site: dist spa=true"),
        ("vite", "", ("vite.config.ts", "root: 'web', build: {outDir: '../out'}"), "site: out spa=true"),
        ("vite", "", ("vite.config.ts", "outDir: '../../etc'"), "site: dist"),
        ("vite", "", ("vite.config.js", "base: 'https://a.github.io/b/'"), "build: npm run build -- --base=/"),
        ("vite express", "node server.js", ("index.html", ""), "run: exec npm start"),
        ("react-scripts express", "react-scripts start", ("a", ""), "site: build spa=true"),
        ("@angular/core", "ng serve", ("angular.json", angular), "site: dist/a/browser spa=true"),
        ("astro", "astro dev", ("a", ""), "site: dist spa=false"),
        ("astro @astrojs/node", "astro dev", ("a", ""), "run: exec node dist/server/entry.mjs"),
        ("@11ty/eleventy", "", ("a", ""), "site: _site spa=false"),
        ("@docusaurus/core", "docusaurus start", ("a", ""), "site: build spa=false"),
        ("gatsby", "gatsby develop", ("a", ""), "site: public spa=false"),
        ("vite @sveltejs/kit @sveltejs/adapter-static", "", ("a", ""), "site: build spa=false"),
        ("vite @sveltejs/kit", "", ("a", ""), "SvelteKit requires"),
        ("next", "next start", ("next.config.mjs", "// output: 'export'"), "run: exec next start --hostname"),
        ("next", "next start", ("next.config.mjs", "output: 'export'"), "site: out spa=false"),
        ("nuxt", "", ("a", ""), "run: exec node .output/server/index.mjs"),
        ("vite @remix-run/dev", "remix-serve build/index.js", ("a", ""), "run: exec npm start"),
        ("", "", ("index.html", ""), "site: dist spa=false"),
    ] {
        let dependencies: serde_json::Map<_, _> =
            dependencies.split_whitespace().map(|name| (name.to_owned(), "1".into())).collect();
        let package = serde_json::json!({"dependencies": dependencies, "scripts": {"build": "vite build", "start": start}});
        check(&[(&[("package.json", &package.to_string()), file], &[expected])]);
    }
}

#[test]
#[rustfmt::skip]
fn go_and_rust() {
    let module = ("go.mod", "module example.org/shop/v2\ngo 1.21\nrequire (\n\tgithub.com/jackc/pgx/v5 v5.0.0\n)");
    let main = "package main";
    check(&[
        (&[module, ("main.go", main)], &["[go>=1.21]", "-o bin/ .\n", "run: exec bin/shop", "[postgres]"]),
        (&[module, ("cmd/server/a.go", main), ("cmd/tool/a.go", main)], &["./cmd/server ./cmd/tool", "run: exec bin/server"]),
        (&[("main.go", main)], &["GO111MODULE=off", "run: exec bin/app"]),
        (&[("Cargo.toml", "[package]\nname = 'shop'\nrust-version = '1.80'"), ("src/main.rs", ""), ("src/bin/tool.rs", "")],
         &["[rust>=1.80]", "run: exec target/release/shop"]),
        (&[("Cargo.toml", "[workspace]\nmembers = ['crates/*']"), ("crates/a/Cargo.toml", "[package]\nname = 'a'"),
           ("crates/a/src/main.rs", ""), ("rust-toolchain", "1.85.0\n")],
         &["[rust1.85.0]", "run: exec target/release/a"]),
        (&[("Cargo.toml", "[package]\nname = 'library'"), ("src/lib.rs", "")], &["languages: []"]),
    ]);
}

#[test]
#[rustfmt::skip]
fn ruby_and_php() {
    let laravel = ("composer.json", r#"{"require": {"php": "^8.2", "laravel/framework": "11"}}"#);
    check(&[
        (&[("Gemfile", "ruby '3.2.2'\ngem 'rails'\ngem 'propshaft'\ngem 'pg'"), ("config/application.rb", "")],
         &["[ruby3.2.2]", "Bundler(Gemfile)", "sed -i", "assets:precompile", "rails server", "RAILS_ENV", "requires the secret", "[postgres]"]),
        (&[("Gemfile", "ruby '>= 3.1', '< 4'\ngem 'puma'\ngem 'a', path: 'a'"), ("config.ru", "")],
         &["[ruby>= 3.1, < 4]", "Bundler()", "!sed -i", "exec bundle exec puma"]),
        (&[("Gemfile", "gem 'rack'"), ("config.ru", ""), ("vendor/cache/a.gem", "")], &["set -- --local", "rackup"]),
        (&[("index.php", "")], &["[php]", "run: exec heroku-php-apache2 .", "built-in web server", "!with_composer"]),
        (&[laravel, ("composer.lock", ""), ("public/index.php", "")],
         &["[php^8.2]", "Composer(composer.json composer.lock)", "heroku-php-apache2 public"]),
        (&[laravel, ("vendor/autoload.php", "")], &["!with_composer"]),
        (&[("Procfile", "web: vendor/bin/heroku-php-nginx web/")], &["[php]"]),
    ]);
}
