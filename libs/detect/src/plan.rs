//! What the detector of one language reports.

use crate::source::Source;
use crate::{Install, Language, Requirement, Site, shell};
use std::collections::{BTreeMap, BTreeSet};

/// How to build and run the part of a tree that is in one language.
pub(crate) struct Plan {
    pub(crate) requirement: Requirement,
    /// Whether Onward must provide the language.
    pub(crate) needs_runtime: bool,
    pub(crate) framework: Option<&'static str>,
    pub(crate) installs: Vec<Install>,
    pub(crate) build: Option<String>,
    pub(crate) run: Option<String>,
    /// A start command for a tree that has neither `run` nor a site.
    pub(crate) fallback: Option<String>,
    pub(crate) migrate: Option<String>,
    pub(crate) hosts_variable: Option<String>,
    pub(crate) site: Option<Site>,
    /// Whether there clearly is a server: a server framework and an entry point.
    pub(crate) is_server: bool,
    /// The names of the programs that the build creates, as a Procfile would use them.
    pub(crate) programs: Vec<String>,
    pub(crate) dependencies: BTreeSet<String>,
    pub(crate) path: Vec<&'static str>,
    pub(crate) build_env: BTreeMap<&'static str, &'static str>,
    pub(crate) env: BTreeMap<&'static str, &'static str>,
    pub(crate) notes: Vec<String>,
}

impl Plan {
    pub(crate) fn new(requirement: Requirement) -> Self {
        Plan {
            requirement,
            needs_runtime: true,
            framework: None,
            installs: Vec::new(),
            build: None,
            run: None,
            fallback: None,
            migrate: None,
            hosts_variable: None,
            site: None,
            is_server: false,
            programs: Vec::new(),
            dependencies: BTreeSet::new(),
            path: Vec::new(),
            build_env: BTreeMap::new(),
            env: BTreeMap::new(),
            notes: Vec::new(),
        }
    }

    pub(crate) fn depends_on(&self, name: &str) -> bool {
        self.dependencies.contains(name)
    }

    /// The display name of the first dependency in the table that the app has.
    pub(crate) fn find_framework(&self, table: &[(&str, &'static str)]) -> Option<&'static str> {
        let found = table.iter().find(|(dependency, _)| self.depends_on(dependency));
        found.map(|(_, name)| *name)
    }

    /// Builds and runs the app in a directory of the workspace.
    pub(crate) fn adopt_member(&mut self, directory: &str, member: Plan) {
        let enter = format!("cd ./{}", shell::word(directory));
        // pnpm links a member's programs only there.
        let enter = match member.requirement.language {
            Language::Node => format!("{enter} && PATH=\"$PWD/node_modules/.bin:$PATH\""),
            _ => enter,
        };
        self.build = member.build.map(|build| format!("{enter} || exit; {build}"));
        self.run = member.run.map(|run| format!("{enter} && {run}"));
        self.migrate = member.migrate.map(|migrate| format!("{enter} && {migrate}"));
        self.hosts_variable = member.hosts_variable;
        self.site = member.site.map(|site| Site {
            directory: format!("{directory}/{}", site.directory),
            ..site
        });
        self.framework = member.framework;
        self.is_server = member.is_server;
        self.dependencies.extend(member.dependencies);
        self.build_env.extend(member.build_env);
        self.env.extend(member.env);
        self.notes.extend(member.notes);
    }

    /// The only app of a workspace, with its directory. If there are several, a note lists them.
    pub(crate) fn only_member<T>(&mut self, mut apps: Vec<(String, T)>) -> Option<(String, T)> {
        if apps.len() <= 1 {
            return apps.pop();
        }
        let directories = Vec::from_iter(apps.iter().take(10).map(|(directory, _)| directory.as_str()));
        self.notes.push(format!(
            "The workspace has several apps: {}. Set `build`, and `run` or `static`, for one of them, starting from the root.",
            directories.join(", ")
        ));
        None
    }

    /// Sets a variable at build time and at run time.
    pub(crate) fn set_everywhere(&mut self, name: &'static str, value: &'static str) {
        self.build_env.insert(name, value);
        self.env.insert(name, value);
    }

    /// Adds an install step, which is cached if `inputs` is not empty.
    pub(crate) fn install(
        &mut self,
        source: &Source<'_>,
        tool: &str,
        scripts: &[&str],
        mut inputs: Vec<String>,
        outputs: &[&str],
    ) {
        // A committed output is an input too, and would overwrite the installed files in an image.
        let is_committed = source.first(outputs).is_some();
        let is_unusual = |input: &String| !shell::is_plain(input) || input.starts_with('-');
        if is_committed || inputs.iter().any(is_unusual) {
            inputs.clear();
        }
        self.installs.push(Install {
            tool: tool.to_owned(),
            command: shell::one_line(scripts),
            inputs,
            outputs: outputs.iter().map(|output| (*output).to_owned()).collect(),
        });
    }
}
