mod avoiding;
mod framing;
mod options;
mod sign_in;
mod waking;

use super::*;
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;

use onward_node::Tasks;
use onward_node::testing::{Alone, SingleNode};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::{Protocol, Route};
use onward_statemachine::deployments::instances::{Active, AppRoutes, Availability};
use onward_statemachine::deployments::releases;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// An ingress that serves on a port of its own until it is dropped.
struct Bed {
    ingress: Ingress,
    address: SocketAddr,
    drain: Drain,
    token: CancellationToken,
}

impl Bed {
    async fn new() -> Self {
        Bed::with(Settings::default()).await
    }

    async fn with(settings: Settings) -> Self {
        let node = Arc::new(SingleNode::new());
        let reach = Reach::new(
            NodeId(1),
            Arc::new(Alone),
            Arc::new(crate::routes::ReplicaRoutes::new(
                node.clone(),
                node.clone(),
                node,
            )),
        );
        let ingress = Ingress::new(settings, reach);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let token = CancellationToken::new();
        let drain = Drain::default();
        let task = Tasks::new(std::time::Instant::now).add("ingress", Vec::new());
        tokio::spawn(ingress.clone().serve(
            onward_node::Listener::of(address, listener),
            drain.clone(),
            task,
            token.clone(),
        ));
        Bed {
            ingress,
            address,
            drain,
            token,
        }
    }

    /// Leads host `h` to an instance on this port.
    fn route(&self, revision: u64, port: u16) {
        self.swap(revision, Some(routes(revision, port)));
    }

    /// Makes `web` the only app.
    fn swap(&self, revision: u64, web: Option<AppRoutes>) {
        let apps = web.map(|web| (Name("web".into()), Arc::new(web)));
        let routing = Routing {
            revision: Revision(revision),
            apps: Arc::new(apps.into_iter().collect()),
        };
        self.ingress.swap(&mut self.ingress.retired(), &routing);
    }

    async fn get(&self, path: &str) -> (StatusCode, String) {
        let request = Request::get(path)
            .header("host", "h")
            .body(Full::<Bytes>::default())
            .unwrap();
        self.send(request).await
    }

    async fn send(&self, request: Request<Full<Bytes>>) -> (StatusCode, String) {
        let stream = TcpStream::connect(self.address).await.unwrap();
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
            .await
            .unwrap();
        tokio::spawn(connection);
        let response = sender.send_request(request).await.unwrap();
        let status = response.status();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (status, String::from_utf8_lossy(&body).into_owned())
    }
}

impl Drop for Bed {
    fn drop(&mut self) {
        self.token.cancel();
    }
}

fn routes(revision: u64, port: u16) -> AppRoutes {
    let route = Route {
        host: "h".into(),
        path: "/".into(),
    };
    let active = Active {
        process_name: Default::default(),
        release: releases::Number(revision),
        ordinal: Ordinal(revision),
        node: NodeId(1),
        address: "127.0.0.1".into(),
        port,
        protocol: Protocol::Http,
        routes: Vec::new(),
        since: Revision(revision),
    };
    AppRoutes {
        replicas: vec![active],
        availability: Availability::Serving,
        declared: [route.clone()].into(),
        released: [route].into(),
        ..AppRoutes::default()
    }
}

/// An HTTP server on a port of its own; `answer` makes its answers.
async fn server<F, A>(answer: F) -> u16
where
    F: Fn(Request<Incoming>) -> A + Clone + Send + Sync + 'static,
    A: Future<Output = String> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let answer = answer.clone();
            let service = service_fn(move |request| {
                let answer = answer.clone();
                async move {
                    let text = answer(request).await;
                    Ok::<_, std::convert::Infallible>(Response::new(Full::new(Bytes::from(text))))
                }
            });
            tokio::spawn(
                hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service),
            );
        }
    });
    port
}

#[tokio::test]
async fn bodies_and_headers_go_through() {
    let bed = Bed::new().await;
    let port = server(|request: Request<Incoming>| async move {
        let line = format!(
            "{} {} {:?}",
            request.method(),
            request.uri(),
            request.headers()["x-forwarded-for"]
        );
        let host = request.headers()["host"].to_str().unwrap().to_owned();
        let body = request.into_body().collect().await.unwrap().to_bytes();
        format!("{line} {host} {}", body.len())
    })
    .await;
    bed.route(1, port);
    let request = Request::post("/a/b?c=d")
        .header("host", "h:80")
        .body(Full::new(Bytes::from(vec![7; 300_000])));
    let (status, text) = bed.send(request.unwrap()).await;
    assert_eq!(status, StatusCode::OK);
    assert_eq!(text, "POST /a/b?c=d \"127.0.0.1\" h:80 300000");
}

#[tokio::test]
async fn says_what_is_wrong() {
    let bed = Bed::new().await;
    let (status, text) = bed.get("/x").await;
    assert_eq!(status, StatusCode::NOT_FOUND);
    assert!(text.contains("host `h` and path `/x`"), "{text}");
    bed.swap(
        1,
        Some(AppRoutes {
            replicas: Vec::new(),
            availability: Availability::Unavailable,
            ..routes(1, 1)
        }),
    );
    let (status, text) = bed.get("/").await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(text.contains("app `web`"), "{text}");
    let request = Request::get("/")
        .header("host", "h")
        .header("accept", "application/json");
    let (_, text) = bed.send(request.body(Full::default()).unwrap()).await;
    let document: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(document["status"], 503);
}

#[tokio::test]
async fn an_instance_that_cannot_be_reached_gets_another_look_at_the_table() {
    let bed = Bed::new().await;
    // Nobody listens on this port, and nobody else can take it.
    let dead = tokio::net::TcpSocket::new_v4().unwrap();
    dead.bind(([127, 0, 0, 1], 0).into()).unwrap();
    bed.route(1, dead.local_addr().unwrap().port());
    let upstream = bed.ingress.shared.table.borrow().upstreams(&Name("web".into()))[0].clone();
    let port = server(|request: Request<Incoming>| async move {
        let body = request.into_body().collect().await.unwrap().to_bytes();
        String::from_utf8_lossy(&body).into_owned()
    })
    .await;
    let request = Request::post("/")
        .header("host", "h")
        .body(Full::from("kept"))
        .unwrap();
    let (answer, ()) = tokio::join!(bed.send(request), async {
        while !upstream.is_avoided() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        bed.route(2, port);
    });
    assert_eq!(answer, (StatusCode::OK, "kept".to_owned()));
}

#[tokio::test]
async fn a_connection_that_the_instance_closed_costs_no_request() {
    let bed = Bed::new().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    bed.route(1, listener.local_addr().unwrap().port());
    // Answers one request a connection, offers to keep it, and closes it when the next request has arrived.
    let server = tokio::spawn(async move {
        let mut served = 0;
        while served < 5 {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut head = [0; 4096];
            assert!(stream.read(&mut head).await.unwrap() > 0);
            let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";
            stream.write_all(answer).await.unwrap();
            served += 1;
            tokio::spawn(async move {
                let _ = stream.read(&mut [0; 1]).await;
            });
        }
    });
    for _ in 0..5 {
        assert_eq!(bed.get("/").await, (StatusCode::OK, "ok".to_owned()));
    }
    server.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn switching_under_load_loses_no_request() {
    let bed = Arc::new(Bed::new().await);
    let mut ports = Vec::new();
    for name in ["one", "two"] {
        ports.push(
            server(move |_| async move {
                tokio::time::sleep(Duration::from_millis(2)).await;
                name.to_owned()
            })
            .await,
        );
    }
    bed.route(1, ports[0]);
    let served = Arc::new(AtomicUsize::new(0));
    let stop = CancellationToken::new();
    let clients: Vec<_> = (0..16)
        .map(|_| {
            let (bed, served, stop) = (Arc::clone(&bed), Arc::clone(&served), stop.clone());
            tokio::spawn(async move {
                while !stop.is_cancelled() {
                    let (status, text) = bed.get("/").await;
                    assert_eq!(status, StatusCode::OK, "{text}");
                    served.fetch_add(1, Ordering::SeqCst);
                }
            })
        })
        .collect();
    for switch in 2..40 {
        let before = served.load(Ordering::SeqCst);
        while served.load(Ordering::SeqCst) < before + 20 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        bed.route(switch, ports[switch as usize % 2]);
        let (_, text) = bed.get("/").await;
        assert_eq!(text, ["one", "two"][switch as usize % 2]);
    }
    stop.cancel();
    for client in clients {
        client.await.unwrap();
    }
    // An instance that lost its route is forgotten with its last request.
    bed.route(99, ports[0]);
    assert_eq!(bed.ingress.retired().len(), 0);
}

#[tokio::test]
async fn a_drained_instance_finishes_what_it_was_sent() {
    let bed = Bed::new().await;
    let release = CancellationToken::new();
    let waits = release.clone();
    let port = server(move |_| {
        let waits = waits.clone();
        async move {
            waits.cancelled().await;
            "slow".to_owned()
        }
    })
    .await;
    bed.route(1, port);
    let (app, old) = (Name("web".into()), Ordinal(1));
    let (answer, ()) = tokio::join!(bed.get("/"), async {
        while bed.ingress.in_flight(&app, old) == 0 {
            tokio::task::yield_now().await;
        }
        bed.swap(0, None);
        assert_eq!(bed.ingress.in_flight(&app, old), 1);
        release.cancel();
    });
    assert_eq!(answer, (StatusCode::OK, "slow".to_owned()));
    while bed.ingress.in_flight(&app, old) > 0 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn upgraded_connections_are_tunnels() {
    let bed = Bed::new().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    bed.route(1, listener.local_addr().unwrap().port());
    let server = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut head = vec![0; 4096];
        let count = stream.read(&mut head).await.unwrap();
        let head = String::from_utf8_lossy(&head[..count]).to_ascii_lowercase();
        assert!(
            head.contains("upgrade: echo") && head.contains("connection: upgrade"),
            "{head}"
        );
        let answer = b"HTTP/1.1 101 Switching Protocols\r\nupgrade: echo\r\nconnection: upgrade\r\n\r\n";
        stream.write_all(answer).await.unwrap();
        let (mut reader, mut writer) = stream.split();
        tokio::io::copy(&mut reader, &mut writer).await.unwrap();
    });
    let mut client = TcpStream::connect(bed.address).await.unwrap();
    let request = b"GET / HTTP/1.1\r\nhost: h\r\nconnection: Upgrade\r\nupgrade: echo\r\n\r\n";
    client.write_all(request).await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(client.read_u8().await.unwrap());
    }
    assert!(head.starts_with(b"HTTP/1.1 101"));
    client.write_all(b"hello").await.unwrap();
    let mut echo = [0; 5];
    client.read_exact(&mut echo).await.unwrap();
    assert_eq!(&echo, b"hello");
    drop(client);
    server.await.unwrap();
}

/// The answer to a request whose client sends all of it before it reads.
async fn ask(address: SocketAddr, head: &str, body: usize) -> String {
    let mut client = TcpStream::connect(address).await.unwrap();
    let head = format!("{head}connection: close\r\n\r\n");
    client.write_all(head.as_bytes()).await.unwrap();
    client.write_all(&vec![b'x'; body]).await.unwrap();
    let mut answer = String::new();
    client.read_to_string(&mut answer).await.unwrap();
    answer
}

#[tokio::test]
async fn what_is_no_request_for_an_app_is_answered_here() {
    let bed = Bed::new().await;
    bed.route(1, server(|_| async { "the app".to_owned() }).await);
    let looped = format!("via: {}\r\n", ["1.1 onward"; headers::PASSES_MAX].join(", "));
    for (head, expected) in [
        ("GET / HTTP/1.1\r\nhost: h\r\nhost: h\r\n", " 400 "),
        ("GET / HTTP/1.1\r\nhost: h h\r\n", " 400 "),
        ("CONNECT h:80 HTTP/1.1\r\nhost: h:80\r\n", " 501 "),
        ("TRACE / HTTP/1.1\r\nhost: h\r\nmax-forwards: 0\r\n", " 501 "),
        (
            "OPTIONS / HTTP/1.1\r\nhost: h\r\nmax-forwards: 0\r\n",
            "allow: GET",
        ),
        ("OPTIONS * HTTP/1.1\r\nhost: h\r\n", "the app"),
        ("GET / HTTP/1.1\r\nhost: h\r\nvia: 1.1 onward\r\n", "the app"),
        (
            &format!("GET / HTTP/1.1\r\nhost: h\r\n{looped}"),
            " 508 Loop Detected",
        ),
    ] {
        let answer = ask(bed.address, head, 0).await;
        assert!(answer.contains(expected), "{head}{answer}");
    }
}

#[tokio::test]
async fn an_early_answer_reaches_a_client_that_still_sends() {
    const BODY: usize = 20 << 20;
    let bed = Bed::new().await;
    let head = format!("POST / HTTP/1.1\r\nhost: h\r\ncontent-length: {BODY}\r\n");
    let answer = ask(bed.address, &head, BODY).await;
    assert!(answer.contains(" 404 "), "{answer}");
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    bed.route(1, listener.local_addr().unwrap().port());
    // Both read the head alone: the first closes its side, the second forgets to.
    let instance = tokio::spawn(async move {
        let mut forgotten = Vec::new();
        for closes in [true, false] {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert!(stream.read(&mut [0; 100]).await.unwrap() > 0);
            let answer = b"HTTP/1.1 413 Content Too Large\r\ncontent-length: 8\r\n\r\ntoo much";
            stream.write_all(answer).await.unwrap();
            forgotten.extend((!closes).then_some(stream));
        }
        forgotten
    });
    for _ in 0..2 {
        let answer = ask(bed.address, &head, BODY).await;
        assert!(
            answer.contains(" 413 ") && answer.ends_with("too much"),
            "{answer}"
        );
    }
    drop(instance.await.unwrap());
}

#[tokio::test]
async fn idle_connections_make_room_for_new_ones() {
    let settings = Settings {
        connections_max: 2,
        ..Settings::default()
    };
    let bed = Bed::with(settings).await;
    bed.route(1, server(|_| async { "served".to_owned() }).await);
    let mut idle = Vec::new();
    for _ in 0..2 {
        let mut client = TcpStream::connect(bed.address).await.unwrap();
        client
            .write_all(b"GET / HTTP/1.1\r\nhost: h\r\n\r\n")
            .await
            .unwrap();
        assert!(client.read(&mut [0; 1000]).await.unwrap() > 0);
        idle.push(client);
    }
    assert_eq!(bed.get("/").await, (StatusCode::OK, "served".to_owned()));
}

#[tokio::test]
async fn new_clients_are_served_while_the_ingress_drains() {
    let bed = Bed::new().await;
    let release = CancellationToken::new();
    let waits = release.clone();
    let port = server(move |request| {
        let waits = waits.clone();
        async move {
            if request.uri() == "/slow" {
                waits.cancelled().await;
            }
            "served".to_owned()
        }
    });
    bed.route(1, port.await);
    let served = (StatusCode::OK, "served".to_owned());
    let drains = async {
        while bed.ingress.in_flight(&Name("web".into()), Ordinal(1)) == 0 {
            tokio::task::yield_now().await;
        }
        bed.drain.finished().await;
    };
    let (slow, (), ()) = tokio::join!(bed.get("/slow"), drains, async {
        bed.ingress.shared.draining.cancelled().await;
        // The connection takes no more requests, which its client has to know.
        let mut client = TcpStream::connect(bed.address).await.unwrap();
        client
            .write_all(b"GET / HTTP/1.1\r\nhost: h\r\n\r\n")
            .await
            .unwrap();
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.unwrap();
        assert!(answer.contains("connection: close"), "{answer}");
        release.cancel();
    });
    assert_eq!(slow, served);
    // The ingress serves until the rest of the node has stopped.
    assert_eq!(bed.get("/").await, served);
}
