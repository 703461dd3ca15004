//! Has the server apply the `onward.yaml` of a directory, an archive or a repository, and shows the changes.

use super::create;
use crate::documents;
use crate::shell::{Failure, Result, Session, printable};
use flate2::read::GzDecoder;
use onward_api_client::wire::app_history::SourceManifest;
use onward_api_client::wire::latest::apps::App;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;
use std::time::Duration;

pub(super) const MANIFEST: &str = "onward.yaml";
const FILE_BYTES_MAX: u64 = 128 << 10;
/// The server may have to fetch a large commit first.
const FETCH_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// The `apply_manifest` of a new app. A cluster below feature level 13 refuses the field.
pub(super) async fn for_new_app(session: &Session<'_>) -> Option<bool> {
    (!super::is_below_level_13(session).await).then_some(true)
}

/// For an app on another Git server. Returns the commit to deploy, if the app has read one.
pub(super) async fn apply_upstream(
    session: &mut Session<'_>,
    app: &str,
    reference: Option<String>,
) -> Result<Option<String>> {
    let found = create::find(session, app).await.ok().flatten();
    if !found.is_some_and(|it| it.spec.apply_manifest == Some(true) && it.spec.archive.is_none()) {
        return Ok(None);
    }
    apply(session, app, &SourceManifest::at_ref(reference)).await
}

/// For a directory or a tar archive that is about to be deployed.
pub(super) async fn apply_local(session: &mut Session<'_>, app: &App, source: &Path) -> Result {
    let name = &app.name;
    let find = |file: &str| {
        let nested = app.spec.directory.iter().map(|it| format!("{it}/{file}"));
        nested
            .chain([file.to_owned()])
            .find_map(|path| read(source, &path).transpose())
            .transpose()
    };
    match app.spec.apply_manifest {
        Some(true) => {
            // Detection reports an unusable app.json.
            let files = SourceManifest::of_files(find(MANIFEST)?, find("app.json").ok().flatten());
            apply(session, name, &files).await?;
        }
        None if app.serving.release.is_some() && source.join(MANIFEST).is_file() => {
            session.output.message(&format!(
                "note: {MANIFEST} is ignored; to apply it in each deploy, run `onward app set {name} --apply-manifest`"
            ));
        }
        _ => {}
    }
    Ok(())
}

async fn apply(session: &mut Session<'_>, app: &str, source: &SourceManifest) -> Result<Option<String>> {
    let client = session
        .client
        .clone()
        .with_deadline(session.timeout.unwrap_or(FETCH_TIMEOUT));
    let applied = client.app_manifest_apply(app, source).await?.value;
    for message in &applied.messages {
        session.output.message(&printable(message));
    }
    Ok(applied.commit)
}

/// The text of a file in a directory or a tar archive.
fn read(source: &Path, path: &str) -> Result<Option<String>> {
    let file = source.join(path);
    let bytes = if source.is_file() {
        // The deploy reports an invalid archive.
        from_archive(source, path).unwrap_or_default()
    } else if file.is_file() {
        Some(documents::read_bytes(&file)?)
    } else {
        None
    };
    if bytes.as_ref().is_some_and(|it| it.len() as u64 > FILE_BYTES_MAX) {
        return Err(Failure::usage(format!(
            "{path}: the file is too large (maximum {FILE_BYTES_MAX} bytes)"
        )));
    }
    bytes.map(|bytes| documents::decode(&file, &bytes)).transpose()
}

fn from_archive(archive: &Path, path: &str) -> io::Result<Option<Vec<u8>>> {
    for entry in tar::Archive::new(decompressed(File::open(archive)?)?).entries()? {
        let entry = entry?;
        if Path::new(".").join(entry.path()?) == Path::new(".").join(path) {
            let mut bytes = Vec::new();
            entry.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
            return Ok(Some(bytes));
        }
    }
    Ok(None)
}

/// A tar archive, whether or not it is compressed with gzip.
pub(super) fn decompressed(file: File) -> io::Result<Box<dyn Read>> {
    let mut file = BufReader::new(file);
    Ok(if file.fill_buf()?.starts_with(&[0x1f, 0x8b]) {
        Box::new(GzDecoder::new(file))
    } else {
        Box::new(file)
    })
}
