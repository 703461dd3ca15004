//! Members that prove to each other that they are members.

use crate::site::*;
use onward_access::{KeyRing, Keys};
use onward_raft::PeerTls;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// The keys of a new cluster.
fn keys() -> Keys {
    let dir = tempfile::tempdir().expect("temp dir");
    Keys::create(dir.path()).expect("is new")
}

fn tls(keys: &Keys, takes_plain: &Arc<AtomicBool>) -> PeerTls {
    let ring = KeyRing::fixed(keys.clone()).expect("are whole");
    let (tls, takes_plain) = (ring.member_tls().expect("is issued"), takes_plain.clone());
    PeerTls {
        client: tls.client,
        server: tls.server,
        name: tls.name,
        takes_plain: Arc::new(move || takes_plain.load(Relaxed)),
        era: Arc::new(|| 0),
    }
}

/// A member's answer to a hello without TLS.
async fn answer_without_tls(address: &str) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).await.expect("connects");
    let hello = [b"ONWD\x01\x00\x05".as_slice(), &[0; 32]].concat();
    stream.write_all(&hello).await.expect("writes");
    let mut answer = vec![0; 4];
    let count = stream.read(&mut answer).await.unwrap_or(0);
    answer.truncate(count);
    answer
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_with_the_keys_of_a_cluster_form_it_and_a_stranger_gets_nothing() {
    let (keys, never) = (keys(), Arc::default());
    let mut site = Site::new(3);
    for member in &mut site.members {
        member.tls = Some(tls(&keys, &never));
    }
    let nodes = site.start_all().await;
    for node in &nodes {
        write(node, "key", "value").await;
    }
    assert_eq!(read(&nodes[1], "key").await.as_deref(), Some("value"));

    let address = &site.members[0].address;
    assert_eq!(answer_without_tls(address).await, b"");
    let stranger = tls(&self::keys(), &never);
    let stream = TcpStream::connect(address).await.expect("connects");
    let connected = TlsConnector::from(stranger.client)
        .connect(stranger.name, stream)
        .await;
    assert!(connected.is_err());
    for node in nodes {
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_moves_to_tls_one_member_at_a_time() {
    let (keys, takes_plain) = (keys(), Arc::new(AtomicBool::new(true)));
    let mut site = Site::new(3);
    let mut nodes = site.start_all().await;
    for place in 0..3 {
        write(&nodes[0], "key", &place.to_string()).await;
        nodes.remove(0).shutdown().await;
        site.members[place].tls = Some(tls(&keys, &takes_plain));
        nodes.push(site.start(place).await);
        for node in &nodes {
            assert_eq!(read(node, "key").await, Some(place.to_string()));
        }
        assert_eq!(answer_without_tls(&site.members[place].address).await, b"ONWD");
    }
    takes_plain.store(false, Relaxed);
    for (place, node) in nodes.iter().enumerate() {
        write(node, "key", "value").await;
        assert_eq!(answer_without_tls(&site.members[place].address).await, b"");
    }
    for node in nodes {
        node.shutdown().await;
    }
}
