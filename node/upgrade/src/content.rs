//! Applies the boot assets and the manifest of a confirmed release. Both steps are safe to repeat.

use crate::digest_of;
use onward_api_client::client::{self, Client};
use onward_api_client::wire::manifest::KINDS;
use onward_api_client::{wire, yaml};
use onward_node::Files;
use onward_node::applier::{Pass, PassError};
use onward_statemachine::machines::assets;
use onward_statemachine::machines::registry::Selector;
use onward_statemachine::{Command, Outcome, files, upgrades};
use onward_upgrade_release::{Asset, Manifest};
use serde_json::Value;

/// The inner error is permanent, and the outer one calls for a retry.
type Applied = Result<Result<(), String>, PassError>;

pub(crate) async fn apply(pass: &Pass, files: &dyn Files, api: Option<&Client>) -> Applied {
    let release = pass.read(upgrades::release).ok_or("the upgrade has no release")?;
    let release = Manifest::parse(&release.manifest)?;
    // The assets come first, because the manifest's boot templates may refer to them.
    for asset in &release.assets {
        if let Outcome::Refused { refusal, .. } = pass.propose(release_asset(asset)).await? {
            return Ok(Err(format!("cannot release asset `{}`: {refusal}", asset.name)));
        }
    }
    let Some(file) = &release.manifest else {
        return Ok(Ok(()));
    };
    let api = api.ok_or("this server has no Unix socket through which to apply the manifest")?;
    let bytes = tokio::fs::read(files.path(digest_of(file)).await?).await?;
    let applied = apply_manifest(api, &bytes).await?;
    Ok(applied.map_err(|problem| format!("cannot apply `{}`: {problem}", file.path)))
}

fn release_asset(Asset { name, version, files }: &Asset) -> Command {
    let mut commands = Vec::new();
    for file in files {
        commands.push(Command::Files(files::Command::Put {
            name: assets::path(name, version, file.name()),
            digest: digest_of(file),
            size: file.size,
            expect: None,
            quota: None,
        }));
    }
    commands.push(Command::Assets(assets::Command::Put {
        name: name.clone(),
        version: version.clone(),
        files: files.iter().map(|file| file.name().to_owned()).collect(),
    }));
    commands.push(Command::Assets(assets::Command::Release {
        name: name.clone(),
        version: version.clone(),
        selector: Selector::default(),
        percent: 100,
    }));
    Command::Batch(commands)
}

/// The objects in the manifest of a release.
pub fn manifest_objects(bytes: &[u8]) -> Result<Vec<Value>, String> {
    let text = str::from_utf8(bytes).map_err(|_| "the manifest is not UTF-8 text; save it as UTF-8")?;
    let mut objects = Vec::new();
    for document in yaml::documents(text.trim_start_matches('\u{feff}')).map_err(|error| error.to_string())? {
        match document {
            Value::Null => {}
            Value::Array(items) => objects.extend(items),
            object => objects.push(object),
        }
    }
    let is_known = |object: &Value| object["kind"].as_str().is_some_and(|kind| KINDS.contains(&kind));
    match objects.iter().position(|object| !is_known(object)) {
        Some(index) => Err(format!(
            "object {} must have one of these kinds: {}",
            index + 1,
            KINDS.join(", ")
        )),
        None => Ok(objects),
    }
}

async fn apply_manifest(api: &Client, bytes: &[u8]) -> Applied {
    let objects = match manifest_objects(bytes) {
        Ok(objects) => objects,
        Err(problem) => return Ok(Err(problem)),
    };
    let manifest = wire::manifest::Manifest {
        objects,
        expect_revision: None,
    };
    match api.apply(&manifest).await {
        Ok(_) => Ok(Ok(())),
        Err(client::Error::Refused(problem)) if problem.status < 500 => Ok(Err(problem.detail)),
        Err(error) => Err(error.into()),
    }
}
