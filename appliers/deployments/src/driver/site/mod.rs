//! The driver for static sites: an instance is a listener of this process, which answers from a built tree.
//!
//! It has a port of its own as every instance has, so that rollouts, health checks and the ingress know no difference. The
//! folder of an instance says what it serves and where; a node that starts again listens there anew.

mod content;
mod file;
mod media_types;
mod respond;
mod rules;

use super::process::{kept, write_durably};
use super::{DriverError, InstanceId, Status, procfs};
use content::Content;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use onward_statemachine::deployments::instances::Process;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};
use tokio_util::sync::CancellationToken;

const HANDLE: &str = "site.json";
/// How long a connection may wait for the head of its next request.
const IDLE: Duration = Duration::from_secs(180);
/// How long the scripts of a release are served after the next one has come, for pages that are still open.
const EARLIER_FOR: Duration = Duration::from_secs(24 * 3600);
const EARLIER_MAX: usize = 3;

/// Serves static sites.
pub(crate) struct SiteDriver {
    /// The folder of instances, shared with the process driver.
    folder: PathBuf,
    /// Where sites listen.
    address: IpAddr,
    seen: Mutex<BTreeMap<InstanceId, RunningSite>>,
}

struct RunningSite {
    status: Status,
    stop: CancellationToken,
}

/// The stored record of an instance.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Handle {
    site: Site,
    listens: SocketAddr,
    /// The releases that it followed on this node, the last one first, and until when each counts.
    #[serde(default)]
    earlier: Vec<(Site, SystemTime)>,
}

/// A static site to serve.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    pub(crate) folder: PathBuf,
    /// The name of the build that made it, on every node.
    pub(crate) build: String,
    /// Whether the site is a single-page app, whose page handles paths without a file.
    pub(crate) spa: bool,
    /// Whether its own redirects and headers count.
    #[serde(default)]
    pub(crate) heeds_rules: bool,
}

impl Site {
    /// Warnings for whoever deploys the site: ignored rules, and pages that are one directory too deep.
    pub(crate) fn notes(&self) -> Vec<String> {
        let mut notes = file::open_folder(&self.folder)
            .map(|root| rules::Rules::read(&root).notes)
            .unwrap_or_default();
        if let Some(directory) = crate::diagnosis::only_directory(&self.folder)
            && self.folder.join(&directory).join("index.html").exists()
        {
            notes.push(format!(
                "the site contains only the directory `{directory}`, so its home page is at /{directory}/; add that directory to `--static` to serve it at /"
            ));
        }
        notes
    }
}

impl SiteDriver {
    /// Resumes the sites that this node served before. Needs a runtime.
    pub(crate) fn new(folder: PathBuf, address: IpAddr) -> Self {
        let driver = SiteDriver {
            folder,
            address,
            seen: Mutex::default(),
        };
        for id in kept(&driver.folder) {
            let Some(handle) = driver.handle(&id) else {
                continue;
            };
            let status = match driver.listen(&id, &handle) {
                Ok(status) => status,
                Err(error) => Status::Exited {
                    reason: format!(
                        "its port {} was taken while the node was down: {error}",
                        handle.listens
                    ),
                },
            };
            driver.see(&id, status);
        }
        driver
    }

    fn seen(&self) -> MutexGuard<'_, BTreeMap<InstanceId, RunningSite>> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn see(&self, id: &InstanceId, status: Status) {
        let mut seen = self.seen();
        match seen.get_mut(id) {
            Some(seen) => seen.status = status,
            None => {
                let stop = CancellationToken::new();
                seen.insert(id.clone(), RunningSite { status, stop });
            }
        }
    }

    fn handle(&self, id: &InstanceId) -> Option<Handle> {
        serde_json::from_slice(&fs::read(id.home(&self.folder).join(HANDLE)).ok()?).ok()
    }

    /// Whether an instance is, or was, a static site.
    pub(crate) fn has(&self, id: &InstanceId) -> bool {
        self.seen().contains_key(id)
    }

    pub(crate) fn status(&self, id: &InstanceId) -> Status {
        self.seen()
            .get(id)
            .map_or(Status::Absent, |seen| seen.status.clone())
    }

    pub(crate) fn start(
        &self,
        id: &InstanceId,
        site: Site,
        address: Option<IpAddr>,
    ) -> Result<Status, DriverError> {
        if self.has(id) {
            return Ok(self.status(id));
        }
        let home = id.home(&self.folder);
        fs::create_dir_all(&home).map_err(DriverError::io(format!("making {}", home.display())))?;
        let taken = TcpListener::bind((address.unwrap_or(self.address), 0));
        let taken = taken.and_then(|listener| listener.local_addr());
        let listens = taken.map_err(DriverError::io("finding a free port"))?;
        let handle = Handle {
            earlier: self.earlier(id, &site),
            site,
            listens,
        };
        let text = serde_json::to_vec(&handle).expect("a handle has nothing that JSON refuses");
        write_durably(&home.join(HANDLE), &text)
            .map_err(DriverError::io(format!("writing the handle of instance {id}")))?;
        // Create a log, since people look for one.
        let _ = fs::File::options()
            .create(true)
            .append(true)
            .open(home.join("log"));
        let status = self.listen(id, &handle);
        let status = status.map_err(DriverError::io(format!("listening on {listens}")))?;
        self.see(id, status.clone());
        Ok(status)
    }

    /// The releases of an app that this node serves, and those that these have followed.
    fn earlier(&self, id: &InstanceId, site: &Site) -> Vec<(Site, SystemTime)> {
        let others: Vec<InstanceId> = self
            .seen()
            .keys()
            .filter(|other| other.app == id.app)
            .cloned()
            .collect();
        let (mut earlier, now) = (Vec::<(Site, SystemTime)>::new(), SystemTime::now());
        let handles = others.iter().rev().filter_map(|other| self.handle(other));
        for (other, until) in
            handles.flat_map(|it| [(it.site, now + EARLIER_FOR)].into_iter().chain(it.earlier))
        {
            if until > now && other != *site && earlier.iter().all(|(known, _)| *known != other) {
                earlier.push((other, until));
            }
        }
        earlier.truncate(EARLIER_MAX);
        earlier
    }

    /// Begins to serve.
    fn listen(&self, id: &InstanceId, handle: &Handle) -> io::Result<Status> {
        let listener = TcpListener::bind(handle.listens)?;
        listener.set_nonblocking(true)?;
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let content = Arc::new(Content::open(&handle.site, &handle.earlier)?);
        let stop = CancellationToken::new();
        self.seen().insert(
            id.clone(),
            RunningSite {
                status: Status::Absent,
                stop: stop.clone(),
            },
        );
        tokio::spawn(serve(listener, content, stop));
        let pid = std::process::id();
        Ok(Status::Running(Process {
            address: handle.listens.ip().to_string(),
            port: handle.listens.port(),
            pid,
            start_ticks: procfs::identify(pid).map_or(0, |process| process.start_ticks),
        }))
    }

    /// Stops serving an instance. Requests under way were waited for.
    pub(crate) fn stop(&self, id: &InstanceId) {
        let mut seen = self.seen();
        let Some(seen) = seen.get_mut(id) else { return };
        seen.stop.cancel();
        if matches!(seen.status, Status::Running(_)) {
            seen.status = Status::Exited {
                reason: "it was stopped".to_owned(),
            };
        }
        // A restarted node must not resume the site.
        let _ = fs::remove_file(id.home(&self.folder).join(HANDLE));
    }

    pub(crate) fn forget(&self, id: &InstanceId) {
        self.seen().remove(id);
    }
}

async fn serve(listener: tokio::net::TcpListener, content: Arc<Content>, stop: CancellationToken) {
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => return,
            accepted = listener.accept() => accepted,
        };
        let Ok((stream, _)) = accepted else {
            // Most likely the process has no file descriptor left.
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let (content, stop) = (Arc::clone(&content), stop.clone());
        tokio::spawn(async move {
            let service = service_fn(move |request| {
                let content = Arc::clone(&content);
                async move { Ok::<_, Infallible>(respond::respond(&content, request).await) }
            });
            let mut server = hyper::server::conn::http1::Builder::new();
            server
                .timer(TokioTimer::new())
                .header_read_timeout(IDLE)
                .max_headers(onward_servers_ingress::HEADERS_MAX + 8);
            let connection = server.serve_connection(TokioIo::new(stream), service);
            tokio::select! {
                // A connection that breaks off needs no handling.
                _ = connection => {}
                () = stop.cancelled() => {}
            }
        });
    }
}

/// The folder of a site within a tree, if it is one.
pub(crate) fn folder_in(tree: &Path, folder: &str) -> Option<PathBuf> {
    let found = tree.join(folder).canonicalize().ok()?;
    let within = tree.canonicalize().ok()?;
    (found.starts_with(within) && found.is_dir()).then_some(found)
}
