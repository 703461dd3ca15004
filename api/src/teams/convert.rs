//! Conversions to and from [`wire::teams`](crate::wire::teams).

use crate::convert::{Convert, ConvertFrom, time};
use crate::wire::access::Event;
use crate::wire::teams::{Policy, Quota, Terms, Usage};
use onward_statemachine::{Millis, teams};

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

impl ConvertFrom<teams::Terms> for Terms {
    fn convert_from(terms: teams::Terms) -> Self {
        Terms {
            disk_mib: terms.disk_mib,
            ends_at: terms.ends_at.map(time),
        }
    }
}

impl ConvertFrom<Terms> for teams::Terms {
    fn convert_from(terms: Terms) -> Self {
        teams::Terms {
            disk_mib: terms.disk_mib,
            ends_at: terms
                .ends_at
                .map(|at| Millis(at.0.timestamp_millis().try_into().unwrap_or(0))),
        }
    }
}

impl ConvertFrom<teams::Policy> for Policy {
    fn convert_from(policy: teams::Policy) -> Self {
        Policy {
            disk_mib: policy.disk_mib,
            isolate_network: policy.isolates_network,
        }
    }
}

impl ConvertFrom<Policy> for teams::Policy {
    fn convert_from(policy: Policy) -> Self {
        teams::Policy {
            disk_mib: policy.disk_mib,
            isolates_network: policy.isolate_network,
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
            teams::Event::TermsSet { name, terms } => Event::TeamTermsSet {
                name,
                terms: terms.convert(),
            },
            teams::Event::PolicySet { policy } => Event::TeamPolicySet {
                policy: policy.convert(),
            },
            teams::Event::Suspended { name, .. } => Event::TeamSuspended { name },
            teams::Event::Resumed { name } => Event::TeamResumed { name },
            teams::Event::DeletionRequested { name } => Event::TeamDeletionRequested { name },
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
