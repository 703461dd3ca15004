//! Slack's incoming webhooks, which Mattermost, Rocket.Chat and Discord accept too.

use super::http;
use crate::message::{Message, Origin, label, timing};
use serde_json::json;

/// Users' text must not become a link or mention everybody.
fn escaped(text: &str) -> String {
    let mut text = text
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace("](", "]\u{200b}(");
    for audience in ["all", "channel", "everyone", "here"] {
        text = text.replace(&format!("@{audience}"), &format!("@\u{200b}{audience}"));
    }
    text
}

fn text(message: &Message, origin: &Origin) -> String {
    let (listed, omissions) = message.listed(origin);
    let mut lines = Vec::new();
    if listed.len() > 1 {
        lines.push(format!("*{}*", escaped(&message.subject(origin))));
    }
    let prefix = if listed.len() > 1 {
        "•".to_owned()
    } else {
        format!("[{}]", escaped(&origin.name))
    };
    for notification in listed {
        let link = origin.link(notification.alarm.object.as_deref());
        let (label, timing) = (label(notification), timing(notification));
        lines.push(format!(
            "{prefix} *{label}:* {} (<{}|{timing}>)",
            escaped(&notification.alarm.text),
            escaped(&link)
        ));
    }
    lines.extend(omissions);
    lines.join("\n")
}

pub(super) async fn send(url: &str, message: &Message, origin: &Origin) -> Result<(), String> {
    let url = http::url(url).map_err(|reason| format!("the secret is not a valid webhook URL: {reason}"))?;
    http::send(http::post(url, &json!({"text": text(message, origin)}))?).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::tests::{origin, started};
    use onward_statemachine::alarms::Severity;

    #[test]
    fn text_stays_text() {
        let message = Message::direct(vec![started("<!channel> & @here", Severity::Warning)]);
        assert_eq!(
            text(&message, &origin()),
            "[north] *Warning:* &lt;!channel&gt; &amp; @\u{200b}here (<https://onward.example/ui/#/alarms|since 1970-01-01T00:00:00Z>)"
        );
    }
}
