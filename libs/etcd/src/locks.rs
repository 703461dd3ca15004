//! The Lock and Election services.

use crate::kv::{KeyValue, ResponseHeader};
use crate::message::messages;

messages! {
    LockRequest {
        name: Vec<u8> = 1 bytes;
        lease: i64 = 2 int64;
    }

    LockResponse {
        header: Option<ResponseHeader> = 1 message;
        key: Vec<u8> = 2 bytes;
    }

    UnlockRequest {
        key: Vec<u8> = 1 bytes;
    }

    CampaignRequest {
        name: Vec<u8> = 1 bytes;
        lease: i64 = 2 int64;
        value: Vec<u8> = 3 bytes;
    }

    LeaderKey {
        name: Vec<u8> = 1 bytes;
        key: Vec<u8> = 2 bytes;
        rev: i64 = 3 int64;
        lease: i64 = 4 int64;
    }

    CampaignResponse {
        header: Option<ResponseHeader> = 1 message;
        leader: Option<LeaderKey> = 2 message;
    }

    LeaderRequest {
        name: Vec<u8> = 1 bytes;
    }

    LeaderResponse {
        header: Option<ResponseHeader> = 1 message;
        kv: Option<KeyValue> = 2 message;
    }

    ProclaimRequest {
        leader: Option<LeaderKey> = 1 message;
        value: Vec<u8> = 2 bytes;
    }

    ResignRequest {
        leader: Option<LeaderKey> = 1 message;
    }
}
