//! Alarms about apps: their replicas, deploys, data, jobs and configuration.

use super::ObjectKind::App;
use super::Page::Named;
use super::alarms;
use super::description::{Description, about, about_site};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::apps::{Name, Route};
use onward_statemachine::deployments::data::{Absence, GapCause, Problem};

alarms! {
    AppAlarm as App;

    /// An app that should run has no serving replica.
    Down { app: Name, crashes: u32, can_roll_back: bool }
    ("health", "apps", Critical, "debugging-apps.md#failed-deploys-and-crashes") {
        let state = match crashes {
            0 => "has no serving replicas".to_owned(),
            _ => format!("is down after {}", crashed(*crashes)),
        };
        failing(app, &format!(" {state}: see "), *can_roll_back)
    }

    /// One of an app's processes has no running replica.
    Incomplete { app: Name, process: String, can_roll_back: bool }
    ("health", "apps", Critical, "debugging-apps.md#failed-deploys-and-crashes") {
        failing(app, &format!(" has no running replicas of `{process}`: see "), *can_roll_back)
    }

    /// An app serves, but has crashed repeatedly.
    Crashing { app: Name, crashes: u32, can_roll_back: bool }
    ("health", "apps", Warning, "debugging-apps.md#failed-deploys-and-crashes") {
        failing(app, &format!(" is serving again after {}: see ", crashed(*crashes)), *can_roll_back)
    }

    /// A replica recently hung or exceeded its memory limit.
    Unwell { app: Name, reason: String, can_roll_back: bool }
    ("health", "apps", Warning, "debugging-apps.md#failed-deploys-and-crashes") {
        failing(app, &format!(": {reason}; see "), *can_roll_back)
    }

    /// A replica is on a lost or removed agent. Critical if no other replica serves.
    NodeLost { app: Name, node: NodeId, serves: bool } ("health", "apps", Varies, "agents.md#failures") {
        let text = if *serves {
            format!("app `{app}` has a replica on agent {node}, which is lost or removed: see ")
        } else {
            format!("app `{app}` is down: it ran on agent {node}, which is lost or removed; see ")
        };
        about(App, app, text).command("", format!("rollout list {app}")).critical_if(!serves)
    }

    /// Replicas or tasks fit on no node.
    Pending { app: Name, reason: String } ("health", "apps", Warning, "scaling.md#pending-replicas") {
        lacks_node(app, format!("app `{app}`: {reason}"))
    }

    /// No node can replace the replicas on a lost node.
    NoReplacement { app: Name, node: NodeId } ("no_replacement", "apps", Warning, "scaling.md#pending-replicas") {
        lacks_node(app, format!("no node can replace the replicas of app `{app}` on node {node}"))
    }

    /// A deploy waits for a builder.
    NoBuilder { app: Name } ("no_builder", "apps", Warning, "scaling.md#pending-replicas") {
        lacks_node(app, format!("app `{app}` is waiting for a builder, because all of them are unreachable or drained"))
            .command(", or add one with ", "node set NODE --builder true")
    }

    /// The last deploy failed, and the previous release still serves.
    DeployFailed { app: Name, rollout: u64 } ("deploy", "apps", Warning, "debugging-apps.md#failed-deploys-and-crashes") {
        about(App, app, format!("the last deploy of app `{app}` failed, and the previous release is still serving"))
            .command(": see ", format!("rollout get {app} {rollout}"))
            .fix("roll_back", "Roll back")
    }

    /// The first deploy of an app failed.
    NeverServed { app: Name, rollout: u64 } ("deploy", "apps", Warning, "debugging-apps.md#failed-deploys-and-crashes") {
        about(App, app, format!("app `{app}` has never been deployed successfully, and rollout {rollout} failed"))
            .command(": see ", format!("rollout get {app} {rollout}"))
            .fix("deploy", "Deploy again")
    }

    /// The site's post-deploy hook failed.
    HookFailed { app: Name, rollout: u64, reason: String } ("post_deploy_hook", "apps", Warning, "deploy-hooks.md") {
        about(App, app, format!("the post-deploy hook failed for rollout {rollout} of app `{app}`: {reason}"))
    }

    /// An app's repository cannot be checked for new commits.
    PollFailed { app: Name, url: String, error: String } ("poll", "apps", Warning, "debugging-apps.md#app-alarms") {
        about(App, app, format!("app `{app}`: cannot check {url} for new commits to deploy: {error}"))
    }

    /// The branch or tag that an app follows no longer exists.
    RefMissing { app: Name, reference: String } ("ref", "apps", Warning, "debugging-apps.md#app-alarms") {
        about(App, app, format!("cannot deploy new commits to app `{app}`: its repository has no branch or tag `{reference}`"))
            .command("; if the branch was renamed, run ", format!("app set {app} --ref BRANCH"))
    }

    /// The deploy of a pushed commit was refused.
    PushRefused { app: Name, reason: String } ("push", "apps", Warning, "debugging-apps.md#app-alarms") {
        about(App, app, format!("cannot deploy the pushed commit to app `{app}`: {reason}"))
    }

    /// The Git server does not accept the status of a deploy.
    StatusNotReported { app: Name, error: String } ("commit_status", "apps", Warning, "debugging-apps.md#app-alarms") {
        about(App, app, format!("cannot report the deploy status of app `{app}` to its git server: {error}"))
    }

    /// The node that stores an app's data is unavailable.
    DataUnavailable { app: Name, node: NodeId, absence: Option<Absence>, is_drill: bool }
    ("data_node", "apps", Critical, "app-data.md#recover-from-a-server-failure") {
        let advice = match absence {
            _ if *is_drill => "this cluster is a drill, which that node must not join. To test the app",
            None => "start that node. If the node is permanently lost",
            Some(Absence::NotRejoined) => {
                "the cluster was restored, so that machine must join it again. If the machine is permanently lost"
            }
            Some(Absence::Removed) => {
                "the node was removed from the cluster, so its machine must join again as a new node. If the machine is \
                 permanently lost"
            }
        };
        about(App, app, format!("app `{app}` is waiting for node {node}, which stores its data: {advice}"))
            .command(", restore a backup with ", format!("app restore {app}"))
            .command(", or run ", format!("app start {app} --without-data"))
            .fix("view_backups", "View backups")
    }

    /// A replicated database has no primary, and a member waits for its node.
    MemberUnavailable { member: Name, app: Name, node: NodeId }
    ("data_node", "apps", Critical, "addon-replication.md#promote-the-last-member") {
        about(App, app, format!(
            "member `{member}` of the database of app `{app}` is waiting for node {node}, and may have the latest commits: \
             start that machine, and let it join again if the cluster was restored"
        ))
        .command("; see ", format!("addon members {app} postgres"))
    }

    /// A member of a replicated database has failed. Critical if the database accepts no writes.
    ReplicasMissing { app: Name, addon: String, failed: Vec<Name>, empty: Vec<Name>, accepts_writes: bool, survivor: Option<Name> }
    ("addon_replicas", "apps", Varies, "addon-replication.md#failures") {
        let state = if *accepts_writes { "has lost a member" } else { "has no primary with a synchronous standby" };
        let describe = |member| format!("`{member}`{}", if empty.contains(member) { ", which has no data" } else { "" });
        let names = Vec::from_iter(failed.iter().map(describe)).join("; ");
        let members = if names.is_empty() { names } else { format!(" (not working: {names})") };
        let description = about(App, app, format!("add-on `{addon}` of app `{app}` {state}{members}")).critical_if(!accepts_writes);
        match survivor {
            Some(member) => description.command(
                ": only one member runs with data, and it may lack the latest commits. Start another's node, or mount its disk. If \
                 the data of both is permanently lost, run ",
                format!("addon promote {app} {addon} {member}"),
            ),
            None => description.command(": see ", format!("addon members {app} {addon}")),
        }
    }

    /// A replicated database has no standby yet after a restore or an upgrade.
    SingleCopy { app: Name, addon: String }
    ("single_copy", "apps", Warning, "addon-replication.md#backups-and-restores") {
        about(App, app, format!("add-on `{addon}` of app `{app}` has only one copy until its standbys are cloned"))
            .command("; see ", format!("addon members {app} {addon}"))
    }

    /// A former member of a database may have commits that the database lacks.
    RetiredMember { member: Name, app: Name }
    ("retired_member", "apps", Warning, "addon-replication.md#recover-from-a-copy") {
        about(App, app, format!("the retired member `{member}` may have commits that the database of app `{app}` lacks"))
            .key(member)
            .command("; restore or delete its copy, which is listed by ", format!("addon copies {app} postgres"))
    }

    /// An app's data directory is missing, empty or superseded.
    DirectoryUnusable { app: Name, node: NodeId, problem: Problem }
    ("data_directory", "apps", Critical, "app-data.md#data-directory-alarms") {
        let description = about(App, app, format!("the data directory of app `{app}` on node {node} {}", problem.explain(app)));
        match problem {
            Problem::Missing => description.suggest(format!("app data list {app}")).fix("view_backups", "View backups"),
            Problem::Empty => description.suggest(format!("app restore {app}")).fix("view_backups", "View backups"),
            Problem::Superseded => description.suggest(format!("app data list {app}")),
        }
    }

    /// An app was started without its data, although it has a backup.
    StartedWithoutData { app: Name } ("data_directory", "apps", Critical, "app-data.md#data-directory-alarms") {
        about(App, app, format!("app `{app}` was started without its data, so its new backups lack that data"))
            .command(": run ", format!("app restore {app}"))
            .then(", which uses the last backup from before and keeps the new files in a copy")
            .command("; to continue with the new data, run ", format!("app data acknowledge {app}"))
            .fix("view_backups", "View backups")
    }

    /// An app's data directory was emptied, and has new files.
    DirectoryEmptied { app: Name, node: NodeId } ("data_directory", "apps", Critical, "app-data.md#data-directory-alarms") {
        about(App, app, format!(
            "the data directory of app `{app}` on node {node} was emptied, and the app has written new files since"
        ))
        .command(": run ", format!("app restore {app}"))
        .then(", which uses the last backup from before and keeps those files in a copy")
        .command("; if the app empties the directory itself, run ", format!("app data acknowledge {app}"))
        .fix("view_backups", "View backups")
    }

    /// A failover has lost the writes since an app's last backup.
    DataLost { app: Name, node: NodeId, backup: u64, from: String, until: String }
    ("failover", "apps", Critical, "app-data.md#automatic-failover") {
        about(App, app, format!(
            "app `{app}` has lost data in a failover: node {node} failed, and the app continues from backup {backup}, \
             without the writes between {from} and {until}"
        ))
        .command("; see ", format!("app data list {app}"))
        .command(", and end this alarm with ", format!("app data acknowledge {app}"))
    }

    /// A node has an unexpected copy of an app's data.
    UnexpectedCopy { app: Name, nodes: Vec<NodeId>, app_exists: bool }
    ("data_copy", "apps", Warning, "app-data.md#data-directory-alarms") {
        let nodes = listed(nodes);
        let (meaning, advice) = if *app_exists {
            ("it may have writes that the app lacks", ", then use or delete the copy, or run ")
        } else {
            ("no such app exists", ", then save what you need and delete the copy, or run ")
        };
        about(App, app, format!("there is an unexpected copy of the data of app `{app}`: it is on {nodes}, and {meaning}"))
            .command("; see ", format!("app data list {app}"))
            .command(advice, format!("app data acknowledge {app}"))
    }

    /// A node has the directory of a database member that the restored cluster does not know.
    UnknownMember { member: Name, app: Name, nodes: Vec<NodeId> }
    ("data_copy", "apps", Warning, "addon-replication.md#recover-from-a-copy") {
        about(App, member, format!(
            "`{member}` on {} was a member of the database of app `{app}`, and may have its latest commits: keep this \
             directory until the database runs and you have checked its data",
            listed(nodes)
        ))
        .command("; see ", format!("addon copies {app} postgres"))
    }

    /// An app wrote data outside of `$DATA_DIR` and its volumes.
    TemporaryDatabase { app: Name, files: Vec<String>, places: Vec<(String, NodeId)> }
    ("temporary_database", "apps", Warning, "app-data.md#files-in-temporary-directories") {
        let places = Vec::from_iter(places.iter().map(|(path, node)| format!("{path} on node {node}"))).join(", ");
        // The app chooses the names.
        let files = files.join(", ").replace(|c: char| c == '`' || c.is_control(), "?");
        about(App, app, format!(
            "app `{app}` wrote data outside of $DATA_DIR, such as {files}, so each new replica starts without it; Onward \
             keeps the files for a week in {places}"
        ))
        .command("; copy what the app needs to $DATA_DIR or a volume, then run ", format!("app data acknowledge {app}"))
    }

    /// An app's data is on an observer.
    DataOnObserver { app: Name, node: NodeId }
    ("data_on_observer", "apps", Warning, "app-data.md#move-an-app-to-another-server") {
        about(App, app, format!("app `{app}` stores its data on observer {node}, outside the active site"))
            .command(": run ", format!("app move {app} NODE"))
    }

    /// An app's data must leave its node, and no other node can run the app.
    DataCannotMove { app: Name, node: NodeId } ("data_cannot_move", "apps", Warning, "scaling.md#pending-replicas") {
        lacks_node(app, format!("the data of app `{app}` cannot leave node {node}, because no other node can run the app"))
    }

    /// The last backup or restore of an app's data failed.
    BackupFailed { app: Name, reason: String } ("backup", "apps", Warning, "app-backups.md#failed-backups-and-quotas") {
        about(App, app, format!("app `{app}` has a data backup or restore problem: {reason}"))
            .command("; see ", format!("app backups {app}"))
            .fix("back_up", "Back up now")
    }

    /// A backup of an add-on failed its verification, and no later one has passed.
    BackupUnrestorable { app: Name, addon: String, backup: u64 } ("verification", "apps", Critical, "addon-backups.md#verification") {
        about(App, app, format!("backup {backup} of add-on `{addon}` of app `{app}` failed its verification, and may not restore"))
            .key(addon)
            .command("; see ", format!("addon backups {app} {addon}"))
    }

    /// A database archives its write-ahead log, but has only dumps, on which the log cannot be replayed.
    NotRecoverable { app: Name } ("recovery", "apps", Warning, "addon-backups.md#what-a-backup-contains") {
        about(App, app, format!("the database of app `{app}` cannot be recovered to a time, because its backups are dumps"))
            .command(": free disk space or remove its tablespaces, and run ", format!("app backup {app}"))
            .fix("back_up", "Back up now")
    }

    /// A database's WAL archive has a gap, and no backup has begun a new recoverable period yet.
    ArchiveInterrupted { app: Name, cause: GapCause, after: String }
    ("wal_gap", "apps", Critical, "addon-backups.md#gaps-in-the-archive") {
        about(App, app, format!("the database of app `{app}` cannot be recovered to any time after {after}, because {cause}"))
            .command(": a backup starts a new period; see ", format!("app backups {app}"))
            .fix("back_up", "Back up now")
    }

    /// A database's WAL archive has a gap between two recoverable periods.
    ArchiveGap { app: Name, cause: GapCause, after: String, before: String }
    ("wal_gap", "apps", Warning, "addon-backups.md#gaps-in-the-archive") {
        about(App, app, format!(
            "the database of app `{app}` cannot be recovered to a time between {after} and {before}, because {cause}"
        ))
        .command("; later times are recoverable, so run ", format!("app data acknowledge {app}"))
    }

    /// A database does not start, because its data directory is older than its WAL archive.
    BehindArchive { app: Name, owner: Name, addon: String }
    ("behind_archive", "apps", Critical, "addon-backups.md#a-database-behind-its-archive") {
        about(App, app, format!(
            "add-on `{addon}` of app `{owner}` does not start, because its data lacks writes that it has archived; its node \
             may have been reverted to a snapshot"
        ))
        .command(": to recover them, run ", format!("addon restore {owner} {addon} --to latest"))
    }

    /// A WAL archive from before budgets has outgrown the default budget.
    ArchiveOverBudget { app: Name, owner: Name, addon: String, size_mib: u64, budget_mib: u64 }
    ("wal_budget", "apps", Warning, "addon-backups.md#limit-the-archive") {
        about(App, app, format!(
            "the WAL archive of add-on `{addon}` of app `{owner}` takes {size_mib} MiB on each server, and has no limit"
        ))
        .command(": run ", format!("addon set {owner} {addon} --archive-budget {budget_mib}M"))
    }

    /// A WAL archive covers less than its recovery period, to stay within its budget.
    ArchiveShortened { app: Name, owner: Name, addon: String, budget_mib: u64, has_period: bool }
    ("wal_budget", "apps", Warning, "addon-backups.md#limit-the-archive") {
        about(App, app, format!(
            "the WAL archive of add-on `{addon}` of app `{owner}` has reached its budget of {budget_mib} MiB, so {}",
            if *has_period { "its oldest times are no longer recoverable" } else { "no time is recoverable until the next backup" }
        ))
        .command(": if the servers have the space, run ", format!("addon set {owner} {addon} --archive-budget {}M", budget_mib * 2))
    }

    /// A managed database has failed its health checks for 20 seconds.
    DatabaseDown { app: Name, addon: String, reason: String } ("addon_health", "apps", Critical, "addons.md#health-checks") {
        about(App, app, format!("add-on `{addon}` of app `{app}` accepts no writes: {reason}"))
            .key(addon)
            .command("; see ", format!("addon logs {app} {addon}"))
    }

    /// The health check of a managed database cannot run.
    DatabaseUnchecked { app: Name, addon: String, reason: String } ("addon_health", "apps", Warning, "addons.md#health-checks") {
        about(App, app, format!("add-on `{addon}` of app `{app}` may be down, because {reason}"))
            .key(addon)
            .command("; see ", format!("addon list {app}"))
    }

    /// Creating, repairing or removing an add-on failed.
    AddonFailed { app: Name, addon: String, reason: String } ("addon", "apps", Warning, "addons.md") {
        about(App, app, format!("add-on `{addon}` of app `{app}` failed: {reason}"))
            .command("; see ", format!("addon list {app}"))
            .key(addon)
            .fix("fix_addon", "Fix add-on")
    }

    /// After a restore, a database on an external server belongs to no add-on.
    UnknownDatabase { addon: String, database: String } ("unknown_database", "apps", Warning, "addons.md") {
        about_site(format!(
            "database `{database}` on the external {addon} server belongs to no add-on, and may have been created after \
             the restored backup; import its data into an add-on, and then drop or rename it"
        ))
        .key(format!("{addon}/{database}"))
    }

    /// After a restore, an external server cannot be checked for such databases.
    DatabasesUnchecked { addon: String, error: String } ("databases_unchecked", "apps", Warning, "addons.md") {
        about_site(format!(
            "cannot check the external {addon} server for databases that were created after the restored backup: {error}"
        ))
        .key(addon)
    }

    /// The last run of a scheduled job failed.
    JobFailed { app: Name, job: String, run: u64 } ("job", "apps", Warning, "jobs.md") {
        about(App, app, format!("job `{job}` of app `{app}` failed"))
            .command(": see ", format!("logs {app} --run {run}"))
            .key(job)
            .fix("run_job", "Run again")
    }

    /// A queue has tasks with no retries left.
    TasksFailed { app: Name, job: String, count: usize } ("tasks", "apps", Warning, "jobs.md") {
        about(App, app, format!("job `{job}` of app `{app}` has failed tasks ({count})"))
            .command(": see ", format!("job tasks {app} --state failed"))
            .command(", then run ", format!("job retry {app} {job}"))
            .command(" or ", format!("job cancel {app} {job} --failed"))
            .key(job)
            .fix("retry_tasks", "Retry tasks")
    }

    /// A route overrides the built-in address of another app.
    AddressOverridden { app: Name, declared_by: Name, route: Route, owner: Name }
    ("route", "apps", Warning, "debugging-apps.md#app-alarms", naming [owner, declared_by]) {
        about(App, app, format!(
            "route `{route}` of app `{app}` overrides the address of app `{owner}`: remove the route from app `{declared_by}`"
        ))
        .key(route)
        .fix("view_domains", "Edit domains")
    }

    /// A route has a restricted host that nobody has approved.
    HostNotApproved { app: Name, declared_by: Name, route: Route, owner: Option<Name>, reason: String, permission: String }
    ("route", "apps", Warning, "debugging-apps.md#app-alarms", naming owner) {
        about(App, app, format!("app `{app}` has the route `{route}`, but that host {reason}"))
            .command(": remove the route, or approve it by running ", format!("app set {declared_by}"))
            .then(&format!(" with the permission `{permission}`"))
            .key(route)
            .fix("view_domains", "Edit domains")
    }

    /// An app publishes a port that is reserved for connections between apps.
    PortReserved { app: Name, port: u16, owner: Option<Name> }
    ("reserved_port", "apps", Warning, "debugging-apps.md#app-alarms", naming owner) {
        let problem = match owner {
            Some(owner) => format!("other apps use to connect to app `{owner}`"),
            None => "is reserved for connections between apps".to_owned(),
        };
        about(App, app, format!("app `{app}` publishes port {port}, which {problem}"))
            .command(": publish another port, and close this one with ", format!("app set {app} --publish {port}-"))
            .key(port)
    }

    /// An app sets a build variable that configures the builder.
    BuildVariableReserved { app: Name, name: String } ("build_variable", "apps", Warning, "debugging-apps.md#app-alarms") {
        about(App, app, format!("app `{app}` has the reserved build variable `{name}`"))
            .command(": remove it with ", format!("app set {app} --build-env {name}-"))
            .key(name)
    }

    /// An app requires a sign-in, but the site has no single sign-on.
    NoSignIn { app: Name } ("sign_in", "apps", Warning, "debugging-apps.md#app-alarms") {
        about(App, app, format!("nobody can sign in to app `{app}`, because the site has no single sign-on"))
            .command(": configure the `sso.*` settings, or run ", format!("app set {app} --unset auth"))
    }

    /// A preview still has the variables and workers of production.
    PreviewNotIsolated { app: Name, parent: Name }
    ("inheritance", "apps", Warning, "debugging-apps.md#app-alarms", naming [parent]) {
        about(App, app, format!("preview `{app}` still has the environment variables and workers of app `{parent}`"))
            .command(": isolate it with ", format!("app set {parent}"))
            .command(", then ", format!("deploy {app}"))
    }

    /// An environment or a preview will lose the build secrets of production.
    BuildSecretsInherited { app: Name, parent: Name }
    ("inheritance", "apps", Warning, "debugging-apps.md#app-alarms", naming [parent]) {
        about(App, app, format!(
            "app `{app}` will no longer inherit the build secrets of app `{parent}` in its next build: add the \
             `build_secrets` it needs to the configuration of `{parent}`"
        ))
        .command(", or accept the change with ", format!("app set {parent}"))
    }
}

/// `rest` continues the sentence after the app's name, up to the command.
fn failing(app: &Name, rest: &str, can_roll_back: bool) -> Description {
    let description = about(App, app, format!("app `{app}`")).command(rest, format!("app failures {app}"));
    if can_roll_back {
        description.fix("roll_back", "Roll back")
    } else {
        description.fix("view_logs", "View logs")
    }
}

fn lacks_node(app: &Name, text: String) -> Description {
    about(App, app, text)
        .command("; see ", "node list")
        .fix_on(Named("nodes"), "add_agent", "Add agent")
}

fn listed(nodes: &[NodeId]) -> String {
    Vec::from_iter(nodes.iter().map(|node| format!("node {node}"))).join(", ")
}

fn crashed(crashes: u32) -> String {
    match crashes {
        1 => "a crash".to_owned(),
        _ => format!("{crashes} consecutive crashes"),
    }
}
