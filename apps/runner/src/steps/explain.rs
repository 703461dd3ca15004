//! Completes the reason of a failed step: which process failed, and the likely cause.

use super::inspect::preview_note;
use super::{Attempt, Replica};
use crate::artifacts::source_inputs;
use crate::commands::RELEASE_COMMAND;
use crate::scratch::Scratch;
use crate::unsaved_files::declaration;
use onward_runner_builds::{Builds, Images};
use onward_runner_detect::{
    BuildCause, Cause, Directory, cannot_load_app, find_build_cause, find_cause, missing_settings_file,
    too_new_language,
};
use onward_runner_drivers::InstanceId;
use onward_runner_host::diagnosis::{amend, crlf_in_tree, wrapped_archive};
use onward_runner_host::logs::without_output;
use onward_runner_host::processes::exit;
use onward_statemachine::deployments::apps::{EnvValue, Name, ProcessName, Source, Spec};
use onward_statemachine::deployments::builds::Inputs;
use onward_statemachine::deployments::instances::{Kind, Rollout, Step};
use std::sync::Arc;

pub(crate) struct Explainer {
    pub(crate) builds: Arc<Builds>,
    pub(crate) images: Images,
    pub(crate) scratch: Scratch,
}

impl Explainer {
    pub(super) async fn explain(&self, attempt: Attempt<'_>, reason: String) -> String {
        let explained = match attempt.id.step {
            Step::Building => self.explain_build(&attempt.id.app, &attempt.step.rollout, &reason),
            Step::Starting | Step::Checking | Step::Switching => match attempt.replica() {
                Some(replica) => self.explain_start(replica, &reason).await,
                None => None,
            },
            _ => None,
        };
        explained.unwrap_or(reason)
    }

    /// [`Builds::make`] explains a failed build command itself, because it removes the tree.
    fn explain_build(&self, app: &Name, rollout: &Rollout, reason: &str) -> Option<String> {
        let Kind::Deploy { spec: Some(spec), .. } = &rollout.kind else {
            return None;
        };
        let inputs = spec.inputs(rollout.commit.clone()?);
        let dockerfile = spec.container.dockerfile.as_deref();
        let site = spec.site.as_ref().map(|site| site.folder.as_str());
        let used = [spec.before.as_deref(), dockerfile, site];
        let used = used.into_iter().flatten().collect::<Vec<_>>().join(" ");
        let is_release_command = reason.starts_with(RELEASE_COMMAND);
        let cause = self.cause_in_tree(spec, &inputs, &used);
        let cause = cause
            .or_else(|| self.missing_settings(&inputs, reason))
            .or_else(|| usual_cause(app, spec, reason).filter(|_| is_release_command))
            .or_else(|| build_cause(app, spec, reason).filter(|_| !is_release_command))
            .or_else(|| runtime_too_new(app, spec, reason))?;
        Some(amend(reason, "", &format!("; {cause}")))
    }

    pub(super) async fn explain_start(&self, replica: Replica<'_>, reason: &str) -> Option<String> {
        let Replica { id, instance, .. } = replica;
        let app = &id.app;
        let release = replica.app.release(id.release)?;
        let spec = &release.spec;
        if spec.site.is_some() && instance.process_name.is_web() {
            return None;
        }
        let inputs = release.inputs();
        let run = spec.process(&instance.process_name).run;
        let cause = if spec.is_contained() {
            self.images
                .crlf_script(&Builds::name(&inputs), &run, &self.scratch.path())
                .await
        } else {
            self.cause_in_tree(spec, &inputs, &run)
        };
        let mut advice = cause
            .or_else(|| unexpanded_path(spec, reason))
            .or_else(|| if spec.web_only { preview_note(spec) } else { None })
            .or_else(|| self.missing_settings(&inputs, reason))
            .or_else(|| runtime_too_new(app, spec, reason))
            .or_else(|| usual_cause(app, spec, reason))
            .or_else(|| wrong_command(app, spec, reason))
            .map(|cause| format!("; {cause}"))
            .unwrap_or_default();
        let name = &instance.process_name;
        if advice.is_empty() && !name.is_web() {
            advice = format!(
                "; if `{name}` is not meant to run permanently, turn it off with `onward app scale {app} {name}=0`"
            );
        }
        Some(amend(reason, &subject(name, id), &advice))
    }

    /// Advice if the output names a file for which the source has only an example.
    fn missing_settings(&self, inputs: &Inputs, reason: &str) -> Option<String> {
        let inputs = source_inputs(inputs);
        let tree = self.builds.has(&inputs).then(|| self.builds.tree(&inputs))?;
        let (example, file) = missing_settings_file(&Directory::new(&tree), output_of(reason))?;
        Some(format!(
            "the app seems to need the file {file}: create it from {example}, and commit it with `git add -f {file}` or declare it in `files`"
        ))
    }

    fn cause_in_tree(&self, spec: &Spec, inputs: &Inputs, command: &str) -> Option<String> {
        let inputs = if spec.is_contained() {
            source_inputs(inputs)
        } else {
            inputs.clone()
        };
        if !self.builds.has(&inputs) {
            return None;
        }
        let tree = self.builds.tree(&inputs);
        if matches!(spec.origin(), Source::Archive { .. })
            && let Some(cause) = wrapped_archive(&tree, command)
        {
            return Some(cause);
        }
        crlf_in_tree(&tree, command)
    }
}

fn output_of(reason: &str) -> &str {
    &reason[without_output(reason).len()..]
}

pub(crate) fn subject(process: &ProcessName, id: &InstanceId) -> String {
    format!("process `{process}` (instance {}): ", id.ordinal)
}

/// Advice if a command was not found and the app's `PATH` refers to a variable.
fn unexpanded_path(spec: &Spec, reason: &str) -> Option<String> {
    let has_variable = matches!(spec.env.get("PATH"), Some(EnvValue::Plain(path)) if path.contains('$'));
    (has_variable && reason.contains("exited with status 127")).then(|| {
        "the app's PATH contains `$`, but variables in values are not expanded; list the directories, such as \
         .venv/bin:/usr/local/bin:/usr/bin:/bin"
            .to_owned()
    })
}

/// Advice if a start command that Onward has chosen cannot load the app, or starts no server.
fn wrong_command(app: &Name, spec: &Spec, reason: &str) -> Option<String> {
    spec.lineage.detection.as_ref()?.run.as_ref()?;
    (cannot_load_app(reason) || without_output(reason).starts_with(&format!("{};", exit(0)))).then(|| {
        format!("the detected start command may be wrong: set one that listens on $HOST and $PORT with `onward app set {app} --run 'COMMAND' --no-deploy`")
    })
}

/// Advice if the output of a detected build shows a usual cause.
fn build_cause(app: &Name, spec: &Spec, reason: &str) -> Option<String> {
    spec.plan()?;
    let set = |setting: &str| format!("run `onward app set {app} --build-env {setting} --no-deploy`");
    Some(
        match find_build_cause(output_of(reason), |name| spec.build_env.contains_key(name))? {
            BuildCause::NeedsSetting(problem, setting) => format!("{problem}: {}", set(setting)),
            BuildCause::MissingVariable(name) => format!(
                "the build seems to need the variable {name}: {}",
                set(&format!("{name}=VALUE"))
            ),
            BuildCause::OutdatedLockFile(command) => format!(
                "the lock file does not match the dependencies: run `{command}` and commit the result"
            ),
            BuildCause::Download => {
                "the build cannot download a dependency: check that its version exists, and set a proxy or a mirror in `apps.build_env` if the nodes need one".to_owned()
            }
            BuildCause::MissingPackage(package) if spec.is_contained() => {
                format!("a dependency needs a system library: add {package} to `system_packages`")
            }
            BuildCause::MissingPackage(package) => {
                format!(
                    "a dependency needs a system library: install Debian's package {package}, or its equivalent, on the nodes"
                )
            }
        },
    )
}

/// Advice if the app or a dependency is older than its language, whose version the app has not declared.
fn runtime_too_new(app: &Name, spec: &Spec, reason: &str) -> Option<String> {
    let language = too_new_language(reason).filter(|it| !spec.runtime.contains_key(it.id()))?;
    let runtime = spec
        .plan()?
        .runtimes
        .iter()
        .find(|it| it.language == language.id())?;
    Some(format!(
        "the app or a dependency may not support {language} {} yet: try an older version, as in `onward app set {app} --runtime {}={} --no-deploy`",
        runtime.version,
        language.id(),
        language.older_than(&runtime.version)?
    ))
}

/// The lines to add, if the output shows a usual cause. A service gets what it needs from its Compose file.
pub(super) fn usual_cause(app: &Name, spec: &Spec, reason: &str) -> Option<String> {
    if spec.service.is_some() {
        return None;
    }
    let output = output_of(reason);
    let has_addon = |kind: &str| spec.needs.iter().any(|it| it.starts_with(kind));
    Some(match find_cause(output, |name| spec.env.contains_key(name))? {
        Cause::MissingVariables(names) => {
            let settings = Vec::from_iter(names.iter().map(|name| format!("{name}=VALUE"))).join(" ");
            let is_credential = |name: &String| ["KEY", "SECRET", "TOKEN", "PASS"].iter().any(|it| name.contains(it));
            let paths = if names.iter().all(is_credential) { "" } else { "; a path to keep can begin with '$DATA_DIR/'" };
            let noun = if names.len() == 1 { "variable" } else { "variables" };
            format!(
                "the app seems to need the {noun} {}: run `onward env set {app} {settings} --no-deploy`, and deploy again{paths}",
                names.join(", ")
            )
        }
        Cause::MissingTable if reason.starts_with(RELEASE_COMMAND) => return None,
        Cause::MissingTable if spec.release_command().is_some() => {
            "the app's database lacks a table; if the release command creates it in a file, declare a volume for that file".to_owned()
        }
        Cause::MissingTable => {
            format!("the app's database lacks a table: run its migrations with `onward app set {app} --release-command 'COMMAND' --no-deploy`, and deploy again")
        }
        Cause::PortInUse if spec.is_contained() => return None,
        Cause::PortInUse => {
            format!("the app seems to use a fixed port: make it listen on $PORT, or declare a free one with `onward app set {app} --port PORT --single --no-deploy`")
        }
        Cause::MissingDatabase(kind, variable) if has_addon(kind) => {
            format!("the app does not seem to use its {kind} add-on: let it connect to ${variable}")
        }
        Cause::MissingDatabase(kind, variable) => {
            format!(
                "the app seems to need a database: run `onward addon add {app} {kind}`, and let it connect to ${variable}"
            )
        }
        Cause::MissingDatabaseFile => {
            format!(
                "the directory of the app's SQLite database seems to be missing: declare it, as in `onward app set {app} --volume data=data`"
            )
        }
        Cause::MissingDirectory(path) => {
                if path.is_empty() || path == "." {
                    return None;
                }
                if path.contains("..") || (path.starts_with('/') && !spec.is_contained()) {
                    return Some(format!(
                        "the app cannot use {path}, which is outside of its working directory: let it use $DATA_DIR instead, with a variable or with `onward app set {app} --run 'COMMAND' --no-deploy`"
                    ));
                }
                let step = declaration(app, spec, &[path.clone()].into())?;
                format!("if the app stores its data in {path}, {step}")
        }
    })
}
