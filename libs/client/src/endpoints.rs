//! The method and path of every route. The client sends requests to them, and the server binds a handler to each.

use http::Method;

/// One method at one path.
#[derive(Debug)]
pub struct Endpoint {
    pub method: Method,
    /// With `{name}` for one segment, and `{*name}` for all that follow.
    pub path: &'static str,
}

macro_rules! declare {
    ($($NAME:ident = $METHOD:ident $path:literal;)*) => {
        $(
            #[doc = concat!("`", stringify!($METHOD), " ", $path, "`")]
            pub const $NAME: Endpoint = Endpoint { method: Method::$METHOD, path: $path };
        )*

        /// All endpoints.
        pub const ALL: &[Endpoint] = &[$($NAME),*];
    };
}

// A name in lower case is the `operationId` in the OpenAPI document, so it must not change.
declare! {
    CLUSTER_INVITE = POST "/v1/cluster/invitations";
    CLUSTER_JOIN = POST "/v1/cluster/join";
    CLUSTER_RENEW_KEYS = POST "/v1/cluster/keys";
    WHOAMI = GET "/v1/whoami";
    TOKEN_LIST = GET "/v1/tokens";
    TOKEN_CREATE = POST "/v1/tokens";
    TOKEN_GET = GET "/v1/tokens/{token}";
    TOKEN_REVOKE = DELETE "/v1/tokens/{token}";
    TOKEN_DEPENDENTS = GET "/v1/tokens/{token}/dependents";
    TOKEN_ASSIGN = PUT "/v1/tokens/{token}/person";
    PERSON_REVOKE = DELETE "/v1/people/{person}";
    CREDENTIAL_LIST = GET "/v1/credentials";
    CREDENTIAL_ROTATE = POST "/v1/credentials/rotate";
    INVITATION_LIST = GET "/v1/invitations";
    INVITATION_REVOKE = DELETE "/v1/invitations/{id}";
    ROLE_LIST = GET "/v1/roles";
    ROLE_GET = GET "/v1/roles/{role}";
    ROLE_SET = PUT "/v1/roles/{role}";
    ROLE_DELETE = DELETE "/v1/roles/{role}";
    TEAM_LIST = GET "/v1/teams";
    TEAM_GET = GET "/v1/teams/{team}";
    TEAM_SET = PUT "/v1/teams/{team}";
    TEAM_DELETE = DELETE "/v1/teams/{team}";
    TEAM_ASSIGN = POST "/v1/teams/{team}/objects";
    TEAM_TERMS_SET = PUT "/v1/teams/{team}/terms";
    TEAM_DISK_USAGE = GET "/v1/teams/{team}/disk-usage";
    TEAM_SUSPEND = PUT "/v1/teams/{team}/suspension";
    TEAM_RESUME = DELETE "/v1/teams/{team}/suspension";
    TEAM_PURGE_CHECK = GET "/v1/teams/{team}/purge";
    TEAM_PURGE = POST "/v1/teams/{team}/purge";
    TEAM_POLICY_SET = PUT "/v1/team-policy";
    TEAM_DEFAULTS_GET = GET "/v1/team-defaults";
    TEAM_DEFAULTS_SET = PUT "/v1/team-defaults";
    APP_SHARE = PUT "/v1/apps/{app}/shares/{team}";
    APP_UNSHARE = DELETE "/v1/apps/{app}/shares/{team}";
    ACCESS_REQUIRE = POST "/v1/access/require";
    ACCESS_GET = GET "/v1/access";
    SESSION_OPEN = POST "/v1/sessions";
    TICKET_ISSUE = POST "/v1/tickets";
    TICKET_REDEEM = POST "/v1/tickets/redeem";
    SSO_GET = GET "/v1/sso";
    SSO_START = POST "/v1/sso/start";
    SSO_FINISH = POST "/v1/sso/finish";
    SSO_VISIT = POST "/v1/sso/visit";
    SSO_POLL = POST "/v1/sso/poll";
    SSO_SIGN_OUT = DELETE "/v1/sso/session";

    BATCH = POST "/v1/batch";

    CERTIFICATE_LIST = GET "/v1/certificates";
    CERTIFICATE_PUT = PUT "/v1/certificates/{name}";
    CERTIFICATE_REMOVE = DELETE "/v1/certificates/{name}";
    CERTIFICATE_RENEW = POST "/v1/certificates/{name}/renew";
    INGRESS_AUTHORITY = GET "/v1/ingress/authority";

    CLUSTER_BACKUPS = GET "/v1/cluster/backups";
    CLUSTER_BACKUP = GET "/v1/cluster/backup";

    CLUSTER_ADD = POST "/v1/cluster/members";
    CLUSTER_REPLACE = POST "/v1/cluster/members/{node}/replace";
    CLUSTER_REMOVE = DELETE "/v1/cluster/members/{node}";
    CLUSTER_TRANSFER = POST "/v1/cluster/transfer";
    STANDBY_GET = GET "/v1/standby";
    STANDBY_ACTIVATE = POST "/v1/standby/activate";
    RECOVERY_GET = GET "/v1/recovery";
    RECOVERY_END_DRILL = POST "/v1/recovery/end-drill";
    RECOVERY_RESUME = POST "/v1/recovery/resume";
    RECOVERY_CANCEL = POST "/v1/recovery/cancel";
    UPGRADE_GET = GET "/v1/cluster/upgrade";
    UPGRADE_START = POST "/v1/cluster/upgrade";
    UPGRADE_CHECK = POST "/v1/cluster/upgrade/check";
    UPGRADE_KEYS = GET "/v1/cluster/upgrade/keys";
    UPGRADE_RESUME = POST "/v1/cluster/upgrade/resume";
    UPGRADE_CONFIRM = POST "/v1/cluster/upgrade/confirm";
    UPGRADE_ROLLBACK = POST "/v1/cluster/upgrade/rollback";

    CLUSTER = GET "/v1/cluster";
    CLUSTER_HASH = GET "/v1/cluster/hash";
    HEALTHZ = GET "/healthz";
    READYZ = GET "/readyz";
    METRICS = GET "/metrics";
    ERRORS = GET "/v1/errors";
    OPENAPI = GET "/v1/openapi.json";

    APP_ADDRESSES = GET "/v1/apps/{app}/addresses";

    APP_LIST = GET "/v1/apps";
    APP_GET = GET "/v1/apps/{app}";
    APP_SET = PUT "/v1/apps/{app}";
    APP_DELETE = DELETE "/v1/apps/{app}";
    APP_START = POST "/v1/apps/{app}/start";
    APP_STOP = POST "/v1/apps/{app}/stop";

    ADDON_LIST = GET "/v1/addons";
    ADDON_ADD = PUT "/v1/apps/{app}/addons/{addon}";
    ADDON_UPGRADE = POST "/v1/apps/{app}/addons/{addon}/upgrade";
    ADDON_SHARE = POST "/v1/apps/{app}/addons/{addon}/share";
    ADDON_ROTATE_PASSWORD = POST "/v1/apps/{app}/addons/{addon}/rotate-password";
    ADDON_PROMOTE = POST "/v1/apps/{app}/addons/{addon}/promote";
    ADDON_SWITCH_OVER = POST "/v1/apps/{app}/addons/{addon}/switchover";
    ADDON_CONFIGURE = PUT "/v1/apps/{app}/addons/{addon}/options";
    ADDON_REMOVE = DELETE "/v1/apps/{app}/addons/{addon}";
    BUCKET_RESTORE = POST "/v1/apps/{app}/bucket/restore";
    BUCKET_KEY = GET "/v1/apps/{app}/bucket/key";
    BUCKET_EXPORT = GET "/v1/apps/{app}/bucket/export";
    BUCKET_OBJECT_CHECK = POST "/v1/apps/{app}/bucket/objects";
    BUCKET_OBJECT_PUT = PUT "/v1/apps/{app}/bucket/objects";

    APP_BACKUP_GET = GET "/v1/apps/{app}/backups/{number}";
    APP_BACKUP_IMPORT = POST "/v1/apps/{app}/data/import";
    APP_BACKUPS = GET "/v1/apps/{app}/backups";
    APP_BACK_UP = POST "/v1/apps/{app}/backups";
    APP_DATA_RESTORE = POST "/v1/apps/{app}/data/restore";
    APP_DATA_MOVE = POST "/v1/apps/{app}/data/move";
    APP_DATA_UNDO = POST "/v1/apps/{app}/data/undo";
    APP_DATA_RECOVER = POST "/v1/apps/{app}/data/recover";
    DATABASE_COPIES = GET "/v1/apps/{app}/data/database-copies";
    DATABASE_RESTORE_COPY = POST "/v1/apps/{app}/data/restore-copy";
    APP_DATA_LOAD = POST "/v1/apps/{app}/data/load";
    APP_DATA_ACKNOWLEDGE = POST "/v1/apps/{app}/data/acknowledge";
    APP_DATA_COPIES = GET "/v1/apps/{app}/data/copies";
    APP_DATA_COPY_USE = POST "/v1/apps/{app}/data/copies/{copy}/use";
    APP_DATA_COPY_DELETE = DELETE "/v1/apps/{app}/data/copies/{copy}";
    APP_BACKUP_VERIFY = POST "/v1/apps/{app}/backups/{number}/verify";
    APP_BACKUP_DELETE = DELETE "/v1/apps/{app}/backups/{number}";
    APP_DATA_PLAN = GET "/v1/apps/{app}/data/plan";
    OPERATION_LIST = GET "/v1/operations";
    OPERATION_GET = GET "/v1/operations/{id}";
    OPERATION_CANCEL = POST "/v1/operations/{id}/cancel";
    TRASH_LIST = GET "/v1/trash";
    TRASH_RESTORE = POST "/v1/trash/{id}/restore";
    TRASH_DISCARD = DELETE "/v1/trash/{id}";
    NODE_DATA = GET "/v1/nodes/{node}/data";
    NODE_EVACUATE = POST "/v1/nodes/{node}/evacuate";

    BUILD_LIST = GET "/v1/apps/{app}/builds";
    BUILD_GET = GET "/v1/apps/{app}/builds/{number}";

    APP_EXEC = GET "/v1/apps/{app}/exec";
    APP_CONNECT = GET "/v1/apps/{app}/connect";

    APP_DATA_GIVE_UP = DELETE "/v1/apps/{app}/data";

    APP_FIGURES = GET "/v1/app-figures";
    APP_METRICS = GET "/v1/apps/{app}/metrics";
    APP_DEPLOYS = GET "/v1/apps/{app}/deploys";
    APP_ENV_FILE = POST "/v1/apps/{app}/env-file";
    APP_MANIFEST = POST "/v1/apps/{app}/manifest";

    APP_ROLLOUT_PLAN = GET "/v1/apps/{app}/rollout-plan";
    APP_DEPLOY = POST "/v1/apps/{app}/deploy";
    APP_RELEASE = POST "/v1/apps/{app}/release";
    APP_ROLLBACK = POST "/v1/apps/{app}/rollback";
    APP_RESTART = POST "/v1/apps/{app}/restart";
    APP_CANCEL = POST "/v1/apps/{app}/cancel";
    ROLLOUT_LIST = GET "/v1/apps/{app}/rollouts";
    ROLLOUTS_UNDER_WAY = GET "/v1/rollouts";
    ROLLOUT_GET = GET "/v1/apps/{app}/rollouts/{number}";
    APP_FAILURES = GET "/v1/apps/{app}/failures";
    APP_INSTANCES = GET "/v1/apps/{app}/instances";
    INSTANCE_LIST = GET "/v1/instances";

    JOB_LIST = GET "/v1/apps/{app}/jobs";
    JOB_RUN = POST "/v1/apps/{app}/jobs/{job}/run";
    JOB_ENQUEUE = POST "/v1/apps/{app}/jobs/{job}/tasks";
    JOB_RETRY = POST "/v1/apps/{app}/jobs/{job}/retry";
    JOB_CANCEL = POST "/v1/apps/{app}/jobs/{job}/cancel";
    TASK_LIST = GET "/v1/apps/{app}/tasks";
    TASK_GET = GET "/v1/apps/{app}/tasks/{number}";
    RUN_LIST = GET "/v1/apps/{app}/runs";
    RUN_GET = GET "/v1/apps/{app}/runs/{number}";

    APP_LOGS = GET "/v1/apps/{app}/logs";
    APP_OUTPUT = GET "/v1/apps/{app}/output";

    NODE_LIST = GET "/v1/nodes";
    NODE_DISKS = GET "/v1/nodes/{node}/disks";
    NODE_DRAIN = PUT "/v1/nodes/{node}/drain";
    NODE_RESUME = DELETE "/v1/nodes/{node}/drain";
    NODE_LABEL = POST "/v1/nodes/{node}/labels";
    NODE_INVITE = POST "/v1/nodes/invitations";
    NODE_SET_ROLES = POST "/v1/nodes/{node}/roles";
    NODE_REMOVE = DELETE "/v1/nodes/{node}";
    KUBERNETES_SET = PUT "/v1/kubernetes/{name}";

    HOOK_GET = GET "/v1/apps/{app}/hook";
    HOOK_POST = POST "/v1/apps/{app}/hook";
    HOOK_ROTATE = POST "/v1/apps/{app}/hook/rotate";
    GIT_REFS = GET "/git/{app}/info/refs";
    GIT_RECEIVE = POST "/git/{app}/git-receive-pack";
    GIT_UPLOAD = POST "/git/{app}/git-upload-pack";
    GIT_LFS = POST "/git/{app}/info/lfs/objects/batch";

    RELEASE_LIST = GET "/v1/apps/{app}/releases";
    RELEASE_GET = GET "/v1/apps/{app}/releases/{number}";
    RELEASE_PUBLISH = POST "/v1/apps/{app}/releases/{number}/image";
    REGISTRY_VERSION = GET "/v2/";
    REGISTRY_MANIFEST = GET "/v2/{app}/manifests/{digest}";
    REGISTRY_BLOB = GET "/v2/{app}/blobs/{digest}";

    ZONE_SIGN = PUT "/v1/zones/{zone}/signing";
    ZONE_UNSIGN = DELETE "/v1/zones/{zone}/signing";
    ZONE_ROLL_KEY = POST "/v1/zones/{zone}/signing/roll";
    ZONE_ORIGIN = GET "/v1/zones/{zone}/origin";
    ZONE_FOLLOW = PUT "/v1/zones/{zone}/origin";
    ZONE_UNFOLLOW = DELETE "/v1/zones/{zone}/origin";
    DNS_KEY_LIST = GET "/v1/dns-keys";
    DNS_KEY_SET = PUT "/v1/dns-keys/{key}";
    DNS_KEY_REMOVE = DELETE "/v1/dns-keys/{key}";
    DNS_KEY_SECRET = GET "/v1/dns-keys/{key}/secret";
    DNS_QUERY = POST "/v1/dns/query";
    DNS_RECENT = GET "/v1/dns/recent";
    ZONE_LIST = GET "/v1/zones";
    ZONE_GET = GET "/v1/zones/{zone}";
    ZONE_REPLACE = PUT "/v1/zones/{zone}";
    ZONE_REMOVE = DELETE "/v1/zones/{zone}";
    ZONE_DIFF = POST "/v1/zones/{zone}/diff";
    ZONE_RECORDS = GET "/v1/zones/{zone}/records";
    ZONE_CHANGE = POST "/v1/zones/{zone}/records";
    ZONE_PLAN = POST "/v1/zones/{zone}/records/plan";

    OFFLOAD_GET = GET "/v1/offload";
    FILE_LIST = GET "/v1/files";
    FILE_GET = GET "/v1/files/{*name}";
    CLUSTER_BACKUP_FILE = GET "/v1/cluster/backup/files/{digest}";
    FILE_PUT = PUT "/v1/files/{*name}";
    FILE_BEGIN = POST "/v1/files/{*name}";
    FILE_REMOVE = DELETE "/v1/files/{*name}";

    DIFF = GET "/v1/diff";
    WHY = GET "/v1/why";
    REVERT_PLAN = POST "/v1/revert/plan";
    REVERT = POST "/v1/revert";

    EVENTS = GET "/v1/events";
    JOURNAL = GET "/v1/journal";
    TIMELINE = GET "/v1/timeline";
    JOURNAL_COUNTS = GET "/v1/journal/counts";

    ASSET_LIST = GET "/v1/assets";
    ASSET_GET = GET "/v1/assets/{name}";
    ASSET_PUT = PUT "/v1/assets/{name}/versions/{version}";
    ASSET_REMOVE = DELETE "/v1/assets/{name}/versions/{version}";
    ASSET_RELEASE = POST "/v1/assets/{name}/release";
    ASSET_ROLL_BACK = POST "/v1/assets/{name}/rollback";

    BOOT_DOCUMENTS = GET "/v1/machines/{serial}/boot";
    BOOT_ANNOUNCE = POST "/v1/machines/{serial}/boot";
    BOOT_ONCE_SET = PUT "/v1/machines/{serial}/boot/{document}";
    BOOT_ONCE_CLEAR = DELETE "/v1/machines/{serial}/boot/{document}";

    INVENTORY_READ = POST "/v1/inventories";

    ADDRESS_PLAN_GET = GET "/v1/address-plan";
    ADDRESS_PLAN_SET = PUT "/v1/address-plan";
    ADDRESS_PLAN_CLEAR = DELETE "/v1/address-plan";

    NETWORK_LIST = GET "/v1/networks";
    NETWORK_GET = GET "/v1/networks/{name}";
    NETWORK_SET = PUT "/v1/networks/{name}";
    NETWORK_DELETE = DELETE "/v1/networks/{name}";

    NODE_POOL_LIST = GET "/v1/node-pools";
    NODE_POOL_GET = GET "/v1/node-pools/{name}";
    NODE_POOL_SET = PUT "/v1/node-pools/{name}";
    NODE_POOL_DELETE = DELETE "/v1/node-pools/{name}";
    NODE_POOL_SCALE = PUT "/v1/node-pools/{name}/size";
    NODE_POOL_FORGET = POST "/v1/node-pools/{name}/forget";

    SERVICE_ADDRESS_LIST = GET "/v1/service-addresses";
    SERVICE_ADDRESS_GET = GET "/v1/service-addresses/{address}";
    SERVICE_ADDRESS_SET = PUT "/v1/service-addresses/{address}";
    SERVICE_ADDRESS_DELETE = DELETE "/v1/service-addresses/{address}";

    DISK_KEYS_ROTATE = POST "/v1/disk-keys/rotate";
    MACHINE_TANG = GET "/v1/machines/{serial}/tang";
    MACHINE_LOCK = PUT "/v1/machines/{serial}/lock";
    MACHINE_UNLOCK = DELETE "/v1/machines/{serial}/lock";
    LAGGING_SERVERS = GET "/v1/cluster/lagging";

    NETBOX_PLAN = GET "/v1/netbox/plan";
    NETBOX_SYNC = POST "/v1/netbox/sync";

    LEASE_LIST = GET "/v1/leases";
    LEASE_FREE = DELETE "/v1/leases/{address}";

    BOOT_DIFF = POST "/v1/boot-diff";
    BOOT_TEMPLATE_VERSIONS = GET "/v1/boot-templates/{name}/versions";
    BOOT_TEMPLATE_LIST = GET "/v1/boot-templates";
    BOOT_TEMPLATE_GET = GET "/v1/boot-templates/{name}";
    BOOT_TEMPLATE_SET = PUT "/v1/boot-templates/{name}";
    BOOT_TEMPLATE_DELETE = DELETE "/v1/boot-templates/{name}";

    MACHINE_HARDWARE = GET "/v1/machines/{serial}/hardware";
    POWER_GET = GET "/v1/machines/{serial}/power";
    POWER_ORDER = POST "/v1/machines/{serial}/power";

    PROVISIONING_GET = GET "/v1/machines/{serial}/provisioning";
    MACHINE_TASK_LIST = GET "/v1/machine-tasks";
    MACHINE_TASK_PLAN = POST "/v1/machines/{serial}/task/plan";
    MACHINE_TASK_CREATE = POST "/v1/machines/{serial}/task";
    MACHINE_TASK_RETRY = POST "/v1/machines/{serial}/task/retry";
    MACHINE_TASK_CANCEL = DELETE "/v1/machines/{serial}/task";
    MACHINE_RESOLVE = POST "/v1/machines/{serial}/resolve";
    MACHINE_RECOVERY_KEY = POST "/v1/machines/{serial}/recovery-key";
    INSPECTION_LIST = GET "/v1/discovered-hardware";
    DISCOVERED_ADOPT = POST "/v1/discovered-machines/{mac}/adopt";
    DISCOVERED_LIST = GET "/v1/discovered-machines";
    DISCOVERED_FORGET = DELETE "/v1/discovered-machines/{mac}";

    REBOOT_LIST = GET "/v1/reboots";
    REBOOT_START = POST "/v1/reboots";
    REBOOT_GET = GET "/v1/reboots/{round}";
    REBOOT_PAUSE = POST "/v1/reboots/{round}/pause";
    REBOOT_RESUME = POST "/v1/reboots/{round}/resume";
    REBOOT_CANCEL = POST "/v1/reboots/{round}/cancel";

    MACHINE_LIST = GET "/v1/machines";
    MACHINE_REGISTER = POST "/v1/machines";
    MACHINE_REHEARSE = POST "/v1/placements";
    MACHINE_GET = GET "/v1/machines/{serial}";
    MACHINE_DECLARE = PUT "/v1/machines/{serial}";
    MACHINE_DELETE = DELETE "/v1/machines/{serial}";
    MACHINE_SET_LABELS = POST "/v1/machines/{serial}/labels";
    MACHINE_SET_STATE = POST "/v1/machines/{serial}/state";
    MACHINE_RETIRE = POST "/v1/machines/{serial}/retire";

    PLAN = POST "/v1/plan";
    APPLY = POST "/v1/apply";
    GROUP_PLAN = POST "/v1/groups/plan";
    GROUP_DEPLOY = POST "/v1/groups/deploy";
    EXPORT = GET "/v1/export";

    OBJECT_LIST = GET "/v1/objects";
    OBJECT_HEAD = GET "/v1/objects/head";
    OBJECT_ALLOCATE = POST "/v1/objects/oids";
    OBJECT_TRANSACTIONS = GET "/v1/objects/transactions";
    OBJECT_COMMIT = POST "/v1/objects/transactions";
    OBJECT_TRANSACTION = GET "/v1/objects/transactions/{tid}";
    OBJECT_GET = GET "/v1/objects/{oid}";
    OBJECT_HISTORY = GET "/v1/objects/{oid}/history";
    STORAGE_BLOBS = GET "/v1/objects/storages/{storage}/blobs";
    STORAGE_BLOB_GET = GET "/v1/objects/storages/{storage}/blobs/{oid}/{tid}";
    STORAGE_BLOB_PUT = PUT "/v1/objects/storages/{storage}/blobs/{oid}/{tid}";
    STORAGE_LIST = GET "/v1/objects/storages";
    STORAGE_PROGRAMS = GET "/v1/objects/programs";
    STORAGE_GET = GET "/v1/objects/storages/{storage}";
    STORAGE_PUT = PUT "/v1/objects/storages/{storage}";
    STORAGE_DROP = DELETE "/v1/objects/storages/{storage}";
    STORAGE_PACK = POST "/v1/objects/storages/{storage}/pack";
    STORAGE_INCREMENT = POST "/v1/objects/storages/{storage}/increments/{after}";
    STORAGE_IMPORT = POST "/v1/objects/storages/{storage}/import";
    STORAGE_EXPORT = GET "/v1/objects/storages/{storage}/export";

    KV_FOLDER = GET "/v1/folders/kv";
    FILE_FOLDER = GET "/v1/folders/files";
    SEARCH = GET "/v1/search";

    SECRET_LIST = GET "/v1/secrets";
    SECRET_PUT = PUT "/v1/secrets/{secret}";
    SECRET_REMOVE = DELETE "/v1/secrets/{secret}";
    SECRET_REVEAL = POST "/v1/secrets/{secret}/reveal";
    SECRET_USER_LIST = GET "/v1/secrets/{secret}/users";
    SECRET_USER_PUT = PUT "/v1/secrets/{secret}/users/{user}";
    SECRET_USER_REMOVE = DELETE "/v1/secrets/{secret}/users/{user}";
    SEALING_KEY_ROTATE = POST "/v1/sealing-key";

    SERVICE_LIST = GET "/v1/services";
    SERVICE_REGISTER_ALL = POST "/v1/services";
    SERVICE_SUMMARY = GET "/v1/services/{service}";
    SERVICE_INSTANCES = GET "/v1/services/{service}/instances";
    SERVICE_GET = GET "/v1/services/{service}/instances/{instance}";
    SERVICE_REGISTER = PUT "/v1/services/{service}/instances/{instance}";
    SERVICE_DEREGISTER = DELETE "/v1/services/{service}/instances/{instance}";
    SERVICE_RENEW = POST "/v1/services/{service}/instances/{instance}/renew";
    SERVICE_SET_HEALTH = POST "/v1/services/{service}/instances/{instance}/health";
    SERVICE_SET_CHECK = PUT "/v1/services/{service}/instances/{instance}/check";
    SERVICE_DELETE_CHECK = DELETE "/v1/services/{service}/instances/{instance}/check";
    PROMETHEUS_SERVICES = GET "/v1/prometheus/services";
    PROMETHEUS_APPS = GET "/v1/prometheus/apps";
    PROMETHEUS_MACHINES = GET "/v1/prometheus/machines";
    SERVICE_SET_MAINTENANCE = POST "/v1/services/{service}/instances/{instance}/maintenance";

    KV_GET = GET "/v1/kv/{*key}";
    KV_PUT = PUT "/v1/kv/{*key}";
    KV_DELETE = DELETE "/v1/kv/{*key}";
    KV_LIST = GET "/v1/kv";
    KV_DELETE_PREFIX = DELETE "/v1/kv";
    KV_TXN = POST "/v1/kv/txn";
    KV_GET_TXN = GET "/v1/kv/txn";
    KV_PUT_TXN = PUT "/v1/kv/txn";
    KV_DELETE_TXN = DELETE "/v1/kv/txn";
    KV_WATCH = GET "/v1/kv/watch";
    KV_PUT_WATCH = PUT "/v1/kv/watch";
    KV_DELETE_WATCH = DELETE "/v1/kv/watch";
    KV_LEASE_GRANT = POST "/v1/kv-leases";
    KV_LEASE_LIST = GET "/v1/kv-leases";
    KV_LEASE_GET = GET "/v1/kv-leases/{id}";
    KV_LEASE_RENEW = POST "/v1/kv-leases/{id}/renew";
    KV_LEASE_REVOKE = DELETE "/v1/kv-leases/{id}";
    KV_LOCK = PUT "/v1/kv-locks/{*name}";
    KV_LOCK_GET = GET "/v1/kv-locks/{*name}";
    KV_RETENTION = GET "/v1/kv-retention";
    KV_RETENTION_SHORTEN = PUT "/v1/kv-retention";
    KV_RETENTION_RESTORE = DELETE "/v1/kv-retention";
    KV_IMPORT = POST "/v1/kv-import";

    SETTINGS_GET = GET "/v1/settings";
    SETTINGS_CHANGE = POST "/v1/settings";

    ALARM_LIST = GET "/v1/alarms";
    SILENCE_LIST = GET "/v1/silences";
    SILENCE_SET = PUT "/v1/silences/{*target}";
    SILENCE_DELETE = DELETE "/v1/silences/{*target}";
    CHANNEL_LIST = GET "/v1/channels";
    CHANNEL_GET = GET "/v1/channels/{name}";
    CHANNEL_SET = PUT "/v1/channels/{name}";
    CHANNEL_DELETE = DELETE "/v1/channels/{name}";
    CHANNEL_TEST = POST "/v1/channels/{name}/test";
    LOG_DRAIN_LIST = GET "/v1/log-drains";
    LOG_DRAIN_GET = GET "/v1/log-drains/{name}";
    LOG_DRAIN_SET = PUT "/v1/log-drains/{name}";
    LOG_DRAIN_DELETE = DELETE "/v1/log-drains/{name}";
    LOG_DRAIN_TEST = POST "/v1/log-drains/{name}/test";

    SUMMARY = GET "/v1/summary";
    SUMMARY_OF_NODE = GET "/v1/summary/node";

    JOURNAL_RETENTION = GET "/v1/journal/retention";
    JOURNAL_SET_RETENTION = PUT "/v1/journal/retention";
    JOURNAL_COMPACT = POST "/v1/journal/compact";
}
