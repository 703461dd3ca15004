//! Python: the version and the installation into `.venv`.

pub(crate) mod conda;
mod dependencies;
mod entry_points;
mod server;

use crate::plan::Plan;
use crate::shell::{print, words};
use crate::source::{Source, items, keys, regex, string};
use crate::{DetectError, Language, Requirement, dockerfile};
use dependencies::{Dependencies, Manager};
use serde_json::Value;

pub(crate) const PROGRAMS: &[&str] = &[
    "python",
    "python3",
    "gunicorn",
    "uvicorn",
    "hypercorn",
    "daphne",
    "granian",
    "waitress-serve",
    "uwsgi",
    "flask",
    "fastapi",
    "streamlit",
    "celery",
    "uv",
    "poetry",
    "pipenv",
];

pub(crate) const BIN: &str = ".venv/bin";
const PIP: &str = ".venv/bin/python -m pip install --progress-bar off";
const FUNCTIONS: &str = include_str!("../scripts/python.sh");
const RELOCATE: &str = include_str!("../scripts/relocate.py");

pub(crate) fn detect(source: &Source<'_>) -> Result<Option<Plan>, DetectError> {
    let project = match source.toml("pyproject.toml") {
        Err(_) if source.exists("requirements.txt") => None,
        other => other?,
    };
    let project = project.unwrap_or_default();
    let pipfile = source.toml("Pipfile")?.unwrap_or_default();
    let mut plan = Plan::new(requirement(source, &project, &pipfile));
    let Some(mut dependencies) = Dependencies::find(source, &project, &pipfile) else {
        if conda::configure(source, &mut plan) {
            return Ok(Some(plan));
        }
        let script = source
            .first(&["main.py", "app.py"])
            .filter(|_| source.procfile.is_none());
        plan.run = script.map(|script| format!("exec python3 {script}"));
        let is_alone = source
            .first(&["package.json", "go.mod", "Cargo.toml", "Gemfile"])
            .is_none();
        return Ok((plan.run.is_some() && is_alone).then_some(plan));
    };
    limit_to_locked_wheels(source, &mut plan);
    plan.dependencies.clone_from(&dependencies.names);
    plan.path.push(BIN);
    plan.build_env.insert("PIP_DISABLE_PIP_VERSION_CHECK", "1");
    let mut server = server::configure(source, &mut plan);
    if plan.run.is_none() && !source.has_command && dependencies.manager == Manager::Uv {
        server = configure_member(source, &project, &mut plan);
    }
    let scripts = entry_points::scripts(source, &project);
    plan.fallback = entry_points::start_command(&scripts, &project);
    // requirements.txt does not install the project, which only a start command with one of its scripts needs.
    let may_run_script = if source.procfile.is_some() {
        scripts.iter().any(|it| source.procfile_contains(it))
    } else {
        !scripts.is_empty() && (plan.run.is_none() || source.has_command)
    };
    dependencies.is_package |= may_run_script && dependencies.manager == Manager::Requirements;
    plan.programs.extend(scripts);
    if source.exists(".venv") && source.procfile_contains(".venv/") {
        plan.notes
            .push("The Procfile uses the committed .venv, so no Python packages are installed.".to_owned());
    } else {
        install(source, &mut plan, &dependencies, server);
    }
    Ok(Some(plan))
}

/// Starts the only app of a uv workspace. Returns the server package to install, if any.
fn configure_member(source: &Source<'_>, project: &Value, plan: &mut Plan) -> Option<&'static str> {
    let workspace = &project["tool"]["uv"]["workspace"];
    let excluded = items(&workspace["exclude"])
        .filter_map(string)
        .map(|it| format!("!{it}"));
    let patterns = Vec::from_iter(items(&workspace["members"]).filter_map(string).chain(excluded));
    let apps = source
        .members(&patterns, "pyproject.toml")
        .into_iter()
        .filter_map(|tree| {
            let member = Source::new(&tree);
            let mut found = Plan::new(plan.requirement.clone());
            found.dependencies =
                Dependencies::find(&member, &member.toml("pyproject.toml").ok()??, &Value::Null)?.names;
            let server = server::configure(&member, &mut found);
            found.is_server.then_some((tree.directory, (found, server)))
        });
    let apps = apps.collect();
    let (directory, (member, server)) = plan.only_member(apps)?;
    plan.adopt_member(&directory, member);
    server
}

/// Installs these packages, and what the tree lists for its documentation.
pub(crate) fn for_documentation(source: &Source<'_>, packages: &[&str]) -> Result<Plan, DetectError> {
    let project = source.toml("pyproject.toml")?.unwrap_or_default();
    let mut plan = Plan::new(requirement(source, &project, &Value::Null));
    plan.path.push(BIN);
    plan.build_env.insert("PIP_DISABLE_PIP_VERSION_CHECK", "1");
    let mut arguments = Vec::new();
    let files = [
        "docs/requirements.txt",
        "doc/requirements.txt",
        "requirements-docs.txt",
        "requirements/docs.txt",
        "requirements.txt",
    ];
    if let Some(file) = source.first(&files) {
        arguments.extend(["-r".to_owned(), file.to_owned()]);
    }
    arguments.push("--".to_owned());
    for groups in [
        &project["dependency-groups"],
        &project["project"]["optional-dependencies"],
    ] {
        for name in keys(groups).filter(|name| matches!(*name, "doc" | "docs")) {
            arguments.extend(items(&groups[name]).filter_map(string));
        }
    }
    arguments.extend(items(&project["project"]["dependencies"]).filter_map(string));
    let mut script = format!(
        "rm -rf .venv\npython3 -m venv .venv\n{PIP} {} {}",
        words(arguments),
        words(packages)
    );
    // An API reference imports the project.
    if project["build-system"].is_object() || source.exists("setup.py") {
        script += &format!("\n{PIP} . || echo 'Warning: cannot install the project itself as a package'");
    }
    plan.install(source, "pip", &[&script], Vec::new(), &[".venv"]);
    Ok(plan)
}

fn requirement(source: &Source<'_>, project: &Value, pipfile: &Value) -> Requirement {
    let requires = &pipfile["requires"];
    let runtime = source
        .version_file("runtime.txt")
        .filter(|text| text.starts_with("python-"));
    Requirement::first_of(
        Language::Python,
        [
            (".python-version", source.version_file(".python-version")),
            ("runtime.txt", runtime),
            (".tool-versions", source.tool_version(&["python"])),
            ("Pipfile", string(&requires["python_full_version"])),
            ("Pipfile", string(&requires["python_version"])),
            ("pyproject.toml", string(&project["project"]["requires-python"])),
            (
                "pyproject.toml",
                string(&project["tool"]["poetry"]["dependencies"]["python"]),
            ),
        ],
    )
    .tested_with([dockerfile::version(source, "python")])
}

/// Adds an upper bound to a range such as `>=3.12` if the lock file predates the version that Onward would choose.
/// Without a wheel, a package is compiled, which usually fails on a Python that is newer than the package.
fn limit_to_locked_wheels(source: &Source<'_>, plan: &mut Plan) {
    let Some(file) = source.first(&["uv.lock", "poetry.lock"]) else {
        return;
    };
    let wheel = regex(r"-cp3([0-9]{1,2})-cp3[0-9]+m?-manylinux");
    let lock = source.text(&[file]);
    let compiled = lock
        .split("[[package]]")
        .filter(|text| !text.contains("-none-any.whl") && !text.contains("-abi3-"));
    let newest = |text| {
        wheel
            .captures_iter(text)
            .filter_map(|found| found[1].parse::<u32>().ok())
            .max()
    };
    let Some(minor) = compiled.filter_map(newest).min() else {
        return;
    };
    let declared = &plan.requirement;
    let limit = format!("{}, <3.{}", declared.constraint, minor + 1);
    let limited =
        Requirement::first_of(Language::Python, [(file, Some(limit))]).tested_with([declared.tested.clone()]);
    let is_range = declared.file.as_deref() == Some("pyproject.toml");
    if is_range && declared.accepts(&format!("3.{minor}")) && !limited.accepts(&declared.preferred()) {
        plan.requirement = limited;
        plan.notes.push(format!(
            "{file} has packages without wheels for Python versions after 3.{minor}. To use a later version, update \
             the lock file or add .python-version."
        ));
    }
}

/// Runs a command in an empty virtual environment, and then makes that independent of its path.
pub(crate) fn in_new_environment(command: &str) -> String {
    format!(
        "set -e; rm -rf .venv; python3 -m venv .venv; VIRTUAL_ENV=\"$PWD/.venv\" PATH=\"$PWD/{BIN}:$PATH\" {command}; \
         {} | .venv/bin/python -",
        print(RELOCATE)
    )
}

/// `server` is a package that the start command needs and the app does not list.
fn install(source: &Source<'_>, plan: &mut Plan, dependencies: &Dependencies, server: Option<&str>) {
    let tool = dependencies.manager.name();
    let inputs = dependencies.inputs.clone();
    if dependencies.is_empty {
        // This needs neither pip nor a network, and provides `python` on nodes that only have `python3`.
        let script = "rm -rf .venv\npython3 -m venv --without-pip --system-site-packages .venv";
        plan.install(source, "venv", &[script], inputs, &[".venv"]);
        return;
    }
    let scope = if dependencies.is_workspace {
        " --all-packages"
    } else {
        ""
    };
    let uv = format!("with_uv sync --frozen --no-dev --compile-bytecode{scope}");
    let poetry = "with_tool poetry install --no-interaction";
    let create = "\"$python\" -m venv .venv";
    let (packages, project) = match &dependencies.manager {
        Manager::Requirements => (
            format!("{create}\n{PIP} -r requirements.txt"),
            format!("{PIP} --no-deps -e ."),
        ),
        Manager::Pip(arguments) => (
            format!("{create}\n{PIP} {}", words(arguments)),
            format!("{PIP} --no-deps -e ."),
        ),
        Manager::Uv => (format!("{uv} --no-install-project"), format!("{uv} --inexact")),
        Manager::Poetry => (
            format!("{create}\n{poetry} --only main --no-root"),
            format!("{poetry} --only-root"),
        ),
        Manager::Pipenv if source.exists("Pipfile.lock") => {
            (format!("{create}\nwith_tool pipenv sync"), String::new())
        }
        Manager::Pipenv => (
            format!("{create}\nwith_tool pipenv install --skip-lock"),
            String::new(),
        ),
    };
    let server = match (server, &dependencies.manager) {
        (None, _) => String::new(),
        (Some(server), Manager::Uv) => format!("with_uv pip install --python .venv/bin/python {server}"),
        (Some(server), _) => format!("{PIP} {server}"),
    };
    let file = if dependencies.manager == Manager::Requirements {
        "requirements.txt"
    } else {
        "''"
    };
    let fallback = format!(
        "[ $status = 0 ] || use_system_packages {file} {} || exit $status",
        words(&dependencies.unconditional)
    );
    let relocate = format!("{} | .venv/bin/python -", print(RELOCATE));
    // `set -e` has no effect in a subshell whose status is tested, hence the variable.
    let scripts = [
        "rm -rf .venv",
        FUNCTIONS,
        "set +e\n(\nset -e",
        &packages,
        &server,
        ")\nstatus=$?\nset -e",
        &fallback,
        &relocate,
    ];
    plan.install(source, tool, &scripts, inputs, &[".venv"]);

    // A step of its own, so that a change to the source does not invalidate the cached dependencies.
    if dependencies.is_package && !project.is_empty() {
        let project = format!("{project} || echo 'Warning: cannot install the project itself as a package'");
        let tool = format!("{tool} for the project itself");
        plan.install(
            source,
            &tool,
            &[FUNCTIONS, &project, &relocate],
            Vec::new(),
            &[".venv"],
        );
    }
}
