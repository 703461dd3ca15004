//! Conversions to and from [`wire::assets`](crate::wire::assets).

use crate::convert::{ConvertFrom, TryConvertFrom, time};
use crate::wire::Invalid;
use crate::wire::assets::{Asset, Event, Part, Put, Release, ReleaseOf, Trial, Version};
use onward_statemachine::machines::assets;
use onward_statemachine::machines::registry::Selector;

impl ConvertFrom<assets::Part> for Part {
    fn convert_from(part: assets::Part) -> Self {
        Part {
            name: part.name,
            digest: part.digest.to_string(),
            size: part.size,
        }
    }
}

impl ConvertFrom<assets::Trial> for Trial {
    fn convert_from(trial: assets::Trial) -> Self {
        Trial {
            version: trial.version,
            selector: trial.selector.to_string(),
            percent: trial.percent,
        }
    }
}

impl ConvertFrom<(String, assets::Asset)> for Asset {
    fn convert_from((name, asset): (String, assets::Asset)) -> Self {
        let version = |version: assets::Version| Version {
            version: version.name,
            files: version.files.into_iter().map(Part::convert_from).collect(),
            at: time(version.at),
        };
        Asset {
            name,
            current: asset.current,
            former: asset.former,
            trial: asset.trial.map(Trial::convert_from),
            versions: asset.versions.into_iter().map(version).collect(),
            created: asset.created.0,
            modified: asset.modified.0,
        }
    }
}

pub(super) fn release_command(release: Release, name: String) -> Result<assets::Command, Invalid> {
    let selector = Selector::parse(&release.selector);
    Ok(assets::Command::Release {
        name,
        version: release.version,
        selector: selector.map_err(|error| Invalid::new("selector", error.to_string()))?,
        percent: release.percent.unwrap_or(100),
    })
}

impl ConvertFrom<Put> for assets::Command {
    fn convert_from(put: Put) -> Self {
        assets::Command::Put {
            name: put.name,
            version: put.version,
            files: put.files,
        }
    }
}

impl TryConvertFrom<ReleaseOf> for assets::Command {
    fn try_convert_from(release: ReleaseOf) -> Result<Self, Invalid> {
        let ReleaseOf {
            name,
            version,
            selector,
            percent,
        } = release;
        let release = Release {
            version,
            selector,
            percent,
        };
        release_command(release, name)
    }
}

impl ConvertFrom<assets::Event> for Event {
    fn convert_from(event: assets::Event) -> Self {
        match event {
            assets::Event::Put { name, version, files } => Event::Put {
                name,
                version,
                files: files.into_iter().map(Part::convert_from).collect(),
            },
            assets::Event::Released { name, version } => Event::Released { name, version },
            assets::Event::TrialSet { name, trial } => Event::TrialSet {
                name,
                trial: trial.map(Trial::convert_from),
            },
            assets::Event::RolledBack { name, version } => Event::RolledBack { name, version },
            assets::Event::Removed { name, version } => Event::Removed { name, version },
        }
    }
}
