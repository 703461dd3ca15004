//! What `etcdctl` cannot show: progress notifications, slow watchers, and the Election service.

use crate::support::{Cluster, TIMEOUT};
use futures::channel::mpsc::{UnboundedSender, unbounded};
use futures::{StreamExt, stream};
use onward_servers_etcd_protocol::client::{Client, Streaming};
use onward_servers_etcd_protocol::kv::{Empty, PutRequest, prefix_range};
use onward_servers_etcd_protocol::leases::{LeaseGrantRequest, LeaseRequest};
use onward_servers_etcd_protocol::locks::*;
use onward_servers_etcd_protocol::methods::*;
use onward_servers_etcd_protocol::watch::{WatchCreateRequest, WatchRequest, WatchResponse};

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async { tokio::time::timeout(TIMEOUT, future).await.expect("no timeout") })
}

async fn connect(cluster: &Cluster, node: u64) -> Client {
    Client::connect(&cluster.node(node).etcd, None)
        .await
        .expect("a connection")
}

async fn next<T>(responses: &mut Streaming<T>) -> T {
    responses.message().await.expect("no error").expect("a response")
}

/// Returns the revision of the write.
async fn put(client: &Client, key: &str, bytes: usize) -> i64 {
    let request = PutRequest {
        key: key.into(),
        value: vec![0; bytes],
        ..PutRequest::default()
    };
    let response = client.call(PUT, request).await.expect("a put");
    response.header.expect("a header").revision
}

async fn watch(client: &Client, prefix: &str) -> (UnboundedSender<WatchRequest>, Streaming<WatchResponse>) {
    let (key, range_end) = prefix_range(prefix.as_bytes());
    let create = WatchRequest {
        create_request: Some(WatchCreateRequest {
            key,
            range_end,
            ..WatchCreateRequest::default()
        }),
        ..WatchRequest::default()
    };
    let (sender, requests) = unbounded();
    let requests = stream::iter([create]).chain(requests);
    let mut responses = client.stream(WATCH, requests).await.expect("a stream");
    assert!(next(&mut responses).await.created);
    (sender, responses)
}

fn revisions(response: &WatchResponse) -> impl Iterator<Item = i64> {
    response
        .events
        .iter()
        .map(|event| event.kv.as_ref().expect("a key").mod_revision)
}

#[test]
fn progress_notifications_never_overtake_events() {
    const WRITES: usize = 2000;
    let cluster = Cluster::start(3);
    block_on(async {
        let (requests, mut responses) = watch(&connect(&cluster, 2).await, "watched/").await;
        let writer = connect(&cluster, 1).await;
        let write = async |_| {
            put(&writer, "other", 1).await;
            put(&writer, "watched/key", 1).await
        };
        let writes = stream::iter(0..WRITES)
            .map(write)
            .buffer_unordered(16)
            .collect::<Vec<_>>();
        let reads = async {
            let mut events = Vec::new();
            let mut progress = 0;
            while events.len() < WRITES || progress < events[WRITES - 1] {
                let request = WatchRequest {
                    progress_request: Some(Empty {}),
                    ..WatchRequest::default()
                };
                requests.unbounded_send(request).expect("an open stream");
                let response = next(&mut responses).await;
                for revision in revisions(&response) {
                    assert!(revision > progress, "event {revision} after progress {progress}");
                    events.push(revision);
                }
                if response.events.is_empty() {
                    progress = response.header.expect("a header").revision;
                }
            }
            events
        };
        let (mut written, events) = tokio::join!(writes, reads);
        written.sort_unstable();
        assert_eq!(events, written);
    });
}

#[test]
fn a_slow_watcher_catches_up_without_missing_an_event() {
    let cluster = Cluster::start(1);
    let watchers = || cluster.metric(cluster.node(1), "onward_etcd_watchers");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let (reader, writer) =
        runtime.block_on(async { (connect(&cluster, 1).await, connect(&cluster, 1).await) });
    let (_requests, mut responses) = runtime.block_on(watch(&reader, "large"));
    crate::support::eventually("the watcher receives new events", || watchers() > 0.0);
    let mut written = Vec::new();
    while watchers() > 0.0 {
        assert!(written.len() < 100, "the server buffers events without a limit");
        written.push(runtime.block_on(put(&writer, "large", 1 << 20)));
    }
    written.push(runtime.block_on(put(&writer, "large", 1)));
    let events = block_on(async {
        let mut events = Vec::new();
        while events.len() < written.len() {
            events.extend(revisions(&next(&mut responses).await));
        }
        events
    });
    assert_eq!(events, written);
}

#[test]
fn the_election_service_passes_leadership_on() {
    let cluster = Cluster::start(1);
    block_on(async {
        let client = connect(&cluster, 1).await;
        let election = || LeaderRequest {
            name: "primary".into(),
        };
        let campaign = async |lease, value: &str| {
            client
                .call(LEASE_GRANT, LeaseGrantRequest { id: lease, ttl: 600 })
                .await
                .expect("a lease");
            let request = CampaignRequest {
                name: election().name,
                lease,
                value: value.into(),
            };
            client.call(CAMPAIGN, request).await.expect("a campaign").leader
        };
        let proclaim = |leader| {
            client.call(
                PROCLAIM,
                ProclaimRequest {
                    leader,
                    value: "proclaimed".into(),
                },
            )
        };
        let error = client.call(LEADER, election()).await.expect_err("no leader");
        assert_eq!(error.message(), "election: no leader");

        let first = campaign(1, "first").await;
        let mut leaders = client
            .stream(OBSERVE, stream::iter([election()]))
            .await
            .expect("a stream");
        let mut observed = async || next(&mut leaders).await.kv.expect("a leader").value;
        assert_eq!(observed().await, b"first");
        let resign = async {
            proclaim(first.clone()).await.expect("the leader proclaims");
            assert_eq!(observed().await, b"proclaimed");
            client
                .call(
                    RESIGN,
                    ResignRequest {
                        leader: first.clone(),
                    },
                )
                .await
                .expect("it resigns");
        };
        tokio::join!(campaign(2, "second"), resign);
        assert_eq!(observed().await, b"second");
        let error = proclaim(first).await.expect_err("a former leader");
        assert_eq!(error.message(), "election: not leader");

        let (_, revoked) = tokio::join!(
            campaign(3, "third"),
            client.call(LEASE_REVOKE, LeaseRequest { id: 2 })
        );
        revoked.expect("a revocation");
        assert_eq!(observed().await, b"third");
    });
}
