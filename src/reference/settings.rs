//! Generates the settings reference from the catalog in `node/src/settings`.

use super::page::{Page, link};
use onward_node::settings::{Kind, OF_SERVERS, OF_THE_SITE, Setting};

const INTRODUCTION: &str = "# Settings reference

This page lists every setting. See [Configuration](../guides/configuration.md) for how to change them. Each setting
has one of two scopes:

- A **site** setting applies to all servers. Change it with `onward settings set NAME=VALUE`. No restart is needed.
- A **server** setting belongs in the server's TOML configuration file, which the server reads at startup. For
  example, `http.listen` is the key `listen` in the `[http]` section.

A configuration file can also override a site setting for one server, with `listen` in place of `port`. The order of
precedence is: command-line flag, configuration file, site setting, default.";

/// Each heading with the sections of the configuration file that it covers.
const GROUPS: [(&str, &[&str]); 11] = [
    ("Server and HTTP API", &["", "http", "disk"]),
    ("Single sign-on", &["sso"]),
    ("Apps", &["apps", "git"]),
    ("Ingress and HTTPS", &["ingress", "acme"]),
    ("Machines", &["dhcp", "tftp", "boot", "bmc", "netbox"]),
    ("DNS", &["dns"]),
    ("etcd API", &["etcd"]),
    ("ZODB", &["zeo"]),
    ("Files and backups", &["files", "offload", "backup"]),
    ("Notifications", &["alarms"]),
    ("Raft and upgrades", &["peer", "upgrade"]),
];

fn section_of(setting: &Setting) -> &'static str {
    setting.name.split_once('.').map_or("", |(section, _)| section)
}

fn row(setting: &Setting, scope: &str) -> [String; 5] {
    let kind = match setting.kind {
        Kind::Text => "string",
        Kind::Number => "integer",
        Kind::Boolean => "boolean",
        Kind::List => "list",
        Kind::Table => "table",
    };
    let default = match (setting.unset, setting.default) {
        (Some(words), _) => words.to_owned(),
        (None, None | Some("")) => "none".to_owned(),
        // The spaces let a long list wrap.
        (None, Some(value)) => format!("`{}`", value.replace("\",\"", "\", \"")),
    };
    let name = format!("`{}`", setting.name);
    [
        name,
        scope.to_owned(),
        kind.to_owned(),
        default,
        setting.about.to_owned(),
    ]
}

#[test]
fn settings_reference_is_current() {
    let mut page = Page::new(INTRODUCTION);
    page.add(GROUPS.map(|(heading, _)| link(heading)).join(" · "));
    let mut listed = 0;
    for (heading, sections) in GROUPS {
        let mut rows = Vec::new();
        for section in sections {
            for (scope, settings) in [("site", OF_THE_SITE), ("server", OF_SERVERS)] {
                let settings = settings.iter().filter(|setting| section_of(setting) == *section);
                rows.extend(settings.map(|setting| row(setting, scope)));
            }
        }
        listed += rows.len();
        page.add(format!("## {heading}"));
        page.table(["Setting", "Scope", "Type", "Default", "Description"], rows);
    }
    assert_eq!(
        listed,
        OF_THE_SITE.len() + OF_SERVERS.len(),
        "a section is missing from GROUPS"
    );
    page.check("docs/reference/settings.md");
}
