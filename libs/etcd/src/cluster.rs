//! The Cluster and Maintenance services.

use crate::ResponseHeader;
use crate::message::messages;

messages! {
    Member {
        id: u64 = 1 uint64, "ID";
        name: String = 2 string;
        peer_urls: Vec<String> = 3 string repeated, "peerURLs";
        client_urls: Vec<String> = 4 string repeated, "clientURLs";
        is_learner: bool = 5 bool, "isLearner";
    }

    MemberListResponse {
        header: Option<ResponseHeader> = 1 message;
        members: Vec<Member> = 2 message repeated;
    }

    StatusResponse {
        header: Option<ResponseHeader> = 1 message;
        version: String = 2 string;
        db_size: i64 = 3 int64, "dbSize";
        leader: u64 = 4 uint64;
        raft_index: u64 = 5 uint64, "raftIndex";
        raft_term: u64 = 6 uint64, "raftTerm";
        raft_applied_index: u64 = 7 uint64, "raftAppliedIndex";
        errors: Vec<String> = 8 string repeated;
        db_size_in_use: i64 = 9 int64, "dbSizeInUse";
        is_learner: bool = 10 bool, "isLearner";
    }

    AlarmRequest {
        action: i32 = 1 int32 ["GET", "ACTIVATE", "DEACTIVATE"];
    }

    AlarmMember {
        member_id: u64 = 1 uint64, "memberID";
        alarm: i32 = 2 int32 ["NONE", "NOSPACE", "CORRUPT"];
    }

    AlarmResponse {
        header: Option<ResponseHeader> = 1 message;
        alarms: Vec<AlarmMember> = 2 message repeated;
    }

    HashKvRequest {
        revision: i64 = 1 int64;
    }

    HashKvResponse {
        header: Option<ResponseHeader> = 1 message;
        hash: u32 = 2 uint32;
        compact_revision: i64 = 3 int64;
    }

    MoveLeaderRequest {
        target_id: u64 = 1 uint64, "targetID";
    }
}
