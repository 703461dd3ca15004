//! `/v1/apps/{app}/env-file`: reads what `onward app set --env-file` reads, for clients that have only the text.

use super::missing;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::request::{Fresh, Json, Path};
use crate::wire::Invalid;
use crate::wire::app_history::{EnvFile, EnvVariables};
use onward_formats::dotenv;
use onward_statemachine::deployments::addons;
use onward_statemachine::deployments::apps::{self, Name};
use std::collections::BTreeSet;

endpoints! {
    tag "deployments";

    /// Parse a `.env` file without changing the app. Variables that come from a secret or an add-on are skipped
    APP_ENV_FILE => parse,
        Named(Write, App), body<EnvFile>, answer<EnvVariables>;
}

async fn parse(app: App, Path(name): Path<String>, Json(EnvFile { text }): Json<EnvFile>) -> Answer {
    let name = Name(name);
    let text = text
        .trim_start_matches('\u{feff}')
        .replace("\r\n", "\n")
        .replace('\r', "\n");
    let (mut variables, mut warnings) =
        dotenv::importable(&text, &BTreeSet::new()).map_err(|reason| Invalid::new("text", reason))?;
    let found = app.read(Fresh::default(), |view| {
        let Some(row) = apps::get(view, &name)? else {
            return Ok(None);
        };
        let addons = addons::used_by(view, &name)?;
        variables.retain(|variable, _| {
            let own = row.spec.env.get(variable);
            let origin = if let Some(secret) = own.and_then(|value| value.secret()) {
                format!("secret `{secret}`")
            } else if let Some((id, ..)) = addons.iter().rfind(|(_, addon, access)| {
                own.is_none()
                    && addon
                        .variables
                        .iter()
                        .any(|it| access.rename(it).as_ref() == Some(variable))
            }) {
                format!("add-on {}", id.kind)
            } else {
                return true;
            };
            warnings.push(format!("skipped {variable}: the app gets it from {origin}"));
            false
        });
        Ok(Some(EnvVariables { variables, warnings }))
    });
    found.await?.or_else(|| missing(&name))?.answer()
}
