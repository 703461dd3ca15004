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
    Name => 400 "asset_name",
    Files => 400 "asset_files",
    FileMissing => 409 "asset_file_missing",
    FileChanged => 409 "asset_file_changed",
    Exists => 409 "asset_version_exists",
    TooMany => 409 "asset_too_many",
    TooManyVersions => 409 "asset_too_many_versions",
    NotFound => 404 "asset_not_found",
    VersionNotFound => 404 "asset_version_not_found",
    Percent => 400 "asset_percent",
    Selector => 400 "asset_selector",
    NothingBefore => 409 "asset_nothing_before",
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
