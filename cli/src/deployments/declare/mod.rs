//! `onward app set` and `app scale`: changing what is named of a declaration, and rolling that out.

mod arguments;
mod create;
mod edit;
mod env_files;
mod ingress;

pub(super) use arguments::{Rolling, Scale, Set, change};
pub(super) use create::{create, only_usual_flags};
pub(super) use edit::route;
pub(super) use ingress::MaintenanceChange;

use super::follow::follow;
use crate::access::secret::check_password_file;
use crate::documents;
use crate::shell::{Failure, Kind, Result, Session, printable, unique};
use edit::changed;
use onward_api_client::client::Error;
use onward_api_client::wire::Stamped;
use onward_api_client::wire::latest::apps::{App, PortError, Spec};
use onward_api_client::wire::rollouts::Queued;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

pub(super) async fn scale(session: &mut Session<'_>, Scale { app, copies }: Scale) -> Result {
    let App {
        mut spec, modified, ..
    } = session.client.app_get(&app).await?.value;
    let mut said = Vec::new();
    for (name, count) in unique("process", copies)? {
        let number = count.map_or("one replica per node".to_owned(), |count| {
            crate::shell::count(u64::from(count), "replica")
        });
        if name == "web" {
            if spec.scale.is_some() {
                return Err(Failure::Refused(format!(
                    "app `{app}` has autoscaling; change its limits with `onward app set {app} --min-replicas N --max-replicas N`, or end it with `onward app set {app} --replicas N`"
                )));
            }
            (spec.replicas, spec.every_node) = (count.unwrap_or(1), count.is_none());
            said.push(number);
        } else {
            said.push(format!("{number} of {name}"));
            let process = spec.processes.entry(name).or_default();
            (process.replicas, process.every_node) = (count, count.is_none());
        }
    }
    let done = session.client.app_set(&app, &spec, Some(modified)).await?;
    session.output.done(&done, |done| {
        format!(
            "app {app}: {} requested at revision {}",
            said.join(", "),
            done.revision
        )
    })
}

pub(super) async fn set(session: &mut Session<'_>, arguments: Box<Set>) -> Result {
    let app = arguments.app.clone();
    let Rolling { no_deploy, wait } = arguments.rolling.clone();
    let imported = env_files::read(session.output, &arguments)?;
    let whole = arguments
        .file
        .as_ref()
        .map(|file| read(session, file))
        .transpose()?;
    let present = match session.client.app_get(&app).await {
        Err(error) if has_code(&error, &["not_found"]) => None,
        found => Some(found?.value),
    };
    // A file that has the sign-in rules also confirms its ports.
    let confirms_ports = whole.as_ref().is_some_and(|it| it.has_auth);
    let whole = whole.map(
        |Whole {
             mut spec,
             has_auth,
             has_ingress,
         }| {
            if let Some(present) = present.as_ref().filter(|_| !has_ingress) {
                spec.ingress.clone_from(&present.spec.ingress);
            }
            if let Some(present) = present.as_ref().filter(|_| !has_auth) {
                spec.auth.clone_from(&present.spec.auth);
            }
            spec
        },
    );
    let before = present.as_ref().map(|present| fields(&present.spec));
    let is_sourced = arguments
        .repository
        .as_ref()
        .or(arguments.image.as_ref())
        .or(arguments.archive.as_ref())
        .is_some();
    let base = whole
        .as_ref()
        .map(fields)
        .or(before.clone())
        .or(is_sourced.then(|| json!({})));
    let base = base.ok_or_else(|| {
        Failure::usage(format!(
            "app `{app}` does not exist; create it with `onward app create {app}`, or specify its source with --repository, --image or --archive"
        ))
    })?;
    if present.is_none() && session.output.is_interactive() {
        session.confirm_if_similar(Kind::App, &app).await?;
    }
    let expect = arguments
        .expect
        .or(Some(present.as_ref().map_or(0, |present| present.modified)));
    check_password_file(session, arguments.ingress.basic_auth.as_deref()).await?;
    let mut named = named_fields(&arguments);
    let named_ports = Vec::from_iter(arguments.publish.iter().map(|(port, _)| port.listen));
    let mut spec = changed(base, *arguments)?;
    if let Some(present) = present.as_ref().filter(|_| !confirms_ports)
        && let Some(port) = spec.unconfirmed_bypass(&present.spec, &named_ports)
    {
        let target = spec
            .ports
            .iter()
            .find(|it| it.listen == port)
            .and_then(|it| it.port);
        let target = target.map(|it| format!(":{it}")).unwrap_or_default();
        return Err(Failure::Refused(format!(
            "app `{app}` would publish port {port}, which sign-in does not protect; add `--publish {port}-` to close the port, \
             or `--publish {port}{target}` to keep it open to everyone"
        )));
    }
    let earlier = present.as_ref().map(|it| it.spec.clone()).unwrap_or_default();
    if let Some(port) = spec.unconfirmed_bypass(&earlier, &[]) {
        let warning = Spec::bypass_warning(&app, port);
        session.output.message(&format!("warning: {warning}"));
    }
    env_files::apply(session, &app, &mut spec, imported).await;
    if let Some((named, before)) = named.as_mut().zip(before.as_ref()) {
        named.extend(differing_fields(before, &fields(&spec)));
    }
    let done = session
        .client
        .app_configure(
            &app,
            &spec,
            expect,
            !no_deploy,
            &Vec::from_iter(named.into_iter().flatten()),
        )
        .await?;
    let mut declared = format!("app {app} configured at revision {}", done.revision);
    let changes = before
        .map(|before| differences(&before, &fields(&spec)))
        .unwrap_or_default();
    if !changes.is_empty() {
        declared += &format!(": {}", changes.join(", "));
    }
    // Either change can give previews the address of production's database.
    let concerns_previews = |change: &String| change.starts_with("previews") || change.starts_with("env");
    if spec.previews.is_some() && (present.is_none() || changes.iter().any(concerns_previews)) {
        warn_of_inheritance(session, &app).await;
    }
    let requested_ports = spec
        .ports
        .iter()
        .filter(|port| named_ports.contains(&port.listen) || !earlier.ports.contains(port));
    let published = check_ports(session, &app, requested_ports.map(|port| port.listen).collect()).await;
    let notes = present.as_ref().map_or(&[][..], |present| &present.notes);
    warn_of_consequences(session, &app, &spec, &changes, notes).await;
    if let Some(present) = &present {
        for field in reset_by_push(&present.repository_fields, &changes) {
            session.output.message(&format!(
                "warning: onward.yaml also sets `{}`; a push that changes it there can replace your value",
                printable(field)
            ));
        }
    }
    let awaits_first_deploy = present.as_ref().is_none_or(|present| {
        !changes.is_empty() && present.serving.release.is_none() && present.serving.rollout.is_none()
    });
    if awaits_first_deploy {
        declared += &format!("; {}", first_deploy_hint(&app, &spec));
    }
    let is_pending = present.as_ref().is_some_and(|it| {
        it.serving.release.is_none() && it.serving.rollout.is_some() && it.pending.is_some()
    });
    if is_pending && !changes.is_empty() {
        declared +=
            &format!("; the pending deploy keeps its configuration, so run `onward deploy {app}` again");
    }
    if present
        .as_ref()
        .is_some_and(|it| !it.running && it.serving.release.is_some())
    {
        declared += "; the app is stopped, so nothing was rolled out";
    }
    let has_served = present.is_some_and(|present| present.running && present.serving.release.is_some());
    if let Some(rollout) = done.value.rollout {
        session.output.message(&declared);
        let queued = Stamped {
            value: Queued { rollout },
            revision: done.revision,
            age_ms: None,
        };
        return Box::pin(follow(session, &app, queued, &wait))
            .await
            .and(published);
    }
    if published.is_err() {
        session.output.message(&declared);
        return published;
    }
    // This includes earlier changes that are still not live.
    if has_served && !no_deploy && session.client.app_get(&app).await?.value.needs_deploy {
        declared += &if done.value.requires.as_deref() == Some("nothing") {
            format!("; earlier changes are still not live, and `onward deploy {app}` rolls them out")
        } else {
            format!("; run `onward deploy {app}` to roll it out")
        };
    }
    session.output.done(&done, |_| declared)
}

/// The top-level fields that the flags set, even to their present values. `None` if a file may set any.
fn named_fields(arguments: &Set) -> Option<BTreeSet<String>> {
    if arguments.file.is_some() || !arguments.env_file.is_empty() {
        return None;
    }
    let blank = fields(&serde_json::from_value(json!({})).ok()?);
    // Removing something that is not there fails, so a removal is never a repetition.
    let edited = changed(blank.clone(), arguments.clone());
    Some(
        edited
            .map(|spec| differing_fields(&blank, &fields(&spec)))
            .unwrap_or_default(),
    )
}

fn differing_fields(before: &Value, after: &Value) -> BTreeSet<String> {
    let names = [before, after]
        .into_iter()
        .filter_map(Value::as_object)
        .flat_map(|it| it.keys());
    names
        .filter(|name| before[name] != after[name])
        .cloned()
        .collect()
}

/// How to deploy an app that has never served.
pub(super) fn first_deploy_hint(app: &str, spec: &Spec) -> String {
    if spec.archive.is_some() {
        format!("to deploy the app, run `onward deploy {app} --from DIR`")
    } else if spec.source.repository == format!("onward:{app}") {
        format!("to deploy the app, push to its Git repository or run `onward deploy {app}`")
    } else {
        format!("to deploy the app, run `onward deploy {app}`")
    }
}

/// The `repository_fields` that `changes`, as [`differences`] lists them, affect.
fn reset_by_push<'a>(repository_fields: &'a [String], changes: &[String]) -> Vec<&'a String> {
    let is_replica_count = |change: &str| change.contains(".replicas ") || change.contains(".every_node ");
    let is_changed = |field: &&String| {
        changes.iter().any(|change| {
            let rest = change.strip_prefix(field.as_str());
            rest.is_some_and(|rest| rest.starts_with([' ', '.'])) && !is_replica_count(change)
        })
    };
    repository_fields.iter().filter(is_changed).collect()
}

/// How long a server usually takes to open an app's ports.
const PORTS_DELAY: std::time::Duration = std::time::Duration::from_millis(300);

/// Fails if the server cannot open one of these published ports.
async fn check_ports(session: &Session<'_>, app: &str, ports: Vec<u16>) -> Result {
    if ports.is_empty() {
        return Ok(());
    }
    tokio::time::sleep(PORTS_DELAY).await;
    let errors = session.client.app_get(app).await?.value.port_errors;
    match errors.iter().find(|it| ports.contains(&it.port)) {
        None => Ok(()),
        Some(PortError { port, error }) => Err(Failure::Refused(format!(
            "{}; the port stays configured and opens once this is fixed, or remove it with `onward app set \
             {app} --publish {port}-`",
            printable(error)
        ))),
    }
}

/// Prints the warnings that `changes` have caused. `earlier` has the app's notes before them.
async fn warn_of_consequences(
    session: &mut Session<'_>,
    app: &str,
    spec: &Spec,
    changes: &[String],
    earlier: &[String],
) {
    let has_changed = |field: &str| changes.iter().any(|change| change.starts_with(field));
    if has_changed("uses") {
        for used in spec.uses.iter().flatten() {
            if session
                .client
                .app_get(used)
                .await
                .is_err_and(|error| has_code(&error, &["not_found"]))
            {
                session.output.message(&format!(
                    "warning: `uses` refers to app `{used}`, which does not exist"
                ));
            }
        }
    }
    for change in changes {
        if let Some(name) = change
            .strip_prefix("volumes.")
            .and_then(|it| it.strip_suffix(" removed"))
        {
            let warning = Spec::removed_volume_warning(name);
            session
                .output
                .message(&format!("warning: {}", printable(&warning)));
        }
    }
    if !has_changed("previews") {
        return;
    }
    let Ok(found) = session.client.app_get(app).await else {
        return;
    };
    for note in &found.value.notes {
        if note.starts_with("warning: ") && !earlier.contains(note) && !is_inheritance_warning(note, app) {
            session.output.message(&printable(note));
        }
    }
}

/// Prints the server's warning if the previews of an app are not isolated.
async fn warn_of_inheritance(session: &mut Session<'_>, app: &str) {
    let Ok(found) = session.client.app_get(app).await else {
        return;
    };
    for note in &found.value.notes {
        if is_inheritance_warning(note, app) {
            session.output.message(&printable(note));
        }
    }
}

/// Matches only the start of the warning, because the rest differs between server versions.
fn is_inheritance_warning(note: &str, app: &str) -> bool {
    note.starts_with(&format!("warning: previews of `{app}` inherit "))
}

/// The declaration of `--file`: by itself, in a manifest, or as `app get` prints it.
struct Whole {
    spec: Spec,
    /// If not, the app keeps its sign-in rules.
    has_auth: bool,
    /// If not, the app keeps its ingress rules.
    has_ingress: bool,
}

fn read(session: &mut Session<'_>, file: &std::path::Path) -> Result<Whole> {
    let declaration = read_declaration(session, file);
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    if declaration.is_err() && file.exists() && (name.starts_with(".env") || name.ends_with(".env")) {
        return Err(Failure::usage(format!(
            "cannot read `{}`: --file expects an app configuration in YAML or JSON; to import \
             variables from a .env file, use --env-file",
            file.display()
        )));
    }
    declaration
}

fn read_declaration(session: &mut Session<'_>, file: &std::path::Path) -> Result<Whole> {
    let mut document = documents::only(session.output, file)?;
    if let Some(spec) = document.value.get_mut("spec") {
        document.value = without_repeated_source(spec.take());
    }
    Ok(Whole {
        has_auth: !document.value["auth"].is_null(),
        has_ingress: !document.value["ingress"].is_null(),
        spec: documents::read_as(&document)?,
    })
}

/// A declaration in which `source` does not repeat `image` or `archive`, so that a change of one of these counts.
pub(crate) fn without_repeated_source(mut spec: Value) -> Value {
    let is_repeated = !(spec["image"].is_null() && spec["archive"].is_null());
    if let Some(fields) = spec.as_object_mut().filter(|_| is_repeated) {
        fields.remove("source");
    }
    spec
}

fn fields(spec: &Spec) -> Value {
    without_repeated_source(json!(spec))
}

pub(super) fn has_code(error: &Error, codes: &[&str]) -> bool {
    error
        .problem()
        .is_some_and(|problem| codes.contains(&problem.code.as_str()))
}

/// Whether the cluster is too old for a request.
pub(crate) fn is_too_old(error: &Error) -> bool {
    has_code(error, &["route_not_found", "system_feature_level_too_low"])
}

/// What differs between two declarations, without the values: those of variables may be passwords.
pub(super) fn differences(before: &Value, after: &Value) -> Vec<String> {
    let empty = Map::new();
    let [before, after] = [before, after].map(|value| value.as_object().unwrap_or(&empty));
    let names: std::collections::BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let mut found = Vec::new();
    for name in names {
        let [old, new] = [before, after].map(|fields| fields.get(name).unwrap_or(&Value::Null));
        let within = differences(old, new);
        match (old, new) {
            _ if old == new => {}
            _ if !within.is_empty() => found.extend(within.iter().map(|change| format!("{name}.{change}"))),
            (Value::Null, Value::Number(_)) => found.push(format!("{name} changed")),
            (Value::Number(_), Value::Null) if name == "replicas" => found.push(format!("{name} set to 1")),
            (Value::Number(_), Value::Null) => found.push(format!("{name} reset to the default")),
            (Value::Null, _) => found.push(format!("{name} added")),
            (_, Value::Null) => found.push(format!("{name} removed")),
            _ => found.push(format!("{name} changed")),
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::{is_inheritance_warning, reset_by_push};
    use onward_api_client::wire::latest::apps::Previews;

    #[test]
    fn a_push_resets_repository_fields_but_not_replica_counts() {
        let fields = ["build", "health", "processes", "run"].map(String::from);
        let changes = [
            "build_env.A added",
            "health.http_path changed",
            "processes.mail.replicas changed",
            "run changed",
        ];
        assert_eq!(
            reset_by_push(&fields, &changes.map(String::from)),
            ["health", "run"]
        );
    }

    #[test]
    fn the_inheritance_warning_is_recognized_from_old_and_new_servers() {
        let old = "warning: previews of `shop` inherit its plain variables";
        let new = format!("warning: {}", Previews::inheritance_warning("shop"));
        assert!(is_inheritance_warning(old, "shop"));
        assert!(is_inheritance_warning(&new, "shop"));
        assert!(!is_inheritance_warning(&new, "blog"));
    }
}
