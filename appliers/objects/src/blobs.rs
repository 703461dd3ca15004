//! Finds the blobs that no revision refers to.

use onward_node::Reader;
use onward_statemachine::{Command, files, objects};

/// The commands that release the blobs that nothing refers to any more.
pub fn releases(reader: &dyn Reader) -> Vec<Command> {
    let unused = reader.read(|view| {
        let mut unused = Vec::new();
        for holder in files::holders(view, objects::BLOB_HOLDERS)? {
            if let Some((storage, digest)) = objects::held_blob(&holder)
                && !objects::is_blob_used(view, storage, digest)?
            {
                unused.push((holder, storage, digest));
            }
        }
        Ok(unused)
    });
    let release = |(holder, storage, digest)| {
        // The first command refuses the batch if the blob is needed again meanwhile.
        let forget = Command::Objects(objects::Command::ForgetBlob { storage, digest });
        Command::Batch(vec![forget, Command::Files(files::Command::Release { holder })])
    };
    unused.into_iter().map(release).collect()
}
