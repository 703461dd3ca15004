//! `onward apply`, `plan` and `export`: whole sites as files.
//!
//! Reads [`objects`], and has the cluster compare them with its state and apply them as one batch.

pub(crate) mod diff;
mod explain;
mod objects;
mod split;

use crate::deployments::{Wait, deploy_all};
use crate::shell::{Failure, Result, Session, count, yaml};
use crate::site;
use clap::Args;
use objects::{Object, located, read, refused, values};
use onward_api_client::wire::Stamped;
use onward_api_client::wire::manifest::{Action, Declaration, KINDS, Manifest, Plan as Planned, Step};
use std::path::PathBuf;

/// The description of manifests in `apply --help`.
pub(crate) const FORMAT_HELP: &str = "Examples:
  onward apply -f site/
  onward apply -f app.yaml -f settings.yaml --yes
  onward apply -f app.yaml --deploy
  onward apply -f - < site.yaml
  onward apply -f rack-3.csv   add or update machines from a CSV file (see `onward machine import --help`)

A manifest is a YAML or JSON file with one or more documents. Each document has a `kind` and these fields:
  kind: settings             all site settings, by section: dns, dhcp, backup, ... (see `onward settings`)
  kind: kv                   key, value (or value_base64)
  kind: app                  name, spec
  kind: node_pool            name, provider, max; template, credentials_secret, min, autoscale, hourly_price, ...
  kind: channel              name, type; url, user, secret, from, to, team, severity, topics
  kind: log_drain            name, url; secret, ca, team, sources
  kind: service_instance     service, instance, spec
  kind: service_check        service, instance, spec
  kind: network              name, cidr; gateway, vlan, pools, reserved, lease_s, options
  kind: service_address      address, mode; services, interface, selector
  kind: machine              serial, rack, role; index, labels, macs, interfaces, bmc, notes
  kind: machine_inventory    file (CSV, relative to the manifest), encoding, place_by;
                             defaults for role, labels, bmc_kind
  kind: boot_template        name, makes, body; selector, priority
  kind: zone                 name, text (a DNS zone file)
  kind: address_plan         index_offset, machines_per_rack_max, addresses_per_machine, machines, bmcs
`onward export` prints all objects in this format. Objects that are not in the manifests are left unchanged.";

/// Which manifests.
#[derive(Debug, Args)]
pub struct Files {
    /// A manifest file, a directory of manifests, or `-` for standard input; may be repeated
    #[arg(short, long = "file", value_name = "FILE", required = true)]
    file: Vec<PathBuf>,
}

/// Arguments of `apply`.
#[derive(Debug, Args)]
pub struct Apply {
    #[command(flatten)]
    files: Files,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    /// Show what would change without applying it, like `onward plan`
    #[arg(long)]
    dry_run: bool,
    /// Apply manifests that are too large for one revision in several; a failure leaves the earlier ones applied
    #[arg(long, conflicts_with = "dry_run")]
    split: bool,
    /// After applying, deploy the apps whose running release does not match the manifest. Each app keeps its current
    /// code unless the manifest changes its source
    #[arg(long)]
    deploy: bool,
    #[command(flatten)]
    wait: Wait,
}

/// Arguments of `plan`.
#[derive(Debug, Args)]
pub struct Plan {
    #[command(flatten)]
    files: Files,
}

/// Arguments of `export`.
#[derive(Debug, Args)]
pub struct Export {
    /// Export only objects of this kind; may be repeated
    #[arg(short, long, value_parser = KINDS)]
    kind: Vec<String>,
    /// Export only the key-value entries with this key prefix; other kinds are not filtered
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<String>,
}

/// Shows what applying manifests would change.
pub(crate) async fn plan(session: &mut Session<'_>, arguments: Plan) -> Result {
    let (objects, _) = read(session, &arguments.files.file).await?;
    let planned = ask(session, &objects).await?;
    let color = session.output.color();
    session.output.show(&planned, |planned| {
        format!(
            "{}{}\n",
            diff::steps(&planned.value, color),
            diff::summary(&planned.value)
        )
    })?;
    tell_deploys(session, &planned.value);
    match planned.value.refused {
        Some(problem) => Err(Failure::Refused(format!(
            "the cluster would reject these changes: {}",
            refused(&problem, &objects)
        ))),
        None => Ok(()),
    }
}

/// The apps whose running release differs from the manifests.
fn to_deploy(plan: &Planned) -> Vec<String> {
    let apps = plan.steps.iter().filter(|step| step.needs_deploy);
    apps.map(|step| step.name.clone()).collect()
}

/// Prints which apps need a deploy, and how to start it.
fn tell_deploys(session: &mut Session<'_>, plan: &Planned) {
    let apps = to_deploy(plan);
    if apps.is_empty() {
        return;
    }
    let number = count(apps.len() as u64, "app");
    session.output.message(&format!(
        "{number} must be deployed for the changes to take effect: {} (use `onward apply --deploy`)",
        apps.join(", ")
    ));
}

/// Applies manifests, and deploys the apps whose running release differs.
pub(crate) async fn apply(session: &mut Session<'_>, arguments: Apply) -> Result {
    if arguments.dry_run {
        let files = arguments.files;
        return plan(session, Plan { files }).await;
    }
    let (deploy, wait) = (arguments.deploy, arguments.wait.clone());
    let plan = apply_batch(session, arguments).await?;
    if deploy {
        return deploy_all(session, &to_deploy(&plan), &wait).await;
    }
    tell_deploys(session, &plan);
    Ok(())
}

/// Applies manifests as one batch, after showing what that changes.
async fn apply_batch(session: &mut Session<'_>, arguments: Apply) -> Result<Planned> {
    let (objects, archives) = read(session, &arguments.files.file).await?;
    if arguments.split {
        if session.output.is_interactive() {
            let what = format!(
                "apply {} in several revisions",
                count(objects.len() as u64, "object")
            );
            session.output.confirm(&what, arguments.yes)?;
        }
        crate::deployments::compose::upload(session, &archives).await?;
        let done = split::apply(session, objects).await?;
        return report(
            session,
            done.ok_or_else(|| Failure::usage("the manifests have no objects"))?,
        )
        .await;
    }
    let planned = ask(session, &objects).await?;
    let (plan, color) = (&planned.value, session.output.color());
    if !session.output.structured() {
        session.output.bytes(diff::steps(plan, color).as_bytes())?;
    }
    if plan.create + plan.update == 0 {
        session.output.show(&planned, |planned| {
            format!("{}; nothing to do\n", diff::summary(&planned.value))
        })?;
        return Ok(planned.value);
    }
    if let Some(problem) = &plan.refused {
        return Err(Failure::Refused(refused(problem, &objects)));
    }
    // Applying deletes nothing, so scripts need no confirmation.
    if session.output.is_interactive() {
        session
            .output
            .confirm(&format!("{}; apply", diff::summary(plan)), arguments.yes)?;
    }
    crate::deployments::compose::upload(session, &archives).await?;
    // The cluster refuses the batch if an object changed after the plan was shown.
    let manifest = Manifest {
        objects: values(&objects),
        expect_revision: Some(planned.revision),
    };
    let done = session
        .client
        .apply(&manifest)
        .await
        .map_err(|error| located(error, &objects))?;
    report(session, done).await
}

/// Shows the result, and waits for new settings to take effect.
async fn report(session: &mut Session<'_>, done: Stamped<Planned>) -> Result<Planned> {
    session.output.show(&done, |done| {
        format!(
            "{}; applied at revision {}\n",
            diff::summary(&done.value),
            done.revision
        )
    })?;
    let is_settings = |step: &Step| step.kind == "settings" && step.action != Action::Unchanged;
    if done.value.steps.iter().any(is_settings) {
        let followed = site::settings::follow(session, done.revision).await;
        followed.map_err(|failure| failure.and("; the other objects in the manifests were applied"))?;
    }
    Ok(done.value)
}

/// Applies manifests without any output. Returns the apps that need a deploy.
pub(crate) async fn apply_silently(session: &mut Session<'_>, files: &[PathBuf]) -> Result<Vec<String>> {
    let (objects, _) = read(session, files).await?;
    let done = split::apply(session, objects).await?;
    Ok(done.map(|done| to_deploy(&done.value)).unwrap_or_default())
}

/// Prints everything as a manifest.
pub(crate) async fn export(session: &mut Session<'_>, arguments: Export) -> Result {
    let prefix = arguments.prefix.unwrap_or_default();
    let exported = session.client.export_paged(&arguments.kind, &prefix).await?;
    let objects = &exported.value.objects;
    if session.output.json() {
        return session.output.show(objects, |_| String::new());
    }
    let number = count(objects.len() as u64, "object");
    let mut text = format!("# {number} at revision {}\n", exported.revision);
    for object in objects {
        text.push_str("---\n");
        // In the order in which people write it, `kind` first; what a newer cluster adds is printed as it comes.
        text.push_str(&match serde_json::from_value::<Declaration>(object.clone()) {
            Ok(declaration) => yaml(&declaration)?,
            Err(_) => yaml(object)?,
        });
    }
    session.output.bytes(text.as_bytes())
}

async fn ask(session: &mut Session<'_>, objects: &[Object]) -> Result<Stamped<Planned>> {
    let manifest = Manifest {
        objects: values(objects),
        expect_revision: None,
    };
    session
        .client
        .plan(&manifest)
        .await
        .map_err(|error| located(error, objects))
}
