//! The node's nftables table, which refuses connections between teams. Of TCP, it inspects only the packets that open one.
//!
//! A connection's conntrack mark is the user ID of the team that opened it. The kernel knows a listener's user only when the
//! listener responds, so such a connection is refused by dropping that response, and resetting the client's next attempt.

use super::datagrams::Listener;
use super::nft::{Table, elements};
use ipnet::Ipv4Net;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::path::Path;

/// The mark of a connection whose response was dropped. No user has this ID.
const REFUSED: u32 = u32::MAX;
/// The mark of the connections of image builds, which belong to no team.
const BUILDS: u32 = u32::MAX - 1;
const ESTABLISHED: &str = "tcp flags & syn == 0";
const REQUESTS: [&str; 2] = [
    "tcp flags & (syn | ack) == syn",
    "meta l4proto udp ct direction original",
];
const RESPONSES: [&str; 2] = [
    "tcp flags & (syn | ack) == syn | ack",
    "meta l4proto udp ct direction reply",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Network {
    pub(super) owner: u32,
    /// Whether other teams are refused rather than recorded.
    pub(super) is_enforced: bool,
}

/// Teams are identified by their user IDs.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Rules {
    /// Whether connections to the listeners of `owners` are refused rather than recorded.
    pub(super) is_enforced: bool,
    pub(super) users: BTreeSet<u32>,
    /// The users that run nothing but apps.
    pub(super) owners: BTreeSet<u32>,
    /// The users whose listeners other machines may not connect to.
    pub(super) hidden: BTreeSet<u32>,
    /// The replicas beyond loopback, on any node or on Kubernetes, that only these users may connect to.
    pub(super) exposed: BTreeMap<SocketAddrV4, BTreeSet<u32>>,
    /// The addresses of the private ports.
    pub(super) listeners: BTreeSet<Ipv4Addr>,
    /// The private ports that only these users may connect to.
    pub(super) private_ports: BTreeMap<u16, BTreeSet<u32>>,
    /// The ports of local replicas that only these users may connect to.
    pub(super) replica_ports: BTreeMap<u16, BTreeSet<u32>>,
    pub(super) networks: BTreeMap<Ipv4Net, Network>,
    /// The network on which the container runtime builds the images of all teams.
    pub(super) build_network: Option<Ipv4Net>,
    /// The UDP sockets of `owners`, whose first datagrams would otherwise arrive.
    pub(super) udp_listeners: BTreeSet<Listener>,
}

/// A connection between teams that the table has let through.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Crossing {
    pub(super) caller: u32,
    pub(super) owner: u32,
    pub(super) port: u16,
}

/// The sets `NAME_ports` and `NAME_callers`, and the rule that uses them.
fn restricted(name: &str, ports: &BTreeMap<u16, BTreeSet<u32>>) -> (String, String) {
    let callers = ports
        .iter()
        .flat_map(|(port, users)| users.iter().map(move |user| format!("{port} . {user}")));
    let sets = format!(
        "set {name}_ports {{ type inet_service; {} }}\nset {name}_callers {{ type inet_service . uid; {} }}",
        elements(ports.keys()),
        elements(callers)
    );
    (
        sets,
        format!("tcp dport @{name}_ports tcp dport . meta skuid != @{name}_callers goto refuse"),
    )
}

/// One rule for each kind of packet.
fn for_each(packets: [&str; 2], rule: &str) -> String {
    packets.map(|packet| format!("{packet} {rule}")).join("\n")
}

impl Rules {
    fn datagram_rule(&self, &Listener { user, port, address }: &Listener) -> String {
        let has_ipv4_twin = |it: &Listener| it.port == port && it.address.is_ipv4();
        let destination = match address {
            IpAddr::V4(address) if address.is_unspecified() => "meta nfproto ipv4".to_owned(),
            IpAddr::V4(address) => format!("ip daddr {address}"),
            IpAddr::V6(address) if !address.is_unspecified() => format!("ip6 daddr {address}"),
            IpAddr::V6(_) if self.udp_listeners.iter().any(has_ipv4_twin) => "meta nfproto ipv6".to_owned(),
            IpAddr::V6(_) => String::new(),
        };
        let chain = if self.hidden.contains(&user) {
            "hidden_port"
        } else {
            "team_port"
        };
        format!("{destination} udp dport {port} ct mark != {user} goto {chain}\n")
    }

    /// Builds that run at the same time share a bridge, whose frames the other table does not see.
    fn bridge_text(&self) -> Option<String> {
        let network = self.build_network.filter(|_| self.is_enforced)?;
        Some(format!(
            "chain forward {{
                type filter hook forward priority filter
                ip saddr {network} ip daddr {network} drop
            }}"
        ))
    }

    fn text(&self) -> String {
        let users = elements(&self.users);
        let user_marks = elements(self.users.iter().chain([&BUILDS]));
        let datagram_rules = String::from_iter(self.udp_listeners.iter().map(|it| self.datagram_rule(it)));
        let marks = elements(self.users.iter().map(|user| format!("{user} : {user}")));
        let owners = elements(&self.owners);
        let same = elements(self.owners.iter().map(|user| format!("{user} . {user}")));
        let listeners = elements(&self.listeners);
        let (private_sets, private_rule) = restricted("private", &self.private_ports);
        let (replica_sets, replica_rule) = restricted("replica", &self.replica_ports);
        let hidden = elements(&self.hidden);
        let endpoint = |address: &SocketAddrV4| format!("{} . {}", address.ip(), address.port());
        let exposed = elements(self.exposed.keys().map(endpoint));
        let exposed_callers = elements(self.exposed.iter().flat_map(|(address, users)| {
            users
                .iter()
                .map(move |user| format!("{} . {user}", endpoint(address)))
        }));
        let requests = for_each(REQUESTS, "meta skuid @users goto request");
        let responses = for_each(RESPONSES, "goto response");
        let incoming = for_each(REQUESTS, "goto incoming");
        let forwarded = for_each(REQUESTS, "goto forwarded");
        let networks = elements(self.networks.keys());
        let network_marks = elements(
            self.networks
                .iter()
                .map(|(network, it)| format!("{network} : {}", it.owner))
                .chain(self.build_network.map(|network| format!("{network} : {BUILDS}"))),
        );
        let container_rules = String::from_iter(self.networks.iter().map(|(network, it)| {
            let verdict = if it.is_enforced {
                "goto refuse"
            } else {
                "add @to_containers { ct mark . ip daddr . th dport }"
            };
            format!("ip daddr {network} ct mark != {} {verdict}\n", it.owner)
        }));
        let response_verdict = if self.is_enforced {
            format!("ct mark set {REFUSED} drop")
        } else {
            "add @to_processes { ct mark . meta skuid . th sport }".to_owned()
        };
        format!(
            "set users {{ type uid; {users} }}
            set user_marks {{ type mark; {user_marks} }}
            map mark_of_user {{ type uid : mark; {marks} }}
            set owners {{ type uid; {owners} }}
            set same_team {{ type mark . uid; {same} }}
            set listeners {{ type ipv4_addr; {listeners} }}
            set hidden {{ type uid; {hidden} }}
            set exposed {{ type ipv4_addr . inet_service; {exposed} }}
            set exposed_callers {{ type ipv4_addr . inet_service . mark; {exposed_callers} }}
            {private_sets}
            {replica_sets}
            set networks {{ type ipv4_addr; flags interval; {networks} }}
            map mark_of_network {{ type ipv4_addr : mark; flags interval; {network_marks} }}
            set to_processes {{ type mark . uid . inet_service; flags dynamic; size 256; }}
            set to_containers {{ type mark . ipv4_addr . inet_service; flags dynamic; size 256; }}
            chain refuse {{
                meta l4proto tcp reject with tcp reset
                reject
            }}
            chain container {{
                {container_rules}
            }}
            chain remote {{
                ip daddr . tcp dport . ct mark != @exposed_callers goto refuse
            }}
            chain request {{
                ct mark {REFUSED} goto refuse
                ip daddr @listeners {private_rule}
                oif lo {replica_rule}
                oif lo ct mark set meta skuid map @mark_of_user accept
                ip daddr @networks ct mark set meta skuid map @mark_of_user goto container
                ip daddr . tcp dport @exposed ct mark set meta skuid map @mark_of_user goto remote
            }}
            chain response {{
                ct mark {REFUSED} drop
                meta skuid @owners ct mark @user_marks ct mark . meta skuid != @same_team {response_verdict}
                meta skuid @hidden oif != lo ct mark != @user_marks {response_verdict}
            }}
            chain team_port {{
                ct mark @user_marks goto refuse
            }}
            chain hidden_port {{
                iif != lo goto refuse
                goto team_port
            }}
            chain datagram {{
                {datagram_rules}
            }}
            chain incoming {{
                ct mark {REFUSED} goto refuse
                iif != lo ct mark set ip saddr map @mark_of_network
                meta l4proto udp goto datagram
            }}
            chain forwarded {{
                ip daddr @networks ct mark set ip saddr map @mark_of_network goto container
                ip daddr . tcp dport @exposed ct mark set ip saddr map @mark_of_network goto remote
            }}
            chain output {{
                type filter hook output priority filter
                {ESTABLISHED} accept
                {requests}
                {responses}
            }}
            chain input {{
                type filter hook input priority filter
                {ESTABLISHED} accept
                {incoming}
            }}
            chain forward {{
                type filter hook forward priority filter
                {ESTABLISHED} accept
                {forwarded}
            }}"
        )
    }
}

pub(crate) struct Firewall {
    table: Table,
    bridge: Table,
}

impl Firewall {
    pub(crate) fn of_node(directory: &Path) -> Self {
        Firewall {
            table: Table::of_node("inet", directory),
            bridge: Table::of_node("bridge", directory),
        }
    }

    pub(super) async fn apply(&self, rules: &Rules) -> Result<(), String> {
        self.table.replace(&rules.text()).await?;
        match rules.bridge_text() {
            Some(text) => self.bridge.replace(&text).await?,
            None => self.remove_bridge_table().await,
        }
        self.crossings(rules).await.map(drop)
    }

    pub(super) async fn remove(&self) -> Result<(), String> {
        self.remove_bridge_table().await;
        self.table.remove().await
    }

    /// A kernel without that family has no such table.
    async fn remove_bridge_table(&self) {
        let _ = self.bridge.remove().await;
    }

    /// What the table has recorded since it was applied. Fails if it is gone, as after `nft flush ruleset`.
    pub(super) async fn crossings(&self, rules: &Rules) -> Result<Vec<Crossing>, String> {
        let mut crossings = Vec::new();
        for set in ["to_processes", "to_containers"] {
            let listed = self.table.list_set(set).await?;
            let listed: Value = serde_json::from_str(&listed).map_err(|error| error.to_string())?;
            let elements = listed["nftables"][1]["set"]["elem"]
                .as_array()
                .into_iter()
                .flatten();
            crossings.extend(elements.filter_map(|element| crossing(&element["concat"], rules)));
        }
        Ok(crossings)
    }
}

fn crossing(parts: &Value, rules: &Rules) -> Option<Crossing> {
    let number = |index: usize| u32::try_from(parts[index].as_u64()?).ok();
    let owner = match parts[1].as_str() {
        Some(address) => {
            let address: Ipv4Addr = address.parse().ok()?;
            rules
                .networks
                .iter()
                .find(|(network, _)| network.contains(&address))?
                .1
                .owner
        }
        None => number(1)?,
    };
    Some(Crossing {
        caller: number(0)?,
        owner,
        port: number(2)?.try_into().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Loads the rules in a network namespace, and returns the attempts of `attempts.sh` that get a response.
    fn answered(rules: &Rules) -> String {
        let output = std::process::Command::new("unshare")
            .args([
                "--net",
                "--pid",
                "--fork",
                "--mount-proc",
                "sh",
                "-c",
                include_str!("attempts.sh"),
            ])
            .arg(format!(
                "table inet test {{\n{}\n}}\ntable bridge test {{\n{}\n}}",
                rules.text(),
                rules.bridge_text().unwrap_or_default()
            ))
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).unwrap()
    }

    #[test]
    fn other_teams_and_machines_get_no_response() {
        if !nix::unistd::Uid::effective().is_root() {
            return onward_testing::skip("switching users requires root");
        }
        let teams = BTreeSet::from([70_001, 70_002]);
        let mut rules = Rules {
            users: teams.clone(),
            owners: teams.clone(),
            hidden: teams,
            build_network: "10.98.0.0/24".parse().ok(),
            ..Rules::default()
        };
        assert_eq!(
            answered(&rules),
            "own-tcp other-tcp remote-tcp build-tcp own-udp other-udp remote-udp build-udp own-replica other-replica \
             build-neighbor arrived: own other remote build "
        );
        rules.is_enforced = true;
        rules
            .exposed
            .insert("10.99.0.2:9000".parse().unwrap(), [70_001].into());
        rules.udp_listeners.insert(Listener {
            user: 70_001,
            port: 9000,
            address: Ipv4Addr::UNSPECIFIED.into(),
        });
        assert_eq!(answered(&rules), "own-tcp own-udp own-replica arrived: own ");
    }
}
