//! Serves the etcd API on its port, with the connection limits, the certificates and the host checks of the HTTP API.

use super::Node;
use axum::Router;
use axum::extract::Request;
use onward_access::ApiTls;
use onward_api::Peer;
use onward_listener::{Https, Limits, ServerOptions};
use onward_node::Listener;
use onward_servers_etcd::{self as etcd, Server};
use std::sync::Arc;
use tokio::net::TcpListener;

impl Node {
    pub(super) fn start_etcd(&self, listener: Listener<TcpListener>, tls: Option<ApiTls>) -> Arc<Server> {
        let server = Server::new(etcd::Dependencies {
            context: self.context.for_clients(),
            members: self.members.clone(),
            required: self.required.clone(),
            keys: self.keys.clone(),
            address: listener.address(),
            stop: self.stop.clone(),
        });
        self.spawn(server.clone().run());
        let options = ServerOptions {
            router: router(server.clone()),
            https: tls.map(|tls| Https {
                tls,
                agents: None,
                required: self.required.clone(),
                open: Router::new().fallback(async |request: Request| etcd::tls_required(request.headers())),
            }),
            hosts: self.hosts(),
            limits: Limits::default(),
        };
        let (tasks, stop) = (self.context.tasks.clone(), self.stop.clone());
        self.running.spawn(async move {
            // Most sites never open this port, and need no threads for it.
            let address = listener.address();
            if stop
                .run_until_cancelled(address.until(Option::is_some))
                .await
                .is_some()
            {
                onward_listener::serve(listener, options, tasks.add_server("etcd", vec![address]), stop)
                    .await;
            }
        });
        server
    }
}

fn router(server: Arc<Server>) -> Router {
    Router::new().fallback(move |mut request: Request| async move {
        let peer: Peer = request
            .extensions_mut()
            .remove()
            .expect("the listener adds the peer");
        let on_sign_in = &|| peer.signs_in();
        server
            .handle(
                request,
                etcd::Peer {
                    address: peer.address(),
                    certificate: peer.certificate().and_then(Result::ok),
                    on_sign_in,
                },
            )
            .await
    })
}
