//! Finds a Python app's package manager and dependencies.

use crate::source::{Source, content_lines, items, join, keys, parent, regex};
use serde_json::Value;
use std::collections::BTreeSet;

const INCLUDED_FILES_MAX: usize = 50;

#[derive(PartialEq, Eq)]
pub(super) enum Manager {
    /// pip with `requirements.txt`.
    Requirements,
    /// pip with these arguments, from `pyproject.toml`.
    Pip(Vec<String>),
    Uv,
    Poetry,
    Pipenv,
}

impl Manager {
    pub(super) fn name(&self) -> &'static str {
        match self {
            Manager::Requirements | Manager::Pip(_) => "pip",
            Manager::Uv => "uv",
            Manager::Poetry => "Poetry",
            Manager::Pipenv => "Pipenv",
        }
    }
}

pub(super) struct Dependencies {
    pub(super) manager: Manager,
    /// Normalised names of the direct dependencies.
    pub(super) names: BTreeSet<String>,
    /// The names without an environment marker.
    pub(super) unconditional: BTreeSet<String>,
    /// Empty if the installation depends on the source.
    pub(super) inputs: Vec<String>,
    /// Whether there is nothing to install.
    pub(super) is_empty: bool,
    /// Whether the project itself still has to be installed after its dependencies.
    pub(super) is_package: bool,
    pub(super) is_workspace: bool,
}

impl Dependencies {
    pub(super) fn find(source: &Source<'_>, project: &Value, pipfile: &Value) -> Option<Self> {
        let poetry = &project["tool"]["poetry"];
        let has_project = project["project"].is_object();
        let listed: Vec<&str> = items(&project["project"]["dependencies"])
            .filter_map(Value::as_str)
            .collect();
        let is_dynamic = items(&project["project"]["dynamic"]).any(|field| field == "dependencies");
        let (manager, files): (_, &[&str]) = if source.exists("uv.lock") && !project.is_null() {
            (Manager::Uv, &["pyproject.toml", "uv.lock", "uv.toml"])
        } else if source.exists("poetry.lock") && !project.is_null() {
            (Manager::Poetry, &["pyproject.toml", "poetry.lock", "poetry.toml"])
        } else if !pipfile.is_null() && (source.exists("Pipfile.lock") || !source.exists("requirements.txt"))
        {
            (Manager::Pipenv, &["Pipfile", "Pipfile.lock"])
        } else if source.read("requirements.txt").is_some() {
            return Some(Self::of_requirements(source));
        } else if poetry.is_object() {
            (Manager::Poetry, &["pyproject.toml", "poetry.toml"])
        } else if is_dynamic || (has_project && listed.is_empty()) {
            (Manager::Pip(vec!["-e".to_owned(), ".".to_owned()]), &[])
        } else if has_project {
            let arguments = ["--"].iter().chain(&listed).map(|text| (*text).to_owned());
            (Manager::Pip(arguments.collect()), &["pyproject.toml"])
        } else if source.procfile.is_none()
            && let Some(found) = Self::of_setuptools(source)
        {
            return Some(found);
        } else {
            return None;
        };

        let mut found = Self::new(manager, source.files(files));
        if found.manager == Manager::Pipenv {
            keys(&pipfile["packages"]).for_each(|name| found.add(name));
        } else {
            let names = keys(&poetry["dependencies"]).filter(|name| *name != "python");
            listed
                .iter()
                .copied()
                .chain(names)
                .for_each(|name| found.add(name));
            let is_buildable =
                project["build-system"].is_object() || project["tool"]["uv"]["package"] == true;
            found.is_package = is_buildable && poetry["package-mode"] != false && !files.is_empty();
        }
        // Without dependencies, only a `src` layout or scripts make an installation necessary.
        let needs_project = source.exists("src") || project["project"]["scripts"].is_object();
        let is_workspace = project["tool"]["uv"]["workspace"].is_object();
        found.is_workspace = is_workspace;
        found.is_empty = found.names.is_empty() && !is_dynamic && !needs_project && !is_workspace;
        let local = regex(r#"(?m)[{,]\s*path\s*=|file:|^type = "(directory|file)""#);
        if is_workspace || files.iter().any(|file| local.is_match(&source.text(&[file]))) {
            found.inputs.clear();
        }
        Some(found)
    }

    fn new(manager: Manager, inputs: Vec<String>) -> Self {
        Dependencies {
            manager,
            names: BTreeSet::new(),
            unconditional: BTreeSet::new(),
            inputs,
            is_empty: true,
            is_package: false,
            is_workspace: false,
        }
    }

    /// `setup.py` is a program, so the names are only those that it has as literal strings.
    fn of_setuptools(source: &Source<'_>) -> Option<Self> {
        let text = ["setup.py", "setup.cfg"]
            .map(|file| source.text(&[file]))
            .join("\n");
        let (_, rest) = text.split_once("install_requires")?;
        let mut found = Self::new(Manager::Pip(vec!["-e".to_owned(), ".".to_owned()]), Vec::new());
        found.is_empty = false;
        let list = regex(r"(?m)\]\s*,?\s*$|^\S")
            .split(rest.trim_start_matches([' ', '=']))
            .find(|it| !it.is_empty());
        for word in list.unwrap_or_default().split(['\'', '"', '\n']) {
            found.add(word.trim());
        }
        Some(found)
    }

    fn of_requirements(source: &Source<'_>) -> Self {
        let mut found = Self::new(Manager::Requirements, vec!["requirements.txt".to_owned()]);
        let include = regex(r"^(?:-r|-c|--requirement|--constraint)[\s=]*(\S+)");
        let local = regex(
            r"^(?:(?:-e|--editable|-f|--find-links)[\s=]*)?[./]|^(?:-e|--editable|-f|--find-links)[^:]*$|^[^:]*(?:/|\.whl|\.tar\.gz|\.zip)[^:]*$|file:|\$\{",
        );
        let mut needs_source = false;
        let mut next = 0;
        while let Some(file) = found.inputs.get(next).cloned() {
            next += 1;
            for line in content_lines(&source.text(&[&file])) {
                found.is_empty = false;
                let Some(included) = include.captures(line) else {
                    needs_source |= local.is_match(line);
                    found.add(line);
                    continue;
                };
                match join(parent(&file), &included[1]) {
                    Some(path) if found.inputs.contains(&path) => {}
                    Some(path) if found.inputs.len() < INCLUDED_FILES_MAX && source.read(&path).is_some() => {
                        found.inputs.push(path);
                    }
                    _ => needs_source = true,
                }
            }
        }
        if needs_source {
            found.inputs.clear();
        }
        found
    }

    /// Records the name in a requirement such as `Flask_Login>=0.6`.
    fn add(&mut self, requirement: &str) {
        let is_name = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let (name, rest) =
            requirement.split_at(requirement.find(|c| !is_name(c)).unwrap_or(requirement.len()));
        if !name.starts_with(|c: char| c.is_ascii_alphanumeric()) || rest.starts_with(['+', ':', '/']) {
            return;
        }
        let name = name.to_ascii_lowercase().replace(['_', '.'], "-");
        if name == "fastapi" && (rest.starts_with("[standard") || rest.starts_with("[all")) {
            self.names.insert("uvicorn".to_owned());
        }
        if !rest.contains(';') {
            self.unconditional.insert(name.clone());
        }
        self.names.insert(name);
    }
}
