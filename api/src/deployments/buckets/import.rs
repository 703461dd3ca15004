//! Uploads of single objects, by which the CLI imports a directory or an archive.

use super::bucket_of;
use crate::files::{convert, put as files_put, store};
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::params::query;
use crate::server::problem::{Coded, Problem, QUERY_INVALID};
use crate::server::request::{Call, Fresh, Json, Params, Path, parse_json};
use crate::wire::buckets::{NewObject, PresentObject};
use axum::body::Body;
use http_body_util::BodyExt;
use md5::{Digest as _, Md5};
use onward_node::UploadHeader;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::buckets::{self, Chunk, Condition, Object, Origin, Quota};
use onward_statemachine::{Command, Millis, Stop};
use std::sync::{Arc, Mutex, PoisonError};

query! {
    Put {
        /// The body of the `POST` to the same path, as JSON. Required.
        object: Option<String>,
    }
}

fn planned(new: NewObject) -> Result<(String, Object), Problem> {
    let mut headers = new.headers;
    if let Some(guessed) = mime_guess2::from_path(&new.key).first_raw() {
        headers
            .entry("content-type".to_owned())
            .or_insert_with(|| guessed.to_owned());
    }
    let object = Object {
        chunks: vec![Chunk {
            digest: convert::digest(&new.digest)?,
            size: new.size,
        }],
        etag: String::new(),
        checksum: None,
        headers,
        modified_at: Millis(0),
        upload: None,
    };
    Ok((new.key, object))
}

/// Refuses what the log would refuse after the upload.
async fn admit(
    app: &App,
    bucket: &Name,
    key: &str,
    object: &Object,
) -> Result<ReadResult<(Quota, PresentObject)>, Problem> {
    let (bucket, key, object, site_bytes) = (
        bucket.clone(),
        key.to_owned(),
        object.clone(),
        store(app)?.quota(),
    );
    let found = app.scan(Fresh::default(), move |view| {
        let quota = buckets::quota(view, &bucket, site_bytes)?;
        let present = buckets::object(view, &bucket, &key)?;
        let present = PresentObject {
            exists: present.is_some(),
            is_same: present.is_some_and(|it| it.chunks == object.chunks && it.headers == object.headers),
        };
        let new = if present.is_same { 0 } else { object.size() };
        let checked = buckets::check_put(view, &bucket, &key, &object.headers, &Condition::default())
            .and_then(|replaced| quota.check(view, &bucket, new, new, replaced));
        match checked {
            Ok(()) => Ok(Ok((quota, present))),
            Err(Stop::Refuse(refusal)) => Ok(Err(refusal.code().because(refusal.to_string()))),
            Err(Stop::Fault(fault)) => Err(fault),
        }
    });
    found.await?.transpose()
}

pub(super) async fn check(app: App, Path(name): Path<String>, Json(new): Json<NewObject>) -> Answer {
    let (bucket, (key, object)) = (bucket_of(&app, &name).await?, planned(new)?);
    admit(&app, &bucket, &key, &object)
        .await?
        .map(|(_, present)| present)
        .answer()
}

pub(super) async fn put(
    app: App,
    Path(name): Path<String>,
    Params(query): Params<Put>,
    call: Call,
    body: Body,
) -> Answer {
    let new = query
        .object
        .ok_or_else(|| QUERY_INVALID.because("the `object` parameter is required"))?;
    let (bucket, (key, mut object)) = (
        bucket_of(&app, &name).await?,
        planned(parse_json(new.as_bytes())?)?,
    );
    let (quota, _) = admit(&app, &bucket, &key, &object).await?.value;
    let announced = UploadHeader {
        digest: Some(object.chunks[0].digest),
        size: Some(object.size()),
        from: 0,
    };
    let md5 = Arc::new(Mutex::new(Md5::new()));
    let hashing = Arc::clone(&md5);
    let body = Body::new(body.map_frame(move |frame| {
        if let Some(data) = frame.data_ref() {
            hashing
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .update(data);
        }
        frame
    }));
    let upload = store(&app)?.receive(announced).await?;
    files_put::receive(upload, body, |_| Ok(()))
        .await
        .map_err(|(problem, _)| problem)?;
    object.etag = onward_node::buckets::hex(
        &md5.lock()
            .unwrap_or_else(PoisonError::into_inner)
            .finalize_reset(),
    );
    let command = buckets::Command::Put {
        bucket,
        key,
        object: Box::new(object),
        origin: Origin::Received,
        condition: Condition::default(),
        quota,
    };
    app.propose(call, Command::Buckets(command)).await?.answer()
}
