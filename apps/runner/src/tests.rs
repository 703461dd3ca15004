//! A runner without a node: assignments are written by hand, and the processes are real.

use crate::{
    AddonReadiness, AssignedApp, AssignedRelease, AssignedStep, Assignment, BackupQuota, BuildSettings, Call,
    CatalogEntry, Config, Dependencies, InstanceRecord, Link, LocalIngress, Receipt, Report, Retention,
    Runner, Settings, instances_directory,
};
use nix::sys::signal::{Signal, killpg};
use onward_node::testing::Alone;
use onward_node::{BoxFuture, CallError, Files, FilesError, Live, Tasks, Unsealed};
use onward_runner_builds::Images;
use onward_runner_drivers::container::Engine;
use onward_runner_drivers::process::ProcessDriver;
use onward_runner_drivers::{InstanceId, Registry};
use onward_runner_git::Git;
use onward_runner_git::testing::Repository;
use onward_runner_host::cgroups::Cgroups;
use onward_runner_host::data::Store;
use onward_runner_host::limits::AppLimits;
use onward_runner_host::processes;
use onward_runner_host::team_users::TeamUsers;
use onward_runner_host::user::Users;
use onward_statemachine::deployments::apps::{EnvValue, Name, ProcessName, Source, Spec};
use onward_statemachine::deployments::data::{ArchiveEnd, NodeRecord, TaskFiles};
use onward_statemachine::deployments::instances::{
    Instance, Kind, Ordinal, Progress, Rollout, RolloutNumber, State, Step,
};
use onward_statemachine::deployments::{builds, releases};
use onward_statemachine::files::Digest;
use onward_statemachine::{Actor, Generation, Millis, NodeId, Revision, codec};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::sync::mpsc;

const SERVER: &str = r#"
import os, socket
server = socket.create_server((os.environ['HOST'], int(os.environ['PORT'])))
while True:
    with server.accept()[0] as client:
        client.send(os.environ['TOKEN'].encode())
"#;

pub(crate) const NOW: Millis = Millis(100_000);

pub(crate) fn name() -> Name {
    Name("web".into())
}

pub(crate) fn id(ordinal: u64) -> InstanceId {
    InstanceId {
        app: name(),
        release: releases::Number(1),
        ordinal: Ordinal(ordinal),
        created: Revision(ordinal),
    }
}

fn instance(state: State) -> Instance {
    Instance {
        process_name: ProcessName::default(),
        rollout: RolloutNumber(1),
        node: NodeId(1),
        state,
        process: None,
        placed_at: NOW,
        active_from: None,
        draining_from: None,
        ended_at: None,
        reason: None,
        created: Revision(1),
        modified: Revision(1),
    }
}

pub(crate) fn step(step: Step) -> AssignedStep {
    let rollout = Rollout {
        kind: Kind::Rollback,
        generation: Generation(1),
        commit: None,
        build: None,
        release: Some(releases::Number(1)),
        instance: Some(Ordinal(1)),
        step,
        attempt: 3,
        failures: 0,
        node: Some(NodeId(1)),
        next_attempt_at: Millis(0),
        trail: Vec::new(),
        reason: None,
        requested_by: Actor::new("test"),
        requested_at: NOW,
        created: Revision(1),
        modified: Revision(1),
    };
    AssignedStep {
        number: RolloutNumber(7),
        rollout,
        build: None,
        built_on: Vec::new(),
        is_delegated: false,
        serving_release: None,
        serves_web: false,
        next_release: releases::Number(2),
        addons: AddonReadiness::Ready(Vec::new()),
    }
}

/// An app with instance 1 in this state.
pub(crate) fn app(state: State) -> AssignedApp {
    AssignedApp {
        declared: Spec::of(Source::of_archive("web.tar")).into(),
        is_draining: false,
        launches: [].into(),
        gpus: [].into(),
        tasks: [].into(),
        releases: BTreeMap::new(),
        instances: [(id(1), instance(state))].into(),
        rollout: None,
        step: None,
        abandoned_build: None,
        jobs: BTreeMap::new(),
        data_task: None,
        is_contained: false,
    }
}

pub(crate) fn assignment(app: AssignedApp) -> Assignment {
    Assignment {
        apps: Arc::new([(name(), app.into())].into()),
        catalog: Arc::new([(name(), CatalogEntry::default())].into()),
        ..Assignment::default()
    }
}

/// Stands for everything outside the runner. Assignments and reports are encoded, as on a connection.
struct Host {
    assignment: Live<Assignment>,
    reports: mpsc::UnboundedSender<Vec<u8>>,
    secret_reader: Live<String>,
}

impl Host {
    fn assign(&self, app: &AssignedApp) {
        let next = Assignment {
            revision: Revision(self.assignment.get().revision.0 + 1),
            ..assignment(app.clone())
        };
        self.assignment.set(codec::decode(&codec::encode(&next)).unwrap());
    }
}

fn unavailable<T>() -> Call<'static, T> {
    Box::pin(async { Err(CallError::transient("unavailable")) })
}

impl Link for Host {
    fn assignment(&self) -> Arc<Assignment> {
        self.assignment.get()
    }
    fn changed(&self, seen: Revision) -> BoxFuture<'_, ()> {
        Box::pin(self.assignment.until(move |now| now.revision > seen))
    }
    fn confirmed_assignment(&self) -> Call<'_, Arc<Assignment>> {
        unavailable()
    }
    fn report(&self, report: Report) -> Call<'_, Receipt> {
        Box::pin(async move {
            let seen = self.assignment().revision;
            self.reports.send(codec::encode(&report)).unwrap();
            self.changed(seen).await;
            Ok(Receipt::Accepted)
        })
    }
    fn now(&self) -> Millis {
        NOW
    }
    fn secrets(&self, _: Name, names: Vec<String>, reader: String) -> Call<'_, BTreeMap<String, Unsealed>> {
        self.secret_reader.set(reader);
        let values = names
            .into_iter()
            .map(|name| (name, Unsealed(b"sesame".to_vec())))
            .collect();
        Box::pin(async { Ok(values) })
    }
    fn addon_variables(&self, _: Name, _: Option<String>, _: String) -> Call<'_, BTreeMap<String, String>> {
        Box::pin(async { Ok(BTreeMap::new()) })
    }
    fn instance_records(&self, _: Vec<InstanceId>) -> Call<'_, Vec<InstanceRecord>> {
        unavailable()
    }
    fn retention(&self, _: usize) -> Call<'_, Retention> {
        unavailable()
    }
    fn archive(&self, _: Name, _: String, _: String) -> Call<'_, Option<(Digest, u64)>> {
        unavailable()
    }
    fn backup_quota(&self, _: Name, _: Option<u64>) -> Call<'_, BackupQuota> {
        unavailable()
    }
    fn task_files(&self, _: Name) -> Call<'_, TaskFiles> {
        unavailable()
    }
    fn archive_end(&self, _: Name) -> Call<'_, Option<ArchiveEnd>> {
        unavailable()
    }
    fn name_claim(&self, _: Name) -> Call<'_, Option<Revision>> {
        unavailable()
    }
    fn data_records(&self, _: Option<Vec<Name>>, _: bool) -> Call<'_, BTreeMap<Name, NodeRecord>> {
        unavailable()
    }
}

impl LocalIngress for Host {
    fn domain(&self) -> Option<String> {
        None
    }
    fn has_drained(&self, _: &InstanceId, _: Revision) -> bool {
        true
    }
}

impl Files for Host {
    fn path(&self, _: Digest) -> BoxFuture<'_, Result<PathBuf, FilesError>> {
        panic!("the app uses no files")
    }
    fn keep(&self, _: Digest, _: u64) -> BoxFuture<'_, Result<(), FilesError>> {
        panic!("the app uses no files")
    }
    fn add<'a>(&'a self, _: &'a Path) -> BoxFuture<'a, Result<(Digest, u64), FilesError>> {
        panic!("the app uses no files")
    }
}

struct Fixture {
    host: Arc<Host>,
    reports: mpsc::UnboundedReceiver<Vec<u8>>,
    cluster: uuid::Uuid,
    root: tempfile::TempDir,
}

impl Fixture {
    fn start() -> Self {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("node/apps");
        std::fs::create_dir_all(&directory).unwrap();
        let cluster = uuid::Uuid::new_v4();
        let (sender, reports) = mpsc::unbounded_channel();
        let host = Arc::new(Host {
            assignment: Live::default(),
            reports: sender,
            secret_reader: Live::default(),
        });
        let store = Store::new(root.path().join("data"));
        let instances = instances_directory(&directory);
        let driver = ProcessDriver::new(
            instances.clone(),
            store.clone(),
            Ipv4Addr::LOCALHOST.into(),
            format!("{cluster}/1/"),
        );
        let dependencies = Dependencies {
            link: host.clone(),
            settings: Live::new(Settings {
                builds_kept: 1,
                disk_reserve_mib: None,
                limits: AppLimits {
                    memory_mib: None,
                    pids: 100,
                    backup_bytes: None,
                },
                lost_after: Duration::from_secs(15),
                builds: BuildSettings::default(),
                pre_deploy_hook: None,
                publishable: ([127, 0, 0, 1].into(), Vec::new()),
            }),
            drivers: Arc::new(Registry::new(instances, vec![Arc::new(driver)])),
            git: Arc::new(Git::new(directory.join("git"))),
            images: Images::new(Engine::none(), cluster),
            users: Users::new(None, directory.clone(), || false),
            teams: TeamUsers::new(
                1..=1,
                directory.clone(),
                store.directory().to_owned(),
                Cgroups::new(cluster),
            ),
            team_policy: Live::default(),
            store,
            ingress: host.clone(),
            files: host.clone(),
            members: Arc::new(Alone),
            offline: None,
            kubernetes: None,
        };
        let config = Config {
            cluster,
            node: NodeId(1),
            directory,
            zone: "test".into(),
            exposes_instances: false,
            guard: None,
            capacity: Default::default(),
        };
        let runner = Runner::new(config, dependencies);
        tokio::spawn(async move { runner.run(&Tasks::new(std::time::Instant::now)).await });
        Fixture {
            host,
            reports,
            cluster,
            root,
        }
    }

    /// An app whose instance is to be started from a real repository.
    fn starting_app(&self) -> AssignedApp {
        let repository = Repository::new(self.root.path().join("repository"));
        let spec = Spec {
            run: "exec python3 server.py".into(),
            env: [("TOKEN".into(), EnvValue::Secret("token".into()))].into(),
            ..Spec::of(Source::Repository {
                url: repository.url(),
                reference: "main".into(),
            })
        };
        let release = releases::Release {
            build: builds::Number(1),
            commit: repository.commit(&[("server.py", SERVER)]),
            reference: "main".into(),
            spec: spec.clone(),
            generation: Generation(1),
            rollout: RolloutNumber(1),
            created: Revision(1),
            created_at: NOW,
        };
        AssignedApp {
            declared: spec.into(),
            releases: [(
                releases::Number(1),
                AssignedRelease {
                    release: release.into(),
                    built_on: Vec::new(),
                },
            )]
            .into(),
            step: Some(step(Step::Starting)),
            ..app(State::Starting)
        }
    }

    async fn report_on(&mut self, app: &AssignedApp) -> Report {
        self.host.assign(app);
        let report = tokio::time::timeout(Duration::from_secs(60), self.reports.recv()).await;
        codec::decode(&report.expect("the runner reports").unwrap()).unwrap()
    }

    fn processes(&self) -> Vec<processes::MarkedProcess> {
        processes::marked(&format!("ONWARD_INSTANCE={}/", self.cluster))
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        for left in self.processes() {
            let _ = killpg(
                nix::unistd::Pid::from_raw(left.group.cast_signed()),
                Signal::SIGKILL,
            );
        }
    }
}

#[tokio::test]
async fn a_process_runs_from_a_hand_written_assignment() {
    let mut fixture = Fixture::start();
    let mut app = fixture.starting_app();
    let process = match fixture.report_on(&app).await {
        Report::StepDone {
            progress: Progress::Started { process },
            ..
        } => process,
        other => panic!("{other:?}"),
    };
    assert_eq!(*fixture.host.secret_reader.get(), "app/web/1/1");

    app.instances.get_mut(&id(1)).unwrap().process = Some(process.clone());
    for (next, progress) in [
        (Step::Checking, Progress::Checked),
        (Step::Switching, Progress::Switched),
    ] {
        app.step = Some(step(next));
        let step = step(next).id(&name());
        assert_eq!(fixture.report_on(&app).await, Report::StepDone { step, progress });
    }
    let mut stream = tokio::net::TcpStream::connect((process.address, process.port))
        .await
        .unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    assert_eq!(response, "sesame");

    app.step = None;
    app.instances.get_mut(&id(1)).unwrap().state = State::Draining;
    let ended = Report::Instances(vec![crate::InstanceReport::Ended {
        id: id(1),
        crashed: false,
        reason: "it was stopped".into(),
    }]);
    assert_eq!(fixture.report_on(&app).await, ended);
    assert!(fixture.processes().is_empty());
}

#[tokio::test]
async fn a_single_instance_app_does_not_start_without_confirmation() {
    let mut fixture = Fixture::start();
    let mut app = fixture.starting_app();
    Arc::make_mut(&mut app.declared).single = Some(true);
    let failed = Report::StepFailed {
        step: step(Step::Starting).id(&name()),
        reason: "process `web` (instance 1): cannot confirm with the leader that this node may run the single-instance app: unavailable"
            .into(),
        permanent: false,
    };
    assert_eq!(fixture.report_on(&app).await, failed);
    assert!(fixture.processes().is_empty());
}
