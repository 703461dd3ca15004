//! The manual as HTML, at `/ui/manual/`. It matches the running version and needs no internet access.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd, html};

const PAGES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/manual.rs"));

fn source(name: &str) -> Option<&'static str> {
    PAGES
        .iter()
        .find(|(known, _)| *known == name)
        .map(|(_, text)| *text)
}

/// Whether a link on the page `name` leads anywhere. The manual also refers to files of the repository.
fn is_reachable(name: &str, link: &str) -> bool {
    let file = link.split('#').next().unwrap_or_default();
    let mut path = Vec::from_iter(name.split('/'));
    path.pop();
    for segment in file.split('/') {
        if segment != ".." {
            path.push(segment);
        } else if path.pop().is_none() {
            return false;
        }
    }
    file.is_empty() || link.starts_with("https://") || source(&path.join("/")).is_some()
}

/// The anchor of a heading, as Git hosting services derive it.
fn anchor(heading: &str) -> String {
    let kept = heading
        .chars()
        .filter(|c| c.is_alphanumeric() || " -_".contains(*c));
    String::from_iter(kept).replace(' ', "-").to_lowercase()
}

/// The text of the heading that `events` begins with.
fn heading(events: &[Event<'_>]) -> String {
    let inside = events
        .iter()
        .take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_))));
    let texts = inside.filter_map(|event| match event {
        Event::Text(text) | Event::Code(text) => Some(text.as_ref()),
        _ => None,
    });
    texts.collect()
}

pub(crate) fn page(name: &str) -> Option<String> {
    let events = Vec::from_iter(Parser::new_ext(source(name)?, Options::ENABLE_TABLES));
    let mut is_dropped = false;
    let shown = events
        .iter()
        .enumerate()
        .filter_map(|(index, event)| match event.clone() {
            Event::Start(Tag::Heading {
                level,
                classes,
                attrs,
                ..
            }) => {
                let id = Some(anchor(&heading(&events[index..])).into());
                Some(Event::Start(Tag::Heading {
                    level,
                    id,
                    classes,
                    attrs,
                }))
            }
            Event::Start(Tag::Link { dest_url, .. }) if !is_reachable(name, &dest_url) => {
                is_dropped = true;
                None
            }
            Event::End(TagEnd::Link) if std::mem::take(&mut is_dropped) => None,
            // Pictures are not embedded, so their descriptions remain.
            Event::Start(Tag::Image { .. }) | Event::End(TagEnd::Image) | Event::Html(_) => None,
            // Alignment would need inline styles, which the content security policy forbids.
            Event::Start(Tag::Table(columns)) => Some(Event::Start(Tag::Table(vec![
                    pulldown_cmark::Alignment::None;
                    columns.len()
                ]))),
            event => Some(event),
        });
    let (mut title, mut body) = (String::new(), String::new());
    html::push_html(&mut body, shown);
    html::push_html(&mut title, std::iter::once(Event::Text(heading(&events).into())));
    let up = "../".repeat(name.matches('/').count());
    Some(format!(
        r#"<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title} · Onward manual</title><link rel="icon" href="{up}../icon.svg"><link rel="stylesheet" href="{up}../style.css"></head>
<body class="manual"><nav><a href="{up}../">Console</a> <a href="{up}README.md">Contents</a></nav><main>{body}</main></body></html>"#
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_have_anchors_and_no_dead_links() {
        let html = page("guides/monitoring.md").unwrap();
        assert!(html.contains(r#"<h2 id="set-up-prometheus">"#));
        assert!(html.contains(r#"<a href="../reference/metrics.md">"#));
        assert!(html.contains("scrape configuration") && !html.contains(r#"href="../../packaging"#));
        assert_eq!(page("../README.md"), None);
    }

    #[test]
    fn the_console_links_to_existing_sections() {
        let mut count = 0;
        for (file, text) in crate::FILES {
            for link in text
                .split('"')
                .filter(|text| text.starts_with("guides/") || text.starts_with("tutorial/"))
            {
                let (name, anchor) = link.split_once('#').unwrap_or((link, ""));
                let html = page(name).unwrap_or_default();
                assert!(html.contains(&format!(r#" id="{anchor}"#)), "{file}: {link}");
                count += 1;
            }
        }
        assert!(count > 15, "{count}");
    }
}
