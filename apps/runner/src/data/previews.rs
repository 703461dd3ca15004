//! Deletes the directories of deleted previews below feature level 13.

use super::AppData;
use super::disk::blocking;
use super::sync::{in_place, is_superseded};
use onward_node::CallError;
use onward_runner_host::data::LocalDirectory;
use onward_statemachine::deployments::apps::{Name, Spec};
use onward_statemachine::deployments::trash;

fn is_preview(spec: &Spec) -> bool {
    spec.delivery
        .parent
        .as_ref()
        .is_some_and(|parent| parent.branch.is_some())
}

impl AppData {
    /// Records on disk whether the release that is about to run is that of a preview.
    pub fn note_release(&self, app: &Name, spec: &Spec) {
        if let Err(error) = self.disk.note_preview(app, is_preview(spec)) {
            tracing::warn!(%app, %error, "cannot record whether the app's data directory belongs to a preview");
        }
    }

    pub async fn remove_previews(&self) -> Result<(), CallError> {
        for app in self.disk.previews() {
            // An environment that takes over a preview keeps its data, even before its first deploy.
            if self
                .link
                .assignment()
                .apps
                .get(&app)
                .is_some_and(|it| !is_preview(&it.declared))
            {
                self.disk
                    .note_preview(&app, false)
                    .map_err(CallError::transient)?;
                continue;
            }
            // A stale assignment may not show that the preview exists again.
            if self.link.assignment().catalog.contains_key(&app)
                || self.link.confirmed_assignment().await?.catalog.contains_key(&app)
            {
                continue;
            }
            let is_recorded = self.is_recorded(&app).await?;
            blocking(&self.disk, move |disk| {
                if is_recorded {
                    disk.remove_preview(&app)
                } else {
                    disk.note_preview(&app, false)
                }
            })
            .await?;
        }
        Ok(())
    }

    /// Whether the state knows all data of a preview that it lacks. Otherwise nobody has deleted that preview: the state is
    /// from a backup that is older. The directory then stays, and is reported like any other.
    async fn is_recorded(&self, app: &Name) -> Result<bool, CallError> {
        if !self.has_identities(&self.link.assignment()) {
            return Ok(true);
        }
        // From this level on, the state orders every deletion. The note may predate the preview's return from the trash.
        if self.link.assignment().feature_level >= trash::FEATURE_LEVEL {
            return Ok(false);
        }
        let (record, name) = (self.record(app).await?, app.clone());
        let directories = blocking(&self.disk, move |disk| disk.directories(&name)).await?;
        let is_known = |it: &LocalDirectory| {
            it.is_empty
                || is_superseded(&record, it)
                || (record.current.is_some() && it.identity() == record.current)
        };
        Ok(in_place(&directories).is_none_or(is_known))
    }
}
