//! One connection, and what every request on it needs before and after its operation.

use crate::bucket::Bucket;
use crate::{Server, cors, errors};
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use onward_node::{Freshness, Stream};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::buckets;
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{Body, S3Result, s3_error};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::time::timeout;

/// A server that has been without a majority for this long leaves new connections to the others.
const CUT_OFF_MS_MAX: u64 = 5_000;
const NAME_BYTES_MAX: u64 = 128;
const IDLE: Duration = Duration::from_secs(180);
/// How long the rest of a refused request is read. A client that cannot finish sending would not see the response.
const LINGER: Duration = Duration::from_secs(10);
const WEEK_S: u32 = 7 * 24 * 3600;

pub(crate) async fn serve(server: Arc<Server>, stream: Stream) -> io::Result<()> {
    if server.context.cluster.is_observer() || server.context.reader.cut_off_ms() > CUT_OFF_MS_MAX {
        return Ok(());
    }
    let mut stream = BufReader::new(stream);
    stream.write_u8(1).await?;
    stream.flush().await?;
    let mut line = String::new();
    timeout(IDLE, (&mut stream).take(NAME_BYTES_MAX).read_line(&mut line)).await??;
    let Some(name) = line.strip_suffix('\n') else {
        // The client has chosen another server.
        return Ok(());
    };
    let bucket = Bucket {
        server,
        name: Name(name.to_owned()),
    };
    let service = s3_service(&bucket, config());
    let respond = hyper::service::service_fn(|request| Box::pin(respond(&bucket, &service, request)));
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE)
        .serve_connection(TokioIo::new(&mut stream), respond)
        .await;
    let _ = timeout(LINGER, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await;
    served.map_err(io::Error::other)
}

fn config() -> S3Config {
    let mut config = S3Config::default();
    // These are buffered in memory. A form's fields are buffered before its signature is checked.
    config.xml_max_body_size = 4 << 20;
    config.aws_chunked_stream_max_chunk_size = 16 << 20;
    config.form_max_field_size = 32 << 10;
    config.form_max_fields_size = 64 << 10;
    // boto3 signs URLs and forms with version 2 by default. That does not cover the parameter `x-id`.
    config.enable_sig_v2 = true;
    config.operation_id_routing = false;
    config
}

fn s3_service(bucket: &Bucket, config: S3Config) -> S3Service {
    let mut builder = S3ServiceBuilder::new(bucket.clone());
    builder.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
    builder.set_auth(bucket.clone());
    builder.set_access(bucket.clone());
    builder.build()
}

async fn respond(
    bucket: &Bucket,
    service: &S3Service,
    request: Request<Incoming>,
) -> S3Result<Response<Body>> {
    let mut response = match operate(bucket, service, request).await {
        Ok(response) => response,
        Err(error) => error.to_http_response()?,
    };
    // The client's next connection may reach a server that has a majority.
    if response.status() == StatusCode::SERVICE_UNAVAILABLE {
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(header::CONNECTION, close);
    }
    crate::headers::disarm(response.headers_mut());
    Ok(response)
}

async fn operate(
    bucket: &Bucket,
    service: &S3Service,
    request: Request<Incoming>,
) -> S3Result<Response<Body>> {
    let reader = &bucket.server.context.reader;
    // First, so that a rotated key and a prefix that is no longer public stop working on all servers at once.
    let fresh = reader.barrier(Freshness::Linearizable).await;
    fresh.map_err(errors::unavailable)?;
    let is_running = reader.read(|view| {
        let app = apps::get(view, &bucket.name)?.filter(|it| !it.deleting);
        Ok(if buckets::exists(view, &bucket.name)? {
            app.map(|it| it.running)
        } else {
            None
        })
    });
    match is_running {
        None => return Err(s3_error!(NoSuchBucket)),
        Some(false) => return Err(errors::unavailable("the bucket is stopped")),
        Some(true) => {}
    }
    if request.method() == Method::OPTIONS {
        return cors::preflight(bucket, request.headers());
    }
    let cors = cors::response_headers(bucket, request.method(), request.headers());
    let content_type = request.headers().get(header::CONTENT_TYPE);
    let is_form = request.method() == Method::POST
        && content_type.is_some_and(|it| it.as_bytes().to_ascii_lowercase().starts_with(b"multipart/"));
    let response = if !is_form {
        service.call(request.map(Body::from)).await
    } else if request.headers().contains_key(header::CONTENT_LENGTH) {
        // A form is valid until its policy expires, however long ago it was signed.
        let mut config = config();
        config.presigned_url_max_skew_time_secs = WEEK_S;
        s3_service(bucket, config).call(request.map(Body::from)).await
    } else {
        // `s3s` would read such a file into memory.
        return Err(s3_error!(MissingContentLength));
    };
    let mut response = response.map_err(|error| s3_error!(InternalError, "{error}"))?;
    response.headers_mut().extend(cors);
    Ok(response)
}
