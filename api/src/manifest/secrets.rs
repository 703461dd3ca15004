//! Objects of the kind `secret`. No plan, export or error has their values, so they are handled apart from the other kinds.

use crate::secrets::routes::{wait_for_first_key, with_vault};
use crate::server::app::App;
use crate::server::names::stored_name;
use crate::server::problem::{self, Problem};
use crate::wire::Invalid;
use crate::wire::manifest::{Action, Step};
use base64::prelude::{BASE64_STANDARD, Engine};
use onward_statemachine::deployments::apps::{self, EnvValue, Name};
use onward_statemachine::deployments::{instances, releases};
use onward_statemachine::teams::Owned;
use onward_statemachine::{Command, Fault, Refusal, Revision, View, secrets};
use ring::rand::{SecureRandom, SystemRandom};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Declared {
    #[serde(rename = "kind")]
    _kind: String,
    name: String,
    value_base64: Option<String>,
    generate: Option<Generate>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Generate {
    format: Format,
    length: u8,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "snake_case")]
enum Format {
    Letters,
    Alphanumeric,
    Hex,
    Base64,
}

impl Generate {
    fn value(&self) -> Vec<u8> {
        let is_allowed = |byte: &u8| match self.format {
            Format::Letters => byte.is_ascii_lowercase(),
            Format::Alphanumeric => byte.is_ascii_alphanumeric(),
            Format::Hex => matches!(byte, b'0'..=b'9' | b'a'..=b'f'),
            Format::Base64 => true,
        };
        let random = std::iter::repeat_with(|| {
            let mut bytes = [0; 256];
            SystemRandom::new()
                .fill(&mut bytes)
                .expect("the system has randomness");
            bytes
        });
        let value = Vec::from_iter(random.flatten().filter(is_allowed).take(self.length.into()));
        if self.format == Format::Base64 {
            BASE64_STANDARD.encode(value).into()
        } else {
            value
        }
    }
}

pub(crate) fn random_hex(length: u8) -> String {
    let format = Format::Hex;
    Generate { format, length }
        .value()
        .into_iter()
        .map(char::from)
        .collect()
}

/// What the secrets of a manifest add to its plan.
#[derive(Default)]
pub(super) struct Secrets {
    pub(super) commands: Vec<Command>,
    pub(super) steps: Vec<Step>,
    pub(super) warning: Option<String>,
    /// The apps whose release is older than one of these secrets.
    pub(super) outdated_apps: Vec<String>,
}

/// Removes the secrets from a manifest whose other names are already resolved.
pub(super) async fn take(app: &App, objects: &mut Vec<Value>) -> Result<Secrets, Problem> {
    let invalid = || {
        Invalid::new(
            "objects",
            "a secret requires `name`, and either `value_base64` or `generate`",
        )
    };
    let mut values = BTreeMap::new();
    for object in Vec::from_iter(objects.extract_if(.., |object| object["kind"] == "secret")) {
        let declared: Declared = serde_json::from_value(object).map_err(|_| invalid())?;
        let name = stored_name(&app.session, Owned::Secret, &declared.name);
        let value = match (declared.value_base64, &declared.generate) {
            (Some(text), None) => BASE64_STANDARD.decode(text).map_err(|_| invalid())?,
            (None, Some(generate)) => inlined_before(app, objects, &name).unwrap_or_else(|| generate.value()),
            _ => return Err(invalid().into()),
        };
        values.insert(name, (value, declared.generate.is_some()));
    }
    let mut found = Secrets::default();
    if values.is_empty() {
        return Ok(found);
    }
    if app.dependencies.keys.is_none() {
        for (name, (value, _)) in values {
            let text = String::from_utf8(value).map_err(|_| {
                Invalid::new(
                    "objects",
                    format!("secret `{name}` is binary, which requires a secured cluster"),
                )
            })?;
            objects
                .iter_mut()
                .filter_map(|object| object.get_mut("spec"))
                .for_each(|spec| inline(spec, &name, &text));
        }
        found.warning = Some(
            "this cluster is not secured, so passwords are stored as plain text; see `onward secure`"
                .to_owned(),
        );
        return Ok(found);
    }
    wait_for_first_key(app).await;
    for (name, (value, is_generated)) in values {
        let read = with_vault(app, |vault, view| {
            let action = match secrets::get(view, &name)? {
                None => Action::Create,
                Some(_) if is_generated || vault.open(view, &name)? == value => Action::Unchanged,
                Some(_) => Action::Update,
            };
            Ok((action, Command::Secrets(vault.put(view, &name, &value)?)))
        });
        let (action, put) = read.await?;
        // Otherwise anybody could test guesses with a plan.
        app.session
            .permit(&put)
            .map_err(|refusal| problem::refused(Revision(0), &Refusal::Access(refusal)))?;
        found
            .commands
            .extend((action != Action::Unchanged).then_some(put));
        found.steps.push(Step {
            action,
            kind: "secret".to_owned(),
            name,
            before: None,
            after: None,
            fields: Vec::new(),
            needs_deploy: false,
        });
    }
    for name in objects
        .iter()
        .filter(|it| it["kind"] == "app")
        .filter_map(|it| it["name"].as_str())
    {
        if app
            .dependencies
            .reader
            .read(|view| is_outdated(view, &Name(name.to_owned()), &found.steps))
        {
            found.outdated_apps.push(name.to_owned());
        }
    }
    Ok(found)
}

fn is_outdated(view: &dyn View, app: &Name, steps: &[Step]) -> Result<bool, Fault> {
    let number = instances::serving(view, app)?.and_then(|it| it.release);
    let Some(release) = number.map_or(Ok(None), |number| releases::get(view, app, number))? else {
        return Ok(false);
    };
    for step in steps
        .iter()
        .filter(|step| release.spec.secrets().any(|(_, name)| name == step.name))
    {
        if step.action != Action::Unchanged
            || secrets::get(view, &step.name)?.is_some_and(|it| it.modified > release.created)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The value that a secret was given while the cluster was not secured. Databases still expect it.
fn inlined_before(app: &App, objects: &[Value], secret: &str) -> Option<Vec<u8>> {
    objects
        .iter()
        .filter(|object| object["spec"]["services"].is_array())
        .find_map(|object| {
            let (variable, _) = object["spec"]["secrets"]
                .as_object()?
                .iter()
                .find(|(_, name)| *name == secret)?;
            let name = Name(object["name"].as_str()?.to_owned());
            match app
                .dependencies
                .reader
                .read(|view| apps::get(view, &name))?
                .spec
                .env
                .remove(variable)?
            {
                EnvValue::Plain(text) => Some(text.into()),
                EnvValue::Secret(_) => None,
            }
        })
}

/// Removes the entries of a map that name a secret, and returns their keys.
fn take_users(map: Option<&mut Value>, secret: &str) -> Vec<String> {
    let Some(map) = map.and_then(Value::as_object_mut) else {
        return Vec::new();
    };
    let keys = Vec::from_iter(
        map.iter()
            .filter(|(_, name)| *name == secret)
            .map(|(key, _)| key.clone()),
    );
    map.retain(|_, name| name != secret);
    keys
}

fn inline(spec: &mut Value, secret: &str, text: &str) {
    for variable in take_users(spec.get_mut("secrets"), secret) {
        if spec["env"].is_null() || spec["env"].is_object() {
            spec["env"][variable] = text.into();
        }
    }
    for key in take_users(spec.pointer_mut("/container/placeholders"), secret) {
        super::replace_text(spec, &onward_formats::secret_placeholder(&key), text);
    }
    let mounts = spec
        .pointer_mut("/container/mounts")
        .and_then(Value::as_object_mut);
    for mount in mounts
        .into_iter()
        .flat_map(|map| map.values_mut())
        .filter(|it| it["secret"] == secret)
    {
        mount["secret"] = Value::Null;
        mount["text"] = text.into();
    }
}
