//! Replicas that drop packets.

use super::*;
use crate::upstream::Upstream;
use std::time::Duration;

async fn until(condition: impl Fn() -> bool) {
    let waiting = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), waiting)
        .await
        .unwrap();
}

#[tokio::test]
async fn a_replica_is_avoided_before_a_connection_times_out_and_recovers_without_a_request() {
    // The kernel drops connection attempts while the backlog is full.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let listener = socket.listen(0).unwrap();
    let address = listener.local_addr().unwrap();
    let _waiting = TcpStream::connect(address).await.unwrap();

    let bed = Bed::new().await;
    let upstream = Arc::new(Upstream::new(
        &Name("web".into()),
        &routes(1, address.port()).replicas[0],
    ));
    tokio::select! {
        biased;
        () = until(|| upstream.is_out_of_reach()) => {}
        _ = upstream.connect(&bed.ingress.shared.reach) => panic!("the attempt ended first"),
    }
    listener.accept().await.unwrap();
    until(|| !upstream.is_out_of_reach()).await;
}
