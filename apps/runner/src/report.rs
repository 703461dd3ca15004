//! What a node reports about its work.

use onward_runner_drivers::InstanceId;
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::{Detection, Findings, Name, SourceId};
use onward_statemachine::deployments::data::{Identity, Layout, Observation, Segment, WalBatch};
use onward_statemachine::deployments::instances::{LaunchResult, Progress, RolloutNumber, Step};
use onward_statemachine::deployments::nodes::{Capacity, Offer};
use onward_statemachine::deployments::{builds, jobs, releases};
use onward_statemachine::files::Digest;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// One attempt at one step of a rollout. A report about it is refused once the rollout has moved on.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StepId {
    pub app: Name,
    pub rollout: RolloutNumber,
    pub step: Step,
    pub attempt: u32,
}

/// A fact that a node has observed. It names no node: the link knows who reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Report {
    /// The capacity is `None` below the feature level that records it.
    Offer(Offer, Option<Capacity>),
    StepDone {
        step: StepId,
        progress: Progress,
    },
    StepFailed {
        step: StepId,
        reason: String,
        permanent: bool,
    },
    /// A release of the app will need this source archive.
    ArchiveUsed {
        app: Name,
        digest: Digest,
        size: u64,
    },
    SourceDetected {
        step: StepId,
        detection: Box<Detection>,
    },
    /// Acknowledged with [`Receipt::Build`].
    SourceFetched {
        app: Name,
        inputs: builds::Inputs,
    },
    /// Acknowledged with [`Receipt::BuildAttempt`].
    BuildStarted {
        app: Name,
        build: builds::Number,
    },
    BuildFinished {
        app: Name,
        build: builds::Number,
        attempt: u32,
        failure: Option<String>,
    },
    /// A delegated build is done.
    BuildHandedBack {
        step: StepId,
    },
    /// The build is inspected and the release command has run. Acknowledged with [`Receipt::Release`].
    ReleasePrepared {
        app: Name,
        rollout: RolloutNumber,
        findings: Findings,
    },
    Instances(Vec<InstanceReport>),
    InstanceUnhealthy {
        id: InstanceId,
        reason: String,
    },
    /// An instance was restarted while the node was cut off, so its recorded process is outdated.
    InstanceRestarted {
        id: InstanceId,
    },
    /// A replaced instance has long-lived connections, for which its rollout should not wait.
    DrainLingers {
        app: Name,
        rollout: RolloutNumber,
    },
    JobFinished {
        app: Name,
        run: jobs::Number,
        failure: Option<String>,
    },
    DataFound {
        app: Name,
        store: Uuid,
        path: String,
    },
    DataGone {
        app: Name,
        store: Uuid,
    },
    /// Frees the quota that the app's expired backups use.
    BackupStarted {
        app: Name,
    },
    BackupTaken {
        app: Name,
        requested: Revision,
        digest: Digest,
        size: u64,
        is_dump: bool,
    },
    BackupRestored {
        app: Name,
        requested: Revision,
        store: Uuid,
        path: String,
    },
    DataTaskFailed {
        app: Name,
        requested: Revision,
        reason: String,
    },
    CommitRead {
        app: Name,
        commit: SourceId,
        author: String,
        subject: String,
    },
    /// All directories of an app on the node. From feature level 12 on.
    DataDirectories {
        app: Name,
        store: Uuid,
        directories: Vec<Observation>,
    },
    /// The backup of a restore is complete in this directory. From feature level 12 on.
    BackupUnpacked {
        app: Name,
        requested: Revision,
        id: Uuid,
    },
    /// A pack of the backup in progress is among the cluster's files. From feature level 12 on.
    PackStored {
        app: Name,
        digest: Digest,
        size: u64,
    },
    /// As [`Report::BackupTaken`], for an incremental backup or a base for WAL. From feature level 12 on.
    BackupStored {
        app: Name,
        requested: Revision,
        digest: Digest,
        size: u64,
        archive_size: u64,
        layout: Layout,
    },
    /// From feature level 12 on.
    WalArchived {
        app: Name,
        directory: Identity,
        batch: WalBatch,
        size: u64,
    },
    /// Whether a disk that apps use is nearly full. From feature level 12 on.
    Disk {
        is_full: bool,
    },
    /// A warning for whoever deploys the release of this replica. From feature level 12 on.
    Note {
        id: InstanceId,
        text: String,
    },
    /// As [`Report::WalArchived`], with the files of the batch. From feature level 13 on.
    SegmentsArchived {
        app: Name,
        directory: Identity,
        batch: WalBatch,
        segments: Vec<Segment>,
        size: u64,
    },
    /// A database lacks writes that it has archived. From feature level 13 on.
    BehindArchive {
        app: Name,
    },
    /// What the hook of a restored add-on has printed. From feature level 13 on.
    Replayed {
        app: Name,
        notes: String,
    },
}

/// A report of which a node may have many at a time, and sends them in batches.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InstanceReport {
    Launched {
        id: InstanceId,
        result: LaunchResult,
    },
    Ended {
        id: InstanceId,
        crashed: bool,
        reason: String,
    },
    /// A service that is not to restart has exited with status 0. From feature level 13 on.
    Completed {
        id: InstanceId,
    },
}

impl InstanceReport {
    /// The maximum number in one [`Report`].
    pub const BATCH_MAX: usize = 256;
}

/// The response to a [`Report`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Receipt {
    Accepted,
    Build(builds::Number),
    BuildAttempt(u32),
    Release(releases::Number),
    /// Usually another change came first, which the next assignment shows.
    Refused(String),
    /// The change would exceed a quota of the app's team.
    OverQuota(String),
}
