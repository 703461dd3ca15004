//! Each method with its gRPC path and its paths below `/v3/` in the JSON gateway.

use crate::auth::*;
use crate::cluster::*;
use crate::kv::*;
use crate::leases::*;
use crate::locks::*;
use crate::watch::*;
use std::marker::PhantomData;

pub struct Method<Request, Response> {
    pub path: &'static str,
    pub gateway_paths: &'static [&'static str],
    messages: PhantomData<fn(Request) -> Response>,
}

macro_rules! methods {
    ($($NAME:ident: $Request:ty => $Response:ty = $path:literal $($gateway:literal)+;)*) => {$(
        pub const $NAME: &Method<$Request, $Response> = &Method {
            path: $path,
            gateway_paths: &[$($gateway),+],
            messages: PhantomData,
        };
    )*};
}

methods! {
    RANGE: RangeRequest => RangeResponse = "/etcdserverpb.KV/Range" "kv/range";
    PUT: PutRequest => PutResponse = "/etcdserverpb.KV/Put" "kv/put";
    DELETE_RANGE: DeleteRangeRequest => DeleteRangeResponse = "/etcdserverpb.KV/DeleteRange" "kv/deleterange";
    TXN: TxnRequest => TxnResponse = "/etcdserverpb.KV/Txn" "kv/txn";
    COMPACT: CompactionRequest => HeaderOnly = "/etcdserverpb.KV/Compact" "kv/compaction";
    WATCH: WatchRequest => WatchResponse = "/etcdserverpb.Watch/Watch" "watch";
    LEASE_GRANT: LeaseGrantRequest => LeaseResponse = "/etcdserverpb.Lease/LeaseGrant" "lease/grant";
    LEASE_REVOKE: LeaseRequest => HeaderOnly = "/etcdserverpb.Lease/LeaseRevoke" "lease/revoke" "kv/lease/revoke";
    LEASE_KEEP_ALIVE: LeaseRequest => LeaseResponse = "/etcdserverpb.Lease/LeaseKeepAlive" "lease/keepalive";
    LEASE_TIME_TO_LIVE: LeaseTimeToLiveRequest => LeaseTimeToLiveResponse =
        "/etcdserverpb.Lease/LeaseTimeToLive" "lease/timetolive" "kv/lease/timetolive";
    LEASE_LEASES: Empty => LeaseLeasesResponse = "/etcdserverpb.Lease/LeaseLeases" "lease/leases" "kv/lease/leases";
    MEMBER_LIST: Empty => MemberListResponse = "/etcdserverpb.Cluster/MemberList" "cluster/member/list";
    MEMBER_ADD: Empty => HeaderOnly = "/etcdserverpb.Cluster/MemberAdd" "cluster/member/add";
    MEMBER_REMOVE: Empty => HeaderOnly = "/etcdserverpb.Cluster/MemberRemove" "cluster/member/remove";
    MEMBER_UPDATE: Empty => HeaderOnly = "/etcdserverpb.Cluster/MemberUpdate" "cluster/member/update";
    MEMBER_PROMOTE: Empty => HeaderOnly = "/etcdserverpb.Cluster/MemberPromote" "cluster/member/promote";
    ALARM: AlarmRequest => AlarmResponse = "/etcdserverpb.Maintenance/Alarm" "maintenance/alarm";
    STATUS: Empty => StatusResponse = "/etcdserverpb.Maintenance/Status" "maintenance/status";
    DEFRAGMENT: Empty => HeaderOnly = "/etcdserverpb.Maintenance/Defragment" "maintenance/defragment";
    HASH: HashKvRequest => HashKvResponse = "/etcdserverpb.Maintenance/Hash" "maintenance/hash";
    HASH_KV: HashKvRequest => HashKvResponse = "/etcdserverpb.Maintenance/HashKV" "maintenance/hashkv";
    SNAPSHOT: Empty => HeaderOnly = "/etcdserverpb.Maintenance/Snapshot" "maintenance/snapshot";
    MOVE_LEADER: MoveLeaderRequest => HeaderOnly =
        "/etcdserverpb.Maintenance/MoveLeader" "maintenance/transfer-leadership";
    DOWNGRADE: Empty => HeaderOnly = "/etcdserverpb.Maintenance/Downgrade" "maintenance/downgrade";
    AUTH_ENABLE: Empty => HeaderOnly = "/etcdserverpb.Auth/AuthEnable" "auth/enable";
    AUTH_DISABLE: Empty => HeaderOnly = "/etcdserverpb.Auth/AuthDisable" "auth/disable";
    AUTH_STATUS: Empty => AuthStatusResponse = "/etcdserverpb.Auth/AuthStatus" "auth/status";
    AUTHENTICATE: Credentials => AuthenticateResponse = "/etcdserverpb.Auth/Authenticate" "auth/authenticate";
    USER_ADD: UserAddRequest => HeaderOnly = "/etcdserverpb.Auth/UserAdd" "auth/user/add";
    USER_GET: NameRequest => RolesResponse = "/etcdserverpb.Auth/UserGet" "auth/user/get";
    USER_LIST: Empty => UserListResponse = "/etcdserverpb.Auth/UserList" "auth/user/list";
    USER_DELETE: NameRequest => HeaderOnly = "/etcdserverpb.Auth/UserDelete" "auth/user/delete";
    USER_CHANGE_PASSWORD: Credentials => HeaderOnly = "/etcdserverpb.Auth/UserChangePassword" "auth/user/changepw";
    USER_GRANT_ROLE: UserGrantRoleRequest => HeaderOnly = "/etcdserverpb.Auth/UserGrantRole" "auth/user/grant";
    USER_REVOKE_ROLE: UserRevokeRoleRequest => HeaderOnly = "/etcdserverpb.Auth/UserRevokeRole" "auth/user/revoke";
    ROLE_ADD: NameRequest => HeaderOnly = "/etcdserverpb.Auth/RoleAdd" "auth/role/add";
    ROLE_GET: RoleRequest => RoleGetResponse = "/etcdserverpb.Auth/RoleGet" "auth/role/get";
    ROLE_LIST: Empty => RolesResponse = "/etcdserverpb.Auth/RoleList" "auth/role/list";
    ROLE_DELETE: RoleRequest => HeaderOnly = "/etcdserverpb.Auth/RoleDelete" "auth/role/delete";
    ROLE_GRANT_PERMISSION: RoleGrantPermissionRequest => HeaderOnly =
        "/etcdserverpb.Auth/RoleGrantPermission" "auth/role/grant";
    ROLE_REVOKE_PERMISSION: RoleRevokePermissionRequest => HeaderOnly =
        "/etcdserverpb.Auth/RoleRevokePermission" "auth/role/revoke";
    LOCK: LockRequest => LockResponse = "/v3lockpb.Lock/Lock" "lock/lock";
    UNLOCK: UnlockRequest => HeaderOnly = "/v3lockpb.Lock/Unlock" "lock/unlock";
    CAMPAIGN: CampaignRequest => CampaignResponse = "/v3electionpb.Election/Campaign" "election/campaign";
    PROCLAIM: ProclaimRequest => HeaderOnly = "/v3electionpb.Election/Proclaim" "election/proclaim";
    LEADER: LeaderRequest => LeaderResponse = "/v3electionpb.Election/Leader" "election/leader";
    OBSERVE: LeaderRequest => LeaderResponse = "/v3electionpb.Election/Observe" "election/observe";
    RESIGN: ResignRequest => HeaderOnly = "/v3electionpb.Election/Resign" "election/resign";
}
