//! Installs the dependencies of a Node.js app with npm, pnpm or Yarn.

use super::Package;
use crate::plan::Plan;
use crate::shell::word;
use crate::source::{Source, capture, regex};

/// pnpm and Yarn are installed into the tree, because scripts and Procfiles call them at run time too.
const TOOLS: &str = ".onward/node";
const TOOLS_BIN: &str = ".onward/node/bin";

/// Native modules compile with the headers of the installed Node.js, which node-gyp would otherwise download. conda has those of
/// libuv one level higher.
const NODE_GYP: &str = r#"prefix=$(node -p 'path.resolve(process.execPath, "../..")' 2>/dev/null) || :
if [ -f "$prefix/include/node/node.h" ] && [ -f "$prefix/include/node/uv.h" -o -f "$prefix/include/uv.h" ]; then
    export npm_config_nodedir="${npm_config_nodedir:-$prefix}"
    [ -f "$prefix/include/node/uv.h" ] || export CPATH="$prefix/include${CPATH:+:$CPATH}"
fi"#;

const LIFECYCLE_SCRIPTS: [&str; 7] = [
    "preinstall",
    "install",
    "postinstall",
    "prepublish",
    "preprepare",
    "prepare",
    "postprepare",
];

/// A package manager, with the version to install.
pub(super) enum Manager {
    Npm,
    Pnpm(String),
    Yarn(String),
    /// Yarn 2 or later.
    Berry(String),
}

impl Manager {
    pub(super) fn find(source: &Source<'_>, package: &Package) -> Self {
        let declared = package.0["packageManager"].as_str().unwrap_or_default();
        let version = capture(r"^[a-z]+@([0-9]+(?:\.[0-9]+){0,2})", declared);
        let name = match declared.split('@').next() {
            Some(name @ ("npm" | "pnpm" | "yarn")) => name,
            _ if source.exists("pnpm-lock.yaml") => "pnpm",
            _ if source.exists("yarn.lock") && !source.exists("package-lock.json") => "yarn",
            _ => "npm",
        };
        let version = version.filter(|_| declared.starts_with(name));
        match name {
            "pnpm" => Manager::Pnpm(version.unwrap_or_else(|| pnpm_version(source).to_owned())),
            "yarn" => {
                let format = capture(
                    r"(?m)^__metadata:\s+version: ([0-9]+)",
                    &source.text(&["yarn.lock"]),
                );
                let version = version.unwrap_or_else(|| match format.as_deref() {
                    None => "1".to_owned(),
                    Some("4") => "2".to_owned(),
                    Some("5" | "6") => "3".to_owned(),
                    Some(_) => "4".to_owned(),
                });
                if version.split('.').next() == Some("1") {
                    Manager::Yarn(version)
                } else {
                    Manager::Berry(version)
                }
            }
            _ => Manager::Npm,
        }
    }

    pub(super) fn program(&self) -> &'static str {
        match self {
            Manager::Npm => "npm",
            Manager::Pnpm(_) => "pnpm",
            Manager::Yarn(_) | Manager::Berry(_) => "yarn",
        }
    }

    /// The npm package that provides the program.
    fn package(&self, source: &Source<'_>) -> Option<String> {
        match self {
            Manager::Npm => None,
            Manager::Pnpm(version) => Some(format!("pnpm@{version}")),
            Manager::Yarn(version) => Some(format!("yarn@{version}")),
            // Yarn 1 starts the release that the repository contains.
            Manager::Berry(_) if source.text(&[".yarnrc.yml"]).contains("yarnPath:") => {
                Some("yarn@1".to_owned())
            }
            Manager::Berry(version) => Some(format!("@yarnpkg/cli-dist@{version}")),
        }
    }

    /// The command includes development dependencies, which builds need.
    fn command(&self, source: &Source<'_>) -> String {
        let flag = |lock: &str, flag: &'static str| if source.exists(lock) { flag } else { "" };
        match self {
            Manager::Npm => {
                let is_locked = source
                    .first(&["package-lock.json", "npm-shrinkwrap.json"])
                    .is_some();
                let verb = if is_locked { "ci" } else { "install" };
                format!("npm {verb} --include=dev --no-audit --no-fund")
            }
            Manager::Pnpm(_) => format!(
                "NODE_ENV=development pnpm install --store-dir \"$CACHE_DIR/pnpm\" --package-import-method copy{}",
                flag("pnpm-lock.yaml", " --frozen-lockfile")
            ),
            // Yarn 1 would reject another release of the Node.js series that `engines` pins.
            Manager::Yarn(_) => format!(
                "yarn install --production=false --non-interactive --ignore-engines{}",
                flag("yarn.lock", " --frozen-lockfile")
            ),
            Manager::Berry(_) => {
                format!(
                    "YARN_GLOBAL_FOLDER=\"$CACHE_DIR/berry\" yarn install{}",
                    flag("yarn.lock", " --immutable")
                )
            }
        }
    }
}

fn pnpm_version(source: &Source<'_>) -> &'static str {
    let format = capture(
        r#"lockfileVersion: ['"]?([0-9]+)"#,
        &source.text(&["pnpm-lock.yaml"]),
    );
    match format.as_deref() {
        Some("5") => "7",
        Some("6") => "8",
        // Versions 9 and 10 share a format, but 10 skips the build scripts of dependencies unless configured.
        _ if source.exists("pnpm-workspace.yaml") => "10",
        _ => "9",
    }
}

pub(super) fn configure(source: &Source<'_>, package: &Package, manager: &Manager, plan: &mut Plan) {
    let is_workspace =
        !package.0["workspaces"].is_null() || source.text(&["pnpm-workspace.yaml"]).contains("packages:");
    let has_scripts = LIFECYCLE_SCRIPTS
        .iter()
        .filter_map(|name| package.script(name))
        .any(|script| {
            // Husky only installs Git hooks.
            !["husky", "husky install"].contains(&script)
        });
    let is_committed = |name: &str| source.exists(&format!("node_modules/{name}"));
    let is_vendored = source.exists("node_modules") && package.dependencies().all(is_committed);
    let lacks_build_tools = plan.build.is_some() && !package.all_dependencies().all(is_committed);
    let is_empty = package.all_dependencies().next().is_none() && !is_workspace && !has_scripts;
    if is_empty || (is_vendored && (!lacks_build_tools || source.procfile.is_some())) {
        plan.build = package.build_script().map(|script| format!("npm run {script}"));
        if !is_empty {
            plan.notes
                .push("node_modules is committed, so no Node.js packages are installed.".to_owned());
        }
        if lacks_build_tools {
            plan.build = None;
            plan.notes.push(
                "The build script does not run, because node_modules lacks devDependencies.".to_owned(),
            );
        }
        return;
    }
    if matches!(manager, Manager::Npm) && source.first(&["bun.lock", "bun.lockb"]).is_some() {
        plan.notes.push(
            "Bun is not supported. npm installs the dependencies and ignores Bun's lock file.".to_owned(),
        );
    }

    let mut outputs = vec!["node_modules"];
    let mut command = manager.command(source);
    if let Some(tool) = manager.package(source) {
        let configuration = if source.exists(".npmrc") {
            " --userconfig .npmrc"
        } else {
            ""
        };
        command = format!(
            "{{ npm install --global --prefix {TOOLS}{configuration} --loglevel error --no-fund {} || command -v {}; }} &&\n\
             export PATH=\"$PWD/{TOOLS_BIN}:$PATH\" &&\n{command}",
            word(&tool),
            manager.program(),
        );
        outputs.push(TOOLS);
        plan.path.push(TOOLS_BIN);
    }
    if matches!(manager, Manager::Pnpm(_)) {
        // Before a script, pnpm 11 would install again what was installed in another directory.
        plan.set_everywhere("PNPM_CONFIG_VERIFY_DEPS_BEFORE_RUN", "false");
    }
    if matches!(manager, Manager::Berry(_)) {
        // Plug'n'Play would load packages from the build's cache at run time.
        plan.set_everywhere("YARN_NODE_LINKER", "node-modules");
        outputs.push(".yarn/install-state.gz");
    }
    if plan.dependencies.is_empty() && plan.build.is_none() && !is_workspace && source.procfile.is_some() {
        // Such an app normally runs without its development tools, so it must also deploy offline.
        command.push_str(
            " || {\necho 'Warning: cannot install the devDependencies; continuing without them'\n\
             mkdir -p node_modules\ntouch node_modules/.onward-no-cache\n}",
        );
    }
    let is_cacheable = !is_workspace && !has_scripts && !reads_source(source, package);
    let inputs = if is_cacheable { inputs(source) } else { Vec::new() };
    let lock = source.first(&[
        "package-lock.json",
        "npm-shrinkwrap.json",
        "pnpm-lock.yaml",
        "yarn.lock",
    ]);
    let may_compile =
        lock.is_none_or(|file| regex(r"gyp|prebuild|node-addon|\bnan\b").is_match(&source.text(&[file])));
    let headers = if may_compile { NODE_GYP } else { "" };
    plan.install(source, manager.program(), &[headers, &command], inputs, &outputs);
}

fn reads_source(source: &Source<'_>, package: &Package) -> bool {
    let local = regex(r#""(?:file:|link:|portal:|workspace:|patch:|\.\.?/|/|~/)|\.(?:tgz|patch)""#);
    let fields = [
        "dependencies",
        "devDependencies",
        "optionalDependencies",
        "overrides",
        "resolutions",
        "pnpm",
    ];
    let files = [
        "binding.gyp",
        "patches",
        ".pnpmfile.cjs",
        ".yarn/cache",
        ".yarn/patches",
        ".pnp.cjs",
    ];
    fields.iter().any(|field| local.is_match(&package.0[field].to_string()))
        || source.first(&files).is_some()
        || regex("offline-mirror|yarn-path").is_match(&source.text(&[".yarnrc"]))
        // Its install script generates code from the app's schema.
        || package.has("@prisma/client")
}

fn inputs(source: &Source<'_>) -> Vec<String> {
    let mut inputs = source.files(&[
        "package.json",
        "package-lock.json",
        "npm-shrinkwrap.json",
        ".npmrc",
        "pnpm-lock.yaml",
        "pnpm-workspace.yaml",
        "yarn.lock",
        ".yarnrc",
        ".yarnrc.yml",
    ]);
    for directory in [".yarn/releases", ".yarn/plugins", ".yarn/plugins/@yarnpkg"] {
        inputs.extend(
            source
                .children(directory, "js")
                .into_iter()
                .filter(|path| source.read(path).is_some()),
        );
    }
    inputs
}
