//! Replicas that drop packets.

use super::*;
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
async fn a_request_leaves_an_unresponsive_replica_which_recovers_without_a_request() {
    // The kernel drops connection attempts while the backlog is full.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let listener = socket.listen(0).unwrap();
    let address = listener.local_addr().unwrap();
    let _waiting = TcpStream::connect(address).await.unwrap();

    let bed = Bed::new().await;
    let healthy = server(|_| async { "healthy".to_owned() }).await;
    let mut both = routes(1, address.port());
    both.replicas.extend(routes(2, healthy).replicas);
    bed.swap(2, Some(both));
    let table = Arc::clone(&bed.ingress.shared.table.borrow());
    let unresponsive = &table.upstreams(&Name("web".into()))[0];

    while !unresponsive.is_avoided() {
        assert_eq!(bed.get("/").await, (StatusCode::OK, "healthy".to_owned()));
    }
    assert!(
        !unresponsive.is_out_of_reach(),
        "the request waited for the timeout"
    );
    listener.accept().await.unwrap();
    until(|| !unresponsive.is_avoided()).await;
}
