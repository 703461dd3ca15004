//! Alarms about the servers: their disks, backups, upgrades, settings and credentials.

use super::ObjectKind::{Channel, Node, Storage};
use super::Page::Named;
use super::alarms;
use super::description::{Description, about, about_site};
use crate::settings::key_in_files;
use onward_statemachine::NodeId;

alarms! {
    ServerAlarm as Server;

    /// A server's database cannot be read, or does not match the state hash.
    DatabaseDamaged { node: NodeId, read_error: Option<String> }
    ("damaged", "members", Critical, "troubleshooting.md#damaged-database") {
        let cause = match read_error {
            Some(error) => format!("it cannot be read ({error})"),
            None => "its contents do not match the state hash".to_owned(),
        };
        about(Node, node, format!(
            "the database of node {node} is damaged: {cause}; replace this server, or restore a backup if no server is intact"
        ))
    }

    /// An observer lacks files that the active site has.
    ObserverLacksFiles { missing: u64 } ("observer_files", "members", Critical, "standby-site.md#monitor-the-lag") {
        about_site(format!("this observer has not received all files yet ({missing} missing)"))
    }

    /// An upgrade of Onward has failed on a node, or has stopped.
    UpgradeFailed { version: String, node: Option<NodeId>, problem: Option<String>, is_confirmed: bool }
    ("upgrade", "members", Critical, "upgrade.md") {
        let upgrade = format!("the upgrade to {version}");
        let description = match (node, problem) {
            (Some(node), Some(problem)) => about(Node, node, format!("{upgrade} failed on node {node}: {problem}")),
            (None, Some(problem)) => about_site(format!("{upgrade} is incomplete: {problem}")),
            (_, None) => about_site(format!("{upgrade} has stopped")),
        };
        let description = description
            .command("; run ", "cluster upgrade resume")
            .fix_on(Named("upgrades"), "resume", "Resume upgrade");
        if *is_confirmed {
            description.then(" to retry")
        } else {
            description.command(" or ", "cluster upgrade rollback")
        }
    }

    /// The release at `upgrade.url` cannot be fetched or used.
    UpgradeUnavailable { error: String } ("upgrade_url", "members", Critical, "upgrade.md") {
        about_site(format!("cannot upgrade from upgrade.url: {error}"))
    }

    /// Scheduled backups fail.
    BackupsFailing { destination: String, age_s: Option<u64>, error: String }
    ("schedule", "backups", Critical, "backups.md#scheduled-backups") {
        schedule(format!("scheduled backups to {destination} are failing ({}): {error}", latest(*age_s)))
    }

    /// No scheduled backup has succeeded for two intervals.
    BackupsOverdue { destination: String, age_s: Option<u64>, interval_s: u64 }
    ("schedule", "backups", Critical, "backups.md#scheduled-backups") {
        schedule(format!(
            "scheduled backups to {destination} are overdue: {}, and the interval is {interval_s} s",
            latest(*age_s)
        ))
    }

    /// The cluster is a restore drill.
    Drill {} ("drill", "backups", Warning, "restore-drills.md#restore-drills-and-paused-work") {
        about_site("this cluster is a restore drill, and does not act on the site")
            .command("; to replace the original cluster with it, shut that down and run ", "recovery end-drill")
    }

    /// A restore has paused destructive work.
    WorkPaused { count: usize } ("paused_work", "backups", Warning, "restore-drills.md#restore-drills-and-paused-work") {
        about_site(format!("work or tokens are paused after a recovery (items: {count})"))
            .command("; list it with ", "recovery status")
            .then(", and resume or cancel it")
    }

    /// A certificate file in a server's configuration expires soon, is not valid yet or cannot be reloaded. Critical once the
    /// certificate has expired.
    CertificateFile { file: String, setting: String, problem: String, is_expired: bool }
    ("certificate_file", "certificates", Varies, "https.md#use-your-own-tls-certificate") {
        about_site(format!("certificate {file} ({setting}): {problem}")).key(setting).critical_if(*is_expired)
    }

    /// A ZODB storage uses at least 90% of its quota.
    StorageNearlyFull { storage: String, percent: u64 } ("storage_quota", "storages", Warning, "zodb.md") {
        about(Storage, storage, format!("storage `{storage}` is using {percent}% of its quota"))
            .command(": run ", format!("object storage pack {storage}"))
            .command(", or raise the quota with ", format!("object storage set {storage} --quota-mib MIB"))
            .fix("pack", "Pack")
    }

    /// Stored files use at least 90% of their quota.
    FilesNearlyFull { percent: u64 } ("files_quota", "files", Warning, "files.md") {
        about_site(format!("files are using {percent}% of their quota"))
            .command(": see ", "file list")
            .command(" or ", "settings explain files.quota_mib")
            .fix_on(Named("setting/files.quota_mib"), "edit", "Edit quota")
    }

    /// A server cannot use the offload bucket.
    BucketUnusable { problem: String } ("bucket", "files", Warning, "offload.md#failures") {
        about_site(problem).command("; see ", "offload status")
    }

    /// Offloading a file or a ZODB record has failed.
    OffloadFailed { error: String } ("offload", "files", Warning, "offload.md#failures") {
        about_site(format!("offloading failed and will be retried: {error}")).command("; see ", "offload status")
    }

    /// A server cannot apply the site settings.
    SettingsNotApplied { node: NodeId, failure: String }
    ("settings_failed", "settings", Warning, "configuration.md#override-a-site-setting") {
        about(Node, node, format!("node {node} cannot apply the site settings"))
            .command(" (see ", "settings")
            .then(&format!("): {failure}"))
    }

    /// A server's configuration file or flag overrides a site setting.
    SettingsOverridden { nodes: Vec<NodeId>, names: Vec<String> }
    ("settings_overridden", "settings", Warning, "configuration.md#override-a-site-setting") {
        let text = format!(
            "a configuration file or flag on {} overrides the site-wide value of {}: remove {} there and restart",
            listed(nodes),
            quoted(names),
            quoted(&Vec::from_iter(names.iter().map(|name| key_in_files(name).to_string())))
        );
        let first = nodes.first().map(NodeId::to_string).unwrap_or_default();
        about_nodes(nodes, text).command(", or run ", format!("settings adopt --node {first}"))
    }

    /// Servers have different values for a setting.
    SettingsDiffer { groups: Vec<Vec<NodeId>>, names: Vec<String> }
    ("settings_differ", "settings", Warning, "configuration.md#override-a-site-setting") {
        let who = Vec::from_iter(groups.iter().map(|group| listed(group))).join(" and ");
        let smallest = groups.first().map_or(&[][..], Vec::as_slice);
        about_nodes(smallest, format!("{who} have different values for {}", quoted(names)))
            .command(": see ", "settings")
            .command(", or run ", "settings adopt")
            .then(" to use one server's values site-wide")
    }

    /// A token that is in use expires within two weeks, or has expired.
    TokensExpiring { tokens: Vec<(String, String)> } ("tokens", "access", Warning, "access-control.md") {
        let tokens = Vec::from_iter(tokens.iter().map(|(name, when)| format!("`{name}` {when}"))).join(", ");
        about_site(format!("tokens in use have expired or expire soon: {tokens}"))
            .command("; create new ones with ", "token create")
            .fix_on(Named("access"), "new_token", "New token")
    }

    /// A channel cannot deliver its notifications.
    ChannelFailing { channel: String, error: String } ("delivery", "notifications", Warning, "notifications.md") {
        about(Channel, channel, format!("notification channel `{channel}` is failing: {error}"))
            .command("; after fixing it, run ", format!("channel test {channel}"))
            .fix("test", "Send a test")
    }

    /// A receiver has rejected notifications permanently, or a mail server has rejected a recipient.
    NotificationsRejected { channel: String, count: usize, error: String } ("rejected", "notifications", Warning, "notifications.md#delivery-guarantees") {
        about(Channel, channel, format!("notification channel `{channel}` had notifications rejected in the last hour, for at least one recipient ({count} so far): {error}"))
            .command("; after fixing it, run ", format!("channel test {channel}"))
            .fix("test", "Send a test")
    }
}

fn schedule(text: String) -> Description {
    about_site(text).fix_on(Named("backups"), "edit_schedule", "Edit schedule")
}

fn latest(age_s: Option<u64>) -> String {
    match age_s {
        Some(age_s) => format!("the latest backup is {age_s} s old"),
        None => "no backup exists yet".to_owned(),
    }
}

fn about_nodes(nodes: &[NodeId], text: String) -> Description {
    match nodes {
        [node] => about(Node, node, text),
        _ => about_site(text),
    }
}

/// `node 1`, or `nodes 1, 2`.
fn listed(nodes: &[NodeId]) -> String {
    let noun = if nodes.len() == 1 { "node" } else { "nodes" };
    format!(
        "{noun} {}",
        Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(", ")
    )
}

fn quoted(names: &[String]) -> String {
    Vec::from_iter(names.iter().map(|name| format!("`{name}`"))).join(", ")
}
