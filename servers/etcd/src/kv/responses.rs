//! Converts the results of transactions to responses.

use crate::protocol::kv::*;
use onward_statemachine::services::kv::ranges::Entry;
use onward_statemachine::services::kv::transaction::{OperationResult, Response};

pub(crate) fn key_value(entry: Entry) -> KeyValue {
    KeyValue {
        key: entry.key.0,
        create_revision: entry.created.cast_signed(),
        mod_revision: entry.modified.cast_signed(),
        version: entry.version.cast_signed(),
        value: entry.value,
        lease: entry.lease.map_or(0, |lease| lease.0.cast_signed()),
    }
}

pub(super) fn operation(header: Option<ResponseHeader>, result: OperationResult) -> ResponseOp {
    let mut response = ResponseOp::default();
    match result {
        OperationResult::Put { previous } => {
            response.response_put = Some(PutResponse {
                header,
                prev_kv: previous.map(key_value),
            });
        }
        OperationResult::Delete { count, previous } => {
            response.response_delete_range = Some(DeleteRangeResponse {
                header,
                deleted: count.cast_signed(),
                prev_kvs: previous.into_iter().map(key_value).collect(),
            });
        }
        OperationResult::Range(listing) => {
            response.response_range = Some(RangeResponse {
                header,
                kvs: listing.entries.into_iter().map(key_value).collect(),
                more: listing.more,
                count: listing.count.cast_signed(),
            });
        }
        OperationResult::Nested(nested) => {
            response.response_txn = Some(transaction(Some(ResponseHeader::default()), nested));
        }
    }
    response
}

pub(super) fn transaction(header: Option<ResponseHeader>, response: Response) -> TxnResponse {
    let convert = |(revision, result): (u64, _)| {
        operation(
            Some(ResponseHeader {
                revision: revision.cast_signed(),
                ..ResponseHeader::default()
            }),
            result,
        )
    };
    TxnResponse {
        header,
        succeeded: response.succeeded,
        responses: response.results.into_iter().map(convert).collect(),
    }
}
