//! The services that a node offers to agents, and connections to those of other nodes.

use crate::frame::{self, HELLO_BYTES_MAX};
use crate::{Hello, Rejection};
use onward_node::{Serve, Stream};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, PoisonError};

#[derive(Default)]
pub struct Services(Mutex<BTreeMap<String, Serve>>);

impl Services {
    pub fn add(&self, name: &str, serve: Serve) {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(name.to_owned(), serve);
    }

    pub fn find(&self, name: &str) -> Result<Serve, Rejection> {
        let found = self
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(name)
            .cloned();
        found.ok_or_else(|| {
            Rejection::Refused(format!(
                "the node does not provide the service `{}`",
                name.escape_debug()
            ))
        })
    }
}

/// Requests a service on a new connection, whose peer the caller has authenticated.
pub async fn request(mut stream: Stream, name: &str) -> io::Result<Stream> {
    let name = name.to_owned();
    frame::send(&mut stream, &Hello::Service { name }).await?;
    let response: Result<(), Rejection> = frame::receive(&mut stream, HELLO_BYTES_MAX).await?;
    response.map_err(io::Error::other)?;
    Ok(stream)
}
