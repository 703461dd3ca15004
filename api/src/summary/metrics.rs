//! The summary as metrics. Every node shows the same numbers, except that it also counts its own alarms.

use super::census::RaiseAlarms;
use super::servers;
use crate::access::endings;
use crate::server::app::App;
use crate::wire::summary::{Summary, TOPICS};
use onward_node::{Metric, Reading};

/// The metrics of `summary`, a census of the log, and of the alarms that only this server knows.
pub(crate) fn metrics(app: &App, mut summary: Summary) -> Vec<Metric> {
    summary.alarms.extend(servers::own(app).alarms);
    summary.raise("access", endings::alarm_for_all_tokens(app));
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
        gauge("onward_dns_zones", "Zones of DNS.", zones.count),
        gauge(
            "onward_dns_zones_failing",
            "Zones that are not answered, or whose signatures end.",
            zones.failing,
        ),
        gauge("onward_services", "Services.", services.count),
        gauge(
            "onward_services_failing",
            "Services without an instance that serves.",
            services.failing,
        ),
    ];
    all.extend(
        files
            .quota_bytes
            .map(|quota| gauge("onward_files_quota_bytes", "The quota of all files.", quota)),
    );
    all.extend(TOPICS.iter().map(|topic| {
        let count = summary
            .alarms
            .iter()
            .filter(|alarm| alarm.topic == *topic)
            .count();
        gauge("onward_alarms", "Alarms of `onward status`.", count as u64).labelled("topic", topic)
    }));
    all.extend(summary.machines.iter().map(|(state, count)| {
        gauge("onward_machines", "Machines in a state.", *count).labelled("state", state)
    }));
    all.extend(pools.iter().map(|pool| {
        gauge(
            "onward_dhcp_pool_addresses",
            "Addresses of a pool.",
            pool.addresses,
        )
        .labelled("pool", &pool.range)
    }));
    all.extend(pools.iter().map(|pool| {
        let help = "Addresses of a pool that are leased, quarantined, or those of registered machines.";
        gauge("onward_dhcp_pool_used", help, pool.used).labelled("pool", &pool.range)
    }));
    all.extend(storages.iter().map(|(name, space)| {
        gauge("onward_objects_bytes", "The size of a storage.", space.bytes).labelled("storage", name)
    }));
    all.extend(storages.iter().filter_map(|(name, space)| {
        Some(
            gauge(
                "onward_objects_quota_bytes",
                "The quota of a storage.",
                space.quota_bytes?,
            )
            .labelled("storage", name),
        )
    }));
    all
}
