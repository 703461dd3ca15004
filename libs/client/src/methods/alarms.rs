//! Alarms, silences and notification channels, for clients.

use crate::endpoints::{
    ALARM_LIST, CHANNEL_DELETE, CHANNEL_GET, CHANNEL_LIST, CHANNEL_SET, CHANNEL_TEST, SILENCE_DELETE,
    SILENCE_LIST, SILENCE_SET,
};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::alarms::{Alarms, Channel, NewSilence, Silence, Spec};

/// Alarms and silences. A target is a topic, an object such as `app/shop`, or a prefix of objects followed by `*`.
impl Client {
    /// Lists the first `limit` alarms that match `target`.
    pub async fn alarm_list(&self, target: &str, limit: usize) -> Answer<Alarms> {
        self.read(
            ALARM_LIST
                .call()
                .query("target", target)
                .query("limit", limit.to_string()),
        )
        .await
    }

    /// Lists one page of the alarms that match `target`.
    pub async fn alarm_page(&self, target: &str, page: Paging) -> Answer<Alarms> {
        self.read(ALARM_LIST.call().query("target", target).page(page))
            .await
    }

    pub async fn silence_list(&self, page: Paging) -> List<Silence> {
        self.read(SILENCE_LIST.call().page(page)).await
    }

    pub async fn silence_set(&self, target: &str, silence: &NewSilence) -> Done {
        self.call(SILENCE_SET.with(&[&target])?.json(silence)).await
    }

    pub async fn silence_delete(&self, target: &str) -> Done {
        self.call(SILENCE_DELETE.with(&[&target])?).await
    }
}

/// Notification channels.
impl Client {
    pub async fn channel_list(&self, page: Paging) -> List<Channel> {
        self.read(CHANNEL_LIST.call().page(page)).await
    }

    pub async fn channel_get(&self, name: &str) -> Answer<Channel> {
        self.read(CHANNEL_GET.with(&[&name])?).await
    }

    /// Creates or replaces a channel.
    pub async fn channel_set(&self, spec: &Spec, expect: Option<u64>) -> Done {
        self.call(CHANNEL_SET.with(&[&spec.name])?.json(spec).if_match(expect))
            .await
    }

    /// Deletes a channel and its undelivered notifications.
    pub async fn channel_delete(&self, name: &str) -> Done {
        self.call(CHANNEL_DELETE.with(&[&name])?).await
    }

    /// Sends a test notification, and succeeds once the receiver has accepted it.
    pub async fn channel_test(&self, name: &str) -> Done {
        self.call(CHANNEL_TEST.with(&[&name])?.read_only()).await
    }
}
