//! The driver for static sites: an instance is a listener of this process, which answers from a built tree.
//!
//! It has a port of its own as every instance has, so that rollouts, health checks and the ingress know no difference. The
//! folder of an instance says what it serves and where; a node that starts again listens there anew.

mod content;
pub mod directory;
mod driver;
mod file;
mod media_types;
mod respond;
mod responses;
mod rules;

use crate::tracker::Tracker;
use crate::{DriverError, Handle, InstanceId, Status};
use content::Content;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use onward_node::SiteResponses;
use onward_ports::Reservation;
use onward_runner_host::files::write_durably;
use onward_runner_host::instance::instances_in;
use onward_runner_host::processes;
use onward_statemachine::deployments::instances::Process;
use respond::Instance;
use responses::Responses;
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

const RECORD: &str = "site.json";
/// How long a connection may wait for the head of its next request.
const IDLE: Duration = Duration::from_secs(180);
/// How long the scripts of a release are served after the next one has come, for pages that are still open.
const EARLIER_FOR: Duration = Duration::from_secs(24 * 3600);
const EARLIER_MAX: usize = 3;

/// Serves static sites.
pub struct SiteDriver {
    /// The folder of instances, shared with the process driver.
    folder: PathBuf,
    /// Where sites listen.
    address: IpAddr,
    /// The maximum number of headers that the ingress accepts in a request, before it adds its own.
    headers_max: usize,
    tracker: Tracker,
    responses: Arc<Responses>,
    seen: Mutex<BTreeMap<InstanceId, RunningSite>>,
}

struct RunningSite {
    status: Status,
    stop: CancellationToken,
}

/// The stored record of an instance.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Record {
    site: Site,
    listens: SocketAddr,
    /// The releases that it followed on this node, the last one first, and until when each counts.
    #[serde(default)]
    earlier: Vec<(Site, SystemTime)>,
}

/// A static site to serve.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    pub folder: PathBuf,
    /// The name of the build that made it, on every node.
    pub build: String,
    /// Whether the site is a single-page app, whose page handles paths without a file.
    pub spa: bool,
    /// Whether its own redirects and headers count.
    #[serde(default)]
    pub heeds_rules: bool,
}

impl Site {
    /// Warnings for whoever deploys the site: ignored rules, and pages that are one directory too deep.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = file::open_folder(&self.folder)
            .map(|root| rules::Rules::read(&root).notes)
            .unwrap_or_default();
        if let Some(directory) = onward_runner_host::diagnosis::only_directory(&self.folder)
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
    pub fn new(folder: PathBuf, address: IpAddr, headers_max: usize) -> Self {
        let driver = SiteDriver {
            folder,
            address,
            headers_max,
            tracker: Tracker::new(),
            responses: Arc::default(),
            seen: Mutex::default(),
        };
        for id in instances_in(&driver.folder) {
            let Some(record) = driver.record(&id) else {
                continue;
            };
            let status = match driver.listen(&id, &record) {
                Ok(status) => status,
                Err(error) => Status::Exited {
                    reason: format!(
                        "cannot listen on {} to resume serving the static site after the node restarted: \
                         {error}",
                        record.listens
                    ),
                },
            };
            driver.see(&id, status);
        }
        driver
    }

    pub fn responses(&self) -> Arc<dyn SiteResponses> {
        self.responses.clone()
    }

    fn seen(&self) -> MutexGuard<'_, BTreeMap<InstanceId, RunningSite>> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn see(&self, id: &InstanceId, status: Status) {
        let mut seen = self.seen();
        self.tracker.observe(id, &status);
        match seen.get_mut(id) {
            Some(seen) => seen.status = status,
            None => {
                let stop = CancellationToken::new();
                seen.insert(id.clone(), RunningSite { status, stop });
            }
        }
    }

    fn record(&self, id: &InstanceId) -> Option<Record> {
        serde_json::from_slice(&fs::read(id.home(&self.folder).join(RECORD)).ok()?).ok()
    }

    fn current_status(&self, id: &InstanceId) -> Status {
        self.seen()
            .get(id)
            .map_or(Status::Absent, |seen| seen.status.clone())
    }

    fn start_serving(
        &self,
        id: &InstanceId,
        site: Site,
        address: Option<IpAddr>,
    ) -> Result<Status, DriverError> {
        if self.seen().contains_key(id) {
            return Ok(self.current_status(id));
        }
        let home = id.home(&self.folder);
        fs::create_dir_all(&home).map_err(DriverError::io(format!("cannot create {}", home.display())))?;
        let reserved = Reservation::ephemeral(address.unwrap_or(self.address), |_| false)
            .map_err(DriverError::io("cannot find a free port"))?;
        let listens = reserved.address();
        let record = Record {
            earlier: self.earlier(id, &site),
            site,
            listens,
        };
        let text = serde_json::to_vec(&record).expect("a record has nothing that JSON refuses");
        write_durably(&home.join(RECORD), &text).map_err(DriverError::io(format!(
            "cannot write the state file for instance {id}"
        )))?;
        // Create a log, since people look for one.
        let _ = fs::File::options()
            .create(true)
            .append(true)
            .open(home.join("log"));
        let status = self.listen(id, &record);
        let status = status.map_err(DriverError::io(format!("cannot listen on {listens}")))?;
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
        let records = others.iter().rev().filter_map(|other| self.record(other));
        for (other, until) in
            records.flat_map(|it| [(it.site, now + EARLIER_FOR)].into_iter().chain(it.earlier))
        {
            if until > now && other != *site && earlier.iter().all(|(known, _)| *known != other) {
                earlier.push((other, until));
            }
        }
        earlier.truncate(EARLIER_MAX);
        earlier
    }

    /// Begins to serve.
    fn listen(&self, id: &InstanceId, record: &Record) -> io::Result<Status> {
        let listener = TcpListener::bind(record.listens)?;
        listener.set_nonblocking(true)?;
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let content = Arc::new(Content::open(&record.site, &record.earlier)?);
        let stop = CancellationToken::new();
        self.seen().insert(
            id.clone(),
            RunningSite {
                status: Status::Absent,
                stop: stop.clone(),
            },
        );
        self.responses.open(id, record.listens.port());
        let instance = Arc::new(Instance {
            id: id.clone(),
            content,
            responses: Arc::clone(&self.responses),
        });
        tokio::spawn(serve(listener, instance, self.headers_max, stop));
        let pid = std::process::id();
        Ok(Status::Running(Handle::from_stored(
            id.clone(),
            Process {
                address: record.listens.ip().to_string(),
                port: record.listens.port(),
                pid,
                start_ticks: processes::identify(pid).map_or(0, |process| process.start_ticks),
            },
        )))
    }

    /// Stops serving an instance. Requests under way were waited for.
    fn stop_serving(&self, id: &InstanceId) {
        let mut seen = self.seen();
        let Some(seen) = seen.get_mut(id) else { return };
        seen.stop.cancel();
        self.responses.close(id);
        if matches!(seen.status, Status::Running(_)) {
            seen.status = Status::Exited {
                reason: "it was stopped".to_owned(),
            };
        }
        self.tracker.exited(id);
        // A restarted node must not resume the site.
        let _ = fs::remove_file(id.home(&self.folder).join(RECORD));
    }
}

async fn serve(
    listener: tokio::net::TcpListener,
    instance: Arc<Instance>,
    headers_max: usize,
    stop: CancellationToken,
) {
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
        let (instance, stop) = (Arc::clone(&instance), stop.clone());
        tokio::spawn(async move {
            let service = service_fn(move |request| {
                let instance = Arc::clone(&instance);
                async move { Ok::<_, Infallible>(instance.respond(request).await) }
            });
            let mut server = hyper::server::conn::http1::Builder::new();
            server
                .timer(TokioTimer::new())
                .header_read_timeout(IDLE)
                .max_headers(headers_max + 8);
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
pub fn folder_in(tree: &Path, folder: &str) -> Option<PathBuf> {
    let found = tree.join(folder).canonicalize().ok()?;
    let within = tree.canonicalize().ok()?;
    (found.starts_with(within) && found.is_dir()).then_some(found)
}
