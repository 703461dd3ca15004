//! Node.js: the version, the build script and the start command.

mod frameworks;
mod install;
pub(crate) mod workspace;

use crate::combine::mentions;
use crate::plan::Plan;
use crate::shell::word;
use crate::source::{Source, join, keys, regex, string};
use crate::{DetectError, Language, Requirement, Site, dockerfile};
use install::Manager;
use serde_json::Value;

pub(crate) const PROGRAMS: &[&str] = &[
    "node",
    "npm",
    "npx",
    "yarn",
    "pnpm",
    "next",
    "nuxt",
    "tsx",
    "ts-node",
    "nodemon",
    "pm2-runtime",
];

const SERVER_FRAMEWORKS: &[(&str, &str)] = &[
    ("@nestjs/core", "NestJS"),
    ("@adonisjs/core", "AdonisJS"),
    ("express", "Express"),
    ("fastify", "Fastify"),
    ("koa", "Koa"),
    ("hono", "Hono"),
    ("@hapi/hapi", "hapi"),
    ("restify", "restify"),
    ("socket.io", "Socket.IO"),
];

/// The contents of `package.json`.
struct Package(Value);

impl Package {
    fn script(&self, name: &str) -> Option<&str> {
        self.0["scripts"][name]
            .as_str()
            .map(str::trim)
            .filter(|script| !script.is_empty())
    }

    fn build_script(&self) -> Option<&'static str> {
        ["heroku-postbuild", "build"]
            .into_iter()
            .find(|name| self.script(name).is_some())
    }

    fn dependencies(&self) -> impl Iterator<Item = &str> {
        keys(&self.0["dependencies"])
    }

    fn all_dependencies(&self) -> impl Iterator<Item = &str> {
        ["dependencies", "devDependencies", "optionalDependencies"]
            .into_iter()
            .flat_map(|field| keys(&self.0[field]))
    }

    fn has(&self, dependency: &str) -> bool {
        self.all_dependencies().any(|name| name == dependency)
    }
}

pub(crate) fn has_build_script(source: &Source<'_>) -> bool {
    match source.json("package.json") {
        Ok(package) => package.is_some_and(|package| Package(package).build_script().is_some()),
        // A syntax error must not cause a site to be published unbuilt.
        Err(_) => source.text(&["package.json"]).contains("\"build\""),
    }
}

/// A directory with a usual name and a build script, and the command that builds it.
pub(crate) fn front_end(source: &Source<'_>) -> Option<(String, String)> {
    ["frontend", "client", "web", "ui", "app"]
        .into_iter()
        .find_map(|directory| {
            let package = Package(source.json(&format!("{directory}/package.json")).ok()??);
            let command = format!(
                "cd {directory} && npm install --include=dev && npm run {}",
                package.build_script()?
            );
            Some((directory.to_owned(), command))
        })
}

pub(crate) fn detect(source: &Source<'_>) -> Result<Option<Plan>, DetectError> {
    let Some(package) = source.json("package.json")?.map(Package) else {
        return Ok(None);
    };
    let versions = [
        ("package.json", string(&package.0["engines"]["node"])),
        (".nvmrc", source.version_file(".nvmrc")),
        (".node-version", source.version_file(".node-version")),
        (".tool-versions", source.tool_version(&["nodejs", "node"])),
        ("package.json", string(&package.0["volta"]["node"])),
    ];
    // `engines` is usually a range, and the other files name the version that the authors use.
    let used = versions[1..].iter().map(|(_, version)| version.clone());
    let tested = Vec::from_iter(used.chain([dockerfile::version(source, "node")]));
    let mut plan = Plan::new(Requirement::first_of(Language::Node, versions).tested_with(tested));
    plan.dependencies = package.dependencies().map(str::to_owned).collect();
    plan.path.push("node_modules/.bin");
    plan.env.insert("NODE_ENV", "production");
    plan.set_everywhere("NPM_CONFIG_UPDATE_NOTIFIER", "false");
    let manager = Manager::find(source, &package);
    plan.build = package
        .build_script()
        .map(|script| format!("{} run {script}", manager.program()));
    install::configure(source, &package, &manager, &mut plan);

    configure_start(source, &package, &mut plan);
    plan.fallback = only_program(&package);
    plan.migrate = migration_command(source, &package);
    if plan.run.is_none() && plan.site.is_none() && !source.has_command {
        workspace::configure(source, &package, &manager, &mut plan);
    }

    let is_named = mentions(source.procfile.as_deref().unwrap_or_default(), PROGRAMS);
    let runs = if source.procfile.is_some() {
        is_named
    } else {
        plan.run.is_some()
    };
    let has_work = !plan.installs.is_empty() || plan.build.is_some() || !plan.dependencies.is_empty();
    Ok((runs || has_work).then_some(plan))
}

fn configure_start(source: &Source<'_>, package: &Package, plan: &mut Plan) {
    plan.run = start_command(source, package);
    plan.framework = plan.find_framework(SERVER_FRAMEWORKS);
    let start = package.script("start").unwrap_or_default();
    // Projects for static sites often use `start` for the development server.
    let starts_tool = regex(
        r"(?:^|[\s/])(?:vite|react-scripts|craco|ng|vue-cli-service|astro|gatsby|docusaurus|eleventy|parcel|webpack|webpack-dev-server|serve|http-server|live-server|nuxt|next)(?:\s|$)|run (?:dev|develop|serve)\b",
    )
    .is_match(start);
    let has_server = plan.run.is_some() && !starts_tool;
    plan.is_server = has_server && plan.framework.is_some();
    let starts_program = has_server && plan.build.is_some() && mentions(start, &["node", "tsx", "ts-node"]);
    if !plan.is_server && !starts_program {
        frameworks::configure(source, package, plan);
        if plan.site.is_none() && !plan.is_server && plan.build.is_some() && source.exists("index.html") {
            plan.site = Some(Site {
                directory: "dist".to_owned(),
                spa: false,
            });
        }
    }
    if plan.site.is_some() {
        plan.run = None;
    }
}

/// The command for a package that provides one program.
fn only_program(package: &Package) -> Option<String> {
    let file = match &package.0["bin"] {
        Value::Object(programs) if programs.len() == 1 => programs.values().next()?,
        other => other,
    };
    Some(format!("exec node ./{}", word(&join(".", file.as_str()?)?)))
}

fn migration_command(source: &Source<'_>, package: &Package) -> Option<String> {
    let mut startup = ["prestart", "start"]
        .into_iter()
        .filter_map(|name| package.script(name));
    if startup.any(|script| script.contains("migrat")) {
        return None;
    }
    // A script for Prisma usually creates migrations instead of applying them.
    if source.exists("prisma/migrations") {
        return Some("npx prisma migrate deploy".to_owned());
    }
    let script = ["migrate", "db:migrate"]
        .into_iter()
        .find(|name| package.script(name).is_some())?;
    Some(format!("npm run {script}"))
}

fn start_command(source: &Source<'_>, package: &Package) -> Option<String> {
    // npm can run the scripts of any package manager, and is always installed.
    if package.script("start").is_some() {
        let is_nest = package.script("start") == Some("nest start") && package.script("start:prod").is_some();
        return Some(
            if is_nest {
                "exec npm run start:prod"
            } else {
                "exec npm start"
            }
            .to_owned(),
        );
    }
    let main = package.0["main"].as_str().and_then(|main| join(".", main));
    // The build may create `main`, but only a server framework shows that the package is not a library.
    let is_built =
        package.build_script().is_some() && SERVER_FRAMEWORKS.iter().any(|(name, _)| package.has(name));
    let usual = source.first(&["server.js", "server.mjs", "app.js", "index.js", "index.mjs"]);
    let main = main.filter(|main| source.exists(main) || (is_built && usual.is_none()));
    let file = main.or(usual.map(str::to_owned))?;
    let prefix = if file.starts_with('-') { "./" } else { "" };
    Some(format!("exec node {prefix}{}", word(&file)))
}
