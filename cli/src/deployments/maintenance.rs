//! `onward app maintenance`. Its changes are those of `app set`.

use super::declare::{self, MaintenanceChange, Rolling, Set};
use crate::shell::units::seconds;
use crate::shell::{Result, Session, commands, examples};
use clap::Args;
use onward_api_client::wire::latest::apps::Maintenance;
use std::path::PathBuf;

commands! {
    /// Commands on maintenance mode.
    Command by run {
        /// Respond to the app's visitors with 503 and a maintenance page
        ///
        /// The app keeps running. Its private name and its published ports stay open.
        #[command(after_help = examples![
            "app maintenance on shop",
            "app maintenance on shop --allow-from 203.0.113.7 --message 'Back at 14:00.' --retry-after 30m",
            "app maintenance on shop --for /checkout --page maintenance.html",
        ])]
        On(On) => on,
        /// Let visitors reach the app again
        #[command(after_help = examples!["app maintenance off shop"])]
        Off(Off) => off,
    }
}

/// Arguments of `app maintenance on`.
#[derive(Debug, Args)]
pub struct On {
    #[command(flatten)]
    target: Off,
    /// The addresses and networks that still reach the app
    #[arg(long, value_name = "CIDR", value_delimiter = ',')]
    allow_from: Vec<String>,
    /// The text on the built-in page
    #[arg(long, value_name = "TEXT")]
    message: Option<String>,
    /// When clients should try again, such as 30m [default: 5m]
    #[arg(long, value_name = "TIME", value_parser = seconds::<u32>)]
    retry_after: Option<u32>,
    /// The HTML file to show instead of the built-in page, now and next time
    #[arg(long, value_name = "FILE")]
    page: Option<PathBuf>,
}

/// Arguments of `app maintenance off`.
#[derive(Debug, Args)]
pub struct Off {
    /// The name of the app
    app: String,
    /// Only this host or path [default: the whole app]
    #[arg(long = "for", value_name = "[HOST][/PATH]")]
    place: Option<String>,
}

fn change(Off { app, place }: Off, change: MaintenanceChange) -> Box<Set> {
    // Earlier changes that wait for a deploy must not restart the app now.
    let mut set = Set::of(app, Rolling::without_deploy());
    (set.ingress.place, set.ingress.maintenance) = (place, Some(change));
    set
}

async fn on(session: &mut Session<'_>, arguments: On) -> Result {
    let exempt = arguments.allow_from.iter().map(|it| it.trim().to_owned());
    let mut maintenance = Maintenance::default();
    maintenance.allow_from.extend(exempt);
    (maintenance.message, maintenance.retry_after_s) = (arguments.message, arguments.retry_after);
    let state = match maintenance.allow_from.join(", ") {
        nobody if nobody.is_empty() => "on, and no address is exempt".to_owned(),
        exempt => format!("on, except for {exempt}"),
    };
    let notice = notice(&arguments.target, &state);
    let mut set = change(arguments.target, MaintenanceChange::On(maintenance));
    set.ingress.maintenance_page = arguments.page;
    declare::set(session, set).await?;
    session.output.message(&notice);
    Ok(())
}

async fn off(session: &mut Session<'_>, target: Off) -> Result {
    let notice = notice(&target, "off");
    declare::set(session, change(target, MaintenanceChange::Off)).await?;
    session.output.message(&notice);
    Ok(())
}

fn notice(Off { app, place }: &Off, state: &str) -> String {
    let place = place
        .as_ref()
        .map(|place| format!(" for {place}"))
        .unwrap_or_default();
    format!("maintenance mode of app {app}{place} is {state}")
}
