//! Conversions to and from [`wire::teams`](crate::wire::teams).

use crate::convert::{Convert, ConvertFrom};
use crate::wire::access::Event;
use crate::wire::teams::{Quota, Usage};
use onward_statemachine::teams;

impl ConvertFrom<teams::Quota> for Quota {
    fn convert_from(quota: teams::Quota) -> Self {
        Quota {
            apps: quota.apps,
            replicas: quota.replicas,
            memory_mib: quota.memory_mib,
            cpu_milli: quota.cpu_milli,
            storage_mib: quota.storage_mib,
            processes: quota.processes,
            domains: quota.domains,
            containers_only: quota.containers_only,
        }
    }
}

impl ConvertFrom<Quota> for teams::Quota {
    fn convert_from(quota: Quota) -> Self {
        let normalized = |domain: String| domain.trim_matches('.').to_ascii_lowercase();
        teams::Quota {
            apps: quota.apps,
            replicas: quota.replicas,
            memory_mib: quota.memory_mib,
            cpu_milli: quota.cpu_milli,
            storage_mib: quota.storage_mib,
            processes: quota.processes,
            domains: quota
                .domains
                .map(|domains| domains.into_iter().map(normalized).collect()),
            containers_only: quota.containers_only,
        }
    }
}

impl ConvertFrom<teams::Usage> for Usage {
    fn convert_from(usage: teams::Usage) -> Self {
        Usage {
            apps: usage.apps,
            replicas: usage.replicas,
            memory_mib: usage.memory_mib,
            cpu_milli: usage.cpu_milli,
            storage_mib: usage.storage_mib,
        }
    }
}

impl ConvertFrom<teams::Event> for Event {
    fn convert_from(event: teams::Event) -> Self {
        match event {
            teams::Event::Set { name, quota } => Event::TeamSet {
                name,
                quota: quota.convert(),
            },
            teams::Event::Deleted { name } => Event::TeamDeleted { name },
            teams::Event::DefaultsSet { quota } => Event::TeamDefaultsSet {
                quota: quota.convert(),
            },
            teams::Event::Assigned { object, team } => Event::Assigned {
                object: object.to_string(),
                team,
            },
            teams::Event::Shared { app, team, is_shared } => Event::Shared {
                app: app.0,
                team,
                shared: is_shared,
            },
        }
    }
}
