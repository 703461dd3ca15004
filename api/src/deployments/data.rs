//! `/v1/apps/{app}/data`: the location of an app's data, and running an app without the data that it waits for.

use crate::convert::{Convert, ConvertFrom, time};
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::problem::codes;
use crate::server::request::{Call, Path};
use crate::wire::app_data::{Data, GiveUp};
use crate::wire::latest::apps::Event;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data;
use onward_statemachine::{Command as AnyCommand, Fault, View};

codes!(data::Refusal {
    /// The app does not exist.
    AppNotFound => 404 "app_data_app_not_found",
    /// The app's persistent data is on another node.
    Elsewhere => 409 "app_data_elsewhere",
    /// The app has no recorded persistent data.
    NotFound => 404 "app_data_not_found",
    /// The app has not written any persistent data.
    Empty => 409 "app_data_empty",
    /// The app backup does not exist.
    BackupNotFound => 404 "app_data_backup_not_found",
    /// The app's data is being restored.
    Restoring => 409 "app_data_restoring",
    /// The node does not exist or does not run apps.
    NodeNotFound => 404 "app_data_node_not_found",
    /// A backup or restore of the app is in progress.
    Busy => 409 "app_data_busy",
});

impl ConvertFrom<data::Data> for Data {
    fn convert_from(data: data::Data) -> Self {
        Data {
            node: data.node.0,
            path: data.path,
            waiting_since: data.waiting_since.map(time),
        }
    }
}

impl ConvertFrom<GiveUp> for data::Command {
    fn convert_from(GiveUp { app }: GiveUp) -> Self {
        data::Command::GiveUp { app: Name(app) }
    }
}

impl ConvertFrom<data::Event> for Event {
    fn convert_from(event: data::Event) -> Self {
        match event {
            data::Event::Found { app, node, path, .. } => Event::DataFound {
                app: app.0,
                node: node.0,
                path,
            },
            data::Event::Backups { app, event } => super::backups::event(app, event),
            data::Event::Gone { app } => Event::DataGone { app: app.0 },
            data::Event::Awaited { app, waits } => Event::DataAwaited { app: app.0, waits },
            data::Event::GivenUp { app } => Event::DataGivenUp { app: app.0 },
        }
    }
}

endpoints! {
    tag "deployments";

    /// Abandon an app's unavailable data so that the app can start without it
    APP_DATA_GIVE_UP => give_up,
        Named(Write, App), writes, done;
}

async fn give_up(app: App, Path(name): Path<String>, call: Call) -> Answer {
    let command = GiveUp { app: name }.convert();
    app.propose(call, AnyCommand::AppData(command)).await?.answer()
}

/// The apps that cannot run because the node that has their data is out of contact, each with what to do.
pub(crate) fn alarms(view: &dyn View) -> Result<Vec<(Name, String)>, Fault> {
    let data = data::list(view)?;
    let waiting = data.iter().filter(|(_, data)| data.waiting_since.is_some());
    Ok(waiting
        .map(|(app, data)| {
            let text = format!(
                "app `{app}` is waiting for node {}, which stores its data: start that node. If the node \
                 is permanently lost, restore a backup with `onward app restore {app}`, or run `onward app \
                 start {app} --without-data`",
                data.node
            );
            (app.clone(), text)
        })
        .collect())
}
