//! A proxy in front of moto that injects EC2's errors and stops at chosen calls.

use crate::support::TIMEOUT;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};

#[derive(Clone)]
pub enum Fault {
    /// Responds with a status and an error code, without calling moto.
    Reject(u16, &'static str),
    /// Never responds, and never calls moto.
    LoseRequest,
    /// Calls moto, but never responds.
    LoseResponse,
}

type Faults = Arc<Mutex<Vec<(&'static str, Fault)>>>;

pub struct Proxy {
    pub endpoint: String,
    faults: Faults,
    lost: Receiver<()>,
}

impl Proxy {
    pub fn start(moto: &str) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let endpoint = format!("http://{}", listener.local_addr().expect("an address"));
        let (faults, (sender, lost)) = (Faults::default(), channel());
        let shared = (
            moto.trim_start_matches("http://").to_owned(),
            Arc::clone(&faults),
            sender,
        );
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (moto, faults, lost) = shared.clone();
                std::thread::spawn(move || serve(&client, &moto, &faults, &lost));
            }
        });
        Proxy {
            endpoint,
            faults,
            lost,
        }
    }

    /// Applies a fault to the next call of an action that has no earlier fault waiting.
    pub fn inject(&self, action: &'static str, fault: Fault) {
        self.faults.lock().expect("a lock").push((action, fault));
    }

    pub fn clear(&self) {
        self.faults.lock().expect("a lock").clear();
    }

    /// Waits until a client is waiting for a response that will not come.
    pub fn await_loss(&self) {
        self.lost.recv_timeout(TIMEOUT).expect("the call is made");
    }
}

fn serve(mut client: &TcpStream, moto: &str, faults: &Faults, lost: &Sender<()>) -> io::Result<()> {
    let mut reader = BufReader::new(client);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") && reader.read_line(&mut head)? > 0 {}
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = String::new();
    reader
        .by_ref()
        .take(length.unwrap_or(0))
        .read_to_string(&mut body)?;
    let fault = {
        let mut faults = faults.lock().expect("a lock");
        let index = faults
            .iter()
            .position(|(action, _)| body.starts_with(&format!("Action={action}&")));
        index.map(|index| faults.remove(index).1)
    };
    let forward = || {
        let mut server = TcpStream::connect(moto)?;
        write!(server, "{}\r\nconnection: close\r\n\r\n{body}", head.trim_end())?;
        io::read_to_string(server)
    };
    match fault {
        None => return client.write_all(forward()?.as_bytes()),
        Some(Fault::Reject(status, code)) => {
            let error = format!("<Error><Code>{code}</Code><Message>Injected.</Message></Error>");
            return write!(
                client,
                "HTTP/1.1 {status} Error\r\nconnection: close\r\n\r\n<Response><Errors>{error}</Errors></Response>"
            );
        }
        Some(Fault::LoseResponse) => drop(forward()?),
        Some(Fault::LoseRequest) => {}
    }
    let _ = lost.send(());
    io::copy(&mut reader, &mut io::sink()).map(drop)
}
