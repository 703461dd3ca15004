//! Conversions to and from [`wire::certificates`](crate::wire::certificates).

use crate::convert::{ConvertFrom, time};
use crate::wire::certificates::{Certificate, Event};
use onward_statemachine::certificates;

impl ConvertFrom<(String, certificates::Certificate)> for Certificate {
    fn convert_from((name, row): (String, certificates::Certificate)) -> Self {
        let renewal = row
            .issued
            .as_ref()
            .filter(|it| it.directory.is_some())
            .map(certificates::Issued::renewed_at);
        let begins = row.issued.as_ref().map(|it| time(it.begins));
        let (hosts, ends, directory) = row
            .issued
            .map(|it| (it.hosts, Some(time(it.ends)), it.directory))
            .unwrap_or_default();
        Certificate {
            name,
            hosts,
            begins,
            ends,
            directory,
            ordered_at: row.failure.as_ref().map(|it| it.retry_at).or(renewal).map(time),
            failure: row.failure.map(|it| it.reason),
            modified: row.modified.0,
        }
    }
}

impl ConvertFrom<certificates::Event> for Event {
    fn convert_from(event: certificates::Event) -> Self {
        use certificates::Event as Logged;
        match event {
            Logged::Put { name, issued, .. } => Event::Put {
                name,
                hosts: issued.hosts,
                ends: time(issued.ends),
            },
            Logged::Removed { name } => Event::Removed { name },
            Logged::Due { name } => Event::Due { name },
            Logged::Challenged { name, .. } => Event::Challenged { name },
            Logged::Failed {
                name,
                reason,
                retry_at,
            } => Event::Failed {
                name,
                reason,
                retry_at: time(retry_at),
            },
            Logged::AccountSet { account } => Event::AccountSet {
                directory: account.directory,
            },
            Logged::AuthoritySet { .. } => Event::AuthoritySet {},
            Logged::OrderSet { name, order } => Event::OrderSet {
                name,
                pending: order.is_some(),
            },
            Logged::RenewalScheduled { name, at } => Event::RenewalScheduled {
                name,
                renew_at: time(at),
            },
        }
    }
}
