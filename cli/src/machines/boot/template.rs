//! `onward boot template`: the texts that boot documents are made from.

use crate::documents;
use crate::machines::chosen;
use crate::shell::{Cell, Failure, Kind, Result, Session, Table, check_name, commands, examples, printable};
use clap::Args;
use onward_api_client::client::Error;
use onward_api_client::wire::manifest::{Declaration, Manifest};
use onward_api_client::wire::netboot::{Spec, Template};
use std::path::PathBuf;

commands! {
    /// Commands on boot templates.
    Command by run {
        /// List boot templates
        #[command(visible_alias = "ls", after_help = examples!["boot template list"])]
        List(()) => list,
        /// Print the text of a boot template
        #[command(after_help = examples!["boot template get worker-ipxe", "boot template get worker-ipxe -o yaml"])]
        Get(Get) => get,
        /// Create or update a boot template
        #[command(aliases = ["create", "add"], after_help = examples![
            "boot template set worker-ipxe --type ipxe -l role=worker -f worker.ipxe",
            "boot template set default --type ignition --priority -10 -f - < default.ign",
        ])]
        Set(Set) => set,
        /// Delete a boot template
        #[command(visible_alias = "rm", after_help = examples!["boot template delete worker-ipxe --yes"])]
        Delete(Delete) => delete,
        /// List the earlier versions of a boot template
        #[command(after_help = examples!["boot template versions worker-ipxe"])]
        Versions(Versions) => versions,
        /// Restore an earlier version of a boot template
        #[command(after_help = examples!["boot template restore worker-ipxe 3"])]
        Restore(Restore) => restore,
        /// Render and print a boot document for a machine
        #[command(after_help = examples!["boot template render S1001 ipxe", "boot template render S1001 ignition"])]
        Render(Render) => render,
    }
}

/// Arguments of `boot template get`.
#[derive(Debug, Args)]
pub struct Get {
    /// The name of the template
    name: String,
}

/// Arguments of `boot template versions`.
#[derive(Debug, Args)]
pub struct Versions {
    /// The name of the template
    name: String,
}

/// Arguments of `boot template restore`.
#[derive(Debug, Args)]
pub struct Restore {
    /// The name of the template
    name: String,
    /// The generation to restore, as listed by `boot template versions`
    generation: u64,
}

/// Arguments of `boot template set`.
#[derive(Debug, Args)]
pub struct Set {
    /// The name of the template
    name: String,
    /// The type of document to generate: ipxe, ignition, user-data, meta-data or network-config (manifest field:
    /// `makes`)
    #[arg(long = "type", alias = "makes", value_name = "TYPE")]
    makes: String,
    /// Apply the template to machines that match this selector [default: its current selector, or all machines]
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    selector: Vec<String>,
    /// If several templates match a machine, the one with the highest priority is used [default: its current priority, or 0]
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    priority: Option<i32>,
    /// The template file; `-` reads standard input
    #[arg(short, long, value_name = "FILE")]
    file: PathBuf,
    /// Fail unless the template was last modified at this revision; 0 means it must not exist
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
}

/// Arguments of `boot template delete`.
#[derive(Debug, Args)]
pub struct Delete {
    /// The name of the template
    name: String,
    /// Fail unless the template was last modified at this revision
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `boot template render`.
#[derive(Debug, Args)]
pub struct Render {
    /// The serial number or name of the machine
    serial: String,
    /// The document type: ipxe, ignition, user-data, meta-data or network-config
    kind: String,
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let templates = session
        .list(None, async |client, page| client.boot_template_list(page).await)
        .await?;
    session
        .output
        .show(&templates, |templates| table(&templates.items))
}

async fn get(session: &mut Session<'_>, Get { name }: Get) -> Result {
    let template = session.client.boot_template_get(&name).await?;
    session.output.show(&template, |template| {
        template.value.body.clone().unwrap_or_default()
    })
}

async fn versions(session: &mut Session<'_>, Versions { name }: Versions) -> Result {
    let found = session.client.boot_template_versions(&name).await?;
    session.output.show(&found, |found| {
        let mut table = Table::new(
            &["GENERATION", "TYPE", "SELECTOR", "PRIORITY", "BYTES", "SET"],
            &[],
        );
        for version in &found.value.versions {
            table.push(vec![
                Cell::from(version.generation),
                Cell::from(&version.makes),
                Cell::from(&version.selector),
                Cell::from(version.priority),
                Cell::from(version.body_bytes),
                Cell::from(version.modified),
            ]);
        }
        table
    })
}

async fn restore(session: &mut Session<'_>, Restore { name, generation }: Restore) -> Result {
    let present = session.client.boot_template_get(&name).await?.value;
    let found = session.client.boot_template_versions(&name).await?.value;
    let version = found
        .versions
        .into_iter()
        .find(|version| version.generation == generation);
    let version = version.ok_or_else(|| {
        Failure::Refused(format!(
            "generation {generation} of boot template {name} not found; list the available generations \
             with `onward boot template versions {name}`"
        ))
    })?;
    let spec = Spec {
        name: version.name,
        makes: version.makes,
        selector: version.selector,
        priority: version.priority,
        body: version.body.unwrap_or_default(),
    };
    let done = session
        .client
        .boot_template_set(&spec, Some(present.modified))
        .await?;
    session.output.done(&done, |done| {
        format!(
            "boot template {name} restored to generation {generation} at revision {}",
            done.revision
        )
    })
}

async fn delete(session: &mut Session<'_>, arguments: Delete) -> Result {
    let Delete { name, expect, yes } = arguments;
    session
        .output
        .confirm(&format!("delete boot template {name}"), yes)?;
    let done = session.client.boot_template_delete(&name, expect).await?;
    session.output.done(&done, |done| {
        format!("boot template {name} deleted at revision {}", done.revision)
    })
}

async fn render(session: &mut Session<'_>, Render { serial, kind }: Render) -> Result {
    let serial = chosen::serial(session, serial).await?;
    let rendered = session.client.boot_template_render(&serial, &kind).await?;
    session.output.value(&rendered)
}

async fn set(session: &mut Session<'_>, arguments: Set) -> Result {
    check_name(session, Kind::BootTemplate, &arguments.name).await?;
    let name = arguments.name;
    // An installer that lost its selector to a forgotten flag would erase the machines in service.
    let (mut selector, mut priority) = match session.client.boot_template_get(&name).await {
        Ok(found) => (found.value.selector, found.value.priority),
        // The request below reports an invalid name or a missing permission.
        Err(error)
            if error
                .problem()
                .is_some_and(|problem| matches!(problem.status, 400 | 403 | 404)) =>
        {
            (String::new(), 0)
        }
        Err(error) => return Err(error.into()),
    };
    if !arguments.selector.is_empty() {
        selector = arguments.selector.join(",");
    }
    priority = arguments.priority.unwrap_or(priority);
    let spec = Spec {
        name: name.clone(),
        makes: arguments.makes,
        selector,
        priority,
        body: documents::read_text(session.output, &arguments.file)?,
    };
    for warning in warnings(session, &spec).await? {
        session
            .output
            .message(&format!("warning: {}", printable(&warning)));
    }
    let done = session.client.boot_template_set(&spec, arguments.expect).await?;
    session.output.done(&done, |done| {
        format!("boot template {name} set at revision {}", done.revision)
    })
}

/// Warnings about machines for which the template would fail: a plan renders it for each selected machine.
async fn warnings(session: &Session<'_>, spec: &Spec) -> Result<Vec<String>> {
    let template =
        serde_json::to_value(Declaration::BootTemplate(spec.clone())).map_err(std::io::Error::from)?;
    let manifest = Manifest {
        objects: vec![template],
        expect_revision: None,
    };
    match session.client.plan(&manifest).await {
        Ok(planned) => Ok(planned.value.warnings),
        // Setting the template is refused for the same reason, and says so in terms of the template.
        Err(Error::Refused(_)) => Ok(Vec::new()),
        Err(error) => Err(error.into()),
    }
}

fn table(templates: &[Template]) -> Table {
    let mut table = Table::new(
        &["NAME", "TYPE", "SELECTOR", "PRIORITY", "BYTES"],
        &["GENERATION", "CREATED", "MODIFIED"],
    );
    for template in templates {
        table.push(vec![
            Cell::from(&template.name),
            Cell::from(&template.makes),
            Cell::from(&template.selector),
            Cell::from(template.priority),
            Cell::from(template.body_bytes),
            Cell::from(template.generation),
            Cell::from(template.created),
            Cell::from(template.modified),
        ]);
    }
    table
}
