//! Where messages begin and end, for clients and instances that say it in unusual ways.

use super::*;

/// The ingress's answer to these bytes.
async fn exchange(bed: &Bed, request: &str) -> String {
    let mut client = TcpStream::connect(bed.address).await.unwrap();
    client.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    client.read_to_string(&mut answer).await.unwrap();
    answer
}

/// An instance that answers one request with these bytes.
async fn says(answer: &'static str) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        assert!(stream.read(&mut [0; 4096]).await.unwrap() > 0);
        stream.write_all(answer.as_bytes()).await.unwrap();
    });
    port
}

#[tokio::test]
async fn a_body_in_chunks_arrives_with_any_method() {
    let bed = Bed::new().await;
    let port = server(|request: Request<Incoming>| async move {
        let body = request.into_body().collect().await.unwrap().to_bytes();
        String::from_utf8_lossy(&body).into_owned()
    });
    bed.route(1, port.await);
    for method in ["GET", "POST", "DELETE"] {
        let head = format!("{method} / HTTP/1.1\r\nhost: h\r\nconnection: close\r\ntransfer-encoding: ");
        let answer = exchange(&bed, &format!("{head}chunked\r\n\r\n4\r\nkept\r\n0\r\n\r\n")).await;
        assert!(answer.ends_with("\r\n\r\nkept"), "{method}: {answer}");
        let answer = exchange(&bed, &format!("{head}gzip, chunked\r\n\r\n0\r\n\r\n")).await;
        assert!(answer.starts_with("HTTP/1.1 501 "), "{method}: {answer}");
    }
}

#[tokio::test]
async fn an_answer_with_two_lengths_is_as_long_as_its_chunks() {
    let bed = Bed::new().await;
    let answer =
        "HTTP/1.1 200 OK\r\ncontent-length: 2\r\ntransfer-encoding: chunked\r\n\r\n5\r\nwhole\r\n0\r\n\r\n";
    bed.route(1, says(answer).await);
    assert_eq!(bed.get("/").await, (StatusCode::OK, "whole".to_owned()));
}

#[tokio::test]
async fn an_instance_changes_the_protocol_only_if_asked() {
    let bed = Bed::new().await;
    let answer = "HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: h2c\r\n\r\n";
    bed.route(1, says(answer).await);
    let request = "GET / HTTP/1.1\r\nhost: h\r\nconnection: close, upgrade\r\nupgrade: h2c\r\n\r\n";
    let answer = exchange(&bed, request).await;
    assert!(answer.starts_with("HTTP/1.1 502 "), "{answer}");
}
