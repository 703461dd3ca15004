//! Command input from files, folders and standard input: text, and YAML or JSON documents, one or many per file.

mod fields;
mod parse;

pub(crate) use fields::{line_of, read_as};
pub(crate) use parse::parse;

use crate::shell::{Failure, Output, Result, text};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The largest manifest file, in bytes.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// Where a document comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Location {
    /// The file; `-` is standard input.
    pub(crate) file: PathBuf,
    /// Which document of the file, from 1.
    pub(crate) document: usize,
}

impl Location {
    /// The base folder for relative paths in the document.
    pub(crate) fn folder(&self) -> &Path {
        match self.file.parent() {
            Some(folder) if self.file != Path::new("-") => folder,
            _ => Path::new(""),
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = name(&self.file);
        write!(f, "{name}, document {}", self.document)
    }
}

/// The name of a file in messages.
pub(crate) fn name(file: &Path) -> String {
    if file == Path::new("-") {
        "standard input".to_owned()
    } else {
        file.display().to_string()
    }
}

/// One document of a manifest.
#[derive(Debug, Clone)]
pub(crate) struct Document {
    pub(crate) place: Location,
    pub(crate) value: Value,
    /// Where its text begins in [`Document::text`], from 1; `None` for an item of a list.
    pub(crate) line: Option<usize>,
    /// The text of the whole file.
    pub(crate) text: Arc<str>,
}

/// Reads the only document of a file as a `T`; `-` is standard input.
pub(crate) fn read_one<T: DeserializeOwned>(output: &mut Output, file: &Path) -> Result<T> {
    read_as(&only(output, file)?)
}

/// Reads the only document of a file; `-` is standard input.
pub(crate) fn only(output: &mut Output, file: &Path) -> Result<Document> {
    let mut documents = load(&[file.to_owned()], || output.read_input())?;
    match (documents.pop(), documents.len()) {
        (Some(document), 0) => Ok(document),
        (_, others) => Err(Failure::usage(format!(
            "{}: expected one document, found {}",
            name(file),
            others + 1
        ))),
    }
}

/// The hint for files that exceed the cluster's limit for one request.
pub(crate) fn too_much(code: &str) -> &'static str {
    match code {
        "body_too_large" | "command_too_large" | "batch_shape" => {
            "; split the input, for example by file or by rack, or run `onward apply --split`"
        }
        _ => "",
    }
}

/// Reads all documents of `paths`, in their order; a folder stands for its manifest files in order of name.
/// `stdin` is asked for the text of `-`.
pub(crate) fn load(paths: &[PathBuf], mut stdin: impl FnMut() -> Result<Vec<u8>>) -> Result<Vec<Document>> {
    let mut documents = Vec::new();
    for path in paths {
        if path == Path::new("-") {
            documents.extend(parse(path, &decode(path, &stdin()?)?)?);
            continue;
        }
        for file in files(path)? {
            let bytes = read_bytes(&file)?;
            documents.extend(parse(&file, &decode(&file, &bytes)?)?);
        }
    }
    if documents.is_empty() {
        let names: Vec<String> = paths.iter().map(|path| name(path)).collect();
        return Err(Failure::usage(format!(
            "{}: no documents found",
            names.join(", ")
        )));
    }
    Ok(documents)
}

fn files(path: &Path) -> Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let wrong = |error| Failure::usage(format!("{}: {error}", path.display()));
    let mut files = Vec::new();
    for entry in std::fs::read_dir(path).map_err(wrong)? {
        let file = entry.map_err(wrong)?.path();
        let manifest = file.extension().is_some_and(|end| {
            let end = end.to_ascii_lowercase();
            end == "yaml" || end == "yml" || end == "json"
        });
        // Emacs lock files and macOS attribute files.
        let beside = file.file_name().is_some_and(|name| {
            let name = name.as_encoded_bytes();
            name.starts_with(b".#") || name.starts_with(b"._")
        });
        if manifest && !beside && file.is_file() {
            files.push(file);
        }
    }
    if files.is_empty() {
        return Err(Failure::usage(format!(
            "{}: no .yaml, .yml or .json files found",
            path.display()
        )));
    }
    files.sort();
    Ok(files)
}

/// Reads a text file, whatever its line ends; `-` is standard input.
pub(crate) fn read_text(output: &mut Output, file: &Path) -> Result<String> {
    let bytes = if file == Path::new("-") {
        output.read_input()?
    } else {
        read_bytes(file)?
    };
    decode(file, &bytes)
}

/// Reads a file of at most [`FILE_BYTES_MAX`].
pub(crate) fn read_bytes(file: &Path) -> Result<Vec<u8>> {
    let wrong = |error| Failure::usage(format!("{}: {error}", file.display()));
    let bytes = std::fs::metadata(file).map_err(wrong)?.len();
    if bytes > FILE_BYTES_MAX {
        let rule = format!(
            "{}: file too large: {bytes} bytes (maximum {FILE_BYTES_MAX})",
            file.display()
        );
        return Err(Failure::usage(rule));
    }
    std::fs::read(file).map_err(wrong)
}

/// The text of a file's bytes.
pub(crate) fn decode(file: &Path, bytes: &[u8]) -> Result<String> {
    text::decode(bytes, None).map_err(|error| Failure::usage(format!("{}: {error}", name(file))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_text_or_not_there_is_named() {
        let older = decode(Path::new("x"), b"a\nb\xff").unwrap_err().to_string();
        assert!(older.starts_with("x: line 2 is not valid UTF-8"), "{older}");
        let missing = load(&[PathBuf::from("/nonexistent/onward.yaml")], || Ok(Vec::new())).unwrap_err();
        assert_eq!(missing.code(), 2);
        assert!(
            missing.to_string().starts_with("/nonexistent/onward.yaml: "),
            "{missing}"
        );
        let empty = load(&[PathBuf::from("-")], || Ok(b"# nothing\n".to_vec())).unwrap_err();
        assert_eq!(empty.to_string(), "standard input: no documents found");
    }
}
