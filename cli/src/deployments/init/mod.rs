//! `onward app init`: writes `onward.yaml` from what the detector finds, and creates the app.

mod template;

use super::create;
use crate::shell::{Failure, Result, Session, dns_label, git, printable, temporary_for};
use clap::Args;
use onward_runner_detect::{Detected, Directory, detect, detect_dependencies};
use serde::Serialize;
use std::io::{self, Write};
use std::path::{Component, Path};

const FILE: &str = "onward.yaml";

/// Arguments of `app init`.
#[derive(Debug, Args)]
pub struct Init {
    /// The name of the app [default: the name of the current directory]
    name: Option<String>,
    /// The subdirectory that contains the app [default: the current directory]
    #[arg(long, value_name = "DIR")]
    directory: Option<String>,
    /// Overwrite an existing onward.yaml
    #[arg(long)]
    force: bool,
    /// Only write onward.yaml; do not contact the cluster
    #[arg(long)]
    no_create: bool,
}

/// The result of `app init`.
#[derive(Serialize)]
struct Initialized {
    app: String,
    file: &'static str,
    created: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    git_url: Option<String>,
    languages: Vec<&'static str>,
    needs: Vec<String>,
}

pub(super) async fn run(session: &mut Session<'_>, arguments: Init) -> Result {
    let app = app_name(arguments.name)?;
    if Path::new(FILE).exists() && !arguments.force {
        return Err(Failure::usage(format!(
            "{FILE} already exists; pass --force to overwrite it"
        )));
    }
    let directory = subdirectory(arguments.directory.as_deref().unwrap_or("."))?;
    let root = Path::new(directory.as_deref().unwrap_or("."));
    if !root.is_dir() {
        return Err(Failure::usage(format!("{}: no such directory", root.display())));
    }
    let tree = Directory::new(root);
    let mut detected = detect(&tree).map_err(|error| Failure::usage(printable(&error.to_string())))?;
    let prefix = git(&["rev-parse", "--show-prefix"]);
    let directory = match (&prefix, directory) {
        (None, directory) => directory,
        (Some(prefix), None) => subdirectory(prefix)?,
        (Some(_), Some(_)) => {
            return Err(Failure::usage(
                "--directory must be used in the root of the Git repository; alternatively, run the command \
                 without it in the app's directory",
            ));
        }
    };
    for line in summary(&detected) {
        session.output.message(&printable(&line));
    }
    // Declaring what runs would turn off a generator's or a member's build, so the file does not suggest it.
    if detect_dependencies(&tree).is_ok_and(|declared| declared.build != detected.build) {
        detected.run = None;
        detected.site = None;
    }
    let text = template::render(&app, directory.as_deref(), &detected)?;
    let mut result = Initialized {
        app,
        file: FILE,
        created: false,
        git_url: None,
        languages: detected.languages.iter().map(|it| it.language.id()).collect(),
        needs: detected.addons,
    };
    // The file is written last, so that a failed command can be repeated without --force.
    let mut next_steps = String::new();
    if !arguments.no_create {
        next_steps = prepare_app(session, &mut result, directory.clone())
            .await
            .map_err(|failure| failure.and(&format!("; to write only {FILE}, pass --no-create")))?;
    }
    if let Some(directory) = directory.filter(|_| prefix.is_some() && !result.created) {
        session.output.message(&format!(
            "note: a push finds {FILE} in this directory only after `onward app set {} --directory {}`",
            result.app,
            printable(&directory)
        ));
    }
    write(&text).map_err(|error| Failure::Refused(format!("cannot write {FILE}: {error}")))?;
    session
        .output
        .done(&result, |_| format!("wrote {FILE}{next_steps}"))
}

/// Creates the app unless it exists. Returns the next steps, to append to the final message.
async fn prepare_app(
    session: &mut Session<'_>,
    result: &mut Initialized,
    directory: Option<String>,
) -> Result<String> {
    let app = &result.app;
    let spec = if let Some(existing) = create::find(session, app).await? {
        session
            .output
            .message(&format!("app {app} already exists and was not changed"));
        existing.spec
    } else {
        result.created = true;
        create::create(session, app, directory).await?
    };
    if !spec.detect {
        session.output.message(&format!(
            "warning: app {app} ignores {FILE} until you run `onward app set {app} --detect`"
        ));
    }
    if spec.source.repository != format!("onward:{app}") {
        return Ok(String::new());
    }
    let (url, commands) = create::git_url(session, app, &spec).await?;
    result.git_url = Some(url);
    Ok(format!(
        "; to deploy the app, commit your files and run:\n{commands}"
    ))
}

fn write(text: &str) -> io::Result<()> {
    let mut file = temporary_for(Path::new(FILE))?;
    file.write_all(text.as_bytes())?;
    file.persist(FILE)?;
    Ok(())
}

fn app_name(given: Option<String>) -> Result<String> {
    if let Some(name) = given {
        return create::valid_name(name);
    }
    let current = std::env::current_dir().unwrap_or_default();
    let name = dns_label(&current.file_name().unwrap_or_default().to_string_lossy());
    if name.is_empty() {
        return Err(Failure::usage(
            "cannot derive an app name from the current directory; run `onward app init NAME`",
        ));
    }
    Ok(name)
}

/// Normalizes `--directory`; `None` for the current directory.
fn subdirectory(path: &str) -> Result<Option<String>> {
    let mut names = Vec::new();
    for component in Path::new(path).components() {
        match component {
            Component::CurDir => {}
            Component::Normal(name) => names.push(name.to_string_lossy()),
            _ => {
                return Err(Failure::usage(format!(
                    "invalid --directory `{path}`: expected a relative path below the current directory"
                )));
            }
        }
    }
    Ok((!names.is_empty()).then(|| names.join("/")))
}

/// The lines that describe what was detected.
fn summary(detected: &Detected) -> Vec<String> {
    let mut found = Vec::new();
    for requirement in &detected.languages {
        let language = format!("{} {}", requirement.language, requirement.constraint);
        let file = requirement.file.as_ref().map(|file| format!(" (from {file})"));
        found.push(format!("{}{}", language.trim_end(), file.unwrap_or_default()));
    }
    if found.is_empty() {
        found.extend(detected.installs.first().map(|install| install.tool.clone()));
    }
    found.extend(detected.framework.clone());
    found.extend(detected.has_dockerfile.then(|| "a Dockerfile".to_owned()));
    found.extend(detected.has_procfile.then(|| "a Procfile".to_owned()));
    found.extend(detected.site.is_some().then(|| "a static site".to_owned()));
    let mut lines = vec![if found.is_empty() {
        format!("warning: no language was detected; set `run` in {FILE}, or add a Procfile or a Dockerfile")
    } else {
        format!("detected {}", found.join(", "))
    }];
    let tools: Vec<&str> = detected
        .installs
        .iter()
        .map(|install| install.tool.as_str())
        .collect();
    let site = detected.site.as_ref().map(|site| site.directory.clone());
    for (name, value) in [
        ("install", tools.join(", ")),
        ("build", detected.build.clone().unwrap_or_default()),
        ("run", detected.run.clone().unwrap_or_default()),
        ("static", site.unwrap_or_default()),
        ("add-ons", detected.addons.join(", ")),
    ] {
        if !value.is_empty() {
            lines.push(format!("  {name:8} {value}"));
        }
    }
    lines.extend(detected.migrate.iter().map(|command| {
        format!("warning: Database migrations do not run automatically. To run them at each deploy, set `before: {command}` in {FILE}.")
    }));
    lines.extend(detected.notes.iter().map(|note| format!("warning: {note}")));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_directory_is_below_the_current_one() {
        assert_eq!(subdirectory("./apps/web/").unwrap().as_deref(), Some("apps/web"));
        assert_eq!(subdirectory(".").unwrap(), None);
        assert!(subdirectory("../web").is_err() && subdirectory("/web").is_err());
    }
}
