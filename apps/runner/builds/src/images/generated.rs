//! Generates the Dockerfiles of apps that have none.

use super::Dockerfile;
use onward_statemachine::deployments::apps::{Env, EnvValue};
use onward_statemachine::deployments::builds::{Install, Plan};
use serde_json::json;

/// The `CACHE_DIR` of a detected build. Dependencies are cached as layers, so it lasts for one build only.
const CACHE: &str = "/var/cache/onward";
/// The version of the Cloud Native Buildpacks platform specification that the build follows.
const PLATFORM_API: &str = "CNB_PLATFORM_API=0.10";

/// The text of a Dockerfile whose commands get the build's variables and secrets.
#[derive(Default)]
struct Writer {
    text: String,
    mounts: String,
    exports: String,
}

impl Writer {
    fn line(&mut self, line: &str) {
        self.text += line;
        self.text.push('\n');
    }

    fn declare(&mut self, env: &Env) {
        for (name, value) in env {
            let EnvValue::Plain(text) = value else {
                self.mounts += &format!("--mount=type=secret,id={name},mode=0444 ");
                self.exports += &format!("export {name}=\"$(cat /run/secrets/{name})\"\n");
                continue;
            };
            self.line(&format!("ARG {name}"));
            // Without BuildKit, an `ENV` of the image takes precedence over an argument.
            if name != "PATH" && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_') {
                self.exports += &format!("export {name}='{}'\n", text.replace('\'', r"'\''"));
            }
        }
    }

    fn run(&mut self, command: &str) {
        // As JSON, any command is a single line and cannot add instructions.
        let words = json!(["/bin/sh", "-c", format!("{}{command}", self.exports)]);
        self.line(&format!("RUN {}{words}", self.mounts));
    }
}

impl Dockerfile {
    /// Builds and runs a source tree on an image. `env` is the build's environment.
    pub fn within(image: &str, command: Option<&str>, env: &Env) -> Self {
        let mut file = Writer::default();
        file.line(&format!("FROM {image}\nWORKDIR /app\nCOPY . ."));
        file.declare(env);
        if let Some(command) = command {
            file.run(command);
        }
        Dockerfile::Text(file.text)
    }

    /// Carries out a detected plan on its image.
    pub fn of_plan(image: &str, plan: &Plan, env: &Env) -> Self {
        Dockerfile::Text(if plan.buildpacks {
            buildpacks(image, plan, env)
        } else {
            steps(image, plan, env)
        })
    }

    /// The command that starts the `web` process that the buildpacks defined. The launcher selects a process by its own name.
    pub fn buildpacks_web_command() -> String {
        format!("env {PLATFORM_API} /cnb/process/web")
    }
}

fn steps(image: &str, plan: &Plan, env: &Env) -> String {
    let mut file = Writer::default();
    let others = plan.runtimes.iter().skip(1);
    let others = Vec::from_iter(others.filter_map(|it| Some((it.language.as_str(), it.image.as_ref()?))));
    for (language, image) in &others {
        file.line(&format!("FROM {image} AS onward-{language}"));
    }
    file.line(&format!("FROM {image}\nENTRYPOINT []"));
    for (language, _) in others {
        // The official images install their language in /usr/local.
        let (from, to) = match language {
            "composer" => ("/usr/bin/composer", "/usr/local/bin/composer"),
            _ => ("/usr/local", "/usr/local"),
        };
        file.line(&format!("COPY --from=onward-{language} {from} {to}"));
        match language {
            "go" => file.line("ENV PATH=/usr/local/go/bin:$PATH"),
            "rust" => file.line("ENV PATH=/usr/local/cargo/bin:$PATH RUSTUP_HOME=/usr/local/rustup"),
            _ => {}
        }
    }
    file.line(&format!("WORKDIR /app\nARG CACHE_DIR={CACHE}"));
    file.declare(env);
    install_packages(&mut file, plan);
    let path = String::from_iter(plan.path.iter().map(|directory| format!("/app/{directory}:")));
    if !path.is_empty() {
        file.line(&format!("ENV PATH={path}$PATH"));
    }
    file.run(r#"mkdir -p "$CACHE_DIR""#);
    // Installs that precede the copy of the source are layers that later builds reuse.
    let cached = plan
        .installs
        .iter()
        .take_while(|install| is_cacheable(install))
        .count();
    for install in &plan.installs[..cached] {
        for input in &install.inputs {
            file.line(&format!("COPY {input} {input}"));
        }
        file.run(&install.command);
    }
    file.line("COPY . .");
    for install in &plan.installs[cached..] {
        file.run(&install.command);
    }
    let build = plan.build.as_deref().unwrap_or(":");
    file.run(&format!("(\n{build}\n) && rm -rf {CACHE}"));
    file.text
}

/// `COPY` expands wildcards and variables, so only plain file names are safe in it.
fn is_cacheable(install: &Install) -> bool {
    let is_plain = |name: &String| {
        !name.starts_with('-')
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "._-/".contains(c))
    };
    !install.inputs.is_empty() && install.inputs.iter().all(is_plain)
}

fn install_packages(file: &mut Writer, plan: &Plan) {
    if plan.system_packages.is_empty() {
        return;
    }
    // The state machine allows only plain words as package names.
    let packages = Vec::from_iter(plan.system_packages.iter().map(String::as_str)).join(" ");
    file.run(&format!(
        "if command -v apk >/dev/null; then apk add --no-cache {packages}; else apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends {packages} && rm -rf /var/lib/apt/lists/*; fi"
    ));
}

/// Runs the lifecycle's detector and builder. The app stays in the builder image, because exporting it to a run image would
/// require a registry or the container runtime's socket.
fn buildpacks(builder: &str, plan: &Plan, env: &Env) -> String {
    let mut file = Writer::default();
    file.line(&format!("FROM {builder}\nUSER root\nENV {PLATFORM_API}"));
    file.declare(env);
    install_packages(&mut file, plan);
    file.line("WORKDIR /workspace\nCOPY . .");
    file.run(
        r#"mkdir -p /layers /platform/env /cnb/process && ln -sf /cnb/lifecycle/launcher /cnb/process/web && chown -R "$CNB_USER_ID:$CNB_GROUP_ID" /workspace /layers /platform"#,
    );
    file.line("USER ${CNB_USER_ID}:${CNB_GROUP_ID}");
    let variables = String::from_iter(
        env.keys()
            .map(|name| format!("printf %s \"${name}\" >/platform/env/{name}\n")),
    );
    file.run(&format!(
        "set -e\n{variables}/cnb/lifecycle/detector\n/cnb/lifecycle/builder\nrm -f /platform/env/*"
    ));
    file.line(r#"ENTRYPOINT ["/cnb/lifecycle/launcher", "--"]"#);
    file.text
}
