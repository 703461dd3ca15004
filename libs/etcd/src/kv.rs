//! The KV service.

use crate::message::messages;

messages! {
    ResponseHeader {
        cluster_id: u64 = 1 uint64;
        member_id: u64 = 2 uint64;
        revision: i64 = 3 int64;
        raft_term: u64 = 4 uint64;
    }

    /// A response that has only a header.
    HeaderOnly {
        header: Option<ResponseHeader> = 1 message;
    }

    /// A request without fields.
    Empty {}

    KeyValue {
        key: Vec<u8> = 1 bytes;
        create_revision: i64 = 2 int64;
        mod_revision: i64 = 3 int64;
        version: i64 = 4 int64;
        value: Vec<u8> = 5 bytes;
        lease: i64 = 6 int64;
    }

    RangeRequest {
        key: Vec<u8> = 1 bytes;
        range_end: Vec<u8> = 2 bytes;
        limit: i64 = 3 int64;
        revision: i64 = 4 int64;
        sort_order: i32 = 5 int32 ["NONE", "ASCEND", "DESCEND"];
        sort_target: i32 = 6 int32 ["KEY", "VERSION", "CREATE", "MOD", "VALUE"];
        serializable: bool = 7 bool;
        keys_only: bool = 8 bool;
        count_only: bool = 9 bool;
        min_mod_revision: i64 = 10 int64;
        max_mod_revision: i64 = 11 int64;
        min_create_revision: i64 = 12 int64;
        max_create_revision: i64 = 13 int64;
    }

    RangeResponse {
        header: Option<ResponseHeader> = 1 message;
        kvs: Vec<KeyValue> = 2 message repeated;
        more: bool = 3 bool;
        count: i64 = 4 int64;
    }

    PutRequest {
        key: Vec<u8> = 1 bytes;
        value: Vec<u8> = 2 bytes;
        lease: i64 = 3 int64;
        prev_kv: bool = 4 bool;
        ignore_value: bool = 5 bool;
        ignore_lease: bool = 6 bool;
    }

    PutResponse {
        header: Option<ResponseHeader> = 1 message;
        prev_kv: Option<KeyValue> = 2 message;
    }

    DeleteRangeRequest {
        key: Vec<u8> = 1 bytes;
        range_end: Vec<u8> = 2 bytes;
        prev_kv: bool = 3 bool;
    }

    DeleteRangeResponse {
        header: Option<ResponseHeader> = 1 message;
        deleted: i64 = 2 int64;
        prev_kvs: Vec<KeyValue> = 3 message repeated;
    }

    RequestOp {
        request_range: Option<RangeRequest> = 1 message;
        request_put: Option<PutRequest> = 2 message;
        request_delete_range: Option<DeleteRangeRequest> = 3 message;
        request_txn: Option<TxnRequest> = 4 message;
    }

    ResponseOp {
        response_range: Option<RangeResponse> = 1 message;
        response_put: Option<PutResponse> = 2 message;
        response_delete_range: Option<DeleteRangeResponse> = 3 message;
        response_txn: Option<TxnResponse> = 4 message;
    }

    Compare {
        result: i32 = 1 int32 ["EQUAL", "GREATER", "LESS", "NOT_EQUAL"];
        target: i32 = 2 int32 ["VERSION", "CREATE", "MOD", "VALUE", "LEASE"];
        key: Vec<u8> = 3 bytes;
        version: i64 = 4 int64;
        create_revision: i64 = 5 int64;
        mod_revision: i64 = 6 int64;
        value: Vec<u8> = 7 bytes;
        lease: i64 = 8 int64;
        range_end: Vec<u8> = 64 bytes;
    }

    TxnRequest {
        compare: Vec<Compare> = 1 message repeated;
        success: Vec<RequestOp> = 2 message repeated;
        failure: Vec<RequestOp> = 3 message repeated;
    }

    TxnResponse {
        header: Option<ResponseHeader> = 1 message;
        succeeded: bool = 2 bool;
        responses: Vec<ResponseOp> = 3 message repeated;
    }

    CompactionRequest {
        revision: i64 = 1 int64;
        physical: bool = 2 bool;
    }
}

/// The `range_end` that selects all keys from `key` on.
pub const OPEN_END: &[u8] = b"\0";

/// The `key` and `range_end` that select all keys with a prefix.
pub fn prefix_range(prefix: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let key = if prefix.is_empty() { OPEN_END } else { prefix };
    let end = match prefix.iter().rposition(|byte| *byte < u8::MAX) {
        Some(last) => [&prefix[..last], &[prefix[last] + 1]].concat(),
        None => OPEN_END.to_vec(),
    };
    (key.to_vec(), end)
}
