//! Reads the archives that `docker save` and Podman write. Old and new formats both have a `manifest.json` that lists the files.

use crate::manifest::{CONFIG_TYPE, GZIP_LAYER_TYPE, ZSTD_LAYER_TYPE};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::Deserialize;
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::{Component, Path, PathBuf};

/// More than any container runtime can mount.
const LAYERS_MAX: usize = 256;
const JSON_BYTES_MAX: u64 = 4 << 20;
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];
const ZSTD_MAGIC: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Index {
    config: PathBuf,
    layers: Vec<PathBuf>,
}

/// The blobs of an image as files, each with its media type.
#[derive(Debug)]
pub struct Image {
    pub config: (&'static str, PathBuf),
    pub layers: Vec<(&'static str, PathBuf)>,
}

/// An archive with the offset and size of each file.
struct Archive {
    file: File,
    files: HashMap<PathBuf, (u64, u64)>,
}

fn invalid(reason: impl std::fmt::Display) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("invalid image archive: {reason}"),
    )
}

fn normalized(path: &Path) -> PathBuf {
    let mut result = PathBuf::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => result.push(name),
            Component::ParentDir => drop(result.pop()),
            _ => {}
        }
    }
    result
}

impl Archive {
    fn open(path: &Path) -> io::Result<Self> {
        let mut archive = tar::Archive::new(File::open(path)?);
        let mut files = HashMap::new();
        let mut links = Vec::new();
        for entry in archive.entries_with_seek()? {
            let entry = entry?;
            let name = normalized(&entry.path()?);
            // A layer that occurs twice is a symbolic link the second time.
            if let Some(target) = entry.link_name()? {
                links.push((normalized(&name.join("..").join(target)), name));
            } else if entry.header().entry_type().is_file() {
                files.insert(name, (entry.raw_file_position(), entry.size()));
            }
        }
        for (target, name) in links {
            if let Some(&place) = files.get(&target) {
                files.insert(name, place);
            }
        }
        Ok(Archive {
            file: archive.into_inner(),
            files,
        })
    }

    fn read(&mut self, name: &Path, bytes_max: u64) -> io::Result<impl BufRead> {
        let found = self.files.get(&normalized(name));
        let &(offset, size) = found.ok_or_else(|| invalid(format!("{} is missing", name.display())))?;
        if size > bytes_max {
            return Err(invalid(format!(
                "{} is too large (maximum {bytes_max} bytes)",
                name.display()
            )));
        }
        if offset.saturating_add(size) > self.file.metadata()?.len() {
            return Err(invalid("it is truncated"));
        }
        self.file.seek(SeekFrom::Start(offset))?;
        Ok(BufReader::new((&self.file).take(size)))
    }
}

/// Compresses a layer unless it is compressed, and returns its media type. Equal layers give equal files, and are stored once.
fn write_layer(mut layer: impl BufRead, path: &Path) -> io::Result<&'static str> {
    let mut file = File::create(path)?;
    let start = layer.fill_buf()?;
    let compressed = [(GZIP_MAGIC, GZIP_LAYER_TYPE), (ZSTD_MAGIC, ZSTD_LAYER_TYPE)];
    if let Some((_, media_type)) = compressed.into_iter().find(|(magic, _)| start.starts_with(magic)) {
        io::copy(&mut layer, &mut file)?;
        return Ok(media_type);
    }
    let mut encoder = GzEncoder::new(file, Compression::fast());
    io::copy(&mut layer, &mut encoder)?;
    encoder.finish()?;
    Ok(GZIP_LAYER_TYPE)
}

impl Image {
    /// Writes the blobs of the first image in an archive into `directory`. No name from the archive becomes a path.
    pub fn extract(archive: &Path, directory: &Path) -> io::Result<Image> {
        let mut archive = Archive::open(archive)?;
        let indexes: Vec<Index> =
            serde_json::from_reader(archive.read("manifest.json".as_ref(), JSON_BYTES_MAX)?)
                .map_err(|error| invalid(format!("manifest.json: {error}")))?;
        let index = indexes.first().ok_or_else(|| invalid("it has no image"))?;
        if index.layers.len() > LAYERS_MAX {
            return Err(invalid(format!("too many layers (maximum {LAYERS_MAX})")));
        }
        let config = directory.join("config");
        io::copy(
            &mut archive.read(&index.config, JSON_BYTES_MAX)?,
            &mut File::create(&config)?,
        )?;
        let mut layers = Vec::new();
        for (number, name) in index.layers.iter().enumerate() {
            let path = directory.join(format!("layer-{number}"));
            layers.push((write_layer(archive.read(name, u64::MAX)?, &path)?, path));
        }
        Ok(Image {
            config: (CONFIG_TYPE, config),
            layers,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An archive with a plain layer, a link to it and a compressed layer, of which the index lists `layers`.
    fn archive(layers: &str) -> Vec<u8> {
        let mut archive = tar::Builder::new(Vec::new());
        let mut link = tar::Header::new_gnu();
        link.set_entry_type(tar::EntryType::Symlink);
        link.set_size(0);
        archive
            .append_link(&mut link, "b/layer.tar", "../a/layer.tar")
            .unwrap();
        let index = format!(r#"[{{"Config": "c.json", "Layers": [{layers}]}}]"#);
        let files: [(&str, &[u8]); 4] = [
            ("manifest.json", index.as_bytes()),
            ("c.json", b"{}"),
            ("./blobs/sha256/z", ZSTD_MAGIC),
            ("a/layer.tar", &[7; 2048]),
        ];
        for (name, bytes) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(bytes.len() as u64);
            archive.append_data(&mut header, name, bytes).unwrap();
        }
        archive.into_inner().unwrap()
    }

    fn extract(archive: &[u8], directory: &Path) -> io::Result<Image> {
        let path = directory.join("archive");
        std::fs::write(&path, archive).unwrap();
        Image::extract(&path, directory)
    }

    #[test]
    fn layers_are_compressed_once_and_links_are_followed() {
        let directory = tempfile::tempdir().unwrap();
        let archive = archive(r#""a/layer.tar", "b/layer.tar", "blobs/sha256/z""#);
        let layers = extract(&archive, directory.path()).unwrap().layers;
        let bytes = Vec::from_iter(layers.iter().map(|(_, path)| std::fs::read(path).unwrap()));
        let mut plain = Vec::new();
        flate2::read::GzDecoder::new(&bytes[0][..])
            .read_to_end(&mut plain)
            .unwrap();
        assert_eq!(plain, [7; 2048]);
        assert_eq!(bytes[1], bytes[0]);
        assert_eq!((layers[2].0, &bytes[2][..]), (ZSTD_LAYER_TYPE, ZSTD_MAGIC));
    }

    #[test]
    fn an_incomplete_archive_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let error = extract(&archive(r#""/etc/passwd""#), directory.path()).unwrap_err();
        assert!(error.to_string().ends_with("/etc/passwd is missing"), "{error}");
        let whole = archive(r#""a/layer.tar""#);
        extract(&whole[..whole.len() - 2048], directory.path()).unwrap_err();
    }
}
