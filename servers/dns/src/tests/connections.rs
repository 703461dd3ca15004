//! Connections of clients, also of slow ones and of many.

use super::Running;
use super::raw::query;
use hickory_proto::op::Message;
use hickory_proto::rr::RecordType;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[tokio::test]
async fn a_connection_carries_many_messages_and_survives_no_garbage() {
    let site = Running::start().await;
    let query = query("web.svc.onward.internal.", RecordType::AAAA);
    let bytes = query.to_vec().expect("it encodes");
    let framed = [&(bytes.len() as u16).to_be_bytes()[..], &bytes].concat();
    let mut stream = TcpStream::connect(site.address).await.expect("it listens");
    stream.write_all(&framed.repeat(3)).await.expect("it reads");
    for _ in 0..3 {
        let length = stream.read_u16().await.expect("a length");
        let mut answer = vec![0; length.into()];
        stream.read_exact(&mut answer).await.expect("an answer");
        let answer = Message::from_vec(&answer).expect("it decodes");
        assert_eq!((answer.metadata.id, answer.answers.len()), (query.metadata.id, 1));
    }
    // Less than a header is no message, and ends the connection.
    stream.write_all(&[0, 3, 1, 2, 3]).await.expect("it reads");
    assert_eq!(stream.read(&mut [0]).await.ok(), Some(0));
    site.stop().await;
}

#[tokio::test(start_paused = true)]
async fn an_idle_connection_is_closed() {
    let site = Running::start().await;
    let mut stream = TcpStream::connect(site.address).await.expect("it listens");
    // A length, and then nothing of the message: the clock of the test jumps ahead as soon as all wait.
    stream.write_all(&[0, 30]).await.expect("it reads");
    assert_eq!(stream.read(&mut [0]).await.ok(), Some(0));
    site.stop().await;
}

#[tokio::test]
async fn silent_connections_keep_nobody_out() {
    let site = Running::with(|config| config.connections_max = 3).await;
    let bytes = query("web.svc.onward.internal.", RecordType::A)
        .to_vec()
        .expect("it encodes");
    let ask = async |stream: &mut TcpStream| {
        stream
            .write_all(&[&(bytes.len() as u16).to_be_bytes()[..], &bytes].concat())
            .await
            .expect("it reads");
        let mut answer = vec![0; stream.read_u16().await.expect("a length").into()];
        stream.read_exact(&mut answer).await.expect("an answer");
    };
    let mut open = Vec::new();
    for place in 0..3 {
        open.push(TcpStream::connect(site.address).await.expect("it listens"));
        ask(&mut open[place]).await;
    }
    ask(&mut open[0]).await;
    assert_eq!(site.dig("web.svc@ AAAA +tcp").await.status, "NOERROR");
    assert_eq!(
        open[1].read(&mut [0]).await.unwrap_or(0),
        0,
        "it was idle longest"
    );
    ask(&mut open[0]).await;
    site.stop().await;
}
