//! Batches take every command that clients may propose.

use super::Site;
use crate::convert::TryConvertFrom;
use crate::wire::Batch;
use onward_statemachine::Command;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use uuid::Uuid;

/// The commands that members propose and clients must not, each with its proposer.
const RESERVED: &[(&str, &str)] = &[
    ("Kv.PutLeased", "a client, on a route of its own"),
    (
        "Kv.Transact",
        "a client, on a route of its own or through the etcd API",
    ),
    ("Kv.GrantLease", "a client, on a route of its own"),
    ("Kv.RenewLeases", "a client, on a route of its own"),
    ("Kv.RevokeLease", "a client, on a route of its own"),
    ("Kv.ExpireLeases", "the leader"),
    ("Kv.RecordVersions", "a server with an etcd client"),
    ("Kv.Compact", "the leader; an etcd client"),
    ("Kv.Prune", "the leader"),
    ("Kv.Advance", "an import; a restore"),
    ("Kv.ShortenRetention", "an operator, on a route of its own"),
    ("Kv.RestoreRetention", "an operator, on a route of its own"),
    (
        "Access.AssignPerson",
        "an administrator, on a route of its own; single sign-on",
    ),
    ("Access.RevokeAllOf", "an administrator, on a route of its own"),
    ("Access.NoteAccess", "the server that grants the access"),
    ("Addons.RotatePassword", "a client, on a route of its own"),
    ("Buckets.Create", "the leader"),
    ("Buckets.Maintain", "the leader"),
    ("Buckets.Restore", "a client, on a route of its own"),
    ("Buckets.Put", "an S3 client; a client, on a route of its own"),
    ("Buckets.Delete", "an S3 client"),
    ("Buckets.SetCors", "an S3 client"),
    ("Buckets.BeginUpload", "an S3 client"),
    ("Buckets.PutPart", "an S3 client"),
    ("Buckets.AbortUpload", "an S3 client"),
    ("Addons.Share", "a client, on a route of its own"),
    ("Pushes.RotateWebhook", "a client, on a route of its own"),
    ("Access.SetPassword", "an etcd client"),
    ("Access.GrantRole", "an etcd client"),
    ("Access.RevokeRole", "an etcd client"),
    (
        "Alarms.SetChannel",
        "an operator, on a route of its own or in a manifest",
    ),
    ("Alarms.DeleteChannel", "an operator, on a route of its own"),
    ("Alarms.Silence", "a client, on a route of its own"),
    ("Alarms.Unsilence", "a client, on a route of its own"),
    ("Alarms.Raise", "the leader"),
    ("Alarms.Clear", "the leader"),
    ("Alarms.ReportDeploys", "the leader"),
    ("Alarms.Delivered", "the leader"),
    ("Builds.DescribeCommit", "the node that fetched the commit"),
    ("Networks.Delete", "an operator, on a route of its own"),
    ("Registry.Lock", "an operator, on a route of its own"),
    ("Registry.Unlock", "an operator, on a route of its own"),
    (
        "ServiceAddresses.Set",
        "an operator, on a route of its own or in a manifest",
    ),
    ("ServiceAddresses.Delete", "an operator, on a route of its own"),
    ("ServiceAddresses.SetHolder", "the leader; the holder"),
    ("ServiceAddresses.Report", "each server"),
    ("System.SetObservers", "the leader"),
    ("System.BeginSwitch", "the leader"),
    ("Recovery.Begin", "a restore; a forced activation"),
    ("Recovery.EndDrill", "an operator, on a route of its own"),
    ("Recovery.Resume", "an operator, on a route of its own"),
    ("Recovery.Cancel", "an operator, on a route of its own"),
    ("Reboots.Interrupt", "a restore"),
    ("System.Fork", "a forced activation"),
    ("Upgrades.Start", "an operator, on a route of its own; the leader"),
    ("Upgrades.Resume", "an operator, on a route of its own"),
    (
        "Upgrades.Confirm",
        "an operator, on a route of its own; the leader",
    ),
    ("Upgrades.RollBack", "an operator, on a route of its own"),
    ("Upgrades.Order", "the leader"),
    ("Upgrades.Wait", "the leader"),
    ("Upgrades.Finish", "the leader"),
    ("Upgrades.Report", "each node; the leader"),
    ("Upgrades.ReportContent", "the leader"),
    (
        "Catalog.SetCheck",
        "a client, on a route of its own or in a manifest",
    ),
    ("Catalog.ReportChecks", "the leader"),
    ("Nodes.ReportCapacity", "each node"),
    ("Nodes.ReportDisk", "each node"),
    ("Instances.Replace", "the leader"),
    ("Instances.Launch", "the leader"),
    ("Instances.Settle", "the leader"),
    ("Instances.Scale", "the leader"),
    ("Instances.SetPending", "the leader"),
    ("Instances.Prefer", "the leader"),
    ("Instances.Abandon", "the leader"),
    ("Instances.ReportLaunches", "the servers, for their nodes"),
    ("Instances.ReportEndings", "the servers, for their nodes"),
    ("Instances.Wake", "an ingress; the leader"),
    ("Jobs.Enqueue", "a client, on a route of its own"),
    ("Jobs.Retry", "a client, on a route of its own"),
    ("Jobs.Cancel", "a client, on a route of its own"),
    ("Jobs.Dispatch", "the leader"),
    (
        "Agents.Invite",
        "an operator, on a route of its own; a server, for a booting machine",
    ),
    ("Teams.Set", "an operator, on a route of its own"),
    ("Teams.Delete", "an operator, on a route of its own"),
    ("Teams.SetDefaults", "an operator, on a route of its own"),
    ("Teams.Assign", "an operator or a member, on a route of its own"),
    ("Teams.Share", "a member, on a route of its own"),
    ("Teams.SetTerms", "an operator, on a route of its own"),
    ("Teams.SetPolicy", "an operator, on a route of its own"),
    ("Teams.Suspend", "an operator, on a route of its own"),
    ("Teams.Resume", "an operator, on a route of its own"),
    ("Teams.Purge", "an operator, on a route of its own"),
    ("Access.RevokePerson", "an operator, on a route of its own"),
    ("Teams.ExpectDeletion", "the leader"),
    ("Agents.Join", "the server that an agent joins through"),
    ("Agents.Register", "the server that an agent connects to"),
    ("Agents.SetLost", "the leader"),
    ("Agents.SetUnreachable", "the leader"),
    ("Agents.SetRoles", "an operator, on a route of its own"),
    ("Agents.Inherit", "the leader"),
    ("Agents.Revoke", "the leader; an operator, on a route of its own"),
    ("Pools.Set", "an operator, on a route of its own or in a manifest"),
    ("Pools.Scale", "an operator, on a route of its own"),
    ("Pools.Delete", "an operator, on a route of its own"),
    ("Pools.Autoscale", "the leader"),
    ("Pools.Finish", "the leader"),
    ("Pools.Report", "the leader"),
    ("Pools.Machine", "the leader"),
    ("Pools.Pause", "a restore"),
    ("Agents.SetKubernetes", "an operator, on a route of its own"),
    (
        "Agents.Remove",
        "an operator, on a route of its own; the leader, for a retired machine",
    ),
    ("Nodes.Forget", "together with `Agents.Remove`"),
    ("Instances.Delegate", "the scheduler"),
    ("Instances.HandBack", "the builder"),
    ("Addons.Add", "a developer, on a route of its own"),
    ("Addons.AddAndDeploy", "a developer, on a route of its own"),
    ("Addons.Upgrade", "a developer, on a route of its own"),
    ("Addons.Configure", "a developer, on a route of its own"),
    (
        "Addons.Remove",
        "a developer, on a route that requires confirmation",
    ),
    (
        "Addons.Replication",
        "the leader; a developer switches over on a route of its own",
    ),
    ("Addons.ReportHealth", "the node that ran the hook"),
    ("Addons.Report", "the node that ran the hook"),
    ("Instances.Detect", "the node that works on the rollout"),
    ("Instances.ReportHook", "the leader, after the post-deploy hook"),
    ("Secrets.Discard", "the leader, for an add-on"),
    ("Apps.DeleteLastCopy", "a user, on a route of its own"),
    ("Apps.Preview", "the leader, for a branch"),
    (
        "Certificates.Put",
        "the leader; an operator, on a route that seals the key",
    ),
    (
        "Certificates.Remove",
        "the leader; an operator, on a route of its own",
    ),
    ("Certificates.Renew", "an operator, on a route of its own"),
    ("Certificates.Answer", "the leader, for an order"),
    ("Certificates.Fail", "the leader, for an order"),
    ("Certificates.SetAccount", "the leader, before its first order"),
    ("Certificates.SetAuthority", "the first node that needs one"),
    ("Certificates.SetOrder", "the leader, for an order"),
    ("Certificates.ScheduleRenewal", "the leader, as the CA suggests"),
    ("Pushes.Hint", "the node that takes a hook"),
    ("Pushes.HintPullRequest", "the node that takes a hook"),
    ("Pushes.Note", "the leader"),
    ("Pushes.Forget", "the leader"),
    ("Pushes.Store", "the node that takes a push"),
    ("Pushes.Move", "git, on a route of its own"),
    ("Pushes.Drop", "the leader"),
    ("Settings.Revert", "a node that cannot take a change"),
    ("Settings.Report", "each node, of itself"),
    (
        "System.RaiseFeatureLevel",
        "the leader, once every member knows the level",
    ),
    ("System.AllocateNodeId", "the leader, for a node that joins"),
    (
        "System.MarkState",
        "the leader, to compare the states of the members",
    ),
    ("System.Retain", "the leader, by the settings of the journal"),
    (
        "System.NoteMembers",
        "the node that is asked to change the members",
    ),
    ("Catalog.Expire", "the leader, when a deadline has passed"),
    ("Apps.Remove", "the node that stopped the last of a deleted app"),
    ("Builds.Queue", "the node that fetched the source"),
    ("Builds.Start", "the node that builds"),
    ("Builds.Finish", "the node that builds"),
    ("Builds.Forget", "the node that stopped the last of a deleted app"),
    ("Releases.Create", "the node that works on the rollout"),
    (
        "Releases.Forget",
        "the node that stopped the last of a deleted app",
    ),
    ("Instances.Assign", "the leader"),
    ("Instances.Advance", "the node that works on the rollout"),
    ("Instances.Fail", "the node that works on the rollout"),
    ("Instances.ReportEnded", "the node of the instance"),
    ("Instances.Fill", "the leader, for copies that are missing"),
    ("Instances.Trim", "the leader, for copies that are too many"),
    ("Instances.Halt", "the leader, for an app that was stopped"),
    ("Instances.Release", "an operator, on a route of its own"),
    ("Instances.RecordServices", "a deploy of a service"),
    ("Instances.Add", "the leader, for a worker that is missing"),
    ("Instances.Retire", "the leader, for a copy that is not wanted"),
    ("Instances.ReportUnwell", "the node of the instance"),
    ("Instances.Finish", "the node that works on the rollout"),
    ("Releases.CreateWith", "the node that works on the rollout"),
    ("Releases.Note", "a runner"),
    ("AppData.Backups", "operators and nodes, on routes of their own"),
    ("Nodes.ReportOffer", "each node, of itself"),
    ("Nodes.SetLabels", "a route of its own"),
    ("Jobs.Finish", "the node that ran the job"),
    ("Jobs.Forget", "the leader, for an app that was deleted"),
    (
        "Instances.Forget",
        "the node that stopped the last of a deleted app",
    ),
    ("AppData.Directories", "users and nodes, on routes of their own"),
    (
        "AppData.CheckUnused",
        "the node that releases the files of expired backups",
    ),
    ("AppData.Found", "the node that has the data"),
    ("AppData.Gone", "the node that had the data"),
    ("AppData.Await", "the leader, while a node is out of contact"),
    ("Nodes.Drain", "an operator, on a route of its own"),
    ("Nodes.Resume", "an operator, on a route of its own"),
    ("Access.Require", "an operator, on a route of its own, for good"),
    (
        "Access.Invite",
        "an operator, on a route of its own, which answers",
    ),
    ("Access.RevokeInvitation", "an operator, on a route of its own"),
    (
        "Access.RevokeWithDescendants",
        "an operator, on a route of its own",
    ),
    ("Access.NoteKeyRenewal", "the server that renews the keys"),
    ("Access.UseInvitation", "a server that joins"),
    ("Access.NoteUses", "the node that is asked"),
    ("Access.SignIn", "the node that has asked the identity provider"),
    ("Access.SignOut", "a person, on a route of its own"),
    (
        "Secrets.SetKey",
        "an operator, on a route of its own, which answers",
    ),
    ("Secrets.HandKeyOver", "`onward restore`"),
    ("Secrets.Put", "an operator, on a route of its own, which seals"),
    (
        "Secrets.Update",
        "an operator, on the routes that edit the users in a secret",
    ),
    ("Secrets.Read", "the node that opens them"),
    ("Secrets.Reveal", "a client, on a route that returns the value"),
    ("Secrets.Keep", "a server that makes one for all"),
    ("Secrets.Name", "each server, of its settings"),
    ("Files.Put", "the node that has received the content"),
    ("Files.Hold", "a node, for another area"),
    ("Files.Release", "a node, for another area"),
    ("Files.Bucket", "the leader, while it offloads"),
    ("Boots.Give", "the node that a machine asks for a document"),
    ("Provisioning.Request", "an operator, on a route of its own"),
    ("Provisioning.Retry", "an operator, on a route of its own"),
    ("Provisioning.Cancel", "an operator, on a route of its own"),
    (
        "Provisioning.ResolveConflict",
        "an operator, on a route of its own",
    ),
    ("Provisioning.Identify", "a server, for a booting machine"),
    ("Provisioning.Report", "a server, for a booting machine"),
    ("Provisioning.Dispute", "a server, for a booting machine"),
    ("Provisioning.SetBootFailure", "a server, for a booting machine"),
    ("Provisioning.SetHardware", "a server, for a booting machine"),
    (
        "Provisioning.SetDiscoveredHardware",
        "a server, for a booting machine",
    ),
    ("Provisioning.Forget", "the deletion of a machine"),
    (
        "LogDrains.Set",
        "an operator, on a route of its own or in a manifest",
    ),
    ("LogDrains.Delete", "an operator, on a route of its own"),
    ("LogDrains.Audited", "the leader"),
    ("Trash.Bypass", "a permanent deletion, on a route of its own"),
    ("Trash.Restore", "a user, on a route of its own"),
    ("Trash.Discard", "a user, on a route of its own, or the leader"),
    ("Trash.Destroy", "the leader"),
    ("Operations.Evacuate", "an operator, on a route of its own"),
    ("Operations.LeaveSite", "a site switch"),
    ("Operations.Finish", "the leader"),
    ("Operations.Cancel", "an operator, on a route of its own"),
    ("Reboots.Pause", "an operator, on a route of its own"),
    ("Reboots.Resume", "an operator, on a route of its own"),
    ("Reboots.Cancel", "an operator, on a route of its own"),
    ("Reboots.Begin", "the leader, with the power order"),
    ("Reboots.End", "the leader, of what it sees"),
    ("Assets.RollBack", "an operator, on a route of its own"),
    (
        "Assets.Remove",
        "an operator, on a route of its own, with the files",
    ),
    ("Boots.GiveOnce", "the node that a machine asks for a document"),
    ("Zones.Remove", "an operator, on a route of its own"),
    (
        "Zones.Sign",
        "an operator, on a route of its own, which makes the keys",
    ),
    ("Zones.RenewFrom", "the leader, in time"),
    ("Zones.Renew", "the leader, in time"),
    ("Zones.Update", "the node that a program asks by DNS"),
    ("Zones.Follow", "an operator, on a route of its own"),
    ("Zones.Copy", "the node that asked the other servers"),
    ("Zones.Checked", "the node that asked the other servers"),
    ("Zones.Expire", "the leader, in time"),
    ("Zones.SetKey", "an operator, on a route of its own"),
    ("Zones.RemoveKey", "an operator, on a route of its own"),
    ("Zones.Stage", "the node that was given the whole zone"),
    ("Zones.Finish", "the node that was given the whole zone"),
    ("Zones.Sweep", "the leader, in time"),
    ("Objects.OpenStorage", "the node that a program asks for it"),
    ("Objects.AllocateOidsIn", "the node of the program"),
    ("Objects.Store", "the node of the program"),
    ("Objects.Vote", "the node of the program"),
    ("Objects.Finish", "the node of the program"),
    ("Objects.Abort", "the node of the program"),
    ("Objects.Abandon", "the leader, of a node that is lost"),
    ("Objects.SetStorage", "an operator, on a route of its own"),
    ("Objects.Pack", "an operator, on a route of its own"),
    ("Objects.Sweep", "the leader, that packs"),
    ("Objects.EndPack", "the leader, that packs"),
    ("Objects.Import", "the node that reads a Data.fs"),
    ("Objects.EndImport", "the node that reads a Data.fs"),
    ("Objects.DropStorage", "an operator, on a route of its own"),
    ("Objects.Purge", "the leader, in time"),
    ("Objects.ForgetBlob", "the leader, of what nothing refers to"),
    ("Objects.AttachBlob", "the node that receives a blob"),
    ("Objects.AddSegment", "the leader, while it offloads"),
    ("Power.Report", "the leader, of what it did"),
    ("Progress.See", "the node that sees a machine"),
    ("Leases.Exchange", "the node that a client asks for an address"),
    ("Leases.Take", "the node that a client asks for an address"),
    (
        "Leases.Release",
        "the node that a client gives its address back to",
    ),
    ("Leases.Free", "an operator, on a route of its own"),
    ("Leases.Decline", "the node that a client tells of a conflict"),
];

/// One of each command that a batch takes.
fn samples() -> Value {
    let spec = json!({"source": {"repository": "/srv/web", "ref": "main"}, "run": "./serve"});
    let plain = json!({"serial": "S1", "rack": 1, "role": "worker"});
    let noted = json!({"serial": "S1", "rack": 1, "role": "worker", "notes": {"owner": "A"}});
    let pool = json!({"cidr": "10.0.0.0/20", "range_bits": 6, "mask_bits": 26, "gateway_offset": 1});
    let plan =
        json!({"index_offset": 1, "machines_per_rack_max": 9, "addresses_per_machine": 1, "machines": pool});
    let mut samples = json!([
        {"kv_put": {"key": "a", "value": "1"}},
        {"kv_delete": {"key": "a"}},
        {"kv_txn": {}},
        {"machine_register": {"machines": [plain]}},
        {"machine_register": {"machines": [noted]}},
        {"machine_declare": {"machine": plain}},
        {"machine_declare": {"machine": noted}},
        {"machine_set_labels": {"serial": "S1"}},
        {"machine_set_state": {"serial": "S1", "state": "healthy"}},
        {"machine_retire": {"serial": "S1"}},
        {"machine_delete": {"serial": "S1"}},
        {"address_plan_set": {"plan": plan}},
        {"address_plan_clear": {}},
        {"boot_template_set": {"template": {"name": "a", "makes": "ipxe", "body": "x"}}},
        {"boot_template_delete": {"name": "a"}},
        {"service_register": {"registrations": []}},
        {"service_renew": {"service": "web", "instance": "a"}},
        {"service_set_health": {"service": "web", "instance": "a", "health": "passing"}},
        {"service_set_maintenance": {"service": "web", "instance": "a", "on": true}},
        {"service_deregister": {"service": "web", "instance": "a"}},
        {"objects_commit": {"writes": []}},
        {"objects_allocate": {"count": 1}},
        {"app_set": {"name": "web", "spec": spec}},
        {"app_delete": {"name": "web"}},
        {"app_start": {"name": "web"}},
        {"app_stop": {"name": "web"}},
        {"app_data_give_up": {"app": "web"}},
        {"app_deploy": {"app": "web"}},
        {"app_rollback": {"app": "web"}},
        {"app_restart": {"app": "web"}},
        {"app_cancel": {"app": "web"}},
        {"app_run_job": {"app": "web", "job": "backup"}},
        {"journal_set_retention": {"age_ms": 60_000}},
        {"journal_compact": {"to": 1}},
        {"role_set": {"name": "site", "rules": ["read kv/site/*"]}},
        {"role_delete": {"name": "site"}},
        {"token_create": {"name": "ci", "hash": "0".repeat(64), "roles": ["reader"]}},
        {"token_revoke": {"name": "ci"}},
        {"secret_remove": {"name": "db"}},
        {"boot_announce": {"serial": "S1"}},
        {"file_remove": {"name": "boot/vmlinuz"}},
        {"discovered_forget": {"mac": "52:54:00:00:00:01"}},
        {"machine_power": {"serial": "S1", "action": "cycle", "boot": "pxe"}},
        {"reboot_start": {"serials": ["S1"]}},
        {"asset_put": {"name": "debian", "version": "12.6", "files": ["vmlinuz"]}},
        {"asset_release": {"name": "debian", "version": "12.6"}},
        {"boot_once": {"serial": "S1", "document": "ipxe", "body": "#!ipxe"}},
    ]);
    // One more would be too many for one macro.
    let names = json!([
        {"zone_replace": {"zone": "example.org", "text": "@ SOA ns1 admin 1 2 3 4 5"}},
        {"zone_change": {"zone": "example.org", "records": [{"name": "www", "type": "A", "data": ["10.0.0.1"]}]}},
        {"machine_arrange": {"machines": [{"machine": {"serial": "S1", "rack": 1, "role": "worker"}}]}},
        {"settings_change": {"set": {"dns.port": 53}}},
        {"network_set": {"network": {"name": "a", "cidr": "10.0.0.0/24"}}},
        {"machine_arrange": {"machines": [{"machine": {"serial": "a", "rack": 1, "role": "a", "interfaces": []}}]}},
    ]);
    let all = samples.as_array_mut().expect("a list");
    all.extend(names.as_array().expect("a list").iter().cloned());
    samples
}

/// The valid variants in the place of the invalid `?`: the error names them.
fn variants(command: Value) -> Vec<String> {
    let error = serde_json::from_value::<Command>(command).expect_err("there is no `?`");
    let error = error.to_string();
    error.split('`').skip(3).step_by(2).map(str::to_owned).collect()
}

fn name(command: &Command) -> String {
    let value = serde_json::to_value(command).expect("log types are plain values");
    let area = value.as_object().and_then(|value| value.iter().next());
    let (area, command) = area.expect("an area");
    let variant = match command {
        Value::Object(fields) => fields.keys().next().expect("a variant"),
        other => other.as_str().expect("a variant"),
    };
    format!("{area}.{variant}")
}

#[test]
fn every_command_is_taken_or_reserved() {
    let batch: Batch = serde_json::from_value(json!({"commands": samples()})).expect("is read");
    let Ok(Command::Batch(commands)) = Command::try_convert_from(batch) else {
        panic!("the samples are sound");
    };
    let taken: BTreeSet<String> = commands.iter().map(name).collect();
    let reserved: BTreeSet<String> = RESERVED.iter().map(|(name, _)| (*name).to_owned()).collect();
    let mut declared = BTreeSet::new();
    for area in variants(json!({"?": null})) {
        if area != "Batch" {
            let of_area = variants(json!({(area.as_str()): {"?": null}}));
            declared.extend(of_area.iter().map(|variant| format!("{area}.{variant}")));
        }
    }
    let known: BTreeSet<String> = taken.union(&reserved).cloned().collect();
    assert_eq!(
        declared, known,
        "a new command has a row among the commands of `areas.rs` and a sample here, or it is reserved"
    );
    assert!(taken.is_disjoint(&reserved));
}

#[tokio::test]
async fn a_restart_in_a_batch_replaces_what_serves_and_is_done_once() {
    let site = Site::new();
    site.run_app("web").await;
    site.raise_feature_level().await;
    let key = Uuid::now_v7().to_string();
    let spec = json!({"address": "10.0.0.1", "port": 80});
    let batch = json!({"commands": [
        {"service_register": {"registrations": [{"service": "web", "instance": "a", "spec": spec}]}},
        {"service_set_maintenance": {"service": "web", "instance": "a", "on": true}},
        {"objects_allocate": {"count": 2}},
        {"app_restart": {"app": "web", "reason": "new keys"}},
        {"journal_set_retention": {"age_ms": 60_000}},
    ]});
    let header = [("idempotency-key", key.as_str())];
    let send = async || site.json_with("POST", "/v1/batch", &header, &batch).await.ok();
    let done = send().await;
    assert_eq!(
        done["results"],
        json!([null, null, {"first": "0000000000000001", "count": 2}, {"rollout": 2}, null])
    );
    assert_eq!(send().await, done);
    let rollout = site.get("/v1/apps/web/rollouts/2").await.ok();
    assert_eq!(rollout["what"], json!({"kind": "restart", "reason": "new keys"}));
    let instance = site.get("/v1/services/web/instances/a").await.ok();
    assert_eq!(instance["maintenance"], true);
}
