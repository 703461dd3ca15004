//! Redirects the addresses that private names have in containers to the listeners at the containers' gateways.
//!
//! Only the ports of the app with that name are redirected. The table is separate from the firewall between teams, because a site
//! without teams needs it too.

use super::nft::{Table, elements};
use ipnet::Ipv4Net;
use onward_node::Live;
use onward_node::name_addresses::{self, CONTAINER_ADDONS, CONTAINER_RANGE};
use onward_servers_ingress::routes::Routes;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{Exposure, PRIVATE_PORTS};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// How often a lost table is noticed, or a failed one is tried again.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct NameRedirection {
    pub(crate) routes: Arc<dyn Routes>,
    pub(crate) gateways: Live<BTreeMap<Name, Ipv4Net>>,
    /// Whether the table is in place, once that was tried.
    pub(crate) is_active: Live<Option<bool>>,
}

pub(super) fn table(directory: &Path) -> Table {
    Table::of_node("ip", directory)
}

fn rules(exposures: &BTreeMap<Name, Exposure>) -> String {
    let open = elements(exposures.values().filter_map(|it| it.private).flat_map(|ports| {
        let address = name_addresses::for_containers(ports.port);
        let all = ports.own.into_iter().chain([ports.port]);
        all.map(move |port| format!("{address} . {port}"))
    }));
    let ((first, prefix), assigned) = (CONTAINER_RANGE, PRIVATE_PORTS.start());
    format!(
        "set open {{ type ipv4_addr . inet_service; {open} }}
        chain prerouting {{
            type nat hook prerouting priority dstnat
            ip daddr {CONTAINER_ADDONS} tcp dport >= {assigned} redirect
            ip daddr . tcp dport @open redirect
        }}
        chain refuse {{
            type filter hook prerouting priority filter
            ip daddr {first}/{prefix} meta l4proto tcp reject with tcp reset
            ip daddr {first}/{prefix} drop
        }}"
    )
}

impl NameRedirection {
    /// Keeps the table up to date from the node's first container on, for as long as it is polled.
    pub(crate) async fn run(&self, directory: &Path) {
        self.gateways.until(|networks| !networks.is_empty()).await;
        let (table, mut applied) = (table(directory), None);
        loop {
            let routing = self.routes.routing();
            let wanted = rules(&routing.exposures());
            if applied.as_ref() != Some(&wanted) || table.list_set("open").await.is_err() {
                let result = table.replace(&wanted).await;
                if let Err(error) = &result
                    && *self.is_active.get() != Some(false)
                {
                    tracing::warn!(
                        error,
                        "all private names of a new container will share one address"
                    );
                }
                self.is_active.set(Some(result.is_ok()));
                applied = result.ok().map(|()| wanted);
            }
            tokio::select! {
                () = routing.exposures_changed(&*self.routes) => {}
                () = tokio::time::sleep(CHECK_INTERVAL) => {}
            }
        }
    }
}
