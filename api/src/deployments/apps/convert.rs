//! Conversions to and from [`wire::latest::apps`](crate::wire::latest::apps).

use super::repository_manifest;
use crate::convert::{Convert, ConvertFrom, TryConvertFrom, time};
use crate::wire::Invalid;
use crate::wire::app_data::Data;
use crate::wire::latest::apps::{App, AppName, Event, Previews, Scaling, Set};
use onward_statemachine::deployments::{apps, data, instances, pushes};
use onward_statemachine::{Fault, Revision, View};

/// An app with its condition.
pub(crate) fn read_app(view: &dyn View, name: apps::Name, row: apps::App) -> Result<App, Fault> {
    let serving = instances::serving(view, &name)?;
    let data = data::get(view, row.spec.data_owner(&name))?;
    let trouble = match &serving {
        Some(serving) => instances::trouble(view, &name, &row, serving)?,
        None => None,
    };
    let needs_deploy = instances::needs_deploy(view, &name, &row.spec)?;
    let release = serving.as_ref().and_then(|serving| serving.release);
    let release = release
        .map(|number| onward_statemachine::deployments::releases::get(view, &name, number))
        .transpose()?;
    let mut notes = release
        .flatten()
        .map(|it| it.spec.lineage.findings.notes)
        .unwrap_or_default();
    notes.extend(preview_warning(view, &name, &row.spec)?.map(|text| format!("warning: {text}")));
    let mut children = apps::children(view, &name)?;
    for (child, row) in &children {
        let serves = instances::serving(view, child)?.and_then(|serving| serving.release);
        if row.spec.web_only && serves.is_some() && !instances::running_as(view, child, serves)?.web_only {
            notes.push(format!(
                "warning: preview `{child}` keeps the environment variables and workers of `{name}` \
                     until you run `onward deploy {child}`"
            ));
        }
    }
    children.extend(apps::members(view, &name)?);
    let scaling = row.spec.scale.zip(instances::scaling(view, &name)?);
    Ok(App {
        notes,
        completed: row.spec.service.is_some() && instances::is_complete(view, &name)?,
        pending: instances::pending(view, &name)?,
        scaling: scaling.map(|(scale, it)| Scaling {
            replicas: scale.clamp(it.replicas),
            reason: it.reason,
            since: time(it.since),
        }),
        data: data.map(Data::convert_from),
        trouble: trouble.map(|trouble| trouble.as_str().to_owned()),
        needs_deploy,
        children: children.into_iter().map(|(child, _)| child.0).collect(),
        expires: pushes::end_of(view, &row.spec)?.map(time),
        rolled_back: instances::rolled_back(view, &name)?
            .iter()
            .map(ToString::to_string)
            .collect(),
        ..App::convert_from((name, row, serving))
    })
}

impl ConvertFrom<(apps::Name, apps::App, Option<instances::Serving>)> for App {
    fn convert_from((name, app, serving): (apps::Name, apps::App, Option<instances::Serving>)) -> Self {
        App {
            id: None,
            repository_fields: repository_manifest::owned_fields(&name, &app.spec),
            name: name.0,
            parent: app
                .spec
                .delivery
                .parent
                .as_ref()
                .map(|parent| parent.app.0.clone()),
            children: Vec::new(),
            expires: None,
            completed: false,
            spec: app.spec.convert(),
            running: app.running,
            deleting: app.deleting,
            generation: app.generation.0,
            created: app.created.0,
            modified: app.modified.0,
            modified_at: time(app.modified_at),
            serving: serving.unwrap_or_default().convert(),
            data: None,
            trouble: None,
            pending: None,
            scaling: None,
            state: None,
            needs_deploy: false,
            rolled_back: Vec::new(),
            notes: Vec::new(),
            port_errors: Vec::new(),
        }
    }
}

/// The warning for an app whose previews are not isolated.
pub(super) fn preview_warning(
    view: &dyn View,
    name: &apps::Name,
    spec: &apps::Spec,
) -> Result<Option<String>, Fault> {
    if spec.delivery.previews.is_none() || spec.isolates_previews(name) && apps::enforces_isolation(view)? {
        return Ok(None);
    }
    Ok(Some(Previews::inheritance_warning(&name.0)))
}

impl TryConvertFrom<Set> for apps::Command {
    fn try_convert_from(set: Set) -> Result<Self, Invalid> {
        Ok(apps::Command::Set {
            name: apps::Name(set.name),
            spec: Box::new(set.spec.try_convert()?),
            expect: set.expect_revision.map(Revision),
        })
    }
}

pub(crate) fn name_and_revision(app: AppName) -> (apps::Name, Option<Revision>) {
    (apps::Name(app.name), app.expect_revision.map(Revision))
}

impl ConvertFrom<apps::Event> for Event {
    fn convert_from(event: apps::Event) -> Self {
        match event {
            apps::Event::Set { name, spec } => Event::Set {
                app: name.0,
                spec: Box::new((*spec).convert()),
            },
            apps::Event::Deleted { name } => Event::Deleted { app: name.0 },
            apps::Event::Started { name } => Event::Started { app: name.0 },
            apps::Event::Stopped { name } => Event::Stopped { app: name.0 },
            apps::Event::Removed { name } => Event::Removed { app: name.0 },
        }
    }
}
