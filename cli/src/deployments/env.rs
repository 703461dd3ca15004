//! `onward env`: the environment variables of an app. Changes are those of `app set`.

use super::addons;
use super::declare::{self, Rolling, Set, change};
use crate::shell::{Cell, Failure, LabelChange, Listed, Result, Session, Table, Tone, commands, examples};
use clap::Args;
use serde::Serialize;
use std::path::PathBuf;

commands! {
    /// Commands on environment variables.
    Command by run {
        /// List an app's variables, without the values of secrets and add-ons
        #[command(visible_alias = "ls", after_help = examples!["env list shop", "env list shop -o json"])]
        List(List) => list,
        /// Print the value of a variable
        #[command(after_help = examples!["env get shop DEBUG"])]
        Get(Get) => get,
        /// Set variables, and restart the app with them
        #[command(aliases = ["add", "create"], after_help = examples![
            "env set shop DEBUG=0 LANG=de_DE.UTF-8",
            "env set shop --env-file .env",
            "env set shop --secret API_KEY=shop-api-key   after `onward secret put shop-api-key`",
        ])]
        Set(Assign) => set,
        /// Remove variables, and restart the app without them
        #[command(after_help = examples!["env unset shop DEBUG", "env unset shop DEBUG LANG --no-deploy"])]
        Unset(Unset) => unset,
    }
}

/// Arguments of `env list`.
#[derive(Debug, Args)]
pub struct List {
    /// The name of the app
    app: String,
}

/// Arguments of `env get`.
#[derive(Debug, Args)]
pub struct Get {
    /// The name of the app
    app: String,
    /// The name of the variable
    name: String,
}

/// Arguments of `env set`.
#[derive(Debug, Args)]
pub struct Assign {
    /// The name of the app
    app: String,
    /// The variables to set
    #[arg(value_name = "NAME=VALUE", value_parser = change, required_unless_present_any = ["env_file", "secret"])]
    variables: Vec<LabelChange>,
    /// Import variables from a .env file; `-` reads standard input; may be repeated
    #[arg(short = 'f', long, aliases = ["file", "from-file"], value_name = "FILE")]
    env_file: Vec<PathBuf>,
    /// Set a variable from a secret; may be repeated
    #[arg(long, value_name = "NAME=SECRET", value_parser = change)]
    secret: Vec<LabelChange>,
    #[command(flatten)]
    rolling: Rolling,
}

/// Arguments of `env unset`.
#[derive(Debug, Args)]
pub struct Unset {
    /// The name of the app
    app: String,
    /// The variables to remove
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    rolling: Rolling,
}

/// A variable has one of `value`, `secret` and `addon`.
#[derive(Serialize)]
struct Variable {
    name: String,
    #[serde(flatten)]
    origin: Origin,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Origin {
    Value(String),
    Secret(String),
    Addon(String),
}

async fn variables(session: &Session<'_>, app: &str) -> Result<Listed<Variable>> {
    let found = session.client.app_get(app).await?;
    let spec = found.value.spec;
    let mut origins = std::collections::BTreeMap::new();
    for addon in addons::of_app(session, app).await {
        origins.extend(
            addon
                .variables
                .into_iter()
                .map(|name| (name, Origin::Addon(addon.addon.clone()))),
        );
    }
    // The app's own variables override those of its add-ons.
    origins.extend(
        spec.env
            .into_iter()
            .map(|(name, value)| (name, Origin::Value(value))),
    );
    origins.extend(
        spec.secrets
            .into_iter()
            .map(|(name, secret)| (name, Origin::Secret(secret))),
    );
    Ok(Listed {
        items: origins
            .into_iter()
            .map(|(name, origin)| Variable { name, origin })
            .collect(),
        revision: found.revision,
    })
}

async fn list(session: &mut Session<'_>, List { app }: List) -> Result {
    let variables = variables(session, &app).await?;
    session.output.show(&variables, |variables| {
        let mut table = Table::new(&["NAME", "VALUE"], &[]);
        for Variable { name, origin } in &variables.items {
            let value = match origin {
                Origin::Value(value) => Cell::from(value),
                Origin::Secret(secret) => Cell::toned(format!("(from secret {secret})"), Tone::Dim),
                Origin::Addon(addon) => Cell::toned(format!("(from add-on {addon})"), Tone::Dim),
            };
            table.push(vec![Cell::from(name), value]);
        }
        table
    })
}

async fn get(session: &mut Session<'_>, Get { app, name }: Get) -> Result {
    let variables = variables(session, &app).await?;
    let variable = find(&variables, &app, &name)?;
    match &variable.origin {
        Origin::Value(value) => session.output.show(variable, |_| format!("{value}\n")),
        Origin::Secret(secret) => Err(Failure::Refused(format!(
            "{name} comes from a secret; to read it, run `onward secret get {secret}`"
        ))),
        Origin::Addon(addon) => Err(Failure::Refused(format!(
            "{name} comes from add-on {addon}; to read it, run `onward exec {app} -- printenv {name}`"
        ))),
    }
}

fn find<'a>(variables: &'a Listed<Variable>, app: &str, name: &str) -> Result<&'a Variable> {
    let found = variables.items.iter().find(|variable| variable.name == name);
    found.ok_or_else(|| {
        // `env unset shop PASSWORD=...` must not echo the value.
        let (name, advice) = name.split_once('=').map_or((name, ""), |(name, _)| {
            (name, " with that value; pass only the name")
        });
        Failure::Refused(format!(
            "app `{app}` has no variable {name}{advice}; see `onward env list {app}`"
        ))
    })
}

async fn set(session: &mut Session<'_>, arguments: Assign) -> Result {
    let present = variables(session, &arguments.app).await?;
    for change in arguments.variables.iter().chain(&arguments.secret) {
        if let LabelChange::Set(name, _) = change
            && session.typed.creates()
            && find(&present, &arguments.app, name).is_ok()
        {
            return Err(Failure::Refused(format!(
                "variable {name} already exists; to change it, use `onward env set`"
            )));
        }
    }
    let mut set = Set::of(arguments.app, arguments.rolling);
    set.variables = arguments.variables;
    set.env_file = arguments.env_file;
    set.secret = arguments.secret;
    declare::set(session, set).await
}

async fn unset(session: &mut Session<'_>, Unset { app, names, rolling }: Unset) -> Result {
    let present = variables(session, &app).await?;
    for name in &names {
        if let Origin::Addon(addon) = &find(&present, &app, name)?.origin {
            return Err(Failure::Refused(format!(
                "{name} comes from add-on {addon}, and remains until you delete the add-on and its data with `onward addon remove {app} {addon}`"
            )));
        }
    }
    let mut set = Set::of(app, rolling);
    set.variables = names.into_iter().map(LabelChange::Remove).collect();
    declare::set(session, set).await
}
