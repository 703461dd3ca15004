//! Who may send a request, and which of its options are refused because ignoring them would be a false success.

use crate::bucket::Bucket;
use crate::errors;
use http::{HeaderMap, Uri};
use onward_statemachine::deployments::addons;
use onward_statemachine::deployments::apps::{self, App, Name};
use onward_statemachine::deployments::buckets::Settings;
use onward_statemachine::{Fault, View};
use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::{S3Auth, SecretKey};
use s3s::dto::PutObjectInput;
use s3s::{S3Request, S3Result, s3_error};
use std::collections::BTreeMap;

const UNSUPPORTED: [&str; 9] = [
    "x-amz-server-side-encryption",
    "x-amz-copy-source-server-side-encryption",
    "x-amz-object-lock-",
    "x-amz-grant-",
    "x-amz-website-redirect-location",
    "x-amz-write-offset-bytes",
    "x-amz-if-match-",
    "x-amz-mfa",
    "x-amz-rename-source",
];

/// The `x-amz-*` headers of a request. A presigned URL has them in its query.
pub(crate) fn options(uri: &Uri, headers: &HeaderMap) -> BTreeMap<String, String> {
    let query = Vec::from_iter(form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes()));
    // Signatures of version 2 do not cover the query.
    let has = |wanted: &str| query.iter().any(|(name, _)| name == wanted);
    let is_signed = has("X-Amz-Signature") && !has("Signature");
    let in_query = query.iter().filter(|_| is_signed);
    let in_query = in_query.map(|(name, value)| (name.to_ascii_lowercase(), value.to_string()));
    let in_headers = headers.iter().map(|(name, value)| {
        (
            name.to_string(),
            String::from_utf8_lossy(value.as_bytes()).into_owned(),
        )
    });
    in_query
        .chain(in_headers)
        .filter(|(name, _)| name.starts_with("x-amz-"))
        .collect()
}

impl Bucket {
    fn is_public(&self, key: &str) -> bool {
        self.server.context.reader.read(|view| {
            let settings = Settings::read(view, &self.name)?;
            // The add-on remains after its app is deleted, but users expect the files to go offline.
            Ok(settings.is_some_and(|it| it.is_public(key)) && !self.apps(view)?.is_empty())
        })
    }

    /// The apps that have the bucket's key.
    pub(crate) fn apps(&self, view: &dyn View) -> Result<Vec<(Name, App)>, Fault> {
        let Some(addon) = addons::served_by(view, &self.name)? else {
            return Ok(Vec::new());
        };
        let sharing = addons::shares_of(view, &addon)?.into_iter().map(|(app, _)| app);
        let mut found = Vec::new();
        for name in sharing.chain([addon.app]) {
            let app = apps::get(view, &name)?.filter(|it| !it.deleting);
            found.extend(app.map(|app| (name, app)));
        }
        Ok(found)
    }

    pub(crate) fn check_name(&self, name: &str) -> S3Result {
        if name != self.name.0 {
            return Err(s3_error!(
                NoSuchBucket,
                "this address has only the bucket `{}`, with path-style URLs",
                self.name
            ));
        }
        Ok(())
    }

    fn check_option(&self, key: Option<&str>, name: &str, value: &str) -> S3Result {
        match (name, value) {
            // As in S3, a public prefix overrides these.
            ("x-amz-acl", "private" | "bucket-owner-read" | "bucket-owner-full-control") => Ok(()),
            ("x-amz-acl", "public-read") if key.is_some_and(|key| self.is_public(key)) => Ok(()),
            ("x-amz-acl", _) => Err(s3_error!(
                AccessControlListNotSupported,
                "objects have no ACLs; make a prefix public with `onward addon set APP s3 --public PREFIX/`"
            )),
            ("x-amz-storage-class", "STANDARD") | ("x-amz-tagging", "") => Ok(()),
            ("x-amz-storage-class", _) => Err(s3_error!(InvalidStorageClass)),
            _ if name == "x-amz-tagging" || UNSUPPORTED.iter().any(|it| name.starts_with(it)) => {
                Err(s3_error!(NotImplemented, "`{name}` is not supported"))
            }
            _ => Ok(()),
        }
    }
}

#[async_trait::async_trait]
impl S3Auth for Bucket {
    async fn get_secret_key(&self, id: &str) -> S3Result<SecretKey> {
        let key = onward_node::buckets::key(self.server.context.secrets.as_deref(), &self.name);
        let key = key.map_err(errors::unavailable)?;
        if key.id != id {
            return Err(s3_error!(InvalidAccessKeyId));
        }
        Ok(key.secret.into())
    }
}

#[async_trait::async_trait]
impl S3Access for Bucket {
    async fn check(&self, request: &mut S3AccessContext<'_>) -> S3Result {
        let (bucket, key) = (
            request.s3_path().get_bucket_name(),
            request.s3_path().get_object_key(),
        );
        let query = Vec::from_iter(form_urlencoded::parse(
            request.uri().query().unwrap_or_default().as_bytes(),
        ));
        if request.credentials().is_none() {
            let is_read = matches!(request.s3_op().name(), "GetObject" | "HeadObject");
            if !is_read || bucket != Some(&self.name.0) || !key.is_some_and(|key| self.is_public(key)) {
                return Err(s3_error!(AccessDenied));
            }
            if query.iter().any(|(name, _)| name.starts_with("response-")) {
                return Err(s3_error!(
                    InvalidRequest,
                    "only a signed request can override response headers"
                ));
            }
        }
        bucket.map_or(Ok(()), |name| self.check_name(name))?;
        if query
            .iter()
            .any(|(name, value)| name == "versionId" && value != "null")
        {
            return Err(s3_error!(InvalidArgument, "objects have no version IDs"));
        }
        let options = options(request.uri(), request.headers());
        options
            .iter()
            .try_for_each(|(name, value)| self.check_option(key, name, value))
    }

    /// A form has its options in fields.
    async fn put_object(&self, request: &mut S3Request<PutObjectInput>) -> S3Result {
        let input = &request.input;
        let fields = [
            ("x-amz-acl", input.acl.as_ref().map(|it| it.as_str())),
            (
                "x-amz-storage-class",
                input.storage_class.as_ref().map(|it| it.as_str()),
            ),
            (
                "x-amz-server-side-encryption",
                input.server_side_encryption.as_ref().map(|it| it.as_str()),
            ),
            (
                "x-amz-server-side-encryption-customer-key",
                input.sse_customer_key.as_deref(),
            ),
            (
                "x-amz-object-lock-mode",
                input.object_lock_mode.as_ref().map(|it| it.as_str()),
            ),
            (
                "x-amz-object-lock-legal-hold",
                input.object_lock_legal_hold_status.as_ref().map(|it| it.as_str()),
            ),
            ("x-amz-tagging", input.tagging.as_deref()),
            (
                "x-amz-website-redirect-location",
                input.website_redirect_location.as_deref(),
            ),
        ];
        let mut present = fields
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)));
        present.try_for_each(|(name, value)| self.check_option(Some(&input.key), name, value))
    }
}
