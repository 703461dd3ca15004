//! The Watch service.

use crate::kv::{Empty, KeyValue, ResponseHeader};
use crate::message::messages;

messages! {
    WatchRequest {
        create_request: Option<WatchCreateRequest> = 1 message;
        cancel_request: Option<WatchCancelRequest> = 2 message;
        progress_request: Option<Empty> = 3 message;
    }

    WatchCreateRequest {
        key: Vec<u8> = 1 bytes;
        range_end: Vec<u8> = 2 bytes;
        start_revision: i64 = 3 int64;
        progress_notify: bool = 4 bool;
        filters: Vec<i32> = 5 int32 repeated ["NOPUT", "NODELETE"];
        prev_kv: bool = 6 bool;
        watch_id: i64 = 7 int64;
        fragment: bool = 8 bool;
    }

    WatchCancelRequest {
        watch_id: i64 = 1 int64;
    }

    WatchResponse {
        header: Option<ResponseHeader> = 1 message;
        watch_id: i64 = 2 int64;
        created: bool = 3 bool;
        canceled: bool = 4 bool;
        compact_revision: i64 = 5 int64;
        cancel_reason: String = 6 string;
        fragment: bool = 7 bool;
        events: Vec<Event> = 11 message repeated;
    }

    Event {
        kind: i32 = 1 int32, "type" ["PUT", "DELETE"];
        kv: Option<KeyValue> = 2 message;
        prev_kv: Option<KeyValue> = 3 message;
    }
}

/// The kinds of events. The filter with the same number excludes them.
pub const PUT: i32 = 0;
pub const DELETE: i32 = 1;
