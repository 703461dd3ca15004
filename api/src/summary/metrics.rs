//! The summary as metrics. Every node shows the same numbers, except that it also counts its own alarms.

use super::{Count, abridged};
use crate::access::endings;
use crate::deployments::apps::condition;
use crate::wire::summary::{Summary, TOPICS};
use onward_access::AuthorizedView;
use onward_node::alarms::Alarm;
use onward_node::{Metric, Reading};
use onward_statemachine::{Fault, View};

/// The metrics of the state, and of the alarms that only this server knows.
pub(crate) fn metrics(view: &dyn View, mut count: Count<'_>, own: &[Alarm]) -> Result<Vec<Metric>, Fault> {
    let mut all = condition::metrics(&count.conditions());
    all.extend(of_backups(&count));
    all.extend(crate::deployments::buckets::metrics(view)?);
    // Metrics only count the alarm about tokens, so it is the same for every caller.
    let tokens = endings::alarm(&AuthorizedView::whole(view), count.now)?;
    count.alarms.extend(
        own.iter()
            .map(Alarm::describe)
            .chain(tokens.map(|alarm| alarm.describe())),
    );
    count.summary.alarms = abridged(count.alarms);
    all.extend(of_summary(&count.summary));
    Ok(all)
}

fn of_backups(count: &Count<'_>) -> Vec<Metric> {
    let stored = count.backups().map(|(app, times)| {
        Metric::new(
            "onward_app_backup_timestamp_seconds",
            "When the latest backup of the app's data was stored, in Unix time; 0 if there is none.",
            Reading::Gauge(times.stored.unwrap_or_default().0 / 1000),
        )
        .labelled("app", app)
    });
    let verified = count.backups().filter_map(|(app, times)| {
        let metric = Metric::new(
            "onward_app_backup_verified_timestamp_seconds",
            "When a backup of the add-on that this app runs last passed its verification, in Unix time.",
            Reading::Gauge(times.verified?.0 / 1000),
        );
        Some(metric.labelled("app", app))
    });
    let recoverable = count.backups().filter_map(|(app, times)| {
        let (from, until) = times.recoverable?;
        Some([("from", from), ("until", until)].map(|(bound, time)| {
            let metric = Metric::new(
                "onward_app_recoverable_timestamp_seconds",
                "The start and the end of the latest period to which this app's database can be recovered, in Unix time.",
                Reading::Gauge(time.0 / 1000),
            );
            metric.labelled("app", app).labelled("bound", &bound)
        }))
    });
    stored.chain(verified).chain(recoverable.flatten()).collect()
}

fn of_summary(summary: &Summary) -> Vec<Metric> {
    let gauge = |name, help, value| Metric::new(name, help, Reading::Gauge(value));
    let Summary {
        zones,
        services,
        pools,
        storages,
        files,
        ..
    } = summary;
    let mut all = vec![
        gauge("onward_dns_zones", "Number of DNS zones.", zones.count),
        gauge(
            "onward_dns_zones_failing",
            "Zones that are not being served, or whose DNSSEC signatures have expired or expire soon.",
            zones.failing,
        ),
        gauge("onward_services", "Number of services.", services.count),
        gauge(
            "onward_services_failing",
            "Services with no serving instances.",
            services.failing,
        ),
    ];
    all.extend(files.quota_bytes.map(|quota| {
        gauge(
            "onward_files_quota_bytes",
            "Total storage quota for files.",
            quota,
        )
    }));
    all.extend(TOPICS.iter().map(|topic| {
        let count = summary
            .alarms
            .iter()
            .filter(|alarm| alarm.topic == *topic)
            .count();
        gauge(
            "onward_alarms",
            "Active alarms shown by `onward status`, by topic.",
            count as u64,
        )
        .labelled("topic", topic)
    }));
    all.extend(summary.agents.iter().map(|(state, count)| {
        gauge("onward_agents", "Number of agents, by state.", *count).labelled("state", state)
    }));
    for (pool, states) in &summary.node_pools {
        all.extend(states.iter().map(|(state, count)| {
            let metric = gauge(
                "onward_node_pool_machines",
                "Number of machines in the node pool, by state.",
                *count,
            );
            metric.labelled("pool", pool).labelled("state", state)
        }));
    }
    all.extend(summary.machines.iter().map(|(state, count)| {
        gauge("onward_machines", "Number of machines, by state.", *count).labelled("state", state)
    }));
    all.extend(pools.iter().map(|pool| {
        gauge(
            "onward_dhcp_pool_addresses",
            "Total addresses in the DHCP pool.",
            pool.addresses,
        )
        .labelled("pool", &pool.range)
    }));
    all.extend(pools.iter().map(|pool| {
        let help =
            "Addresses in the DHCP pool that are leased, quarantined, or assigned to registered machines.";
        gauge("onward_dhcp_pool_used", help, pool.used).labelled("pool", &pool.range)
    }));
    all.extend(storages.iter().map(|(name, space)| {
        gauge("onward_objects_bytes", "Size of the object storage.", space.bytes).labelled("storage", name)
    }));
    all.extend(storages.iter().filter_map(|(name, space)| {
        Some(
            gauge(
                "onward_objects_quota_bytes",
                "Quota of the object storage.",
                space.quota_bytes?,
            )
            .labelled("storage", name),
        )
    }));
    all
}
