//! Gives an app random secrets as variables.
//!
//! The server creates them with its own rights, so that a token for one app can deploy it. That is safe, because an existing
//! secret is used only if the app has had it before.

use super::{Error, set_command};
use crate::manifest::secrets::random_hex;
use crate::secrets::routes::{wait_for_first_key, with_vault};
use crate::server::app::App;
use crate::server::problem::Problem;
use crate::server::request::Call;
use onward_statemachine::deployments::apps::{self, EnvValue, Name};
use onward_statemachine::deployments::releases;
use onward_statemachine::teams::{self, Object, Owned};
use onward_statemachine::{Actor, Command, Fault, View, secrets};
use std::collections::{BTreeMap, BTreeSet};

const VARIABLES_MAX: usize = 16;
const DIGITS_MIN: u8 = 16;
/// How many names are tried for one secret.
const CANDIDATES_MAX: usize = 20;
/// Leaves room for the number of a candidate.
const NAME_BYTES_MAX: usize = 60;

/// Returns a line for each variable. `digits` has the length of each one.
pub(super) async fn add_variables(
    app: &App,
    name: &Name,
    mut row: apps::App,
    digits: &BTreeMap<String, u8>,
) -> Result<Vec<String>, Error> {
    if digits.len() > VARIABLES_MAX || digits.values().any(|it| *it < DIGITS_MIN) {
        let rule = format!(
            "`generate` accepts at most {VARIABLES_MAX} variables, each with its length from {DIGITS_MIN} to 255, as in `SECRET_KEY: 64`"
        );
        return Err(Error::File(rule));
    }
    app.session
        .permit(&set_command(name, row.spec.clone(), None))
        .map_err(Problem::from)?;
    let app = &app.clone().trusted();
    wait_for_first_key(app).await;
    let reader = &app.dependencies.reader;
    let is_secured = app.dependencies.keys.is_some() && reader.read(secrets::sealing_key).is_some();
    let team = reader.read(|view| teams::team_of(view, name));
    let (mut commands, mut lines, mut taken) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (variable, &length) in digits {
        let value = random_hex(length);
        if !is_secured {
            row.spec.env.insert(variable.clone(), EnvValue::Plain(value));
            lines.push(format!(
                "{name}: generated {variable} as a plain variable, because the cluster is not secured"
            ));
            continue;
        }
        let Some((secret, exists)) = reader.read(|view| secret_for(view, name, variable, &taken)) else {
            let rule = format!(
                "no name is free for the secret of {variable}; remove unused secrets, or set the variable yourself"
            );
            return Err(Error::File(rule));
        };
        if exists {
            lines.push(format!("{name}: set {variable} to its earlier secret `{secret}`"));
        } else {
            if team != teams::DEFAULT {
                commands.push(Command::Teams(teams::Command::Assign {
                    team: team.clone(),
                    objects: [Object::new(Owned::Secret, &secret)].into(),
                }));
            }
            let put = with_vault(app, |vault, view| vault.put(view, &secret, value.as_bytes()));
            commands.push(Command::Secrets(put.await?));
            lines.push(format!("{name}: generated {variable} as secret `{secret}`"));
        }
        taken.insert(secret.clone());
        row.spec.env.insert(variable.clone(), EnvValue::Secret(secret));
    }
    // If another deploy has generated them meanwhile, the whole batch is refused.
    commands.push(set_command(name, row.spec, Some(row.modified)));
    let call = Call {
        command_id: None,
        actor: Actor::new("node:manifests"),
    };
    app.propose_together(call, commands).await?;
    Ok(lines)
}

/// The name of a variable's secret, and whether it exists. If the variable was unset or rolled back, the app's data may
/// still depend on the earlier value.
fn secret_for(
    view: &dyn View,
    app: &Name,
    variable: &str,
    taken: &BTreeSet<String>,
) -> Result<Option<(String, bool)>, Fault> {
    let words = variable
        .split(|it: char| !it.is_ascii_alphanumeric())
        .filter(|it| !it.is_empty());
    let mut base = format!("{app}-{}", Vec::from_iter(words).join("-").to_ascii_lowercase());
    base.truncate(NAME_BYTES_MAX);
    let base = base.trim_end_matches('-');
    let team = teams::team_of(view, app)?;
    let mut earlier = releases::secrets_of(view, app)?;
    if let Some(row) = apps::get(view, app)? {
        earlier.retain(|name| row.spec.secrets().all(|(_, used)| used != name));
    }
    for number in 1..=CANDIDATES_MAX {
        let name = if number == 1 {
            base.to_owned()
        } else {
            format!("{base}-{number}")
        };
        let object = Object::new(Owned::Secret, &name);
        let exists = secrets::get(view, &name)?.is_some();
        let is_usable = if exists {
            earlier.contains(&name) && teams::owner(view, &object)?.team == team
        } else {
            teams::is_free(view, &object)?
        };
        if is_usable && !taken.contains(&name) {
            return Ok(Some((name, exists)));
        }
    }
    Ok(None)
}
