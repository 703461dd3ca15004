//! What users of Heroku, Dokku, Docker and kubectl type, and what does the same here. These apply only to a line that does not
//! parse. A colon counts as a space, and the first match wins.

/// The first words of a line, and their replacement. `APP` stands for the app that the line names.
pub(crate) const EQUIVALENTS: &[(&[&str], &str)] = &[
    (&["config", "vars", "variables", "app config"], "env"),
    (&["ps scale"], "app scale"),
    (&["ps restart", "rollout restart"], "app restart"),
    (&["ps start"], "app start"),
    (&["ps stop"], "app stop"),
    (
        &["ps exec", "ssh", "shell", "enter", "bash", "app ssh", "app shell"],
        "exec APP -- sh",
    ),
    (
        &["ps", "pods list", "pod list", "pods", "app ps"],
        "app instances APP",
    ),
    (
        &["psql", "pg psql", "db psql", "db connect", "postgres connect"],
        "addon shell APP postgres",
    ),
    (&["mysql", "mariadb connect"], "addon shell APP mariadb"),
    (
        &["redis cli", "redis-cli", "redis connect"],
        "addon shell APP redis",
    ),
    (&["pg backups capture"], "addon backup APP postgres"),
    (&["pg backups restore"], "addon restore APP postgres"),
    (&["pg backups"], "addon backups APP postgres"),
    (
        &["pg_dump", "pg dump", "db dump", "postgres export"],
        "addon export APP postgres",
    ),
    (&["pg create", "postgres create"], "addon add APP postgres"),
    (&["redis create"], "addon add APP redis"),
    (
        &["pg info", "addon get", "addon info", "addon show", "addon status"],
        "addon list",
    ),
    (&["db", "dbs", "database", "databases", "pg", "postgres"], "addon"),
    (&["addon psql", "addon connect"], "addon shell"),
    (
        &["cert", "certs", "certificates", "letsencrypt", "ssl", "tls"],
        "https",
    ),
    (&["route", "routes", "ingress"], "domain"),
    (&["release rollback", "rollout undo", "undo"], "rollback"),
    (
        &[
            "deploys list",
            "deploys",
            "history",
            "app history",
            "app releases",
            "rollout history",
        ],
        "app deploys",
    ),
    (
        &["limits set", "limits", "resources", "resource limit", "resize"],
        "app set",
    ),
    (&["deployment", "deployments"], "app"),
    (&["push", "redeploy"], "deploy"),
    (&["open", "url", "app open", "app url"], "domain list"),
    (&["status"], "app get"),
    (&["health"], "status"),
    (&["log"], "logs"),
    (&["tail"], "logs APP --follow"),
    (&["port-forward"], "proxy"),
    (&["stats", "metrics"], "top"),
    (&["cron", "cronjob", "cronjobs"], "job"),
    (&["backup download"], "app download"),
    (&["backup cluster", "snapshot"], "cluster backup"),
    (&["backup now", "backup take"], "backup create"),
    (&["user", "users"], "token"),
    (&["auth login"], "login"),
    (&["auth logout"], "logout"),
    (&["auth whoami"], "whoami"),
    (&["host", "hosts"], "machine"),
    (&["cordon", "node cordon"], "node drain"),
    (&["uncordon", "node uncordon", "node undrain"], "node resume"),
    (
        &["node get", "node show", "node describe", "node status"],
        "node list",
    ),
    (&["cluster create"], "init"),
    (
        &[
            "servers",
            "members",
            "leader",
            "cluster-info",
            "cluster list",
            "cluster members",
            "cluster info",
        ],
        "cluster status",
    ),
    (&["audit"], "event"),
    (&["version"], "--version"),
];

/// Flags of other tools, and their replacement if the command lacks them.
pub(super) const FLAGS: &[(&[&str], &[&str])] = &[
    (&["--json"], &["-o", "json"]),
    (&["--yaml"], &["-o", "yaml"]),
    (&["--format"], &["-o"]),
    (&["--force", "-f", "--no-confirm"], &["--yes"]),
    (&["-v"], &["--verbose"]),
    (&["-it", "-ti", "-i", "-t", "--rm", "--all", "-A"], &[]),
];

/// The first words of a line that often means something else, and what to tell the user.
pub(super) const NOTES: &[(&[&str], &str)] = &[
    (
        &["machine register"],
        "a machine needs a serial number, --rack and --role; --interface sets its MAC and IP addresses, in a subnet that `onward network create NAME CIDR` has declared",
    ),
    (&["ps"], "`onward app list` lists all apps"),
    (
        &["init"],
        "this command sets up a server; to set up an app, run `onward app init`",
    ),
    (
        &["restore"],
        "this command restores a whole cluster; for an app's files, run `onward app restore APP`, and for a database, \
         `onward addon restore APP KIND`",
    ),
    (
        &["backup restore"],
        "to recover PostgreSQL to a point in time, run `onward addon restore APP postgres --to TIME`",
    ),
    (
        &["backup"],
        "`onward backup create APP` backs up an app, and `onward cluster backup FILE` the cluster",
    ),
    (
        &["secret put"],
        "the value is read from standard input, so that it does not appear in the shell's history or the process list",
    ),
    (
        &["dns record set", "dns record add", "dns record remove"],
        "the order is ZONE NAME TYPE, then the data",
    ),
    (
        &["rename", "app rename"],
        "an app cannot be renamed; to give it another address, run `onward domain add APP HOST`",
    ),
];

/// The entry for a line that begins with `words`, and how many of them it covers.
pub(super) fn find<'t>(table: &[(&[&str], &'t str)], words: &[&str]) -> Option<(usize, &'t str)> {
    table.iter().find_map(|(habits, answer)| {
        let mut habits = habits.iter().map(|habit| Vec::from_iter(habit.split(' ')));
        let habit = habits.find(|habit| words.starts_with(habit))?;
        Some((habit.len(), *answer))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_habit_is_hidden_by_an_earlier_one() {
        for (habits, replacement) in EQUIVALENTS {
            for habit in *habits {
                let words = Vec::from_iter(habit.split(' '));
                assert_eq!(
                    find(EQUIVALENTS, &words),
                    Some((words.len(), *replacement)),
                    "{habit}"
                );
            }
        }
    }
}
