//! The summary as metrics. Every node shows the same numbers, except that it also counts its own alarms.

use super::servers;
use crate::access::endings;
use crate::server::app::App;
use crate::wire::summary::{Alarm, Summary, TOPICS};
use onward_node::{Metric, Reading};

/// The metrics of `summary`, a census of the log, and of the alarms that only this server knows.
pub(crate) fn metrics(app: &App, mut summary: Summary) -> Vec<Metric> {
    summary
        .alarms
        .extend(servers::own(app).alarms.into_iter().map(servers::published));
    summary
        .alarms
        .extend(endings::alarm_for_all_tokens(app).map(|text| Alarm::new("access", text)));
    let gauge = |name, help, value| Metric::new(name, help, Reading::Gauge(value));
    let Summary {
        zones,
        services,
        pools,
        storages,
        files,
        ..
    } = &summary;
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
