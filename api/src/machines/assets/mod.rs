//! Assets: `/v1/assets`.

mod convert;
mod routes;

use crate::convert::{ConvertFrom, shown};
use crate::server::access::Kind;
use crate::server::problem::{Problem, codes};
use crate::subjects::{AffectedObjects, AssetName, HistoryObject, Life, Subject, named, whole};
use crate::wire::assets as wire;
use onward_statemachine::machines::assets::{self, Event as Happening};
use onward_statemachine::{Event as Logged, Fault, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(assets::Refusal {
    /// An asset name, version name or file name is invalid.
    Name => 400 "asset_name",
    /// The asset version has no files, or too many.
    Files => 400 "asset_files",
    /// A file of the asset version has not been uploaded.
    FileMissing => 409 "asset_file_missing",
    /// A file has changed since the asset version was created.
    FileChanged => 409 "asset_file_changed",
    /// The asset version already exists with different files.
    Exists => 409 "asset_version_exists",
    /// The cluster already has the maximum number of assets.
    TooMany => 409 "asset_too_many",
    /// The asset already has the maximum number of versions.
    TooManyVersions => 409 "asset_too_many_versions",
    /// The asset does not exist.
    NotFound => 404 "asset_not_found",
    /// The asset version does not exist.
    VersionNotFound => 404 "asset_version_not_found",
    /// The percentage must be between 1 and 100.
    Percent => 400 "asset_percent",
    /// The asset's machine selector is invalid.
    Selector => 400 "asset_selector",
    /// The asset has no earlier release to roll back to.
    NothingBefore => 409 "asset_nothing_before",
    /// The asset version is currently served to machines.
    InUse => 409 "asset_in_use",
});

impl AffectedObjects for Happening {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.insert(Subject::Asset(AssetName(self.name().to_owned())));
    }
}

impl HistoryObject for AssetName {
    const FORM: &'static str = "asset/NAME";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok(named(text, "asset").map(AssetName))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "asset/{}", self.0)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::File, files(&self.0).into_bytes().into())
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        matches!(event, Logged::Assets(event) if event.name() == self.0)
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        Ok(assets::get(view, &self.0)?.map(|asset| whole(asset.created, asset.modified)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        Ok(assets::get(view, &self.0)?
            .map(|asset| shown(&wire::Asset::convert_from((self.0.clone(), asset)))))
    }
}

/// The common prefix of an asset's file names.
fn files(name: &str) -> String {
    format!("boot/{name}/")
}
