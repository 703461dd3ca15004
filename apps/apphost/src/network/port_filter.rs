//! Applies `allow_from` to the ports whose packets do not pass through this process.
//!
//! These are the UDP ports that the container runtime publishes, and the port of a TCP app that was started before it had the
//! rule. A replica whose port cannot be filtered is stopped.

use super::nft::Table;
use ipnet::IpNet;
use onward_node::Live;
use onward_runner::{Assignment, Link};
use onward_runner_drivers::{InstanceId, Registry};
use onward_servers_ingress::published::Permitted;
use onward_statemachine::deployments::apps::{Name, port_clients};
use std::collections::BTreeMap;
use std::net::{IpAddr, UdpSocket};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

const INTERVAL: Duration = Duration::from_millis(100);
/// How often the rules are loaded again, because `nft flush ruleset` removes them.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);
const GRACE: Duration = Duration::from_secs(10);

pub(crate) struct PortFilter {
    link: Arc<dyn Link>,
    drivers: Arc<Registry>,
    permitted: Live<Permitted>,
    table: Table,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The UDP ports that apps have or are about to get. Declaring a port is not enough, or an app could block another service.
    udp: BTreeMap<u16, Name>,
    applied: Option<(Instant, Vec<String>)>,
}

pub(super) fn table(directory: &Path) -> Table {
    Table::of_node("inet", &directory.join("ports"))
}

fn family(address: IpAddr) -> &'static str {
    if address.is_ipv4() { "ip" } else { "ip6" }
}

/// The rules that let only `clients` send the packets that `selector` matches.
fn rules(address: IpAddr, selector: &str, clients: &[IpNet]) -> Vec<String> {
    let packets = if address.is_unspecified() {
        format!("fib daddr type local {selector}")
    } else {
        format!("{} daddr {address} {selector}", family(address))
    };
    let reachable = clients
        .iter()
        .filter(|it| address.is_unspecified() || it.addr().is_ipv4() == address.is_ipv4());
    let accepted = reachable.map(|it| format!("{packets} {} saddr {it} accept", family(it.addr())));
    accepted.chain([format!("{packets} drop")]).collect()
}

impl PortFilter {
    pub(crate) fn new(
        link: Arc<dyn Link>,
        drivers: Arc<Registry>,
        permitted: Live<Permitted>,
        directory: &Path,
    ) -> Self {
        PortFilter {
            link,
            drivers,
            permitted,
            table: table(directory),
            state: Mutex::default(),
        }
    }

    /// Filters the UDP ports that a container is about to publish.
    pub(crate) async fn add_udp(&self, app: &Name, ports: Vec<u16>) -> Result<(), String> {
        let mut state = self.state.lock().await;
        for port in ports {
            if state.udp.get(&port) != Some(app) {
                UdpSocket::bind((self.permitted.get().address, port))
                    .map_err(|error| format!("port {port} is not available: {error}"))?;
                state.udp.insert(port, app.clone());
            }
        }
        let (rules, _) = self.wanted(&self.link.assignment(), &mut state.udp);
        self.apply(&mut state, rules).await
    }

    /// The rules, and the running replicas that depend on them.
    fn wanted(
        &self,
        assignment: &Assignment,
        udp: &mut BTreeMap<u16, Name>,
    ) -> (Vec<String>, Vec<InstanceId>) {
        let (mut all, mut exposed) = (Vec::new(), Vec::new());
        udp.retain(|port, name| {
            assignment.apps.get(name).is_some_and(|app| {
                let mut specs = app
                    .releases
                    .values()
                    .map(|it| &it.release.spec)
                    .chain([&*app.declared]);
                specs.any(|spec| spec.container.options.udp_ports.contains_key(port))
            })
        });
        for (name, app) in assignment.apps.iter() {
            let Some(clients) = port_clients(&app.declared.ingress) else {
                continue;
            };
            for (id, instance) in app.instances.iter().filter(|(_, it)| it.process_name.is_web()) {
                let Some((process, release)) = instance.process.as_ref().zip(app.release(id.release)) else {
                    continue;
                };
                let ports = &release.spec.container.options.udp_ports;
                udp.extend(ports.keys().map(|port| (*port, name.clone())));
                let address = process.address.parse().ok();
                let direct = address.filter(|it: &IpAddr| release.spec.is_tcp_process() && !it.is_loopback());
                if let Some(address) = direct {
                    // The node relays the connections to published and private ports from its own address.
                    all.extend(rules(
                        address,
                        &format!("iifname != lo tcp dport {}", process.port),
                        &clients,
                    ));
                }
                if direct.is_some() || !ports.is_empty() {
                    exposed.push(id.clone());
                }
            }
            for (port, _) in udp.iter().filter(|(_, owner)| *owner == name) {
                all.extend(rules(
                    self.permitted.get().address,
                    &format!("udp dport {port}"),
                    &clients,
                ));
            }
        }
        (all, exposed)
    }

    async fn apply(&self, state: &mut State, rules: Vec<String>) -> Result<(), String> {
        let is_current = |(at, applied): &(Instant, Vec<String>)| {
            *applied == rules && (rules.is_empty() || at.elapsed() < RELOAD_INTERVAL)
        };
        if state.applied.as_ref().is_some_and(is_current) {
            return Ok(());
        }
        state.applied = None;
        if rules.is_empty() {
            // A node that cannot run `nft` has no table.
            let _ = self.table.remove().await;
        } else {
            // This priority runs before the container runtime's address translation.
            let chain = format!(
                "chain filter {{\ntype filter hook prerouting priority raw\n{}\n}}",
                rules.join("\n")
            );
            self.table.replace(&chain).await?;
        }
        state.applied = Some((Instant::now(), rules));
        Ok(())
    }

    /// Keeps the rules up to date, for as long as it is polled.
    pub(crate) async fn run(&self) {
        loop {
            let mut state = self.state.lock().await;
            let assignment = self.link.assignment();
            let (rules, exposed) = self.wanted(&assignment, &mut state.udp);
            let is_needed = !rules.is_empty();
            let applied = self.apply(&mut state, rules).await;
            drop(state);
            if let Err(error) = applied {
                for id in exposed {
                    let line = format!(
                        "onward: stopping this replica, because `allow_from` cannot be applied to its port: {error}\n"
                    );
                    self.drivers.append_log(&id, &line).await;
                    if let Err(error) = self.drivers.stop(&id, GRACE).await {
                        tracing::error!(instance = %id, %error, "cannot stop a replica whose port is not filtered");
                    }
                }
            }
            sleep(INTERVAL).await;
            tokio::select! {
                () = self.link.changed(assignment.revision) => {}
                () = sleep(RELOAD_INTERVAL), if is_needed => {}
            }
        }
    }
}
