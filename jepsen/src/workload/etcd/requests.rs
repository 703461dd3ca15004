//! The etcd requests that several workloads send.

use crate::client::{Answer, Client};
use onward_servers_etcd_protocol::ResponseHeader;
use onward_servers_etcd_protocol::kv::{
    Compare, PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest, prefix_range,
};
use onward_servers_etcd_protocol::leases::{LeaseGrantRequest, LeaseRequest};
use onward_servers_etcd_protocol::methods::{LEASE_GRANT, LEASE_KEEP_ALIVE, PUT, RANGE, TXN};
use serde_json::{Value, json};

/// The TTL of every lease, which is the minimum.
pub(super) const TTL_S: u64 = 2;
/// The values of [`Compare::target`].
const CREATE_REVISION: i32 = 1;
const MOD_REVISION: i32 = 2;

pub(super) fn revision(header: Option<&ResponseHeader>) -> Option<u64> {
    header.map(|header| header.revision.cast_unsigned())
}

pub(super) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Reads all keys with a prefix, linearizably.
pub(super) async fn list(client: &mut Client, prefix: &str) -> Result<RangeResponse, Answer> {
    let (key, range_end) = prefix_range(prefix.as_bytes());
    let request = RangeRequest {
        key,
        range_end,
        ..RangeRequest::default()
    };
    client.etcd(RANGE, request, false).await
}

pub(super) fn put_request(key: &str, value: &str) -> PutRequest {
    PutRequest {
        key: key.as_bytes().to_vec(),
        value: value.as_bytes().to_vec(),
        ..PutRequest::default()
    }
}

pub(super) async fn put(client: &mut Client, request: PutRequest) -> Result<Answer, Answer> {
    let response = client.etcd(PUT, request, true).await?;
    Ok(Answer::ok(Value::Null, revision(response.header.as_ref())))
}

pub(super) fn created_at(key: &str, revision: u64) -> Compare {
    Compare {
        target: CREATE_REVISION,
        key: key.as_bytes().to_vec(),
        create_revision: revision.cast_signed(),
        ..Compare::default()
    }
}

pub(super) fn modified_at(key: &str, revision: u64) -> Compare {
    Compare {
        target: MOD_REVISION,
        key: key.as_bytes().to_vec(),
        mod_revision: revision.cast_signed(),
        ..Compare::default()
    }
}

/// Puts keys in one transaction. Fails with the error `mismatch` unless all comparisons hold.
pub(super) async fn put_if(
    client: &mut Client,
    compare: Vec<Compare>,
    puts: Vec<PutRequest>,
    mismatch: &str,
) -> Result<Answer, Answer> {
    let mut request = TxnRequest {
        compare,
        ..TxnRequest::default()
    };
    for put in puts {
        request.success.push(RequestOp {
            request_put: Some(put),
            ..RequestOp::default()
        });
    }
    let response = client.etcd(TXN, request, true).await?;
    if !response.succeeded {
        return Err(Answer::etcd_refusal(mismatch));
    }
    Ok(Answer::ok(Value::Null, revision(response.header.as_ref())))
}

/// Grants a lease and returns its ID. If `id` is 0, the server chooses it.
pub(super) async fn grant(client: &mut Client, id: i64) -> Result<i64, Answer> {
    let request = LeaseGrantRequest {
        ttl: TTL_S.cast_signed(),
        id,
    };
    Ok(client.etcd(LEASE_GRANT, request, true).await?.id)
}

/// Sends one keep-alive on a stream of its own. The answer is the TTL, which is 0 if the lease does not exist.
pub(super) async fn renew(client: &mut Client, id: i64) -> Result<Answer, Answer> {
    let response = client.etcd(LEASE_KEEP_ALIVE, LeaseRequest { id }, true).await?;
    Ok(Answer::ok(json!(response.ttl), None))
}
