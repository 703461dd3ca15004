//! Backs up and restores the data directories of apps.

mod archiver;
mod copier;
mod local;
mod restore;

pub use copier::{Archive, Copier, Copying, Restoration, StoredWal, Writers};
pub(crate) use local::{Frozen, LocalCopier};

use crate::data::AppData;
use crate::{AssignedApp, Link, Receipt, Report};
use onward_node::CallError;
use onward_runner_drivers::Handle;
use onward_runner_host::data::Content;
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{DatabaseCopy, Layout, TaskFiles};
use onward_statemachine::deployments::instances::Ordinal;
use onward_statemachine::mutant::{self, Mutant};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// How often a directory is copied if replicas start meanwhile.
const PACK_ATTEMPTS: usize = 3;
const WATCH_INTERVAL: Duration = Duration::from_millis(100);
/// Sends a report that must not be refused.
async fn report(link: &dyn Link, report: Report) -> Result<(), String> {
    match link.report(report).await.map_err(|error| error.to_string())? {
        Receipt::Refused(why) | Receipt::OverQuota(why) => Err(why),
        _ => Ok(()),
    }
}

/// The files that the app's current task reads.
async fn task_files(data: &AppData, app: &Name) -> Result<TaskFiles, String> {
    if !data.has_identities(&data.link.assignment()) {
        return Ok(TaskFiles::None);
    }
    data.link
        .task_files(app.clone())
        .await
        .map_err(|error| error.to_string())
}

pub struct Backups {
    link: Arc<dyn Link>,
    data: Arc<AppData>,
    copier: Arc<dyn Copier>,
    spools: archiver::Spools,
}

impl Backups {
    pub fn new(data: Arc<AppData>, copier: Arc<dyn Copier>) -> Self {
        Backups {
            link: Arc::clone(&data.link),
            data,
            copier,
            spools: archiver::Spools::default(),
        }
    }

    /// Takes the backup that was requested at this revision, and reports it.
    pub async fn take(&self, app: &Name, revision: Revision) -> Result<(), CallError> {
        // An earlier report whose outcome is unknown may have completed the task.
        let assignment = self.link.confirmed_assignment().await?;
        if assignment.backup_task(app, revision).is_none() {
            return Ok(());
        }
        self.link
            .report(Report::BackupStarted { app: app.clone() })
            .await?;
        // An instance that started meanwhile must be paused too.
        let assignment = self.link.assignment();
        let Some((assigned, instance)) = assignment.backup_task(app, revision) else {
            return Ok(());
        };
        let why = match self.upload(app, assigned, instance, revision).await {
            Ok(report) => match self.link.report(report).await? {
                Receipt::Refused(why) | Receipt::OverQuota(why) => why,
                _ => return Ok(()),
            },
            Err(why) => why,
        };
        let report = Report::DataTaskFailed {
            app: app.clone(),
            requested: revision,
            reason: format!("backup failed: {why}"),
        };
        self.link.report(report).await.map(drop)
    }

    /// Adds a backup to the cluster's files, and returns the report that retains it.
    async fn upload(
        &self,
        app: &Name,
        assigned: &AssignedApp,
        instance: Option<Ordinal>,
        requested: Revision,
    ) -> Result<Report, String> {
        self.data.check_is_local()?;
        if instance.is_none()
            && self.link.assignment().serves_addon(app)
            && let TaskFiles::Copy(copy) = task_files(&self.data, app).await?
        {
            let Archive { digest, size, .. } = self.save_copy(app, &copy).await?;
            return Ok(Report::BackupTaken {
                app: app.clone(),
                requested,
                digest,
                size,
                is_dump: true,
            });
        }
        self.data.verify(app).await?;
        let instance = instance.and_then(|ordinal| assigned.instance(ordinal));
        let command = assigned.declared.backup.run.as_ref().zip(instance);
        let earlier_base = self.copier.consistent_at(app);
        let is_dump = command.is_some() || self.data.disk.content(app) != Content::Data;
        let Archive {
            digest,
            size,
            incremental,
        } = match command {
            Some((command, (id, _))) => {
                self.copier.dump(id, command).await?;
                self.copier.pack(app, true, Writers::default()).await?
            }
            None => {
                let pack = |paused| self.copier.pack(app, is_dump, paused);
                self.pack_while_paused(app, pack).await?
            }
        };
        // A backup of a directory that was lost meanwhile would become the default for restores.
        self.data.verify(app).await?;
        let base = self
            .copier
            .consistent_at(app)
            .filter(|at| Some(*at) != earlier_base);
        let app = app.clone();
        let (layout, archive_size) = match (incremental, base) {
            (Some((packs, archive_size)), _) => (Layout::Incremental { packs }, archive_size),
            (None, Some(from)) if self.archives_wal(&self.link.assignment(), &app) => {
                let end = self
                    .copier
                    .end_of_base(&app)
                    .await?
                    .filter(|_| self.has_positions());
                (
                    end.map_or(Layout::Base { from }, |end| Layout::LocatedBase { from, end }),
                    size,
                )
            }
            _ => {
                return Ok(Report::BackupTaken {
                    app,
                    requested,
                    digest,
                    size,
                    is_dump,
                });
            }
        };
        Ok(Report::BackupStored {
            app,
            requested,
            digest,
            size,
            archive_size,
            layout,
        })
    }

    async fn save_copy(&self, app: &Name, copy: &DatabaseCopy) -> Result<Archive, String> {
        let pack = |paused| self.copier.pack_copy(app, copy, paused);
        if self.data.is_in_place(&copy.holder, copy.id).await? {
            self.pack_while_paused(&copy.holder, pack).await
        } else {
            pack(Writers::default()).await
        }
    }

    /// A replica that starts during the copy is not paused, so the copy begins again.
    async fn pack_while_paused<'a>(
        &self,
        app: &Name,
        pack: impl Fn(Writers) -> Copying<'a, Archive>,
    ) -> Result<Archive, String> {
        // The archiver would delete files during the copy.
        let _spool = self.spools.lock(app).await;
        let writers = async || {
            let assignment = self
                .link
                .confirmed_assignment()
                .await
                .map_err(|error| error.to_string())?;
            let instances = assignment.users_of(app).flat_map(|(_, it)| &it.instances);
            let started =
                instances.filter_map(|(id, row)| Some(Handle::from_stored(id.clone(), row.process.clone()?)));
            Ok::<_, String>(Writers {
                replicas: started
                    .filter(|_| !mutant::on(Mutant::ReplicasNotPaused))
                    .collect(),
                commands: assignment.users_of(app).map(|(name, _)| name.clone()).collect(),
            })
        };
        let assigned = || {
            let assignment = self.link.assignment();
            BTreeSet::from_iter(
                assignment
                    .users_of(app)
                    .flat_map(|(_, it)| it.instances.keys().cloned()),
            )
        };
        let mut paused = writers().await?;
        for _ in 0..PACK_ATTEMPTS {
            // A replica may also start and end during the copy.
            let mut seen = assigned();
            let mut packing = pack(paused.clone());
            let packed = loop {
                match tokio::time::timeout(WATCH_INTERVAL, &mut packing).await {
                    Ok(packed) => break packed,
                    Err(_) => seen.append(&mut assigned()),
                }
            };
            let running = writers().await?;
            let has_none_started = running
                .replicas
                .iter()
                .all(|replica| paused.replicas.contains(replica));
            if has_none_started && seen.is_subset(&assigned()) {
                return packed;
            }
            paused = running;
        }
        Err(
            "new replicas kept starting while the data was copied; retry once the app is running or stopped"
                .to_owned(),
        )
    }
}
