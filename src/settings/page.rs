//! The tables of `docs/settings.md` are the catalog's. `UPDATE_DOCS=1 cargo test --bin onward page` writes them.

use onward_node::settings::{OF_SERVERS, OF_THE_SITE, Setting};

const PAGE: &str = "docs/settings.md";
const BEGIN: &str = "<!-- Made from node/src/settings. -->\n";
const END: &str = "<!-- End of what is made. -->\n";

/// The headings, each with the sections of the file that stand below it.
const GROUPS: [(&str, &[&str]); 7] = [
    ("The node", &["", "http", "disk"]),
    ("DNS", &["dns"]),
    ("Machines", &["dhcp", "tftp", "boot", "bmc"]),
    ("Objects", &["zeo"]),
    ("Apps", &["ingress", "acme", "apps", "git"]),
    ("Files and backups", &["files", "backup"]),
    ("Consensus", &["peer", "upgrade"]),
];

fn row(setting: &Setting, home: &str) -> String {
    let default = match (setting.unset, setting.default) {
        (Some(words), _) => words.to_owned(),
        (None, None | Some("")) => "none".to_owned(),
        (None, Some(value)) => format!("`{value}`"),
    };
    format!(
        "| `{}` | {home} | {default} | {} |\n",
        setting.name, setting.about
    )
}

fn tables() -> String {
    let mut text = String::new();
    for (heading, sections) in GROUPS {
        text +=
            &format!("\n### {heading}\n\n| setting | lives | default | what it does |\n|---|---|---|---|\n");
        for section in sections {
            let is_in =
                |setting: &&Setting| setting.name.split_once('.').map_or("", |(first, _)| first) == *section;
            text.extend(
                OF_THE_SITE
                    .iter()
                    .filter(is_in)
                    .map(|setting| row(setting, "site")),
            );
            text.extend(
                OF_SERVERS
                    .iter()
                    .filter(is_in)
                    .map(|setting| row(setting, "server")),
            );
        }
    }
    assert_eq!(
        text.matches("\n| `").count(),
        OF_THE_SITE.len() + OF_SERVERS.len(),
        "a section has no heading"
    );
    text + "\n"
}

#[test]
fn the_page_has_the_catalog() {
    let page = std::fs::read_to_string(PAGE).expect("readable");
    let (head, rest) = page.split_once(BEGIN).expect("the first mark");
    let (_, tail) = rest.split_once(END).expect("the second mark");
    let made = [head, BEGIN, &tables(), END, tail].concat();
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(PAGE, &made).expect("writable");
    } else {
        assert!(made == page, "{PAGE} is out of date: UPDATE_DOCS=1 writes it");
    }
}
