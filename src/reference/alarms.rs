//! `docs/reference/alarms.md`.

use super::page::Page;
use onward_api::wire::summary::TOPICS;
use onward_node::alarms::{Kind, Urgency};

#[test]
fn the_alarm_reference_is_current() {
    let mut page = Page::new(
        "# Alarms\n\nThis page lists every [alarm](../guides/monitoring.md#alarms) by topic. An alarm's ID consists of its object \
         and its kind, such as\n`app/shop:health`. Conditions that share a kind are stages of one alarm. An agent's own alarms \
         have the topic `agents`.",
    );
    for topic in TOPICS {
        page.add(format!("## {topic}"));
        let rows = Kind::all().filter(|kind| kind.topic == topic).map(|kind| {
            let severity = match kind.urgency {
                Urgency::Warning => "warning",
                Urgency::Critical => "critical",
                Urgency::Varies => "varies",
            };
            let guide = kind
                .manual
                .split('.')
                .next()
                .unwrap_or_default()
                .replace('-', " ");
            [
                format!("`{}`", kind.id),
                severity.to_owned(),
                kind.summary.to_owned(),
                format!("[{guide}](../guides/{})", kind.manual),
            ]
        });
        page.table(["Kind", "Severity", "Condition", "Guide"], rows);
    }
    page.check("docs/reference/alarms.md");
    for kind in Kind::all() {
        assert!(TOPICS.contains(&kind.topic), "unknown topic {}", kind.topic);
    }
}
