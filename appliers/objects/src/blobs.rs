//! Finds the blobs and segments that no revision refers to.

use onward_node::Reader;
use onward_statemachine::objects::segments;
use onward_statemachine::{Command, files, objects};

/// The commands that release the blobs and segments that nothing refers to any more.
pub fn releases(reader: &dyn Reader) -> Vec<Command> {
    let mut releases = blob_releases(reader);
    for holder in reader.read(|view| files::holders(view, segments::HOLDERS)) {
        if reader.read(|view| segments::is_obsolete(view, &holder)) {
            releases.push(Command::Files(files::Command::Release { holder }));
        }
    }
    releases
}

fn blob_releases(reader: &dyn Reader) -> Vec<Command> {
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
