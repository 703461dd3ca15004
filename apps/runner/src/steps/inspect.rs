//! What the source of a release declares, and what whoever deploys it should know.

use super::Releaser;
use crate::artifacts::{Artifact, source_inputs};
use crate::failure::Failure;
use crate::private_names::variables_of;
use crate::sources::Code;
use onward_runner_builds::procfile;
use onward_statemachine::deployments::apps::{self, Name, Spec};
use onward_statemachine::deployments::builds::Inputs;
use std::collections::BTreeSet;
use std::path::Path;

/// The maximum number of overridden variables that a warning lists.
const LISTED_MAX: usize = 8;

impl Releaser {
    /// Adds the Procfile and warnings to the findings of `spec`.
    pub(super) async fn inspect(
        &self,
        code: Code<'_>,
        serves_web: bool,
        spec: &mut Spec,
        inputs: &Inputs,
        made: &Artifact,
    ) -> Result<(), Failure> {
        let mut others = self.names.used_apps(&self.link.assignment(), code.app, spec);
        others.retain(|(app, _)| app != code.app);
        let may_override = !others.is_empty() && spec.site.is_none() && code.source.image().is_none();
        let tree = match made {
            Artifact::Tree(tree) => Some(tree.clone()),
            Artifact::Image(_) if spec.reads_procfile() => {
                Some(self.artifacts.make_tree(code, &source_inputs(inputs)).await?)
            }
            // A warning is not worth failing a deploy whose repository is unreachable.
            Artifact::Image(_) if may_override => {
                self.artifacts.make_tree(code, &source_inputs(inputs)).await.ok()
            }
            Artifact::Image(_) => None,
        };
        if let Some(tree) = &tree {
            if spec.reads_procfile() {
                self.read_procfile(code.app, spec, tree, serves_web)
                    .map_err(Failure::permanent)?;
            }
            if may_override {
                let dotenv = procfile::read_text(tree, ".env").unwrap_or_default();
                let others = others.iter().map(|(app, _)| app);
                let warning = override_warning(code.app, spec, others, &dotenv);
                spec.lineage.findings.notes.extend(warning);
            }
        }
        let note = preview_note(spec);
        spec.lineage.findings.notes.extend(note);
        Ok(())
    }

    fn read_procfile(
        &self,
        app: &Name,
        spec: &mut Spec,
        tree: &Path,
        serves_web: bool,
    ) -> Result<(), String> {
        spec.lineage.findings.procfile = procfile::read(tree)?;
        let declaration = spec
            .delivery
            .parent
            .as_ref()
            .map_or(app, |parent| &parent.app)
            .clone();
        // At earlier feature levels the release would keep these workers, without a command.
        if self.link.assignment().feature_level >= apps::ISOLATION_FEATURE_LEVEL {
            for name in spec.remove_orphaned_workers() {
                spec.lineage.findings.notes.push(format!(
                    "process `{name}` has a replica count but is not in the Procfile, so it does not run; \
                     remove it with `onward app set {declaration} --process {name}-`"
                ));
            }
        }
        if let Err(refusal) = apps::check_procfile(spec) {
            if spec.lineage.findings.procfile.is_empty() && !spec.workers.is_empty() {
                return Err("the source has no Procfile, so the app's processes have no commands".to_owned());
            }
            return Err(refusal.to_string());
        }
        if serves_web && !spec.process_names().iter().any(|name| name.is_web()) {
            spec.lineage.findings.notes.push(format!(
                "warning: the Procfile no longer has a `web` process, so this release does not serve \
                 requests; to restore the previous release, run `onward rollback {app}`"
            ));
        }
        Ok(())
    }
}

/// The names of the variables that a `.env` file sets.
fn dotenv_names(text: &str) -> BTreeSet<&str> {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    let lines = lines.map(|line| line.strip_prefix("export ").unwrap_or(line));
    lines
        .filter_map(|line| Some(line.split_once('=')?.0.trim()))
        .collect()
}

/// The warning if the variables of other apps hide those in `.env`, whose loaders prefer the environment.
fn override_warning<'a>(
    app: &Name,
    spec: &Spec,
    others: impl Iterator<Item = &'a Name>,
    dotenv: &str,
) -> Option<String> {
    let names = dotenv_names(dotenv);
    let mut hidden = Vec::new();
    for other in others {
        for variable in variables_of(other) {
            if names.contains(variable.as_str()) && !spec.env.contains_key(&variable) {
                hidden.push(format!("{variable} (app `{other}`)"));
            }
        }
    }
    let advice = if spec.uses.is_some() {
        "remove these variables from .env, or remove the other app from this app's `uses` field".to_owned()
    } else {
        format!(
            "list only the apps it depends on with `onward app set {app} --uses APP,...` (`--uses ''` for \
             none)"
        )
    };
    hidden.truncate(LISTED_MAX);
    (!hidden.is_empty()).then(|| {
        format!(
            "warning: the .env file of `{app}` sets variables that Onward overrides with the address of another app: {}; {advice}",
            hidden.join(", ")
        )
    })
}

/// What a preview has from production.
pub(super) fn preview_note(spec: &Spec) -> Option<String> {
    let parent = &spec
        .delivery
        .parent
        .as_ref()
        .filter(|it| it.branch.is_some())?
        .app;
    Some(if spec.web_only {
        format!(
            "this preview is isolated: it does not inherit environment variables from `{parent}` or run workers, and runs the release command only if it has add-ons; set its variables in `previews.env` of `{parent}`"
        )
    } else {
        format!(
            "warning: this preview inherits the non-secret environment variables, release command and \
             workers of `{parent}`, so it can modify production data; to isolate previews, run `onward app \
             set {parent} --preview-inherit false`"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::deployments::apps::{EnvValue, Source};

    #[test]
    fn variables_of_other_apps_that_hide_those_in_dotenv_are_named() {
        let [shop, db, queue] = ["shop", "db", "mail-queue"].map(|name| Name(name.to_owned()));
        let mut spec = Spec::of(Source::of_pushes(&shop, "main"));
        let dotenv = "\u{feff}DB_HOST=sql.example\r\n# DB_PORT=1\r\nexport MAIL_QUEUE_PORT = 25\r\n";
        let warning = |spec: &Spec, dotenv| override_warning(&shop, spec, [&db, &queue].into_iter(), dotenv);
        let text = warning(&spec, dotenv).unwrap();
        assert!(
            text.contains(": DB_HOST (app `db`), MAIL_QUEUE_PORT (app `mail-queue`);"),
            "{text}"
        );
        assert!(!text.contains("sql.example"), "{text}");
        assert_eq!(warning(&spec, "OTHER_HOST=x"), None);
        spec.env
            .insert("DB_HOST".to_owned(), EnvValue::Plain("own".to_owned()));
        assert_eq!(warning(&spec, "DB_HOST=x"), None);
    }
}
