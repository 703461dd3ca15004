//! Against small stores that misbehave as real ones do.

use super::*;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use md5::{Digest, Md5};
use std::collections::BTreeSet;
use std::sync::Mutex;
use tempfile::NamedTempFile;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

const PREFIX: &str = "onward-7-";
/// So short that a test does not wait, and so long that a store that answers is in time.
const SHORT: Timeouts = Timeouts {
    silence: Duration::from_millis(700),
    retry: TIMEOUTS.retry,
    retry_look: TIMEOUTS.retry,
    backoff: [Duration::from_millis(1), Duration::from_millis(5)],
};

/// A request as it came.
struct RecordedRequest {
    /// Method and target.
    line: String,
    /// In lower case, a header a line.
    headers: String,
    body: Vec<u8>,
}

impl RecordedRequest {
    fn is(&self, method: &str, parameter: &str) -> bool {
        let (asked, target) = self.line.split_once(' ').expect("two words");
        asked == method
            && target
                .split(['?', '&'])
                .skip(1)
                .any(|part| part.starts_with(parameter))
    }

    fn header(&self, name: &str) -> Option<&str> {
        let mut lines = self.headers.lines();
        lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    fn parameter(&self, name: &str) -> String {
        let (_, query) = self.line.split_once('?').expect("a query");
        let value = query
            .split('&')
            .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
        value.unwrap_or_default().replace("%2F", "/")
    }
}

enum Reply {
    /// Status and body.
    Whole(u16, String),
    /// The head and these first bytes of 5,000, and then nothing.
    Stalled(&'static str),
    Lost,
}

/// Changes a store's answer; it gets the number of earlier requests.
type Quirk = dyn Fn(usize, &RecordedRequest) -> Option<Reply> + Send + Sync;

/// A store.
struct Store {
    endpoint: String,
    credentials: NamedTempFile,
    keys: Mutex<BTreeSet<String>>,
    asked: Mutex<Vec<String>>,
    quirk: Box<Quirk>,
}

impl Store {
    /// With these objects, and a bucket of it.
    async fn start(
        keys: &[&str],
        quirk: impl Fn(usize, &RecordedRequest) -> Option<Reply> + Send + Sync + 'static,
    ) -> (Arc<Store>, Bucket) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let credentials = NamedTempFile::new().expect("a file, which nobody else may read");
        let known = "access_key_id = 'KEYID7'\nsecret_access_key = 'hush'\nsession_token = 'for-an-hour'\n";
        std::fs::write(credentials.path(), known).expect("writable");
        let store = Arc::new(Store {
            credentials,
            endpoint: format!("http://{}", listener.local_addr().expect("an address")),
            keys: Mutex::new(keys.iter().map(|key| (*key).to_owned()).collect()),
            asked: Mutex::default(),
            quirk: Box::new(quirk),
        });
        let server = store.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(server.clone().serve(stream));
            }
        });
        let bucket = store.bucket(SHORT);
        (store, bucket)
    }

    fn bucket(&self, timeouts: Timeouts) -> Bucket {
        let config = Config {
            endpoint: self.endpoint.clone(),
            bucket: "backups".to_owned(),
            prefix: "north".to_owned(),
            region: "us-east-1".to_owned(),
            credentials_file: Some(self.credentials.path().to_owned()),
            credentials_secret: None,
        };
        let credentials =
            Credentials::load("backup.s3", config.credentials_file.as_deref()).expect("good ones");
        Bucket::with(&config, credentials, timeouts).expect("a bucket")
    }

    async fn serve(self: Arc<Store>, stream: TcpStream) {
        let mut stream = BufReader::new(stream);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head).await.unwrap_or(0) == 0 {
                return;
            }
        }
        let (line, headers) = head.split_once("\r\n").expect("a line");
        let mut asked = RecordedRequest {
            line: line.trim_end_matches(" HTTP/1.1").to_owned(),
            headers: headers.to_owned(),
            body: Vec::new(),
        };
        let length = asked
            .header("content-length")
            .map_or(0, |text| text.parse().expect("a number"));
        asked.body.resize(length, 0);
        if stream.read_exact(&mut asked.body).await.is_err() {
            return;
        }
        let before = {
            let mut all = self.asked.lock().expect("a lock");
            all.push(asked.line.clone());
            all.len() - 1
        };
        let reply = (self.quirk)(before, &asked).unwrap_or_else(|| self.answer(&asked));
        let text = match &reply {
            Reply::Whole(status, body) => {
                let length = body.len();
                format!(
                    "HTTP/1.1 {status} X\r\nETag: \"e\"\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
                )
            }
            Reply::Stalled(begin) => format!("HTTP/1.1 200 OK\r\nContent-Length: 5000\r\n\r\n{begin}"),
            Reply::Lost => return,
        };
        let _ = stream.write_all(text.as_bytes()).await;
        if matches!(reply, Reply::Stalled(_)) {
            // Until the client gives up.
            let _ = stream.read_u8().await;
        }
    }

    /// Answers as the protocol specifies.
    fn answer(&self, asked: &RecordedRequest) -> Reply {
        let mut keys = self.keys.lock().expect("a lock");
        let target = asked.line.split([' ', '?']).nth(1).expect("a target");
        let key = target
            .trim_start_matches("/backups")
            .trim_start_matches('/')
            .to_owned();
        let said = if asked.is("GET", "list-type") {
            let (prefix, delimiter) = (asked.parameter("prefix"), asked.parameter("delimiter"));
            let (mut listed, mut folders) = (String::new(), BTreeSet::new());
            for (key, rest) in keys
                .iter()
                .filter_map(|key| Some((key, key.strip_prefix(&prefix)?)))
            {
                match rest.split_once('/') {
                    Some((folder, _)) if !delimiter.is_empty() => {
                        folders.insert(format!("{prefix}{folder}/"));
                    }
                    _ => {
                        listed += &format!(
                            "<Contents><Key>{key}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
                        );
                    }
                }
            }
            for folder in folders {
                listed += &format!("<CommonPrefixes><Prefix>{folder}</Prefix></CommonPrefixes>");
            }
            format!("<ListBucketResult>{listed}</ListBucketResult>")
        } else if asked.is("POST", "uploads") {
            "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>".to_owned()
        } else if asked.is("POST", "uploadId") {
            keys.insert(key);
            "<CompleteMultipartUploadResult><ETag>e</ETag></CompleteMultipartUploadResult>".to_owned()
        } else {
            if asked.line.starts_with("DELETE") && !asked.is("DELETE", "uploadId") {
                keys.remove(&key);
            }
            String::new()
        };
        Reply::Whole(200, said)
    }

    fn count(&self) -> usize {
        self.asked.lock().expect("a lock").len()
    }
}

fn error(status: u16, code: &str) -> Option<Reply> {
    Some(Reply::Whole(
        status,
        format!("<Error><Code>{code}</Code></Error>"),
    ))
}

fn name(revision: u64) -> String {
    format!("{PREFIX}r{revision}.backup")
}

fn key(revision: u64) -> String {
    format!("north/{}", name(revision))
}

async fn store(bucket: &Bucket, bytes: usize) -> Result<()> {
    let mut upload = bucket.begin(&name(5)).await?;
    for piece in vec![7; bytes].chunks(1 << 20) {
        upload.write(piece.to_owned()).await?;
    }
    upload.finish().await
}

#[tokio::test]
async fn an_answer_that_stalls_is_asked_for_again_and_ends_with_the_time() {
    let once = |before, _: &RecordedRequest| (before == 0).then_some(Reply::Stalled("<ListBucketResult><C"));
    let (server, bucket) = Store::start(&[&key(5)], once).await;
    assert_eq!(
        bucket.names_with_prefix(PREFIX, false).await.expect("a list"),
        [name(5)]
    );
    assert!(server.count() >= 2);

    let (server, _) = Store::start(&[], |_, _: &RecordedRequest| Some(Reply::Stalled(""))).await;
    let bucket = server.bucket(Timeouts {
        silence: Duration::from_millis(50),
        retry: Duration::from_millis(200),
        ..SHORT
    });
    let error = bucket
        .names_with_prefix(PREFIX, true)
        .await
        .expect_err("no answer")
        .to_string();
    assert!(error.contains("no data was sent or received for 50ms"), "{error}");
}

#[tokio::test]
async fn a_store_that_is_away_for_a_while_ends_no_backup() {
    let away = |before, _: &RecordedRequest| (before % 31 != 30).then(|| error(503, "SlowDown")).flatten();
    let (server, bucket) = Store::start(&[], away).await;
    store(&bucket, 10).await.expect("stored");
    // Begun, one part, completed: the 31st try of each is answered.
    assert_eq!(server.count(), 3 * 31);
}

#[tokio::test]
async fn parts_carry_the_checksum_that_every_store_takes() {
    let lock = |_, asked: &RecordedRequest| {
        assert_eq!(asked.header("x-amz-security-token"), Some("for-an-hour"));
        let signed = asked.header("authorization").expect("signed").to_owned();
        assert!(signed.contains("x-amz-security-token"), "{signed}");
        if asked.headers.contains("x-amz-checksum") || asked.headers.contains("x-amz-sdk-checksum") {
            return error(400, "Unsupported header");
        }
        let checksum = BASE64_STANDARD.encode(Md5::digest(&asked.body));
        let good = asked.header("content-md5") == Some(&checksum) && signed.contains("content-md5");
        (asked.is("PUT", "partNumber") && !good).then(|| {
            let said = "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Part requests with Object Lock \
                        parameters";
            error(400, said)
        })?
    };
    let (server, bucket) = Store::start(&[], lock).await;
    store(&bucket, PART_BYTES + 10).await.expect("stored");
    assert_eq!(server.count(), 4, "two parts");
    assert_eq!(
        bucket.names_with_prefix(PREFIX, false).await.expect("a list"),
        [name(5)]
    );
}

#[tokio::test]
async fn only_what_lies_where_backups_go_is_looked_at() {
    let copy = format!("north/archive/{}", name(4));
    let below = format!("north/{PREFIX}x//y");
    let foreign = "north/onward-00000000-0000-0000-0000-000000000008-1-r1.backup";
    let keys = [&key(5), "north//x", "north/../y", &copy, &below, foreign];
    let (_, bucket) = Store::start(&keys, |_, _: &RecordedRequest| None).await;
    assert_eq!(
        bucket.names_with_prefix(PREFIX, true).await.expect("a list"),
        [name(5)]
    );

    let endless = "<ListBucketResult><NextContinuationToken>t</NextContinuationToken></ListBucketResult>";
    let (_, bucket) = Store::start(&[], move |_, _: &RecordedRequest| {
        Some(Reply::Whole(200, endless.to_owned()))
    })
    .await;
    let error = bucket
        .names_with_prefix(PREFIX, true)
        .await
        .expect_err("endless")
        .to_string();
    assert!(error.contains("the same page of results twice"), "{error}");
}

#[tokio::test]
async fn backups_are_deleted_one_by_one() {
    let single =
        |_, asked: &RecordedRequest| asked.is("POST", "delete").then(|| error(400, "NotImplemented"))?;
    let (server, bucket) = Store::start(&[&key(5), &key(6)], single).await;
    bucket.delete(&name(5)).await.expect("deleted");
    assert_eq!(*server.keys.lock().expect("a lock"), BTreeSet::from([key(6)]));

    let (_, bucket) = Store::start(&[], |_, _: &RecordedRequest| error(404, "NoSuchKey")).await;
    bucket.delete(&name(5)).await.expect("what is gone is deleted");
}

#[tokio::test]
async fn a_backup_is_stored_although_the_last_answer_was_lost() {
    let lost = |before, asked: &RecordedRequest| {
        let completes = asked.is("POST", "uploadId") || asked.is("DELETE", "uploadId");
        if completes && before == 2 {
            return Some(Reply::Lost);
        }
        completes.then(|| error(404, "NoSuchUpload")).flatten()
    };
    let (_, bucket) = Store::start(&[&key(5)], lost).await;
    store(&bucket, 10).await.expect("it is there");
    let (_, bucket) = Store::start(&[], lost).await;
    let error = store(&bucket, 10).await.expect_err("it is not there").to_string();
    assert!(error.contains("NoSuchUpload"), "{error}");
}

#[tokio::test]
async fn the_reason_is_said_though_the_upload_cannot_be_taken_back() {
    let (_, bucket) = Store::start(&[], |_, asked: &RecordedRequest| {
        if asked.is("PUT", "partNumber") {
            return error(400, "QuotaExceeded KEYID7 hush");
        }
        asked
            .is("DELETE", "uploadId")
            .then(|| error(403, "AccessDenied"))?
    })
    .await;
    let error = store(&bucket, 10).await.expect_err("refused").to_string();
    assert!(error.contains("QuotaExceeded (hidden) (hidden)"), "{error}");
}

#[tokio::test]
async fn errors_name_the_bucket_and_what_to_do_and_no_credentials() {
    let (server, bucket) = Store::start(&[], |_, _: &RecordedRequest| None).await;
    let answered = |status: &str, code: &str| object_store::Error::Generic {
        store: "S3",
        source: format!("{status}: <Code>{code}</Code>\n<Key>KEYID7</Key>\n <Sign>hush</Sign>").into(),
    };
    for (error, remedy) in [
        (
            answered("403 Forbidden", "SignatureDoesNotMatch"),
            "access to bucket `backups` was denied",
        ),
        (
            answered("404 Not Found", "NoSuchBucket"),
            "bucket `backups` does not exist",
        ),
        (
            answered("400 Bad Request", "ExpiredToken"),
            "the session token has expired",
        ),
        (
            answered("400 Bad Request", "AuthorizationHeaderMalformed"),
            "the region is wrong (check `backup.s3.region`)",
        ),
    ] {
        let error = bucket.place.error(&error).to_string();
        let begins = format!("{}/backups/north: {remedy}", server.endpoint);
        assert!(error.starts_with(&begins), "{error}");
        assert!(
            error.ends_with("</Code> <Key>(hidden)</Key> <Sign>(hidden)</Sign>"),
            "{error}"
        );
    }
    let other = bucket.place.error(&answered("404 Not Found", "NoSuchUpload"));
    assert!(!other.to_string().contains("does not exist"), "{other}");
    // Of a long answer the beginning is shown.
    let text = bucket.place.clean(&"ä".repeat(2 * SHOWN_CHARS));
    assert_eq!(text.chars().count(), SHOWN_CHARS + 3);
}
