//! Conversions to and from [`wire::files`](crate::wire::files).

use crate::convert::ConvertFrom;
use crate::wire::Invalid;
use crate::wire::files::{Event, File, Remove};
use onward_statemachine::files::bucket::State;
use onward_statemachine::{Revision, files};

impl ConvertFrom<(String, files::File)> for File {
    fn convert_from((name, row): (String, files::File)) -> Self {
        File {
            name,
            digest: row.digest.to_string(),
            size: row.size,
            created: row.created.0,
            modified: row.modified.0,
        }
    }
}

impl ConvertFrom<Remove> for files::Command {
    fn convert_from(Remove { name, expect }: Remove) -> Self {
        let expect = expect.map(Revision);
        files::Command::Remove { name, expect }
    }
}

pub(crate) fn digest(text: &str) -> Result<files::Digest, Invalid> {
    text.parse()
        .map_err(|error: files::DigestError| Invalid::new("digest", error.to_string()))
}

impl ConvertFrom<files::Event> for Event {
    fn convert_from(event: files::Event) -> Self {
        match event {
            files::Event::Put { name, digest, size } => Event::Put {
                name,
                digest: digest.to_string(),
                size,
            },
            files::Event::Removed { name } => Event::Removed { name },
            files::Event::Held { holder, digest, size } => Event::Held {
                holder,
                digest: digest.to_string(),
                size,
            },
            files::Event::Released { holder } => Event::Released { holder },
            files::Event::BucketChanged { digest, object } => Event::BucketChanged {
                digest: digest.to_string(),
                state: object.map(|object| state_name(object.state).to_owned()),
            },
        }
    }
}

fn state_name(state: State) -> &'static str {
    match state {
        State::Uploading => "uploading",
        State::Stored => "stored",
        State::Recalling => "recalling",
        State::Released => "released",
        State::Deleting => "deleting",
        State::Deleted => "deleted",
    }
}
