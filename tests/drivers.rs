//! The conformance suite for drivers. Every driver runs the same checks, except where its capabilities differ.

use crate::support::engine::Engine;
use crate::support::kubernetes::run_script;
use futures::StreamExt;
use onward_node::{BoxFuture, CallError, CommandEvent, Input, KubernetesLogin, Start};
use onward_runner_drivers::container::{self, Contained, ContainerDriver};
use onward_runner_drivers::kubernetes::{self, KubernetesDriver, PodImage, PodImages};
use onward_runner_drivers::process::ProcessDriver;
use onward_runner_drivers::site::{Site, SiteDriver};
use onward_runner_drivers::{
    Driver, DriverError, Exec, ExecTarget, Handle, InstanceId, Order, Program, ProgramKind, Registry, Stats,
    Status, stop_all,
};
use onward_runner_host::data::Store;
use onward_runner_host::limits::AppLimits;
use onward_runner_host::user::User;
use onward_statemachine::deployments::agents::kubernetes::KubernetesCluster;
use onward_statemachine::deployments::apps::Name;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io, slice};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;

const PAGE: &str = "the home page";
const IMAGE: &str = "conformance";
const SERVE: &str = "exec busybox httpd -f -p $HOST:$PORT -h www";
const GRACE: Duration = Duration::from_secs(5);
/// Turns a hang into a failure.
const DEADLINE: Duration = Duration::from_secs(120);
const LIMITS: AppLimits = AppLimits {
    memory_mib: None,
    pids: 100,
    backup_bytes: None,
};

#[test]
fn processes_conform() {
    conform(&Fixture::new(ProgramKind::Tree, None));
}

#[test]
fn containers_conform() {
    let engine = Engine::start();
    engine.make_image(IMAGE, PAGE);
    let fixture = Fixture::new(ProgramKind::Image, Some(engine.host()));
    conform(&fixture);
    assert_eq!(engine.docker(&["ps", "--all", "--quiet"]), "");
}

/// Starts a cluster, and then runs again in its namespaces.
#[test]
#[ignore = "takes minutes: `make nightly`"]
fn pods_conform() {
    let Ok(server) = std::env::var("TEST_KUBERNETES") else {
        let tests = std::env::current_exe().expect("a path");
        let tests = tests.to_str().expect("UTF-8");
        let output = run_script(&[
            "tests/kubernetes/with-cluster.sh",
            tests,
            "--ignored",
            "--exact",
            "drivers::pods_conform",
        ]);
        return assert!(output.contains("1 passed"));
    };
    onward_access::use_ring();
    let mut fixture = Fixture::new(ProgramKind::Image, None);
    fixture.kubernetes = Some(KubernetesLogin {
        server,
        ca: Some(fs::read_to_string("ca.crt").expect("readable")),
        token: Some("test".to_owned()),
        certificate: None,
    });
    conform(&fixture);
}

/// The image that the test cluster has already.
struct PreloadedImage;

impl PodImages for PreloadedImage {
    fn find<'a>(&'a self, _: &'a Name, _: &'a str) -> BoxFuture<'a, Result<PodImage, CallError>> {
        Box::pin(async {
            Ok(PodImage {
                reference: "localhost/test:1".to_owned(),
                config: b"{}".to_vec(),
                password: String::new(),
            })
        })
    }
}

#[test]
fn sites_conform() {
    conform(&Fixture::new(ProgramKind::Site, None));
}

fn conform(fixture: &Fixture) {
    let order = fixture.order(1, SERVE);
    let handle = fixture.with_node(async |node| {
        unknown_instances_are_absent(node, &order.id).await;
        let handle = starts_once(node, &order).await;
        logs_resume_at_a_position(node, &order.id).await;
        let is_local = node.driver.capabilities().is_local;
        if is_local {
            counts_connections(node, &handle).await;
        } else {
            notices_connections(node, &handle).await;
        }
        exec_matches_the_capability(node, &order.id).await;
        // A site has no command that could crash or use resources.
        if fixture.kind != ProgramKind::Site {
            if is_local {
                measures_and_pauses(node, &handle).await;
            }
            reports_a_crash(node, fixture.order(2, "echo $COLOR; exit 3")).await;
        }
        handle
    });
    fixture.with_node(async |node| {
        assert_eq!(
            node.registry.status(&order.id).await,
            Status::Running(handle.clone())
        );
        assert_eq!(starts_once(node, &order).await, handle);
        stops_for_good(node, &order, &handle).await;
    });
    fixture.with_node(async |node| {
        assert!(!matches!(
            node.registry.status(&order.id).await,
            Status::Running(_)
        ));
        assert_eq!(node.registry.instances().await, slice::from_ref(&order.id));
        assert_eq!(node.log(&order.id, Start::Last(1)).await.0, "three\n");
        node.registry.forget(&order.id).await;
        unknown_instances_are_absent(node, &order.id).await;
    });
}

async fn unknown_instances_are_absent(node: &Node, id: &InstanceId) {
    assert_eq!(node.registry.instances().await, []);
    assert_eq!(node.driver.status(id).await, Status::Absent);
    assert_eq!(node.driver.logs(id, Start::Last(1)).next().await, None);
    node.driver.stop(id, GRACE).await.expect("nothing to stop");
    node.driver.forget(id).await;
}

async fn starts_once(node: &Node, order: &Order) -> Handle {
    assert!(node.registry.can_run(order.program.kind()));
    let status = node.start(order).await;
    assert_eq!(node.start(order).await, status);
    let Status::Running(handle) = status else {
        panic!("not running: {status:?}");
    };
    until("it serves", async || {
        get(&handle).await.is_ok_and(|response| response.ends_with(PAGE))
    })
    .await;
    assert_eq!(node.driver.instances().await, slice::from_ref(&order.id));
    for other in &node.others {
        assert_eq!(other.instances().await, []);
        assert!(matches!(
            other.start(order.clone()).await,
            Err(DriverError::Unsupported(_))
        ));
    }
    // The runner only has the stored form.
    Handle::from_stored(order.id.clone(), handle.to_stored())
}

async fn logs_resume_at_a_position(node: &Node, id: &InstanceId) {
    until("it has a log", async || {
        node.driver.logs(id, Start::Last(0)).next().await.is_some()
    })
    .await;
    node.registry.append_log(id, "zero\none\n").await;
    let (text, next) = node.log(id, Start::Last(1)).await;
    assert_eq!(text, "one\n");
    let several_chunks = "two\n".repeat(50_000) + "three\n";
    node.registry.append_log(id, &several_chunks).await;
    let (text, next) = node.log(id, next).await;
    assert!(text == several_chunks, "read {} bytes", text.len());
    assert_eq!(node.log(id, next).await.0, "");
    assert_eq!(
        node.registry.with_output("failed", id).await,
        format!("failed; its last output:\n{}three", "two\n".repeat(19))
    );
}

async fn counts_connections(node: &Node, handle: &Handle) {
    let count = async || node.registry.connections(slice::from_ref(handle)).await[handle.id()].established;
    let client = connect(handle).await.expect("connects");
    until("it has a connection", async || count().await == 1).await;
    drop(client);
    until("it has no connection", async || count().await == 0).await;
}

async fn notices_connections(node: &Node, handle: &Handle) {
    let client = connect(handle).await.expect("connects");
    until("it is in use", async || node.driver.is_in_use(handle).await).await;
    drop(client);
    until("it is idle", async || !node.driver.is_in_use(handle).await).await;
}

async fn exec_matches_the_capability(node: &Node, id: &InstanceId) {
    let exec = Exec {
        target: ExecTarget::Beside(id.clone()),
        words: ["/bin/sh", "-c", "read word; echo $COLOR $word; exit 7"]
            .map(str::to_owned)
            .to_vec(),
        terminal: None,
        unsaved_files: None,
        user: User::own(),
    };
    let started = node.registry.exec(exec).await;
    if !node.driver.capabilities().exec {
        assert!(matches!(started, Err(DriverError::NoProcess)));
        return;
    }
    let mut command = started.expect("the command starts");
    command.input.send(Input::Bytes(b"sky\n".to_vec())).await;
    let mut output = Vec::new();
    let end = loop {
        match command.output.next().await {
            Some(CommandEvent::Output(bytes)) => output.extend(bytes),
            other => break other,
        }
    };
    assert_eq!(output, b"blue sky\n");
    assert_eq!(end, Some(CommandEvent::Ended(7)));
}

/// A job must not write while a backup copies the app's files.
async fn pauses_commands(node: &Node, id: &InstanceId) {
    let exec = || Exec {
        target: ExecTarget::Beside(id.clone()),
        words: ["/bin/sh", "-c", "read word"].map(str::to_owned).to_vec(),
        terminal: None,
        unsaved_files: None,
        user: User::own(),
    };
    let command = node.registry.exec(exec()).await.expect("the command starts");
    let [process] = node.driver.commands(&id.app)[..] else {
        panic!("the driver must know its command")
    };
    let is_stopped = || {
        onward_runner_host::usage::Machine::read()
            .usage(process)
            .is_stopped
    };

    let paused = node
        .registry
        .pause_commands(&[id.app.clone()].into())
        .await
        .expect("pauses");
    until("the command is paused", async || is_stopped()).await;
    let mut next = Box::pin(node.registry.exec(exec()));
    assert!(
        tokio::time::timeout(Duration::from_millis(200), &mut next)
            .await
            .is_err()
    );
    drop(paused);
    until("the command continues", async || !is_stopped()).await;
    drop((command, next.await.expect("the next command starts")));
}

async fn measures_and_pauses(node: &Node, handle: &Handle) {
    let registry = &node.registry;
    let handles = slice::from_ref(handle);
    let stats = async || -> Stats { registry.stats(handles).await[handle.id()] };
    let before = stats().await;
    assert!(before.process_count > 0 && !before.is_paused, "{before:?}");
    until("it uses memory", async || stats().await.memory_bytes > 0).await;
    if !node.driver.capabilities().limits_memory {
        assert!(node.driver.exact_memory_bytes(handle).await > Some(0));
    }
    let listens = registry.activity(handle.id()).await.listens;
    assert!(
        listens
            .iter()
            .any(|address| address.port() == handle.to_stored().port),
        "{listens:?}"
    );

    pauses_commands(node, handle.id()).await;
    let paused = registry.pause(handles).await.expect("pauses");
    until("it is paused", async || stats().await.is_paused).await;
    until("it has a backlog", async || {
        let _client = connect(handle).await.expect("the kernel accepts");
        registry.connections(handles).await[handle.id()].has_backlog
    })
    .await;
    drop(paused);
    until("dropping resumes it", async || !stats().await.is_paused).await;

    let _paused = registry.pause(handles).await.expect("pauses");
    registry.resume(handle).await;
    assert!(get(handle).await.expect("a response").ends_with(PAGE));
}

async fn reports_a_crash(node: &Node, order: Order) {
    let mut exits = node.registry.exits();
    node.start(&order).await;
    let crashed = Status::Exited {
        reason: "it exited with status 3; its last output: blue".to_owned(),
    };
    assert_eq!(node.registry.wait(&order.id).await, crashed);
    assert_eq!(exits.next().await.as_ref(), Some(&order.id));
    assert_eq!(node.start(&order).await, crashed);
    assert_eq!(node.log(&order.id, Start::Last(10)).await.0, "blue\n");
    node.registry.stop(&order.id, GRACE).await.expect("stops");
    node.registry.forget(&order.id).await;
}

async fn stops_for_good(node: &Node, order: &Order, handle: &Handle) {
    let mut exits = node.registry.exits();
    let mut client = connect(handle).await.expect("connects");
    for _ in 0..2 {
        node.registry.stop(&order.id, GRACE).await.expect("stops");
    }
    assert_eq!(exits.next().await.as_ref(), Some(&order.id));
    assert!(matches!(client.read(&mut [0]).await, Ok(0) | Err(_)));
    let status = node.registry.status(&order.id).await;
    assert!(matches!(status, Status::Exited { .. }), "{status:?}");
    assert_eq!(node.start(order).await, status);
}

/// A node's directory, and the kind of program under test.
struct Fixture {
    kind: ProgramKind,
    docker_host: Option<String>,
    kubernetes: Option<KubernetesLogin>,
    dir: tempfile::TempDir,
    scope: String,
}

/// The drivers during one lifetime of a node's process.
struct Node {
    registry: Registry,
    driver: Arc<dyn Driver>,
    others: Vec<Arc<dyn Driver>>,
}

impl Fixture {
    fn new(kind: ProgramKind, docker_host: Option<String>) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        fs::create_dir_all(dir.path().join("tree/www")).expect("writable");
        fs::write(dir.path().join("tree/www/index.html"), PAGE).expect("writable");
        Fixture {
            kind,
            docker_host,
            kubernetes: None,
            dir,
            scope: format!("{}/1/", uuid::Uuid::new_v4()),
        }
    }

    fn order(&self, ordinal: u64, run: &str) -> Order {
        let run = run.to_owned();
        let tree = self.dir.path().join("tree");
        let program = match self.kind {
            ProgramKind::Tree => Program::Tree {
                files: BTreeMap::new(),
                volumes: Default::default(),
                path: Vec::new(),
                run,
                tree,
                address: None,
                port: None,
            },
            ProgramKind::Site => Program::Site {
                site: Site {
                    folder: tree.join("www"),
                    build: "0123456789abcdef".repeat(4),
                    spa: false,
                    heeds_rules: true,
                },
                tree,
                address: None,
            },
            ProgramKind::Image => Program::Image(Contained {
                gpus: Vec::new(),
                image: IMAGE.to_owned(),
                run,
                container: Default::default(),
                hosts: Vec::new(),
                heeds_image: true,
                fills_data: false,
                limits: LIMITS,
                pod: Default::default(),
                setup: Default::default(),
            }),
        };
        Order {
            id: InstanceId::parse(&format!("web/1/{ordinal}@{ordinal}")).expect("a valid id"),
            program,
            env: BTreeMap::from([("COLOR".to_owned(), "blue".to_owned())]),
            user: User::own(),
        }
    }

    /// Each call has its own runtime, so that all tasks and listeners end with it, as in a restart of the node.
    fn with_node<T>(&self, check: impl AsyncFnOnce(&Node) -> T) -> T {
        Runtime::new().expect("a runtime").block_on(async {
            let node = self.node();
            tokio::select! {
                () = node.registry.run() => panic!("the registry stopped"),
                result = tokio::time::timeout(DEADLINE, check(&node)) => result.expect("the checks finish"),
            }
        })
    }

    fn node(&self) -> Node {
        let instances = self.dir.path().join("instances");
        if let Some(login) = &self.kubernetes {
            return kubernetes_node(login, instances);
        }
        let data = Store::new(self.dir.path().join("data"));
        let address = Ipv4Addr::LOCALHOST.into();
        let engine = match &self.docker_host {
            Some(host) => container::Engine::new(Some(host.clone())),
            None => container::Engine::none(),
        };
        let mut drivers: Vec<Arc<dyn Driver>> = vec![
            Arc::new(ProcessDriver::new(
                instances.clone(),
                data.clone(),
                address,
                self.scope.clone(),
            )),
            Arc::new(ContainerDriver::new(
                engine,
                instances.clone(),
                data,
                self.scope.clone(),
            )),
            Arc::new(SiteDriver::new(instances.clone(), address, 100)),
        ];
        let registry = Registry::new(instances, drivers.clone());
        assert_eq!(registry.can_run(ProgramKind::Image), self.docker_host.is_some());
        let index = drivers
            .iter()
            .position(|driver| driver.capabilities().program == self.kind);
        Node {
            registry,
            driver: drivers.remove(index.expect("a driver")),
            others: drivers,
        }
    }
}

fn kubernetes_node(login: &KubernetesLogin, instances: PathBuf) -> Node {
    let driver: Arc<dyn Driver> = Arc::new(KubernetesDriver::new(kubernetes::Config {
        client: kubernetes::Client::new(login, "default").expect("a valid login"),
        cluster: KubernetesCluster {
            scope: "conformance".to_owned(),
            namespace: "default".to_owned(),
            registry: "localhost".to_owned(),
            uses_node_ports: false,
            allowed_networks: Default::default(),
            storage_class: None,
            volume_gib: 1,
        },
        images: Arc::new(PreloadedImage),
        nodes: Default::default(),
        directory: instances.clone(),
        stop: Default::default(),
    }));
    Node {
        registry: Registry::new(instances, vec![Arc::clone(&driver)]),
        driver,
        others: Vec::new(),
    }
}

impl Drop for Fixture {
    /// Instances would outlive a failed test.
    fn drop(&mut self) {
        let instances = self.dir.path().join("instances");
        let _ = Runtime::new()
            .expect("a runtime")
            .block_on(stop_all(&instances, Duration::ZERO));
    }
}

impl Node {
    async fn start(&self, order: &Order) -> Status {
        self.registry.start(order.clone()).await.expect("starts")
    }

    /// The log from `start` to its end, and the position of that end.
    async fn log(&self, id: &InstanceId, start: Start) -> (String, Start) {
        let pieces: Vec<_> = self.registry.logs(id, start).await.collect().await;
        let next = Start::At(pieces.last().expect("a log").next);
        let bytes = pieces.into_iter().flat_map(|piece| piece.bytes).collect();
        (String::from_utf8(bytes).expect("UTF-8"), next)
    }
}

async fn connect(handle: &Handle) -> io::Result<TcpStream> {
    let endpoint = handle.to_stored();
    TcpStream::connect((endpoint.address, endpoint.port)).await
}

async fn get(handle: &Handle) -> io::Result<String> {
    let mut stream = connect(handle).await?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

async fn until(what: &str, holds: impl AsyncFn() -> bool) {
    let poll = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(DEADLINE / 2, poll).await.expect(what);
}
