//! Fetches builds from the node that made them, over the connection between members, so that others need not build
//! again.
//!
//! The node that asks sends one line, `tree NAME PATH` or `image NAME`. The other one answers with pieces, each after its length
//! in four bytes, and ends with a length of 0 once all of it was there. Installed files may name the path of their tree (the
//! scripts of a Python environment do), so such a tree is only for nodes that have it at the same `PATH`: it breaks off where
//! it names its own.

use crate::{Builds, Images};
use memchr::memmem;
use onward_node::{Members, Serve, Stream};
use onward_statemachine::NodeId;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio_util::io::{StreamReader, SyncIoBridge};

/// The name of the service between members.
const SERVICE: &str = "builds";
const LINE_BYTES_MAX: u64 = 8 << 10;
const PIECE_BYTES: usize = 256 << 10;
/// How long a node may take to send its request after it has connected.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a node may take for the next piece. An engine packs an image before it sends the first.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// Fetches builds from other nodes.
#[derive(Clone)]
pub struct Exchange {
    members: Arc<dyn Members>,
    node: NodeId,
    serve: Serve,
}

struct BuildServer {
    builds: Arc<Builds>,
    images: Images,
}

impl Exchange {
    /// Also serves this node's builds to the other nodes.
    pub fn new(members: Arc<dyn Members>, node: NodeId, builds: Arc<Builds>, images: Images) -> Self {
        let server = Arc::new(BuildServer { builds, images });
        let serve: Serve = Arc::new(move |stream| {
            let server = Arc::clone(&server);
            Box::pin(async move {
                if let Err(error) = server.answer(stream).await {
                    tracing::debug!(%error, "cannot send a build to another node");
                }
            })
        });
        members.serve(SERVICE, Arc::clone(&serve));
        Exchange { members, node, serve }
    }

    /// A server also fetches its own builds, for the registry.
    async fn connect(&self, node: NodeId) -> io::Result<Stream> {
        if node != self.node {
            return self.members.connect(node, SERVICE).await;
        }
        let (near, far) = tokio::io::duplex(PIECE_BYTES);
        tokio::spawn((self.serve)(Box::new(far)));
        Ok(Box::new(near))
    }

    /// Fetches the tree of a build into a tar archive. `tree` is where it is going to be.
    pub async fn tree(&self, node: NodeId, name: &str, tree: &Path, archive: &Path) -> io::Result<()> {
        let wanted = format!("tree {name} {}\n", tree.display());
        self.fetch(node, &wanted, archive).await
    }

    /// Fetches the image of a build into an archive.
    pub async fn image(&self, node: NodeId, name: &str, archive: &Path) -> io::Result<()> {
        self.fetch(node, &format!("image {name}\n"), archive).await
    }

    async fn fetch(&self, node: NodeId, wanted: &str, archive: &Path) -> io::Result<()> {
        let mut stream = self.connect(node).await?;
        stream.write_all(wanted.as_bytes()).await?;
        stream.flush().await?;
        let mut file = tokio::fs::File::create(archive).await?;
        loop {
            let piece = async {
                let length = u64::from(stream.read_u32().await?);
                let copied = tokio::io::copy(&mut (&mut stream).take(length), &mut file).await?;
                match copied == length {
                    true => Ok(length),
                    false => Err(io::Error::from(ErrorKind::UnexpectedEof)),
                }
            };
            let length = tokio::time::timeout(IDLE_TIMEOUT, piece).await;
            if length.map_err(|_| io::Error::from(ErrorKind::TimedOut))?? == 0 {
                return file.flush().await;
            }
        }
    }
}

impl BuildServer {
    async fn answer(&self, stream: Stream) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        let mut line = String::new();
        let naming = async { (&mut stream).take(LINE_BYTES_MAX).read_line(&mut line).await };
        tokio::time::timeout(REQUEST_TIMEOUT, naming).await??;
        let line = line.trim_end();
        if let Some(name) = line.strip_prefix("image ") {
            let image = self.images.packed(name).await.map_err(io::Error::other)?;
            return send(StreamReader::new(image), None, &mut stream).await;
        }
        let wanted = line.strip_prefix("tree ").and_then(|rest| rest.split_once(' '));
        let (name, path) = wanted.ok_or_else(|| {
            io::Error::other("received an invalid request from another node to download a build")
        })?;
        let tree = self.builds.named(name).ok_or(ErrorKind::NotFound)?;
        let own = (tree != Path::new(path)).then(|| tree.clone());
        let (packs, packed) = tokio::io::duplex(PIECE_BYTES);
        let packing = tokio::task::spawn_blocking(move || pack(&tree, SyncIoBridge::new(packs)));
        let sent = send_pieces(packed, own.as_deref(), &mut stream).await;
        packing.await.map_err(io::Error::other)??;
        sent?;
        end(&mut stream).await
    }
}

fn pack(tree: &Path, to: impl io::Write) -> io::Result<()> {
    let mut archive = tar::Builder::new(to);
    archive.follow_symlinks(false);
    archive.append_dir_all(".", tree)?;
    archive.into_inner()?.flush()
}

/// Sends the whole stream; an interrupted one is not marked as complete.
async fn send(
    from: impl AsyncRead + Unpin,
    own: Option<&Path>,
    stream: &mut BufReader<Stream>,
) -> io::Result<()> {
    send_pieces(from, own, stream).await?;
    end(stream).await
}

async fn end(stream: &mut BufReader<Stream>) -> io::Result<()> {
    stream.write_u32(0).await?;
    stream.flush().await
}

/// Sends pieces until `from` ends, or names the path `own`.
async fn send_pieces(
    mut from: impl AsyncRead + Unpin,
    own: Option<&Path>,
    stream: &mut BufReader<Stream>,
) -> io::Result<()> {
    let own: Option<PathBuf> = own.map(Path::to_owned);
    let finder = own
        .as_ref()
        .map(|own| memmem::Finder::new(own.as_os_str().as_encoded_bytes()));
    // The end of the piece before, in which the path may begin.
    let mut before: Vec<u8> = Vec::new();
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        let count = from.read(&mut piece).await?;
        if count == 0 {
            return Ok(());
        }
        if let Some(finder) = &finder {
            before.extend_from_slice(&piece[..count]);
            if finder.find(&before).is_some() {
                return Err(io::Error::other(
                    "cannot copy the build to another node: its files contain the absolute path of the \
                     build directory, which is different on that node",
                ));
            }
            let kept = before.len().saturating_sub(finder.needle().len() - 1);
            before.drain(..kept);
        }
        stream.write_u32(count as u32).await?;
        stream.write_all(&piece[..count]).await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_tree_that_names_its_path_breaks_off() {
        let own = Path::new("/srv/apps/builds/0a1b");
        let text = |before: usize, rest: &str| [vec![b'x'; before], rest.as_bytes().to_vec()].concat();
        let sent = async |bytes: Vec<u8>, own: Option<&Path>| {
            let (near, mut far) = tokio::io::duplex(64);
            let reads = tokio::spawn(async move {
                let mut all = Vec::new();
                far.read_to_end(&mut all).await.map(|_| all.len())
            });
            let mut stream = BufReader::new(Box::new(near) as Stream);
            let sent = send(bytes.as_slice(), own, &mut stream).await;
            drop(stream);
            (sent.is_ok(), reads.await.expect("reads").expect("is read"))
        };
        // Two pieces and the end.
        let bytes = text(PIECE_BYTES - 7, "#!/srv/apps/builds/0a1b/bin/python");
        let whole = bytes.len() + 12;
        assert_eq!(sent(bytes.clone(), None).await, (true, whole));
        assert!(!sent(bytes, Some(own)).await.0);
        let other = text(PIECE_BYTES - 7, "#!/srv/apps/builds/ffff/bin/python");
        assert_eq!(sent(other, Some(own)).await, (true, whole));
    }
}
