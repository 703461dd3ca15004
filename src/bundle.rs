//! `onward bundle`: creates a release directory.

use anyhow::{Context, ensure};
use chrono::{DateTime, Utc};
use clap::Args;
use onward_cli::Global;
use onward_statemachine::{check_label, check_label_key, system};
use onward_upgrade_release::{Asset, File, MANIFEST_FILE, Manifest};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// Arguments of `onward bundle`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The release directory, which must be new or empty
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// A binary of the same version for a CPU architecture, such as `aarch64`; may be repeated. The running binary is
    /// the default for this machine's architecture
    #[arg(long = "binary", value_name = "ARCH=FILE", value_parser = named_file)]
    binaries: Vec<(String, PathBuf)>,
    /// A manifest to apply after the upgrade is confirmed
    #[arg(long, value_name = "FILE")]
    manifest: Option<PathBuf>,
    /// A file of a boot asset to release after the upgrade is confirmed; may be repeated
    #[arg(long = "asset", value_name = "NAME/VERSION=FILE", value_parser = named_file)]
    assets: Vec<(String, PathBuf)>,
    /// The time after which clusters reject the release, such as 2027-06-01T00:00:00Z
    #[arg(long, value_name = "DATE")]
    expires: Option<DateTime<Utc>>,
}

fn named_file(text: &str) -> Result<(String, PathBuf), &'static str> {
    let (name, file) = text.split_once('=').ok_or("expected a name, `=` and a file")?;
    Ok((name.to_owned(), file.into()))
}

pub fn run(global: &Global, arguments: &Arguments) -> anyhow::Result<()> {
    let directory = &arguments.directory;
    ensure!(
        fs::read_dir(directory).map_or(true, |mut entries| entries.next().is_none()),
        "{} is not empty; choose another directory",
        directory.display()
    );
    // Nothing is copied until all of the input is known to be valid.
    let mut sources = BTreeMap::new();
    let text = serde_json::to_string_pretty(&describe(arguments, &mut sources)?)? + "\n";
    let manifest = Manifest::parse(&text)?;
    for (path, source) in sources {
        let target = directory.join(path);
        fs::create_dir_all(target.with_file_name(""))
            .and_then(|()| fs::copy(source, &target))
            .with_context(|| format!("cannot write {}", target.display()))?;
    }
    let path = directory.join(MANIFEST_FILE);
    fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
    Ok(onward_cli::show(global, &manifest, |manifest| {
        format!(
            "Created release {}. Sign it:\n  minisign -Sm {} -s SECRET_KEY_FILE\n",
            manifest.version,
            path.display()
        )
    })?)
}

/// Adds the local file for each path in the release to `sources`.
fn describe(arguments: &Arguments, sources: &mut BTreeMap<String, PathBuf>) -> anyhow::Result<Manifest> {
    let mut add = |path: String, source: &Path| {
        ensure!(
            sources.insert(path.clone(), source.to_owned()).is_none(),
            "`{path}` is given twice"
        );
        File::describe(path, source).with_context(|| format!("cannot read {}", source.display()))
    };
    let mut binaries = BTreeMap::from([(std::env::consts::ARCH.to_owned(), std::env::current_exe()?)]);
    binaries.extend(arguments.binaries.iter().cloned());
    let mut manifest = Manifest {
        version: onward_upgrade::version_in(crate::VERSION).context("this binary has no version")?,
        feature_level: system::supported_level(),
        oldest_feature_level: system::FEATURE_LEVEL_OLDEST,
        expires: arguments.expires,
        binaries: BTreeMap::new(),
        manifest: None,
        assets: Vec::new(),
    };
    for (architecture, source) in binaries {
        let file = add(format!("onward-{architecture}"), &source)?;
        manifest.binaries.insert(architecture, file);
    }
    if let Some(source) = &arguments.manifest {
        manifest.manifest = Some(add("manifest.yaml".to_owned(), source)?);
        let checked = fs::read(source).map_err(|error| error.to_string());
        checked
            .and_then(|bytes| onward_upgrade::manifest_objects(&bytes))
            .map_err(|error| anyhow::anyhow!("{}: {error}", source.display()))?;
    }
    for (id, source) in &arguments.assets {
        let (name, version) = id
            .split_once('/')
            .with_context(|| format!("invalid asset `{id}`: expected NAME/VERSION"))?;
        check_label("the name of an asset", name)?;
        check_label_key("the version", version)?;
        let file_name = source.file_name().unwrap_or_default().to_string_lossy();
        let file = add(format!("assets/{id}/{file_name}"), source)?;
        match manifest.assets.iter_mut().find(|asset| asset.name == name) {
            Some(asset) => {
                ensure!(
                    asset.version == version,
                    "a release can contain only one version of asset `{name}`"
                );
                asset.files.push(file);
            }
            None => manifest.assets.push(Asset {
                name: name.to_owned(),
                version: version.to_owned(),
                files: vec![file],
            }),
        }
    }
    Ok(manifest)
}
