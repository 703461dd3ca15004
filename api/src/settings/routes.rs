//! `/v1/settings`.

use super::alarms::alarms;
use super::convert::{wire_server, wire_setting};
use crate::convert::Convert;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Read;
use crate::server::request::{Conditional, Fresh, Json, Params};
use crate::wire::settings::{Change, Home, Settings};
use onward_node::settings::{OF_SERVERS, OF_THE_SITE};
use onward_statemachine::{Command, settings};
use std::collections::BTreeSet;

endpoints! {
    tag "settings";

    /// Get all settings, their descriptions, and their status on each server
    SETTINGS_GET => get,
        Only(Read, Settings), query<Read>, answer<Settings>;

    /// Set or reset site settings. A server that cannot apply the change reverts it; check `reverted` and `follows` in
    /// the settings for the result
    SETTINGS_CHANGE => change,
        Only(Write, Settings), writes_if_match, body<Change>, done;
}

async fn get(app: App, Params(Read { fresh }): Params<Read>) -> Answer {
    let members = app.dependencies.cluster.status().members;
    let found = app
        .read(fresh, |view| {
            Ok((settings::site(view)?, settings::reports(view)?))
        })
        .await?;
    let answer = found.map(|(site, mut reports)| {
        let nodes: BTreeSet<_> = match fresh.at {
            None => members.iter().map(|member| member.id).collect(),
            Some(_) => reports.keys().copied().collect(),
        };
        reports.retain(|node, _| nodes.contains(node));
        let of_site = OF_THE_SITE
            .iter()
            .map(|setting| wire_setting(setting, Home::Site, &site.values));
        let of_servers = OF_SERVERS
            .iter()
            .map(|setting| wire_setting(setting, Home::Server, &site.values));
        Settings {
            settings: of_site.chain(of_servers).collect(),
            modified: site.modified.0,
            alarms: alarms(&site, &reports).iter().map(ToString::to_string).collect(),
            servers: nodes
                .into_iter()
                .map(|node| wire_server(node, reports.remove(&node)))
                .collect(),
            reverted: site.objection.map(Convert::convert),
        }
    });
    answer.answer()
}

async fn change(
    app: App,
    Conditional { call, expect }: Conditional,
    Json(mut change): Json<Change>,
) -> Answer {
    change.expect_revision = expect.map(|revision| revision.0).or(change.expect_revision);
    let command = Command::Settings(change.try_convert()?);
    // The change is checked together with the settings that this replica has.
    app.read(Fresh::default(), |_| Ok(())).await?;
    app.propose(call, command).await?.answer()
}
