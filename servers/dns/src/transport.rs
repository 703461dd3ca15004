//! Messages in and out, over UDP and TCP (RFC 7766).

use crate::datagrams::Datagrams;
use crate::responder::{Ends, Reply, Responder, Transport};
use crate::{Sockets, TCP_CONNECTIONS_MAX, TCP_IDLE};
use onward_node::{Listener, Live, Task};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

/// The pause after a socket error.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// Answers for as long as it is polled.
pub(crate) async fn run(
    plain: Listener<Sockets>,
    (tls, acceptor): (Listener<TcpListener>, TlsAcceptor),
    responder: Live<Responder>,
    task: Arc<Task>,
) {
    task.set("answers");
    let (responder, task, acceptor) = (&responder, &task, &acceptor);
    let plain = plain.with(|sockets| async move {
        let _datagrams = Datagrams::start(Arc::clone(&sockets.udp), responder.clone(), Arc::clone(task));
        connections(&sockets.tcp, None, responder, task).await;
    });
    let tls =
        tls.with(|listener| async move { connections(&listener, Some(acceptor), responder, task).await });
    tokio::join!(plain, tls);
}

async fn connections(
    listener: &TcpListener,
    tls: Option<&TlsAcceptor>,
    responder: &Live<Responder>,
    task: &Task,
) {
    let mut connections = JoinSet::new();
    // In the order in which they came; some have ended.
    let mut open: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        let accepted = tokio::select! {
            Some(_) = connections.join_next() => continue,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, peer)) => {
                open.retain(|connection| !connection.is_finished());
                if open.len() >= TCP_CONNECTIONS_MAX
                    && let Some(first) = open.pop_front()
                {
                    tracing::debug!(%peer, max = TCP_CONNECTIONS_MAX, "DNS over TCP is full: the oldest connection ends");
                    first.abort();
                }
                // How a connection ends is its client's business.
                open.push_back(connections.spawn(serve(stream, tls.cloned(), responder.clone())));
            }
            Err(error) => {
                tracing::debug!(%error, "DNS over TCP cannot accept");
                task.failed(format_args!("it cannot accept over TCP: {error}"));
                sleep(FAILURE_PAUSE).await;
            }
        }
    }
}

async fn serve(stream: TcpStream, tls: Option<TlsAcceptor>, responder: Live<Responder>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let ends = Ends {
        here: Some(stream.local_addr()?.ip().to_canonical()),
        client: Some(stream.peer_addr()?.ip()),
    };
    match tls {
        None => converse(stream, Transport::Tcp, ends, responder).await,
        Some(tls) => {
            let stream = timeout(TCP_IDLE, tls.accept(stream)).await??;
            converse(stream, Transport::Tls, ends, responder).await
        }
    }
}

/// Answers the messages of one connection in turn, until it closes, idles, or sends what is no message.
async fn converse(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    transport: Transport,
    ends: Ends,
    responder: Live<Responder>,
) -> io::Result<()> {
    let mut message = Vec::new();
    loop {
        timeout(TCP_IDLE, receive(&mut stream, &mut message)).await??;
        let answers = match responder.get().respond(&message, transport, ends) {
            Reply::None => return Ok(()),
            Reply::Now(answer) => vec![answer],
            Reply::Later(work) => work.await.unwrap_or_default(),
        };
        for answer in answers {
            let length = u16::try_from(answer.len()).map_err(io::Error::other)?;
            let framed = [&length.to_be_bytes()[..], &answer].concat();
            timeout(TCP_IDLE, stream.write_all(&framed)).await??;
            timeout(TCP_IDLE, stream.flush()).await??;
        }
    }
}

async fn receive(stream: &mut (impl AsyncRead + Unpin), message: &mut Vec<u8>) -> io::Result<()> {
    let length = stream.read_u16().await?;
    message.resize(length.into(), 0);
    stream.read_exact(message).await?;
    Ok(())
}
