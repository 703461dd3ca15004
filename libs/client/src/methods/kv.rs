//! Key-value pairs, for clients.

use crate::endpoints::*;
use crate::transport::path::rest;
use crate::transport::{Answer, Client, Done, Error, List, Paging, Stream};
use crate::wire::kv::{Change, Deleted, Pair, Txn, TxnResult};
use crate::wire::kv_leases::{Grant, Granted, Import, Lease, Lock, LockRequest, Retention};

/// The path of a key.
fn key(key: &[u8]) -> Result<String, Error> {
    let encoded = match key {
        b"" => return Err(Error::Usage("the key must not be empty".to_owned())),
        // Unencoded, this key would be the path of an operation.
        b"watch" => "%77atch".to_owned(),
        // A URL would lose these, and no encoding helps: a transaction names its keys in the body.
        key => rest(key).ok_or_else(|| {
            let key = key.escape_ascii();
            Error::Usage(format!(
                "key `{key}` cannot be used in a URL; access it with a transaction instead"
            ))
        })?,
    };
    Ok(KV_GET.path_with_rest(&encoded))
}

fn lock(name: &str) -> Result<String, Error> {
    let encoded = rest(name.as_bytes()).filter(|_| !name.is_empty());
    let encoded = encoded.ok_or_else(|| Error::Usage(format!("invalid lock name `{name}`")))?;
    Ok(KV_LOCK.path_with_rest(&encoded))
}

/// The keys that start with `prefix`, from `from` up to, but excluding, `to`.
#[derive(Debug, Clone, Copy, Default)]
pub struct KeyRange<'a> {
    pub prefix: &'a str,
    pub from: Option<&'a str>,
    pub to: Option<&'a str>,
}

/// Key-value pairs.
impl Client {
    /// Reads a key.
    pub async fn kv_get(&self, of: impl AsRef<[u8]>) -> Answer<Pair> {
        self.read(KV_GET.at(key(of.as_ref())?)).await
    }

    /// Puts a key.
    pub async fn kv_put(&self, at: impl AsRef<[u8]>, value: Vec<u8>, expect: Option<u64>) -> Done {
        let call = KV_PUT.at(key(at.as_ref())?);
        self.call(call.bytes(value).if_match(expect)).await
    }

    /// Deletes a key.
    pub async fn kv_delete(&self, at: impl AsRef<[u8]>, expect: Option<u64>) -> Answer<Deleted> {
        let call = KV_DELETE.at(key(at.as_ref())?);
        self.call(call.if_match(expect)).await
    }

    /// Deletes all keys that begin with `prefix`.
    pub async fn kv_delete_prefix(&self, prefix: &str) -> Answer<Deleted> {
        let call = KV_DELETE_PREFIX.call();
        self.call(call.query("prefix", prefix)).await
    }

    /// Lists the pairs whose keys begin with `prefix`.
    pub async fn kv_list(&self, prefix: &str, page: Paging) -> List<Pair> {
        self.read(KV_LIST.call().query("prefix", prefix).page(page)).await
    }

    /// Lists the pairs in a range.
    pub async fn kv_list_range(&self, keys: KeyRange<'_>, page: Paging) -> List<Pair> {
        let call = KV_LIST
            .call()
            .query("prefix", keys.prefix)
            .maybe("from", keys.from)
            .maybe("to", keys.to);
        self.read(call.page(page)).await
    }

    /// Lists the pairs that manifests can declare: those without a lease or a short retention.
    pub(crate) async fn kv_list_permanent(&self, prefix: &str, page: Paging) -> List<Pair> {
        match self
            .read(
                KV_LIST
                    .call()
                    .query("prefix", prefix)
                    .query("permanent", "true")
                    .page(page.clone()),
            )
            .await
        {
            // All keys of an earlier release are permanent.
            Err(Error::Refused(problem)) if problem.code == "query_invalid" => {
                self.kv_list(prefix, page).await
            }
            listed => listed,
        }
    }

    /// Deletes the keys in a range.
    pub async fn kv_delete_range(&self, keys: KeyRange<'_>) -> Answer<Deleted> {
        let call = KV_DELETE_PREFIX.call().query("prefix", keys.prefix);
        self.call(call.maybe("from", keys.from).maybe("to", keys.to))
            .await
    }

    /// Puts a key that is deleted when the lease ends.
    pub async fn kv_put_leased(
        &self,
        at: impl AsRef<[u8]>,
        value: Vec<u8>,
        lease: &str,
        expect: Option<u64>,
    ) -> Done {
        let call = KV_PUT.at(key(at.as_ref())?).query("lease", lease);
        self.call(call.bytes(value).if_match(expect)).await
    }

    /// Creates a lease.
    pub async fn kv_lease_grant(&self, ttl_s: u64) -> Answer<Granted> {
        self.call(KV_LEASE_GRANT.call().json(&Grant { ttl_s })).await
    }

    /// Lists the leases.
    pub async fn kv_lease_list(&self, page: Paging) -> List<Lease> {
        self.read_present(KV_LEASE_LIST.call().page(page)).await
    }

    /// Reads a lease with its keys.
    pub async fn kv_lease_get(&self, id: &str) -> Answer<Lease> {
        self.read_present(KV_LEASE_GET.with(&[&id])?).await
    }

    /// Restarts the TTL of a lease.
    pub async fn kv_lease_renew(&self, id: &str) -> Answer<Granted> {
        self.call(KV_LEASE_RENEW.with(&[&id])?).await
    }

    /// Ends a lease and deletes its keys.
    pub async fn kv_lease_revoke(&self, id: &str) -> Done {
        self.call(KV_LEASE_REVOKE.with(&[&id])?).await
    }

    /// Joins the queue of a lock without waiting. The caller has the lock once the holder has the caller's lease.
    pub async fn kv_lock(&self, name: &str, request: &LockRequest) -> Answer<Lock> {
        self.call(KV_LOCK.at(lock(name)?).json(request)).await
    }

    /// Reads the holder of a lock.
    pub async fn kv_lock_get(&self, name: &str) -> Answer<Lock> {
        self.read_present(KV_LOCK_GET.at(lock(name)?)).await
    }

    /// Lists the prefixes with a short retention.
    pub async fn kv_retention(&self) -> Answer<Retention> {
        self.read_present(KV_RETENTION.call()).await
    }

    /// Keeps the changes of the keys with this prefix out of the event log.
    pub async fn kv_retention_shorten(&self, prefix: &str) -> Done {
        self.call(KV_RETENTION_SHORTEN.call().query("prefix", prefix))
            .await
    }

    /// Records the changes of the keys with this prefix in the event log again.
    pub async fn kv_retention_restore(&self, prefix: &str) -> Done {
        self.call(KV_RETENTION_RESTORE.call().query("prefix", prefix))
            .await
    }

    /// Writes keys from etcd.
    pub async fn kv_import(&self, part: &Import) -> Done {
        self.call(KV_IMPORT.call().json(part)).await
    }

    /// Runs a transaction: compares keys, then applies one of two branches, in one revision.
    pub async fn kv_txn(&self, txn: &Txn) -> Answer<TxnResult> {
        self.call(KV_TXN.call().json(txn)).await
    }

    /// Follows the changes of keys that begin with `prefix` after `after`, from now on without it.
    pub async fn kv_watch(&self, prefix: &str, after: Option<u64>) -> Result<Stream<Change>, Error> {
        Stream::open(self, KV_WATCH.path, vec![("prefix", prefix.to_owned())], after).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_survives_its_url() {
        for bytes in [
            &b"site/name"[..],
            b"watch",
            b"txn",
            b"a/../b",
            b"a//b",
            b"/a",
            b"a b?c=d#e%2f",
            b"\xff\x00/x",
            b"...",
        ] {
            let path = key(bytes).expect("a path");
            let url: reqwest::Url = format!("http://127.0.0.1:1{path}").parse().expect("a URL");
            let rest = url.path().strip_prefix("/v1/kv/").expect("the path stays");
            let decoded: Vec<u8> = percent_encoding::percent_decode_str(rest).collect();
            assert_eq!(decoded, bytes, "{path}");
        }
        assert!(key(b"..").is_err());
    }
}
