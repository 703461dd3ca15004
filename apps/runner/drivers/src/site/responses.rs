//! Whole responses with small files, for all sites of a node. A release's files never change, so they stay valid.

use super::respond::{Accepted, is_known};
use crate::InstanceId;
use bytes::Bytes;
use http::{HeaderMap, Method, Response, StatusCode, header};
use onward_node::SiteResponses;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::Active;
use std::collections::{BTreeMap, HashMap};
use std::sync::{PoisonError, RwLock, RwLockWriteGuard};

/// A full cache is cleared.
const BYTES_MAX: usize = 64 << 20;
pub(super) const BODY_BYTES_MAX: usize = 512 << 10;
/// What a header takes besides its name and value.
const HEADER_BYTES: usize = 160;

struct Entry {
    accepted: Accepted,
    headers: HeaderMap,
    body: Bytes,
}

struct Site {
    id: InstanceId,
    port: u16,
    by_path: HashMap<String, Vec<Entry>>,
    bytes: usize,
}

#[derive(Default)]
struct Sites {
    by_app: BTreeMap<Name, Vec<Site>>,
    bytes: usize,
}

#[derive(Default)]
pub(super) struct Responses(RwLock<Sites>);

impl Responses {
    fn sites(&self) -> RwLockWriteGuard<'_, Sites> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts to keep an instance's responses.
    pub(super) fn open(&self, id: &InstanceId, port: u16) {
        let site = Site {
            id: id.clone(),
            port,
            by_path: HashMap::new(),
            bytes: 0,
        };
        self.sites().by_app.entry(id.app.clone()).or_default().push(site);
    }

    pub(super) fn close(&self, id: &InstanceId) {
        let sites = &mut *self.sites();
        let Some(of_app) = sites.by_app.get_mut(&id.app) else {
            return;
        };
        sites.bytes -= of_app
            .extract_if(.., |site| site.id == *id)
            .map(|site| site.bytes)
            .sum::<usize>();
        if of_app.is_empty() {
            sites.by_app.remove(&id.app);
        }
    }

    /// Keeps a response with status 200 to a GET without a range.
    pub(super) fn add(
        &self,
        id: &InstanceId,
        path: &str,
        accepted: Accepted,
        headers: HeaderMap,
        body: Bytes,
    ) {
        let sites = &mut *self.sites();
        if sites.bytes > BYTES_MAX {
            sites.bytes = 0;
            for site in sites.by_app.values_mut().flatten() {
                site.by_path = HashMap::new();
                site.bytes = 0;
            }
        }
        let Some(site) = sites
            .by_app
            .get_mut(&id.app)
            .into_iter()
            .flatten()
            .find(|site| site.id == *id)
        else {
            return;
        };
        let entries = site.by_path.entry(path.to_owned()).or_default();
        if entries.iter().all(|entry| entry.accepted != accepted) {
            let header_bytes = headers
                .iter()
                .map(|(name, value)| HEADER_BYTES + name.as_str().len() + value.len());
            let bytes = path.len() + header_bytes.sum::<usize>() + body.len();
            site.bytes += bytes;
            sites.bytes += bytes;
            entries.push(Entry {
                accepted,
                headers,
                body,
            });
        }
    }

    pub(super) fn find(
        &self,
        app: &Name,
        is_wanted: impl Fn(&InstanceId, u16) -> bool,
        method: &Method,
        path: &str,
        asked: &HeaderMap,
    ) -> Option<Response<Bytes>> {
        let sites = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let site = sites
            .by_app
            .get(app)?
            .iter()
            .find(|site| is_wanted(&site.id, site.port))?;
        if method != Method::GET || asked.contains_key(header::RANGE) {
            return None;
        }
        let accepted = Accepted::by(asked);
        let entry = site
            .by_path
            .get(path)?
            .iter()
            .find(|entry| entry.accepted == accepted)?;
        let mut response = Response::new(Bytes::new());
        *response.headers_mut() = entry.headers.clone();
        if asked.contains_key(header::IF_NONE_MATCH)
            && is_known(asked, entry.headers.get(header::ETAG)?.to_str().ok()?)
        {
            *response.status_mut() = StatusCode::NOT_MODIFIED;
            for name in [
                header::CONTENT_TYPE,
                header::CONTENT_LENGTH,
                header::CONTENT_ENCODING,
                header::ACCEPT_RANGES,
            ] {
                response.headers_mut().remove(name);
            }
        } else {
            *response.body_mut() = entry.body.clone();
        }
        Some(response)
    }
}

impl SiteResponses for Responses {
    fn get(
        &self,
        app: &Name,
        replica: &Active,
        method: &Method,
        path: &str,
        headers: &HeaderMap,
    ) -> Option<Response<Bytes>> {
        // A deleted app of the same name may have had the same numbers, but not the port.
        let is_wanted = |id: &InstanceId, port| {
            (id.release, id.ordinal, port) == (replica.release, replica.ordinal, replica.port)
        };
        self.find(app, is_wanted, method, path, headers)
    }
}
