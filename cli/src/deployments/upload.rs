//! The files of a folder as the source of an app: packed, uploaded, and deployed by their digest.

use super::create;
use super::source_manifest::{self, MANIFEST};
use crate::documents;
use crate::files::put::put;
use crate::shell::{Failure, Kind, Result, Session, count, dns_label, printable, size};
use flate2::Compression;
use flate2::write::GzEncoder;
use ignore::{DirEntry, WalkBuilder};
use onward_api_client::wire::latest::apps::{App, Spec};
use onward_api_client::yaml;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::fs::{File, FileType};
use std::io::{self, BufWriter, Read, Write};
use std::path::Path;
use tar::{EntryType, Header};

/// The most paths that are named of those that are left out.
const NAMED_MAX: usize = 8;
const VARIABLES: [&str; 4] = ["env", "secrets", "build_env", "build_secrets"];

/// Whether the app argument is a folder path: app names cannot contain these characters.
pub(super) fn is_folder(text: &str) -> bool {
    text.starts_with('.') || text.contains('/')
}

/// The app name derived from a folder's name.
pub(super) fn named_as(folder: &str) -> Result<String> {
    let path = Path::new(folder).canonicalize();
    let path = path.map_err(|error| unreadable(Path::new(folder), &error))?;
    let name = dns_label(&path.file_name().unwrap_or_default().to_string_lossy());
    if name.is_empty() {
        return Err(Failure::usage(format!(
            "cannot derive an app name from `{folder}`; run `onward deploy APP --from {folder}`"
        )));
    }
    Ok(name)
}

/// Uploads the files of a folder, or an existing archive, as the source of an app. Returns the digest to deploy.
pub(super) async fn upload(session: &mut Session<'_>, app: &str, folder: &Path) -> Result<String> {
    folder.metadata().map_err(|error| unreadable(folder, &error))?;
    let present = create::find(session, app).await?;
    if let Some(present) = &present {
        refuse_other_source(present)?;
    }
    if folder.is_file() {
        let name = configure(session, app, present, folder).await?;
        return Ok(put(session, &name, folder, None).await?.value.digest);
    }
    let archive = tempfile::NamedTempFile::new();
    let archive = archive.map_err(|error| {
        Failure::usage(format!("cannot create a temporary file for the archive: {error}"))
    })?;
    let (files, left_out) = pack(folder, archive.as_file()).map_err(|error| unreadable(folder, &error))?;
    if files == 0 {
        let folder = folder.display();
        return Err(Failure::usage(format!(
            "nothing to deploy: {folder} has no files, or `.gitignore` excludes all of them"
        )));
    }
    if !left_out.is_empty() {
        let more = left_out.len().saturating_sub(NAMED_MAX);
        let more = if more > 0 {
            format!(", and {more} more")
        } else {
            String::new()
        };
        let names = printable(&left_out[..left_out.len().min(NAMED_MAX)].join(", "));
        session.output.message(&format!(
            "skipped (excluded by `.gitignore` or not a regular file): {names}{more}"
        ));
    }
    let name = configure(session, app, present, folder).await?;
    let content = put(session, &name, archive.path(), None).await?.value;
    let files = count(files as u64, "file");
    let packed = size(content.size);
    session
        .output
        .step(&format!("uploaded {files} ({packed} compressed) as `{name}`"));
    Ok(content.digest)
}

pub(super) fn awaits_first_push(app: &App) -> bool {
    app.spec.source.repository == format!("onward:{}", app.name)
        && app.serving.release.is_none()
        && app.children.is_empty()
}

/// An app that is deployed from Git or an image changes its source only on request.
fn refuse_other_source(present: &App) -> Result {
    if present.spec.archive.is_some() || (awaits_first_push(present) && present.serving.rollout.is_none()) {
        return Ok(());
    }
    let (app, source) = (&present.name, &present.spec.source.repository);
    // An app in a hosted repository starts with settings that only apply to Git.
    let (usual, unset) = if source.starts_with("onward:") {
        ("push your commits".to_owned(), " --unset push --unset previews")
    } else {
        (format!("run `onward deploy {app}`"), "")
    };
    Err(Failure::usage(format!(
        "cannot deploy a directory: the source of app {app} is {source}; {usual}, or switch to uploads with \
         `onward app set {app} --archive {app}.tar.gz{unset}`"
    )))
}

/// Prepares an app for the deploy of `source`, and returns the name of its archive.
async fn configure(
    session: &mut Session<'_>,
    app: &str,
    present: Option<App>,
    source: &Path,
) -> Result<String> {
    let name = archive_name(session, app, present, source).await?;
    let configured = session.client.app_get(app).await?.value;
    source_manifest::apply_local(session, &configured, source).await?;
    Ok(name)
}

/// The file that holds an app's source. A new app, or one that still waits for its first push, is set up for uploads.
async fn archive_name(
    session: &mut Session<'_>,
    app: &str,
    present: Option<App>,
    folder: &Path,
) -> Result<String> {
    if let Some(name) = present.as_ref().and_then(|app| app.spec.archive.clone()) {
        return Ok(name);
    }
    let (mut spec, modified) = if let Some(present) = present {
        (json!(present.spec), present.modified)
    } else {
        session
            .confirm_if_similar(Kind::App, &create::valid_name(app.to_owned())?)
            .await?;
        (json!({"detect": true}), 0)
    };
    for (field, mut value) in declared_in(session, app, folder)? {
        // As with a push, variables that a user has set win over the file.
        let own = spec[&field]
            .as_object()
            .filter(|_| VARIABLES.contains(&field.as_str()));
        if let Some((own, declared)) = own.zip(value.as_object_mut()) {
            declared.extend(own.clone());
        }
        spec[field] = value;
    }
    let name = format!("{app}.tar.gz");
    if let Some(fields) = spec.as_object_mut() {
        fields.retain(|field, _| !["source", "image", "push", "previews"].contains(&field.as_str()));
        if let Some(applies) = source_manifest::for_new_app(session).await
            && *fields.entry("apply_manifest").or_insert(json!(applies)) == true
        {
            // The server does that when it applies the file.
            fields.remove("generate");
        }
        fields.insert("archive".to_owned(), json!(name));
    }
    let spec: Spec = yaml::read(&spec).map_err(|error| Failure::usage(format!("{MANIFEST}: {error}")))?;
    session.client.app_set(app, &spec, Some(modified)).await?;
    if modified == 0 {
        session.output.message(&format!("created app {app}"));
    }
    Ok(name)
}

/// The fields that the directory's manifest sets. A new app must never exist without its sign-in rules.
fn declared_in(session: &mut Session<'_>, app: &str, folder: &Path) -> Result<Map<String, Value>> {
    let file = folder.join(MANIFEST);
    if !file.is_file() {
        return Ok(Map::new());
    }
    let mut apps = documents::load(&[file], || session.output.read_input())?;
    apps.retain(|document| document.value["kind"] == "app");
    let Some(own) = apps.iter().find(|document| document.value["name"] == app) else {
        let other = apps
            .first()
            .and_then(|document| document.value["name"].as_str())
            .unwrap_or("APP");
        return Err(Failure::usage(format!(
            "{MANIFEST} does not declare app `{app}`; change its `name`, or run `onward deploy {} --from {}`",
            printable(other),
            folder.display()
        )));
    };
    Ok(own.value["spec"].as_object().cloned().unwrap_or_default())
}

fn unreadable(folder: &Path, error: &io::Error) -> Failure {
    Failure::usage(format!("cannot deploy {}: {error}", folder.display()))
}

/// Packs a folder without what the `.gitignore` files in it leave out; returns the number of files, and what was left out. The
/// archive is reproducible, so the same files are built only once.
fn pack(folder: &Path, archive: &File) -> io::Result<(usize, Vec<String>)> {
    let mut builder = tar::Builder::new(GzEncoder::new(BufWriter::new(archive), Compression::default()));
    let mut files = WalkBuilder::new(folder);
    files
        .standard_filters(false)
        .git_ignore(true)
        .require_git(false)
        .filter_entry(|entry| entry.file_name() != ".git")
        .sort_by_file_name(Ord::cmp);
    let (mut count, mut left_out) = (0, BTreeSet::new());
    for entry in files.build() {
        let entry = entry.map_err(io::Error::other)?;
        let path = entry.path().strip_prefix(folder).map_err(io::Error::other)?;
        let Some(kind) = entry.file_type().filter(|kind| is_packed(*kind)) else {
            continue;
        };
        if kind.is_dir() || entry.depth() == 0 {
            for within in entry.path().read_dir()? {
                left_out.insert(path.join(within?.file_name()));
            }
        }
        if entry.depth() > 0 {
            add(&mut builder, &entry, path)
                .map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
            left_out.remove(path);
            count += usize::from(!kind.is_dir());
        }
    }
    builder.into_inner()?.finish()?.flush()?;
    left_out.retain(|path| !path.ends_with(".git"));
    Ok((
        count,
        left_out.iter().map(|path| path.display().to_string()).collect(),
    ))
}

/// Sockets and other special files are skipped.
fn is_packed(kind: FileType) -> bool {
    kind.is_file() || kind.is_dir() || kind.is_symlink()
}

fn add(builder: &mut tar::Builder<impl Write>, entry: &DirEntry, path: &Path) -> io::Result<()> {
    let mut header = Header::new_gnu();
    let about = entry.path().symlink_metadata()?;
    if about.is_symlink() {
        header.set_entry_type(EntryType::Symlink);
        header.set_mode(0o777);
        header.set_size(0);
        return builder.append_link(&mut header, path, entry.path().read_link()?);
    }
    let mode = crate::shell::platform::mode(&about);
    if about.is_dir() {
        header.set_entry_type(EntryType::Directory);
        // Builds write there, and the node removes it in the end.
        header.set_mode(mode | 0o700);
        header.set_size(0);
        return builder.append_data(&mut header, path, io::empty());
    }
    header.set_mode(mode);
    header.set_size(about.len());
    let mut file = File::open(entry.path())?.take(about.len());
    builder.append_data(&mut header, path, &mut file)?;
    match file.limit() {
        0 => Ok(()),
        _ => Err(io::Error::other(
            "the file was truncated while being read; retry the deploy",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_folder_is_packed_as_it_is_and_nothing_above_it_counts() {
        let scratch = tempfile::tempdir().expect("a folder");
        let folder = scratch.path().join("site");
        let write = |path: &str, text: &str| {
            let path = folder.join(path);
            fs::create_dir_all(path.parent().expect("a parent")).expect("a folder");
            fs::write(path, text).expect("a file");
        };
        write(".gitignore", "/made/\n*.key\n!public.key\n");
        write(".git/config", "[core]");
        write("made/big", "x");
        write("private.key", "x");
        write("public.key", "x");
        write(".env.example", "A=1");
        write("src/Grüße an alle.txt", "hello");
        std::os::unix::fs::symlink("src", folder.join("link")).expect("a link");
        fs::create_dir(folder.join("empty")).expect("a folder");
        crate::shell::platform::set_mode(&folder.join("public.key"), 0o600).expect("a mode");
        write("made/inner.key", "x");
        let packed = |folder: &Path| {
            let archive = scratch.path().join("archive");
            let count = pack(folder, &File::create(&archive).expect("a file")).expect("packed");
            (count, fs::read(&archive).expect("an archive"))
        };
        let (count, bytes) = packed(&folder);
        let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(&*bytes));
        let entries = archive
            .entries()
            .expect("entries")
            .map(|entry| entry.expect("an entry"));
        let entries: Vec<_> = entries
            .map(|it| {
                (
                    String::from_utf8_lossy(&it.path_bytes()).into_owned(),
                    it.header().mode().ok(),
                )
            })
            .collect();
        let paths = Vec::from_iter(entries.iter().map(|(path, _)| path.as_str()));
        assert_eq!(
            paths,
            [
                ".env.example",
                ".gitignore",
                "empty",
                "link",
                "public.key",
                "src",
                "src/Grüße an alle.txt"
            ]
        );
        assert_eq!(entries[4].1, Some(0o600));
        assert_eq!(count, (5, ["made", "private.key"].map(str::to_owned).to_vec()));
        write("public.key", "x");
        assert_eq!(packed(&folder).1, bytes, "it depends on nothing but the files");
        assert_eq!(
            packed(&folder.join("made")).0,
            (2, Vec::new()),
            "what is named itself is not left out"
        );
    }
}
