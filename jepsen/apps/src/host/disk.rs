//! The runner's [`Disk`], on a simulated volume.

use super::volume::{Directory, Files, app_of};
use super::{Daemon, Trouble};
use crate::site::State;
use onward_runner::Call;
use onward_runner::decisions::Disk;
use onward_runner_drivers::InstanceId;
use onward_runner_host::data::{Content, LocalDirectory, Marker};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{Kind, Observation};
use rand::RngExt;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::MutexGuard;
use uuid::Uuid;

pub(super) fn path_of(file_name: &str) -> PathBuf {
    format!("/data/{file_name}").into()
}

fn file_name(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

fn inspect((name, directory): (&String, &Directory)) -> LocalDirectory {
    LocalDirectory {
        path: path_of(name),
        kind: if name.contains('.') {
            Kind::SetAside
        } else {
            Kind::InPlace
        },
        marker: directory.marker,
        is_empty: directory.files.is_empty(),
        inode: (0, directory.inode, None),
    }
}

impl State {
    /// Creates a directory unless it exists.
    pub fn make_directory(&mut self, host: usize, name: &str) -> &mut Directory {
        let (id, inode) = (self.new_id(), self.random.random());
        let volume = &mut self.hosts[host].volume;
        volume.id.get_or_insert(id);
        let empty = Directory {
            inode,
            marker: None,
            has_dump_note: false,
            files: Files::default(),
        };
        volume.directories.entry(name.to_owned()).or_insert(empty)
    }
}

impl Daemon {
    /// Begins one atomic change to the disk.
    pub fn change(&self, needs_space: bool) -> io::Result<MutexGuard<'_, State>> {
        let mut state = self.site.lock();
        if needs_space && state.hosts[self.host].has(Trouble::DiskFull) {
            return Err(ErrorKind::StorageFull.into());
        }
        let is_failing = state.hosts[self.host].has(Trouble::DiskFailing) && state.random.random_bool(0.3);
        if is_failing || !self.is_current(&state) {
            return Err(io::Error::other("input/output error"));
        }
        Ok(state)
    }

    pub(super) fn rename(&self, from: &str, to: String) -> io::Result<()> {
        let mut state = self.change(false)?;
        state.note(|| format!("host-{} renames {from} to {to}", self.host));
        let directories = &mut state.hosts[self.host].volume.directories;
        if directories.contains_key(&to) {
            return Err(ErrorKind::DirectoryNotEmpty.into());
        }
        let directory = directories.remove(from).ok_or(ErrorKind::NotFound)?;
        directories.insert(to, directory);
        Ok(())
    }

    pub(super) fn remove(&self, name: &str) -> io::Result<()> {
        self.change(false)?.delete_directory(self.host, name);
        Ok(())
    }

    pub fn remove_directories(&self, app: &Name) -> io::Result<()> {
        self.directories(app)?.iter().try_for_each(|it| self.delete(it))
    }

    fn vacate(&self, app: &Name) -> io::Result<()> {
        let directories = self.directories(app)?;
        let Some(directory) = directories.first().filter(|it| it.kind == Kind::InPlace) else {
            return Ok(());
        };
        match directory.identity() {
            Some(identity) => self.rename(&app.0, format!("{app}.copy-{:.8}", identity.id.to_string())),
            None if directory.is_empty => self.delete(directory),
            None => Err(io::Error::other("the directory has data, but no ID")),
        }
    }
}

impl Disk for Daemon {
    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    fn new_id(&self) -> Uuid {
        self.site.lock().new_id()
    }

    fn measure(&self, _: &mut [Observation]) {}

    fn kill_replicas<'a>(&'a self, matches: &'a (dyn Fn(&InstanceId) -> bool + Sync)) -> Call<'a, ()> {
        for (_, process) in self.site.lock().hosts[self.host]
            .processes
            .iter_mut()
            .filter(|(id, _)| matches(id))
        {
            process.exit("it was killed");
        }
        Box::pin(async { Ok(()) })
    }

    fn mark(&self, directory: &mut LocalDirectory, marker: Marker) -> io::Result<()> {
        if directory.marker != Some(marker) {
            let mut state = self.change(true)?;
            let found = state.hosts[self.host]
                .volume
                .directories
                .get_mut(&file_name(&directory.path));
            found.ok_or(ErrorKind::NotFound)?.marker = Some(marker);
            directory.marker = Some(marker);
        }
        Ok(())
    }

    fn id(&self) -> io::Result<Uuid> {
        Ok(self.site.lock().hosts[self.host]
            .volume
            .id
            .ok_or(ErrorKind::NotFound)?)
    }

    fn of(&self, app: &Name) -> PathBuf {
        path_of(&app.0)
    }

    fn holds(&self, app: &Name) -> io::Result<bool> {
        Ok(self.site.lock().hosts[self.host]
            .volume
            .in_place(app)
            .is_some_and(|it| !it.files.is_empty()))
    }

    fn directories(&self, app: &Name) -> io::Result<Vec<LocalDirectory>> {
        Ok(self.site.lock().hosts[self.host]
            .volume
            .of(app)
            .map(inspect)
            .collect())
    }

    fn all_directories(&self) -> io::Result<BTreeMap<Name, Option<Vec<LocalDirectory>>>> {
        let mut all = BTreeMap::<Name, Option<Vec<_>>>::new();
        for entry in &self.site.lock().hosts[self.host].volume.directories {
            let of_app = all.entry(Name(app_of(entry.0).to_owned())).or_default();
            of_app.get_or_insert_default().push(inspect(entry));
        }
        Ok(all)
    }

    fn install(&self, app: &Name, directory: &mut LocalDirectory, generation: u64) -> io::Result<()> {
        let mut marker = directory.marker.ok_or(ErrorKind::NotFound)?;
        marker.identity.generation = generation;
        self.mark(directory, marker)?;
        if directory.kind != Kind::InPlace {
            self.vacate(app)?;
            self.rename(&file_name(&directory.path), app.0.clone())?;
        }
        Ok(())
    }

    fn set_aside(&self, app: &Name, _: &mut LocalDirectory) -> io::Result<()> {
        self.vacate(app)
    }

    fn delete(&self, directory: &LocalDirectory) -> io::Result<()> {
        self.remove(&file_name(&directory.path))
    }

    fn mark_group(&self, group: &Name) -> io::Result<()> {
        self.change(true)?
            .make_directory(self.host, &group.0)
            .files
            .is_initialized = true;
        Ok(())
    }

    fn content(&self, app: &Name) -> Content {
        match self.site.lock().hosts[self.host].volume.in_place(app) {
            Some(directory) if directory.has_dump_note => Content::Dump,
            Some(Directory {
                marker: Some(marker), ..
            }) => marker.content,
            _ => Content::Data,
        }
    }

    fn set_content(&self, app: &Name, content: Content) -> io::Result<()> {
        if let Some(directory) = self.change(true)?.hosts[self.host].volume.in_place(app) {
            directory.has_dump_note &= content != Content::Data;
            if let Some(marker) = directory.marker.as_mut().filter(|it| it.content != Content::Data) {
                marker.content = content;
            }
        }
        Ok(())
    }

    fn previews(&self) -> Vec<Name> {
        self.site.lock().hosts[self.host]
            .volume
            .previews
            .iter()
            .cloned()
            .collect()
    }

    fn note_preview(&self, app: &Name, is_preview: bool) -> io::Result<()> {
        let is_new = !self.holds(app)? && self.directories(app)?.len() <= 1;
        let previews = &mut self.site.lock().hosts[self.host].volume.previews;
        if !is_preview {
            previews.remove(app);
        } else if is_new {
            previews.insert(app.clone());
        }
        Ok(())
    }

    fn remove_preview(&self, app: &Name) -> io::Result<()> {
        self.remove_directories(app)?;
        self.note_preview(app, false)
    }
}
