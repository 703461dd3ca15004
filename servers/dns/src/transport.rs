//! Messages in and out, over UDP and TCP (RFC 7766).

use crate::datagrams::Datagrams;
use crate::responder::{Ends, Reply, Responder, Transport};
use crate::{Sockets, TCP_IDLE};
use onward_node::{Listener, Live, Task};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

/// The pause after a socket error.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// The most queries of one connection that wait for their answers.
const PENDING_MAX: usize = 100;
/// How often the forwarders' alarms are renewed.
const ALARMS_EVERY: Duration = Duration::from_secs(2);

/// Counts the messages of all connections, so that each can say how recent its last one is.
static MESSAGES: AtomicU64 = AtomicU64::new(0);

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
    let alarms = async {
        loop {
            task.set_alarms(responder.get().lookup.resolver.alarms());
            sleep(ALARMS_EVERY).await;
        }
    };
    tokio::join!(plain, tls, alarms);
}

async fn connections(
    listener: &TcpListener,
    tls: Option<&TlsAcceptor>,
    responder: &Live<Responder>,
    task: &Task,
) {
    let mut connections = JoinSet::new();
    // Each with the number of its last message; some have ended.
    let mut open: Vec<(AbortHandle, Arc<AtomicU64>)> = Vec::new();
    loop {
        let accepted = tokio::select! {
            Some(_) = connections.join_next() => continue,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, peer)) => {
                open.retain(|(connection, _)| !connection.is_finished());
                let max = responder.get().connections_max;
                // So that idle clients cannot lock others out (RFC 7766, 6.2.3).
                if open.len() >= max
                    && let Some(idlest) = (0..open.len()).min_by_key(|at| open[*at].1.load(Relaxed))
                {
                    tracing::debug!(%peer, max, "too many DNS connections over TCP; closing the one that has been idle longest");
                    open.swap_remove(idlest).0.abort();
                }
                let heard = Arc::new(AtomicU64::new(MESSAGES.fetch_add(1, Relaxed)));
                // How a connection ends is its client's business.
                let serving = serve(stream, tls.cloned(), responder.clone(), Arc::clone(&heard));
                open.push((connections.spawn(serving), heard));
            }
            Err(error) => {
                tracing::debug!(%error, "cannot accept a DNS connection over TCP");
                task.failed(format_args!("cannot accept a TCP connection: {error}"));
                sleep(FAILURE_PAUSE).await;
            }
        }
    }
}

async fn serve(
    stream: TcpStream,
    tls: Option<TlsAcceptor>,
    responder: Live<Responder>,
    heard: Arc<AtomicU64>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let ends = Ends {
        here: Some(stream.local_addr()?.ip().to_canonical()),
        client: Some(stream.peer_addr()?.ip()),
    };
    match tls {
        None => converse(stream, Transport::Tcp, ends, responder, &heard).await,
        Some(tls) => {
            let stream = timeout(TCP_IDLE, tls.accept(stream)).await??;
            converse(stream, Transport::Tls, ends, responder, &heard).await
        }
    }
}

/// Answers the messages of one connection, each as soon as its answer is there (RFC 7766, 7), until the connection closes,
/// idles, or sends what is no message.
async fn converse(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    transport: Transport,
    ends: Ends,
    responder: Live<Responder>,
    heard: &AtomicU64,
) -> io::Result<()> {
    let (mut from, mut to) = tokio::io::split(stream);
    let (queue, mut queued) = mpsc::channel::<Vec<Vec<u8>>>(1);
    let read = async move {
        let (mut message, mut pending) = (Vec::new(), JoinSet::new());
        while let Ok(Ok(())) = timeout(TCP_IDLE, receive(&mut from, &mut message)).await {
            heard.store(MESSAGES.fetch_add(1, Relaxed), Relaxed);
            match responder.get().respond(&message, transport, ends) {
                Reply::None => break,
                Reply::Now(answer) => drop(queue.send(vec![answer]).await),
                Reply::Later(work) => {
                    let queue = queue.clone();
                    pending.spawn(async move { drop(queue.send(work.await.unwrap_or_default()).await) });
                }
            }
            if pending.len() >= PENDING_MAX {
                pending.join_next().await;
            }
        }
        while pending.join_next().await.is_some() {}
        Ok(())
    };
    let write = async {
        while let Some(answers) = queued.recv().await {
            for answer in answers {
                let length = u16::try_from(answer.len()).map_err(io::Error::other)?;
                let framed = [&length.to_be_bytes()[..], &answer].concat();
                timeout(TCP_IDLE, to.write_all(&framed)).await??;
                timeout(TCP_IDLE, to.flush()).await??;
                heard.store(MESSAGES.fetch_add(1, Relaxed), Relaxed);
            }
        }
        Ok(())
    };
    tokio::try_join!(read, write).map(drop)
}

async fn receive(stream: &mut (impl AsyncRead + Unpin), message: &mut Vec<u8>) -> io::Result<()> {
    let length = stream.read_u16().await?;
    message.resize(length.into(), 0);
    stream.read_exact(message).await?;
    Ok(())
}
