//! Connections to the other members, as appliers and the API use them.

use onward_node::{BoxFuture, Members, Serve, Stream};
use onward_raft::Streams;
use onward_statemachine::NodeId;
use std::io;
use std::sync::Arc;

pub struct ByStreams(pub Streams);

impl Members for ByStreams {
    fn connect<'a>(&'a self, node: NodeId, service: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move { Ok(Box::new(self.0.open(node, service).await?) as Stream) })
    }

    fn serve(&self, service: &str, serve: Serve) {
        self.0
            .serve(service, Arc::new(move |stream| serve(Box::new(stream))));
    }
}
