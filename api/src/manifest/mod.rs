//! Manifests: plan, apply and export.
//!
//! Applying is one atomic batch of the declarations that differ from the current state, each on condition that its
//! object is unchanged since the comparison. Objects that the manifest does not name are left alone.

pub(crate) mod groups;
pub(crate) mod routes;
pub(crate) mod secrets;

use crate::kinds::{Comparison, Desired, access_key, commands, json, wanted};
use crate::machines::ipam::manifest;
use crate::server::access;
use crate::server::app::App;
use crate::server::problem::Problem;
use crate::settings::values::flatten;
use crate::wire::Invalid;
use crate::wire::manifest::{Action, Declaration, Difference, KINDS, Plan, Step};
use onward_access::AuthorizedView;
pub(crate) use onward_node::tried;
use onward_statemachine::deployments::apps;
use onward_statemachine::{Command, Fault, Outcome, Revision, Txn, View};
pub(crate) use routes::routes;
use serde_json::Value;
use similar::TextDiff;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// After this time the diff of two texts is completed coarsely: it is still correct, but longer than necessary.
const TEXT_DIFF_TIMEOUT: Duration = Duration::from_millis(500);

/// Decodes one object of a manifest. Only the server knows which settings exist, so the wire type accepts any.
fn declaration(value: Value) -> Result<Declaration, String> {
    let object = Declaration::from_value(value).map_err(|error| error.to_string())?;
    if let Declaration::Settings(spec) = &object {
        flatten(spec.0.clone()).map_err(|invalid| invalid.to_string())?;
    }
    Ok(object)
}

fn replace_text(value: &mut Value, from: &str, to: &str) {
    match value {
        Value::String(text) => *text = text.replace(from, to),
        Value::Array(items) => items.iter_mut().for_each(|item| replace_text(item, from, to)),
        Value::Object(fields) => fields
            .values_mut()
            .for_each(|field| replace_text(field, from, to)),
        _ => {}
    }
}

/// Fills in the addresses of services and the stored names, and takes out the secrets.
async fn prepare(app: &App, objects: &mut Vec<Value>) -> Result<secrets::Secrets, Problem> {
    let mut groups: BTreeMap<String, Vec<&mut Value>> = BTreeMap::new();
    for object in objects.iter_mut() {
        if let Some(group) = object["spec"]["service"]["group"].as_str() {
            groups.entry(group.to_owned()).or_default().push(object);
        }
    }
    for mut services in groups.into_values() {
        let mut replacements = Vec::new();
        for service in &services {
            let name = service["name"].as_str().unwrap_or_default();
            let address = crate::deployments::addresses::planned(
                app,
                name,
                service["spec"]["routes"][0]["host"].as_str(),
            );
            replacements.extend(
                onward_compose::address_placeholders(name)
                    .into_iter()
                    .zip(address),
            );
        }
        for (from, to) in replacements {
            for service in &mut services {
                replace_text(service, &from, &to);
            }
        }
    }
    app.resolve_manifest(objects);
    secrets::take(app, objects).await
}

/// A parsed manifest.
pub(crate) struct Manifest {
    wanted: Vec<Desired>,
    /// The objects that a caller must be allowed to read to compare the manifest with the current state.
    places: Vec<(access::Kind, Vec<u8>)>,
    /// The apps that keep their sign-in rules.
    without_auth: BTreeSet<String>,
    /// The apps that keep their ingress rules.
    without_ingress: BTreeSet<String>,
}

impl Manifest {
    /// Reads the objects of a manifest, and puts them into the order in which they are applied.
    pub(crate) fn read(objects: Vec<Value>) -> Result<Self, Invalid> {
        let mut seen = BTreeSet::new();
        let mut declared = Vec::with_capacity(objects.len());
        let mut places = Vec::with_capacity(objects.len());
        for (place, value) in objects.into_iter().enumerate() {
            let at = |invalid: Invalid| {
                Invalid::new(format!("objects[{place}].{}", invalid.field), invalid.reason)
            };
            let object =
                declaration(value).map_err(|reason| Invalid::new(format!("objects[{place}]"), reason))?;
            let (kind, name) = object.id().map_err(at)?;
            if !seen.insert((kind, name.clone())) {
                let reason = format!("{kind} `{name}` is declared twice in one manifest");
                return Err(Invalid::new(format!("objects[{place}]"), reason));
            }
            places.push(access_key(&object).map_err(at)?);
            let rank = KINDS.iter().position(|known| *known == kind);
            declared.push((rank, wanted(object).map_err(at)?));
        }
        declared.sort_by_key(|(rank, _)| *rank);
        Ok(Manifest {
            wanted: declared.into_iter().map(|(_, wanted)| wanted).collect(),
            places,
            without_auth: BTreeSet::new(),
            without_ingress: BTreeSet::new(),
        })
    }

    /// As [`Manifest::read`], for a manifest that a person wrote. Only `auth: {}` and `ingress: {}` make an app public.
    fn read_keeping_auth(objects: Vec<Value>) -> Result<Self, Invalid> {
        let without = |field: &str| {
            let apps = objects
                .iter()
                .filter(|it| it["kind"] == "app" && it["spec"][field].is_null());
            apps.filter_map(|it| it["name"].as_str())
                .map(str::to_owned)
                .collect()
        };
        Ok(Manifest {
            without_auth: without("auth"),
            without_ingress: without("ingress"),
            ..Manifest::read(objects)?
        })
    }

    /// The first object that the caller may not see.
    fn hidden(&self, view: &AuthorizedView<'_>) -> Result<Option<(access::Kind, Vec<u8>)>, Fault> {
        for (kind, name) in &self.places {
            if !view.may_read(*kind, name) && !view.may_claim(*kind, name)? {
                return Ok(Some((*kind, name.clone())));
            }
        }
        Ok(None)
    }
}

/// The changes that a manifest needs on some state.
pub(crate) struct Draft {
    pub plan: Plan,
    /// The declarations that differ.
    commands: Vec<Command>,
    /// The last revision at which any of the named objects was modified.
    pub modified: Revision,
}

impl Draft {
    fn add_secrets(&mut self, secrets: secrets::Secrets) {
        for step in self.plan.steps.iter_mut().filter(|step| step.kind == "app") {
            step.needs_deploy |= secrets.outdated_apps.contains(&step.name);
        }

        self.commands.splice(..0, secrets.commands);
        self.plan.warnings.extend(secrets.warning);
        for step in secrets.steps {
            add_step(&mut self.plan, step);
        }
    }

    /// The batch that applies the changes; `None` if there are none.
    pub(crate) fn command(&self) -> Option<Command> {
        (!self.commands.is_empty()).then(|| Command::Batch(self.commands.clone()))
    }

    /// The log's verdict on the batch now, tried on throw-away state. If the batch is accepted, `try_template` runs on
    /// each changed boot template in that state, and its messages become warnings.
    pub(crate) fn rehearse(
        &mut self,
        view: &dyn View,
        try_template: fn(&dyn View, &str) -> Result<Option<String>, Fault>,
    ) -> Result<Option<Outcome>, Fault> {
        let Some((then, outcome)) = self.tried(view)? else {
            return Ok(None);
        };
        if matches!(outcome, Outcome::Accepted { .. }) {
            for command in &self.commands {
                if let Some(name) = crate::machines::netboot::manifest::template_set(command) {
                    self.plan.warnings.extend(try_template(&then, name)?);
                }
                self.plan
                    .warnings
                    .extend(crate::settings::check::warning(command));
            }
        }
        crate::alarms::channels::hide_unknown_secrets(view, &mut self.plan.steps)?;
        Ok(Some(outcome))
    }

    /// The state after the batch, and the batch's outcome.
    pub(crate) fn tried<'a>(&self, view: &'a dyn View) -> Result<Option<(Txn<'a>, Outcome)>, Fault> {
        self.command().map(|command| tried(view, command)).transpose()
    }

    /// Warns of the machines that a new address plan gives another index, as far as the caller may see them, of apps that
    /// become public, and of previews that can reach production's data.
    pub(crate) fn add_warnings(&mut self, view: &AuthorizedView<'_>) -> Result<(), Fault> {
        for command in &self.commands {
            self.plan.warnings.extend(manifest::moves(view, command)?);
            let warning = crate::deployments::apps::manifest::warning(view, command)?;
            self.plan.warnings.extend(warning);
            self.plan
                .warnings
                .extend(crate::deployments::pools::manifest::warnings(view, command)?);
        }
        self.plan.fits = crate::deployments::apps::fit::estimate(view, &self.commands)?;
        Ok(())
    }
}

/// Compares a manifest with the current state; or returns an object that the caller may not see.
pub(crate) fn draft(
    view: &AuthorizedView<'_>,
    manifest: &Manifest,
) -> Result<Result<Draft, (access::Kind, Vec<u8>)>, Fault> {
    if let Some(hidden) = manifest.hidden(view)? {
        return Ok(Err(hidden));
    }
    let mut plan = Plan::default();
    let mut modified = Revision(0);
    let mut changes = Vec::new();
    for wanted in &manifest.wanted {
        let mut wanted = wanted.clone();
        if let Desired::App((name, spec)) = &mut wanted
            && manifest.without_auth.contains(&name.0)
            && let Some(row) = apps::get(view, name)?
        {
            spec.auth.clone_from(&row.spec.auth);
            if let Some(port) = crate::deployments::apps::manifest::new_bypass(&row.spec, spec) {
                let reason = format!(
                    "port {port} would bypass the sign-in rules of app `{name}`; remove the port, or put the rules into `auth` \
                     to keep it open to everyone"
                );
                plan.refused = Some(*Problem::from(Invalid::new("ports", reason)).0);
            }
        }
        if let Desired::App((name, spec)) = &mut wanted
            && manifest.without_ingress.contains(&name.0)
            && let Some(row) = apps::get(view, name)?
        {
            spec.ingress = row.spec.ingress;
            **spec = crate::deployments::apps::ingress::with_redirected_hosts(apps::Spec::clone(spec));
        }
        let compared = wanted.compared(view)?;
        modified = modified.max(compared.modified);
        let step = step(&compared);

        if step.action != Action::Unchanged {
            changes.push((compared.wanted, compared.modified));
        }
        add_step(&mut plan, step);
    }
    Ok(Ok(Draft {
        plan,
        commands: commands(&changes),
        modified,
    }))
}

fn add_step(plan: &mut Plan, step: Step) {
    let count = match step.action {
        Action::Create => &mut plan.create,
        Action::Update => &mut plan.update,
        Action::Unchanged => &mut plan.unchanged,
    };
    *count += 1;
    plan.steps.push(step);
}

fn step(compared: &Comparison) -> Step {
    let (before, after) = (compared.before.as_ref(), &compared.after);
    let (kind, name) = after.id().expect("what was read has a name");
    let action = match before {
        None => Action::Create,
        Some(before) if before == after => Action::Unchanged,
        Some(_) => Action::Update,
    };
    let shown = action != Action::Unchanged;
    let before = before.filter(|_| shown).map(json);
    let after = shown.then(|| json(after));
    let mut fields = Vec::new();
    if let (Some(before), Some(after)) = (&before, &after) {
        compare(String::new(), Some(before), Some(after), &mut fields);
    }
    Step {
        action,
        kind: kind.to_owned(),
        name,
        before,
        after,
        fields,
        needs_deploy: compared.needs_deploy,
    }
}

/// Collects the fields that are not the same on both sides.
pub(crate) fn compare(field: String, from: Option<&Value>, to: Option<&Value>, found: &mut Vec<Difference>) {
    match (from, to) {
        (from, to) if from == to => {}
        (Some(Value::Object(before)), Some(Value::Object(after))) => {
            let names: BTreeSet<_> = before.keys().chain(after.keys()).collect();
            for name in names {
                let inner = match field.as_str() {
                    "" => name.clone(),
                    outer => format!("{outer}.{name}"),
                };
                compare(inner, before.get(name), after.get(name), found);
            }
        }
        (Some(Value::Array(before)), Some(Value::Array(after))) if before.len() == after.len() => {
            for (place, (before, after)) in before.iter().zip(after).enumerate() {
                compare(format!("{field}[{place}]"), Some(before), Some(after), found);
            }
        }
        (from, to) => found.push(Difference {
            field,
            from: from.cloned().unwrap_or_default(),
            to: to.cloned().unwrap_or_default(),
            diff: text_diff(from, to),
        }),
    }
}

fn text_diff(from: Option<&Value>, to: Option<&Value>) -> Option<String> {
    let from = from?.as_str()?;
    let to = to?.as_str()?;
    if !from.contains('\n') && !to.contains('\n') {
        return None;
    }
    let diff = TextDiff::configure()
        .timeout(TEXT_DIFF_TIMEOUT)
        .diff_lines(from, to);
    Some(diff.unified_diff().context_radius(2).to_string())
}
