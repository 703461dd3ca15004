//! Finds the start command of a Python app.

use crate::plan::Plan;
use crate::shell::word;
use crate::source::{Source, capture, file_name, join, parent, regex};

const FRAMEWORKS: &[(&str, &str)] = &[
    ("django", "Django"),
    ("streamlit", "Streamlit"),
    ("fastapi", "FastAPI"),
    ("litestar", "Litestar"),
    ("quart", "Quart"),
    ("flask", "Flask"),
    ("starlette", "Starlette"),
    ("bottle", "Bottle"),
    ("aiohttp", "aiohttp"),
    ("tornado", "Tornado"),
    ("sanic", "Sanic"),
];

/// The usual names of the file that creates the application, best first.
const MODULES: [&str; 7] = [
    "wsgi.py",
    "asgi.py",
    "main.py",
    "app.py",
    "server.py",
    "application.py",
    "__init__.py",
];

/// An application object that a WSGI or ASGI server can load.
struct Application {
    /// The directory to import from.
    directory: String,
    /// `module:variable`
    target: String,
    is_asgi: bool,
    is_factory: bool,
}

/// Sets the framework and the build and start commands. Returns the server package to install, if any.
pub(super) fn configure(source: &Source<'_>, plan: &mut Plan) -> Option<&'static str> {
    plan.framework = plan.find_framework(FRAMEWORKS);
    if plan.depends_on("flask-migrate") && source.exists("migrations/env.py") {
        plan.migrate = Some("flask db upgrade".to_owned());
    }
    let application = django(source, plan).or_else(|| application(source, plan));
    let Some(application) = application else {
        let script = source.first(&["streamlit_app.py", "main.py", "app.py", "server.py"])?;
        plan.is_server = plan.framework.is_some();
        plan.run = Some(if plan.framework == Some("Streamlit") {
            format!(
                r#"exec streamlit run {script} --server.address "$HOST" --server.port "$PORT" --server.headless true"#
            )
        } else {
            format!("exec python3 {script}")
        });
        return None;
    };
    let (server, directory_flag, listen) = if application.is_asgi {
        ("uvicorn", "--app-dir", r#"--host "$HOST" --port "$PORT""#)
    } else {
        ("gunicorn", "--pythonpath", r#"--bind "$HOST:$PORT""#)
    };
    let mut target = match (application.is_factory, application.is_asgi) {
        (true, true) => format!("--factory {}", word(&application.target)),
        (true, false) => word(&format!("{}()", application.target)),
        (false, _) => word(&application.target),
    };
    if application.directory != "." {
        target = format!("{directory_flag} {} {target}", word(&application.directory));
    }
    plan.is_server = true;
    if !application.is_asgi
        && !application.is_factory
        && application.directory == "."
        && plan.depends_on("waitress")
    {
        plan.run = Some(format!(r#"exec waitress-serve --listen "$HOST:$PORT" {target}"#));
        return None;
    }
    plan.run = Some(format!("exec {server} {listen} {target}"));
    (source.procfile.is_none() && !plan.depends_on(server)).then_some(server)
}

fn django(source: &Source<'_>, plan: &mut Plan) -> Option<Application> {
    let nested = source
        .children(".", "")
        .into_iter()
        .map(|directory| format!("{directory}/manage.py"));
    let manage = ["manage.py".to_owned()]
        .into_iter()
        .chain(nested)
        .find(|path| source.text(&[path]).contains("DJANGO_SETTINGS_MODULE"))?;
    plan.framework = Some("Django");
    plan.build = Some(format!(
        "[ -n \"${{DISABLE_COLLECTSTATIC:-}}\" ] || python3 {} collectstatic --noinput || \
         echo 'Warning: collectstatic failed, so static files may be missing. Set DISABLE_COLLECTSTATIC=1 to skip it.'",
        word(&format!("./{manage}"))
    ));
    plan.migrate = Some(format!("python {} migrate", word(&manage)));
    let directory = parent(&manage);
    let settings = capture(
        r#"DJANGO_SETTINGS_MODULE['"]\s*,\s*['"](\w+)"#,
        &source.text(&[&manage]),
    );
    let preferred = settings.and_then(|package| join(directory, &package));
    let packages: Vec<String> = preferred
        .into_iter()
        .chain(source.children(directory, ""))
        .collect();
    plan.hosts_variable = packages
        .first()
        .and_then(|package| hosts_variable(source, package));
    let prefers_asgi =
        plan.depends_on("channels") || (plan.depends_on("uvicorn") && !plan.depends_on("gunicorn"));
    let modules = if prefers_asgi {
        ["asgi", "wsgi"]
    } else {
        ["wsgi", "asgi"]
    };
    modules.into_iter().find_map(|module| {
        let package = packages
            .iter()
            .find(|package| source.exists(&format!("{package}/{module}.py")))?;
        Some(Application {
            directory: directory.to_owned(),
            target: format!("{}.{module}:application", file_name(package)),
            is_asgi: module == "asgi",
            is_factory: false,
        })
    })
}

/// The variable from which the settings in a Django package read `ALLOWED_HOSTS`.
fn hosts_variable(source: &Source<'_>, package: &str) -> Option<String> {
    let mut files = source.children(&format!("{package}/settings"), ".py");
    files.push(format!("{package}/settings.py"));
    files
        .iter()
        .find_map(|file| capture(r#"['"]([A-Z_]{0,30}ALLOWED_HOSTS?)['"]"#, &source.text(&[file])))
}

fn application(source: &Source<'_>, plan: &Plan) -> Option<Application> {
    let is_asgi = match plan.framework? {
        "FastAPI" | "Litestar" | "Quart" | "Starlette" => true,
        "Flask" | "Bottle" => false,
        _ => return None,
    };
    let mut files = Vec::new();
    files.extend(
        capture(r"(?m)^FLASK_APP=(\w+)", &source.text(&[".flaskenv"])).map(|name| format!("{name}.py")),
    );
    files.extend(MODULES.map(str::to_owned));
    files.extend(source.children(".", ".py"));
    let directories = ["app".to_owned()]
        .into_iter()
        .chain(source.children("src", ""))
        .chain(source.children(".", ""));
    for directory in
        directories.filter(|directory| !["tests", "test", "docs", "examples"].contains(&directory.as_str()))
    {
        files.extend(MODULES.map(|module| format!("{directory}/{module}")));
    }
    let importable = regex(r"^(?:[A-Za-z_][A-Za-z0-9_-]*/)*[A-Za-z_][A-Za-z0-9_-]*\.py$");
    files.retain(|file| importable.is_match(file) && !file.starts_with("test") && file != "conftest.py");

    let variable = regex(
        r"(?m)^(\w+)\s*(?::[^=\n]+)?=\s*(?:\w+\.)?(?:FastAPI|Litestar|Quart|Starlette|Flask|Bottle|(?:create|make|get)_app(?:lication)?)\(",
    );
    // A server calls a factory without arguments.
    let factory = regex(r"(?m)^def (create_app|make_app)\(\s*(?:\)|\*|\w+\s*(?::[^=,()]+)?=)");
    [(variable, false), (factory, true)]
        .into_iter()
        .find_map(|(pattern, is_factory)| {
            files.iter().find_map(|file| {
                let text = source.read(file)?;
                let name = pattern.captures(&text)?.get(1)?.as_str();
                let (directory, path) = match file.strip_prefix("src/") {
                    Some(path) if !source.exists("src/__init__.py") => ("src", path),
                    _ => (".", file.as_str()),
                };
                let module = path
                    .trim_end_matches(".py")
                    .trim_end_matches("/__init__")
                    .replace('/', ".");
                Some(Application {
                    directory: directory.to_owned(),
                    target: format!("{module}:{name}"),
                    is_asgi,
                    is_factory,
                })
            })
        })
}
