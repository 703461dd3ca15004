//! What to do about an alarm: an action in the console, or else the section of the manual that has the steps.

use crate::wire::alarms::Fix;
use onward_statemachine::alarms::Alarm;

/// The console page that offers an action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Target {
    /// The page of the alarm's object, which must be of this kind.
    Object(&'static str),
    Page(&'static str),
}

/// Something that the console can do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Action {
    name: &'static str,
    title: &'static str,
    target: Target,
}

const fn on(kind: &'static str, name: &'static str, title: &'static str) -> Action {
    let target = Target::Object(kind);
    Action { name, title, target }
}

const fn at(page: &'static str, name: &'static str, title: &'static str) -> Action {
    let target = Target::Page(page);
    Action { name, title, target }
}

impl Action {
    pub(crate) const ROLL_BACK: Action = on("app", "roll_back", "Roll back");
    pub(crate) const DEPLOY: Action = on("app", "deploy", "Deploy again");
    pub(crate) const VIEW_LOGS: Action = on("app", "view_logs", "View logs");
    pub(crate) const MARK_HEALTHY: Action = on("machine", "mark_healthy", "Mark healthy");
    pub(crate) const REBOOT: Action = on("machine", "reboot", "Reboot");
    pub(crate) const EDIT_SCHEDULE: Action = at("backups", "edit_schedule", "Edit schedule");
}

/// The action that an alarm implies by its advice. The first match counts.
#[rustfmt::skip]
const ACTIONS: [(&str, Action); 16] = [
    ("`onward object storage pack ", on("storage", "pack", "Pack")),
    ("`onward https renew ", on("certificate", "renew", "Renew")),
    ("`onward channel test ", on("channel", "test", "Send a test")),
    ("`onward node pool scale ", on("node_pool", "scale", "Resume")),
    ("`onward machine power status ", on("machine", "power_off", "Power off")),
    ("`onward app backups ", on("app", "back_up", "Back up now")),
    ("`onward app restore ", on("app", "view_backups", "View backups")),
    ("`onward addon list ", on("app", "fix_addon", "Fix add-on")),
    ("`onward job retry ", on("app", "retry_tasks", "Retry tasks")),
    ("`onward logs ", on("app", "run_job", "Run again")),
    (": remove the route", on("app", "view_domains", "Edit domains")),
    ("see `onward node list`", at("nodes", "add_agent", "Add agent")),
    ("`onward token create`", at("access", "new_token", "New token")),
    ("`onward cluster upgrade resume`", at("upgrades", "resume", "Resume upgrade")),
    ("explain files.quota_mib`", at("setting/files.quota_mib", "edit", "Edit quota")),
    ("explain dns.forward`", at("setting/dns.forward", "edit", "Edit forwarders")),
];

/// Each topic's page in the console, for alarms without an object, and its page in the manual.
const PAGES: [(&str, &str, &str); 15] = [
    ("members", "nodes", "troubleshooting.md"),
    ("agents", "nodes", "agents.md#failures"),
    ("apps", "apps", "debugging-apps.md#app-alarms"),
    ("networks", "networks", "networks.md#check-usage-and-conflicts"),
    ("dhcp", "networks", "dhcp.md#pools-and-leases"),
    ("zones", "names", "zone-transfers.md"),
    ("certificates", "certificates", "https.md#renewal"),
    ("backups", "backups", "backups.md#scheduled-backups"),
    ("storages", "objects", "zodb.md"),
    ("files", "objects", "files.md"),
    ("settings", "settings", "configuration.md#override-a-site-setting"),
    ("services", "names", "service-discovery.md#health-and-ttls"),
    ("machines", "machines", "machines.md#lifecycle-states"),
    ("access", "access", "access-control.md"),
    ("notifications", "notifications", "notifications.md"),
];

/// More specific sections of the manual, by topic and wording. The first match counts.
#[rustfmt::skip]
const SECTIONS: [(&str, &str, &str); 36] = [
    ("members", "is damaged", "troubleshooting.md#damaged-database"),
    ("backups", "`onward recovery ", "disaster-recovery.md#restore-drills-and-paused-work"),
    ("members", "upgrade", "upgrade.md"),
    ("members", "clock", "troubleshooting.md#clock-skew"),
    ("members", "observer", "standby-site.md#monitor-the-lag"),
    ("members", "no quorum", "troubleshooting.md#quorum-is-lost"),
    ("members", "respond", "troubleshooting.md#a-server-is-down"),
    ("members", "disk", "troubleshooting.md#disk-nearly-full"),
    ("members", "different data", "troubleshooting.md#diverged-state"),
    ("agents", "missed the rotation", "agents.md#agents-that-miss-a-key-rotation"),
    ("agents", "node pool `", "node-pools.md#failures"),
    ("agents", "Kubernetes cluster `", "kubernetes.md#failures-and-maintenance"),
    ("agents", "listens on all addresses", "debugging-apps.md#app-alarms"),
    ("agents", "the container runtime's disk", "debugging-apps.md#app-alarms"),
    ("apps", "`onward app failures ", "debugging-apps.md#failed-deploys-and-crashes"),
    ("apps", "deploy of app", "debugging-apps.md#failed-deploys-and-crashes"),
    ("apps", "`onward app backups ", "app-data.md#failed-backups-and-quotas"),
    ("apps", "post-deploy hook", "deploy-hooks.md"),
    ("apps", "`onward node list`", "scheduling.md#pending-replicas"),
    ("apps", "which is lost or removed", "agents.md#failures"),
    ("apps", "which stores its data", "app-data.md#recover-from-a-server-failure"),
    ("apps", "in a failover", "app-data.md#automatic-failover"),
    ("apps", "outside of $DATA_DIR", "app-data.md#databases-in-temporary-directories"),
    ("apps", "`onward app data ", "app-data.md#data-directory-alarms"),
    ("apps", "`onward app move ", "app-data.md#move-an-app-to-another-server"),
    ("apps", "add-on `", "addons.md"),
    ("apps", "job `", "jobs.md"),
    ("networks", "`onward network address list`", "service-addresses.md"),
    ("zones", "stolen", "dnssec.md#replace-stolen-keys"),
    ("zones", "DNSSEC", "dnssec.md#keys-and-signatures"),
    ("zones", "forwarders", "dns-resolver.md"),
    ("files", "`onward offload status`", "offload.md#failures"),
    ("machines", "Tang keys", "disk-encryption.md#replace-stolen-tang-keys"),
    ("machines", "NetBox", "inventory-integrations.md"),
    ("machines", "retir", "machines.md#retire-and-wipe-a-machine"),
    ("machines", "DHCP will not offer", "machines.md#address-conflicts-with-onward-servers"),
];

fn topic_pages(topic: &str) -> (&'static str, &'static str) {
    let found = PAGES.iter().find(|(known, ..)| *known == topic);
    found.map_or(("alarms", "monitoring.md#alarms"), |(_, page, manual)| {
        (page, manual)
    })
}

/// The console page that shows the problem.
pub(super) fn page(alarm: &Alarm) -> &str {
    alarm.object.as_deref().unwrap_or(topic_pages(&alarm.topic).0)
}

/// The section of the manual that explains the problem.
pub(super) fn manual(alarm: &Alarm) -> String {
    let section = SECTIONS
        .iter()
        .find(|(topic, wording, _)| alarm.topic == *topic && alarm.text.contains(wording));
    format!(
        "guides/{}",
        section.map_or(topic_pages(&alarm.topic).1, |found| found.2)
    )
}

/// `chosen` is the action that the alarm's source asked for, if any.
pub(super) fn fix(alarm: &Alarm, chosen: Option<Action>) -> Fix {
    let implied = ACTIONS.iter().filter(|(advice, _)| alarm.text.contains(advice));
    let mut actions = chosen.iter().chain(implied.map(|(_, action)| action));
    let found = actions.find_map(|action| {
        let page = match action.target {
            Target::Page(page) => page,
            Target::Object(kind) => alarm
                .object
                .as_deref()
                .filter(|it| it.split('/').next() == Some(kind))?,
        };
        Some((action.name, action.title, Some(page.to_owned())))
    });
    let (action, title, page) = found.unwrap_or(("read_manual", "How to fix", None));
    Fix {
        action: action.to_owned(),
        title: title.to_owned(),
        page,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alarms::finding;
    use crate::wire::summary::TOPICS;
    use onward_statemachine::Millis;
    use onward_statemachine::alarms::Severity;

    /// The action, and its page in the console or the manual.
    fn fix_of(topic: &str, text: &str) -> String {
        let alarm = Alarm {
            id: String::new(),
            topic: topic.to_owned(),
            severity: Severity::Warning,
            object: finding::object(text),
            team: None,
            text: text.to_owned(),
            node: None,
            since: Millis(0),
        };
        let Fix { action, page, .. } = fix(&alarm, None);
        format!("{action} {}", page.unwrap_or_else(|| manual(&alarm)))
    }

    #[test]
    fn an_action_applies_only_to_its_kind_of_object() {
        assert_eq!(
            fix_of("apps", "job `j` of app `a` failed: see `onward logs a --run 1`"),
            "run_job app/a"
        );
        assert_eq!(
            fix_of("agents", "node pool `p`: see `onward logs a`"),
            "read_manual guides/node-pools.md#failures"
        );
        assert_eq!(
            fix_of("apps", "app `a`: no node has a GPU; see `onward node list`"),
            "add_agent nodes"
        );
        assert_eq!(
            fix_of("future", "unknown"),
            "read_manual guides/monitoring.md#alarms"
        );
    }

    #[test]
    fn every_section_is_in_the_manual() {
        assert_eq!(PAGES.map(|(topic, ..)| topic), TOPICS);
        for (.., section) in PAGES.iter().chain(&SECTIONS) {
            let (file, anchor) = section.split_once('#').unwrap_or((section, ""));
            let text = std::fs::read_to_string(format!("../docs/guides/{file}")).expect(file);
            let heading = format!("# {}\n", anchor.replace('-', " "));
            assert!(
                anchor.is_empty() || text.to_lowercase().contains(&heading),
                "{section}"
            );
        }
    }
}
