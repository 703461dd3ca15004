//! The Lease service.

use crate::ResponseHeader;
use crate::message::messages;

messages! {
    LeaseGrantRequest {
        ttl: i64 = 1 int64, "TTL";
        id: i64 = 2 int64, "ID";
    }

    /// Revokes or renews a lease.
    LeaseRequest {
        id: i64 = 1 int64, "ID";
    }

    /// The response to a grant or a renewal.
    LeaseResponse {
        header: Option<ResponseHeader> = 1 message;
        id: i64 = 2 int64, "ID";
        ttl: i64 = 3 int64, "TTL";
    }

    LeaseTimeToLiveRequest {
        id: i64 = 1 int64, "ID";
        keys: bool = 2 bool;
    }

    LeaseTimeToLiveResponse {
        header: Option<ResponseHeader> = 1 message;
        id: i64 = 2 int64, "ID";
        ttl: i64 = 3 int64, "TTL";
        granted_ttl: i64 = 4 int64, "grantedTTL";
        keys: Vec<Vec<u8>> = 5 bytes repeated;
    }

    LeaseStatus {
        id: i64 = 1 int64, "ID";
    }

    LeaseLeasesResponse {
        header: Option<ResponseHeader> = 1 message;
        leases: Vec<LeaseStatus> = 2 message repeated;
    }
}
