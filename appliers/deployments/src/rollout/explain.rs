//! Completes the reason of a failed step: which process failed, and the likely cause.

use super::act::Worker;
use super::artifacts::bare;
use crate::build::Builds;
use crate::diagnosis::{amend, crlf_in_tree, wrapped_archive};
use crate::driver::InstanceId;
use onward_statemachine::deployments::apps::{EnvValue, Name, ProcessName, Source, Spec};
use onward_statemachine::deployments::builds::Inputs;
use onward_statemachine::deployments::instances::{self, Kind, Rollout, Step};

impl Worker {
    pub(super) async fn explain(&self, app: &Name, rollout: &Rollout, reason: String) -> String {
        let explained = match rollout.step {
            Step::Building => self.explain_build(rollout, &reason),
            Step::Starting | Step::Checking | Step::Switching => {
                self.explain_start(app, rollout, &reason).await
            }
            _ => None,
        };
        explained.unwrap_or(reason)
    }

    /// Names the process of a replica that crashed while it served.
    pub(super) fn explain_crash(&self, id: &InstanceId, reason: String) -> String {
        let instance = self
            .reader
            .read(|view| instances::instance(view, &id.app, id.release, id.ordinal));
        match instance {
            Some(instance) => amend(&reason, &subject(&instance.process_name, id), ""),
            None => reason,
        }
    }

    /// [`Builds::make`] explains a failed build command itself, because it removes the tree.
    fn explain_build(&self, rollout: &Rollout, reason: &str) -> Option<String> {
        let Kind::Deploy { spec: Some(spec), .. } = &rollout.kind else {
            return None;
        };
        let inputs = spec.inputs(rollout.commit.clone()?);
        let dockerfile = spec.container.dockerfile.as_deref();
        let site = spec.site.as_ref().map(|site| site.folder.as_str());
        let used = [spec.before.as_deref(), dockerfile, site];
        let used = used.into_iter().flatten().collect::<Vec<_>>().join(" ");
        let cause = self.cause_in_tree(spec, &inputs, &used)?;
        Some(amend(reason, "", &format!("; {cause}")))
    }

    async fn explain_start(&self, app: &Name, rollout: &Rollout, reason: &str) -> Option<String> {
        let (id, instance) = self.instance_of(app, rollout)?;
        let release = self.release(app, id.release)?;
        let spec = &release.spec;
        if spec.site.is_some() && instance.process_name.is_web() {
            return None;
        }
        let inputs = release.inputs();
        let run = spec.process(&instance.process_name).run;
        let cause = if spec.is_contained() {
            self.images
                .crlf_script(&Builds::name(&inputs), &run, &self.passing_archive())
                .await
        } else {
            self.cause_in_tree(spec, &inputs, &run)
        };
        let mut advice = cause
            .or_else(|| unexpanded_path(spec, reason))
            .map(|cause| format!("; {cause}"))
            .unwrap_or_default();
        let name = &instance.process_name;
        if advice.is_empty() && !name.is_web() {
            advice = format!(
                "; if `{name}` is not meant to run permanently, turn it off with `onward app scale {app} {name}=0`"
            );
        }
        Some(amend(reason, &subject(name, &id), &advice))
    }

    fn cause_in_tree(&self, spec: &Spec, inputs: &Inputs, command: &str) -> Option<String> {
        let inputs = if spec.is_contained() {
            bare(inputs)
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

fn subject(process: &ProcessName, id: &InstanceId) -> String {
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
