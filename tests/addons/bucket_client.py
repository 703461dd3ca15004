"""Uses a bucket as an app does: with boto3, and only the variables of the add-on."""

import base64
import hashlib
import io
import os
import socket
import unittest
import urllib.parse

import boto3
import requests
from boto3.s3.transfer import TransferConfig
from botocore.config import Config
from botocore.exceptions import ClientError

BUCKET = os.environ["S3_BUCKET"]
PUBLIC = os.environ["S3_PUBLIC_ENDPOINT_URL"]
MIB = 1 << 20

resolve = socket.getaddrinfo
public_host = urllib.parse.urlsplit(PUBLIC).hostname
socket.getaddrinfo = lambda host, *rest: resolve("127.0.0.1" if host == public_host else host, *rest)

s3 = boto3.client("s3")
signers = [boto3.client("s3", endpoint_url=PUBLIC, config=Config(signature_version=it)) for it in (None, "s3v4")]
browser = requests.Session()
browser.trust_env = False


def put(key, body=b"data", **options):
    return s3.put_object(Bucket=BUCKET, Key=key, Body=body, **options)


def get(key, **options):
    return s3.get_object(Bucket=BUCKET, Key=key, **options)["Body"].read()


class Bucket(unittest.TestCase):
    def refuses(self, code, call, *arguments, **options):
        with self.assertRaises(ClientError) as refused:
            call(*arguments, **options)
        self.assertEqual(refused.exception.response["Error"]["Code"], code)

    def test_objects_keep_their_keys_content_and_headers(self):
        for key in ["a b+c%20&=?#é.txt", "a//b/../c", "directory/"]:
            tag = put(key, b"0123456789", ContentType="text/plain", Metadata={"author": "me"})["ETag"]
            self.assertEqual(tag, f'"{hashlib.md5(b"0123456789").hexdigest()}"')
            head = s3.head_object(Bucket=BUCKET, Key=key)
            self.assertEqual((head["ContentType"], head["Metadata"]), ("text/plain", {"author": "me"}))
            self.assertEqual([get(key, Range=it) for it in ("bytes=2-4", "bytes=-2")], [b"234", b"89"])
            self.assertEqual(s3.list_objects_v2(Bucket=BUCKET, Prefix=key)["Contents"][0]["Key"], key)
            s3.copy_object(Bucket=BUCKET, Key="copy", CopySource={"Bucket": BUCKET, "Key": key})
            s3.delete_object(Bucket=BUCKET, Key=key)
            self.refuses("NoSuchKey", get, key)
            self.assertEqual(get("copy"), b"0123456789")
        self.refuses("InvalidArgument", put, "control\x01")
        put("empty", b"")
        self.assertEqual(get("empty"), b"")
        self.refuses("InvalidRange", get, "copy", Range="bytes=10-")

    def test_conditions(self):
        tag = put("lock", IfNoneMatch="*")["ETag"]
        self.refuses("PreconditionFailed", put, "lock", IfNoneMatch="*")
        self.refuses("304", get, "lock", IfNoneMatch=tag)
        put("lock", b"next", IfMatch=tag)
        self.refuses("PreconditionFailed", put, "lock", IfMatch=tag)

    def test_damaged_content_is_not_stored(self):
        self.refuses("BadDigest", put, "damaged", ContentMD5=base64.b64encode(bytes(16)).decode())
        self.refuses("BadDigest", put, "damaged", ChecksumCRC32="AAAAAA==")
        self.refuses("NoSuchKey", get, "damaged")

    def test_listings_and_batch_deletion(self):
        keys = ["tree/a", "tree/b/1", "tree/b/2", "tree/c"]
        for key in keys:
            put(key)
        for operation in ["list_objects", "list_objects_v2"]:
            pages = s3.get_paginator(operation).paginate(
                Bucket=BUCKET, Prefix="tree/", Delimiter="/", PaginationConfig={"PageSize": 1}
            )
            names = pages.search("[Contents[].Key, CommonPrefixes[].Prefix][]")
            self.assertEqual(list(names), ["tree/a", "tree/b/", "tree/c"])
        s3.delete_objects(Bucket=BUCKET, Delete={"Objects": [{"Key": key} for key in keys]})
        self.assertEqual(s3.list_objects_v2(Bucket=BUCKET, Prefix="tree/")["KeyCount"], 0)

    def test_multipart_uploads(self):
        content = os.urandom(6 * MIB)
        parts = TransferConfig(multipart_threshold=MIB, multipart_chunksize=5 * MIB)
        s3.upload_fileobj(io.BytesIO(content), BUCKET, "large", Config=parts)
        s3.copy({"Bucket": BUCKET, "Key": "large"}, BUCKET, "large copy", Config=parts)
        self.assertTrue(get("large copy") == content)
        self.assertEqual(get("large", Range=f"bytes={5 * MIB - 2}-{5 * MIB + 1}"), content[5 * MIB - 2 :][:4])
        upload = {"Bucket": BUCKET, "Key": "aborted"}
        upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
        listed = [
            {"PartNumber": it, "ETag": s3.upload_part(**upload, PartNumber=it, Body=b"x")["ETag"]} for it in (1, 2)
        ]
        self.refuses("EntityTooSmall", s3.complete_multipart_upload, **upload, MultipartUpload={"Parts": listed})
        s3.abort_multipart_upload(**upload)
        self.refuses("NoSuchUpload", s3.list_parts, **upload)

    def test_a_presigned_url_allows_only_its_request(self):
        put("secret", b"secret")
        for signer in signers:
            names = {"Bucket": BUCKET, "Key": "avatar"}
            upload, download = (signer.generate_presigned_url(it, names) for it in ("put_object", "get_object"))
            self.assertEqual(browser.put(upload, data=b"picture").status_code, 200)
            copied = browser.put(upload, headers={"x-amz-copy-source": f"{BUCKET}/secret"})
            self.assertEqual(copied.status_code, 403)
            self.assertEqual(browser.get(download).content, b"picture")
            self.assertEqual(browser.get(download.replace("avatar", "secret")).status_code, 403)
            self.assertEqual(browser.delete(download).status_code, 403)
            expired = signer.generate_presigned_url("get_object", names, ExpiresIn=-10)
            self.assertIn(browser.get(expired).status_code, (400, 403))

    def test_a_form_obeys_its_policy(self):
        for signer in signers:
            form = signer.generate_presigned_post(BUCKET, "form/${filename}", Conditions=[["content-length-range", 1, 5]])

            def post(content, form=form, **fields):
                return browser.post(form["url"], data=form["fields"] | fields, files={"file": ("a", content)})

            self.assertEqual(post(b"small").status_code, 204)
            self.assertEqual(post(b"too large").status_code, 400)
            self.assertIn(post(b"other", key="other").status_code, (400, 403))
            self.assertEqual(get("form/a"), b"small")
            self.refuses("NoSuchKey", get, "other")

    def test_only_public_prefixes_are_readable_without_a_key(self):
        put("media/page.html", ContentType="text/html")
        put("media-private/a")
        public = browser.get(f"{PUBLIC}/{BUCKET}/media/page.html")
        self.assertEqual(public.content, b"data")
        self.assertIn("sandbox", public.headers["content-security-policy"])
        for path in ["media-private/a", "?prefix=media/", ""]:
            self.assertEqual(browser.get(f"{PUBLIC}/{BUCKET}/{path}").status_code, 403)
        self.assertEqual(browser.put(f"{PUBLIC}/{BUCKET}/media/new", data=b"x").status_code, 403)
        stranger = boto3.client(
            "s3", aws_access_key_id=os.environ["AWS_ACCESS_KEY_ID"], aws_secret_access_key="wrong"
        )
        self.refuses("SignatureDoesNotMatch", stranger.list_objects_v2, Bucket=BUCKET)
        self.refuses("NoSuchBucket", s3.list_objects_v2, Bucket="another")

    def test_cors(self):
        def allows(origin):
            headers = {"Origin": origin, "Access-Control-Request-Method": "PUT"}
            return browser.options(f"{PUBLIC}/{BUCKET}/a", headers=headers).ok

        origins = ["https://shop.test", "https://other.test"]
        self.assertEqual([allows(it) for it in origins], [True, False])
        rule = {"AllowedOrigins": origins[1:], "AllowedMethods": ["PUT"]}
        s3.put_bucket_cors(Bucket=BUCKET, CORSConfiguration={"CORSRules": [rule]})
        self.assertEqual([allows(it) for it in origins], [False, True])

    def test_unsupported_features_are_refused(self):
        self.refuses("NotImplemented", put, "a", ServerSideEncryption="AES256")
        self.refuses("AccessControlListNotSupported", put, "a", ACL="public-read")
        enabled = {"Status": "Enabled"}
        self.refuses("NotImplemented", s3.put_bucket_versioning, Bucket=BUCKET, VersioningConfiguration=enabled)


unittest.main()
