//! Reads a release from a directory or a web server.

use crate::{Error, File, MANIFEST_FILE};
use reqwest::Url;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The maximum size of the manifest and of its signature.
const TEXT_BYTES_MAX: u64 = 256 << 10;
/// How long a server may send nothing.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The location of a release's manifest, or of another file next to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    Path(PathBuf),
    Url(Url),
}

/// A manifest whose signature is not verified yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signed {
    pub manifest: String,
    pub signature: String,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Path(path) => path.display().fmt(f),
            Source::Url(url) => url.fmt(f),
        }
    }
}

impl Source {
    /// Accepts the manifest or its directory.
    pub fn parse(text: &str) -> Result<Source, Error> {
        if text.contains("://") {
            return Source::parse_url(text);
        }
        let path = PathBuf::from(text);
        if !path.exists() {
            return Err(Error(format!(
                "`{text}` not found; expected a release directory, a URL that starts with `https://`, or a \
                 subcommand (see --help)"
            )));
        }
        Ok(Source::Path(if path.is_dir() {
            path.join(MANIFEST_FILE)
        } else {
            path
        }))
    }

    pub fn parse_url(text: &str) -> Result<Source, Error> {
        let invalid = |why: &str| Error(format!("invalid release URL: {why}"));
        let mut url = Url::parse(text.trim()).map_err(|error| invalid(&error.to_string()))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(invalid("expected `https://` or `http://`"));
        }
        if !url.username().is_empty() || url.password().is_some() || url.query().is_some() {
            return Err(invalid("it must not contain credentials or a query"));
        }
        if !url.path().ends_with(".json") {
            url.set_path(&format!("{}/{MANIFEST_FILE}", url.path().trim_end_matches('/')));
        }
        Ok(Source::Url(url))
    }

    pub async fn signed(&self) -> Result<Signed, Error> {
        let signature = match self {
            Source::Path(path) => Source::Path(path.with_added_extension("minisig")),
            Source::Url(url) => {
                let mut signature = url.clone();
                signature.set_path(&format!("{}.minisig", url.path()));
                Source::Url(signature)
            }
        };
        Ok(Signed {
            manifest: self.text().await?,
            signature: signature
                .text()
                .await
                .map_err(|error| Error(format!("{error}; sign the release with minisign")))?,
        })
    }

    /// Returns the local path of a file of the release, after checking its content. A remote file is downloaded to
    /// `download`.
    pub async fn fetch(&self, file: &File, download: &Path) -> Result<PathBuf, Error> {
        let local = match self {
            Source::Path(path) => path.with_file_name("").join(&file.path),
            Source::Url(url) => {
                let url = url.join(&file.path).map_err(|error| Error(error.to_string()))?;
                let target = tokio::fs::File::create(download).await;
                let mut target =
                    target.map_err(|error| Error(format!("cannot write {}: {error}", download.display())))?;
                Source::Url(url).copy(&mut target, file.size).await?;
                download.to_owned()
            }
        };
        let file = file.clone();
        let verifying = tokio::task::spawn_blocking(move || file.verify(&local).map(|()| local));
        verifying.await.map_err(|error| Error(error.to_string()))?
    }

    async fn text(&self) -> Result<String, Error> {
        let mut bytes = Vec::new();
        self.copy(&mut bytes, TEXT_BYTES_MAX).await?;
        String::from_utf8(bytes).map_err(|_| Error(format!("{self} is not UTF-8 text")))
    }

    async fn copy(&self, target: &mut (impl AsyncWrite + Unpin), bytes_max: u64) -> Result<(), Error> {
        let copying = async {
            let copied = match self {
                Source::Path(path) => {
                    tokio::io::copy(
                        &mut tokio::fs::File::open(path).await?.take(bytes_max + 1),
                        target,
                    )
                    .await?
                }
                Source::Url(url) => download(url, target, bytes_max).await?,
            };
            if copied > bytes_max {
                return Err(format!("it is larger than {bytes_max} bytes").into());
            }
            Ok(target.flush().await?)
        };
        let result: Result<(), AnyError> = copying.await;
        result.map_err(|error| Error(format!("cannot fetch {self}: {}", root_cause(&*error))))
    }
}

type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// Stops after more than `bytes_max`, and returns how many bytes it has received.
async fn download(
    url: &Url,
    target: &mut (impl AsyncWrite + Unpin),
    bytes_max: u64,
) -> Result<u64, AnyError> {
    onward_formats::tls::install_provider();
    let client = reqwest::Client::builder()
        .connect_timeout(IDLE_TIMEOUT)
        .read_timeout(IDLE_TIMEOUT);
    let mut response = client.build()?.get(url.clone()).send().await?;
    if !response.status().is_success() {
        return Err(format!("the server responded with {}", response.status()).into());
    }
    let mut received = 0;
    while received <= bytes_max
        && let Some(chunk) = response.chunk().await?
    {
        received += chunk.len() as u64;
        target.write_all(&chunk).await?;
    }
    Ok(received)
}

/// reqwest's own message names only the URL.
fn root_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_names_the_manifest_or_its_directory() {
        for text in [
            "https://a.test/r",
            "https://a.test/r/",
            " https://a.test/r/release.json\n",
        ] {
            assert_eq!(
                Source::parse(text).expect(text).to_string(),
                "https://a.test/r/release.json"
            );
        }
        for text in [
            "ftp://a.test/r",
            "https://me:hunter2@a.test/r",
            "https://a.test/r?token=hunter2",
        ] {
            assert!(!Source::parse(text).expect_err(text).0.contains("hunter2"));
        }
    }

    #[tokio::test]
    async fn a_changed_or_unsigned_release_is_rejected() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = |name: &str| directory.path().join(name);
        std::fs::write(path(MANIFEST_FILE), "{}").expect("written");
        std::fs::write(path("onward"), "first").expect("written");
        let file = File::describe("onward".to_owned(), &path("onward")).expect("readable");
        let source = Source::parse(directory.path().to_str().expect("text")).expect("valid");
        assert!(
            source
                .signed()
                .await
                .expect_err("unsigned")
                .0
                .contains("sign the release")
        );
        assert_eq!(source.fetch(&file, &path("unused")).await, Ok(path("onward")));
        std::fs::write(path("onward"), "other").expect("written");
        let error = source.fetch(&file, &path("unused")).await.expect_err("changed");
        assert!(error.0.contains("does not match"), "{error}");
    }
}
