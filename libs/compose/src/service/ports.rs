//! Decides what becomes of each published port. Compose does not say which one is HTTP.

use super::{Service, keys};
use crate::node::Node;
use crate::report::{Location, Result};
use crate::variables::coolify::Address;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::RangeInclusive;

const PORTS_MAX: usize = 32;
/// The last parts of the image names of databases, caches and message brokers.
const DATABASES: &str = "postgres postgresql postgis pgvector timescaledb mysql mysql-server mariadb percona mongo mongodb redis valkey \
    keydb memcached elasticsearch opensearch clickhouse-server couchdb cassandra influxdb neo4j rabbitmq kafka zookeeper etcd";
/// Their ports, and those of debuggers.
const PRIVATE_PORTS: [u16; 24] = [
    1433, 1521, 2181, 2345, 2379, 3306, 4222, 5005, 5432, 5672, 5984, 6379, 6432, 7687, 9042, 9092, 9200,
    9229, 9230, 9300, 11211, 26257, 27017, 33060,
];
/// The ports of well-known protocols other than plain HTTP.
const NOT_HTTP: [u16; 21] = [
    21, 22, 25, 53, 110, 143, 389, 443, 465, 587, 636, 993, 995, 1025, 1883, 2222, 5222, 8443, 8883, 22000,
    25565,
];
const USUALLY_HTTP: [u16; 4] = [80, 3000, 8000, 8080];

struct Port {
    at: Location,
    address: Option<IpAddr>,
    /// Compose chooses one at random if there is none.
    published: Option<u16>,
    target: u16,
    is_udp: bool,
    is_http: bool,
}

fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok()?..=last.parse().ok()?).filter(|range| !range.is_empty())
}

pub(super) fn is_database(service: &Node) -> bool {
    let image = service.get("image").as_text().unwrap_or_default();
    let name = image
        .rsplit('/')
        .next()
        .and_then(|last| last.split([':', '@']).next());
    // A client or a backup job uses the same image with another entrypoint or program.
    let command = service
        .get("command")
        .items()
        .first()
        .and_then(Node::as_text)
        .and_then(|it| it.split_whitespace().next());
    let is_server = command.is_none_or(|word| {
        word.starts_with('-')
            || word.ends_with("-server")
            || ["postgres", "mysqld", "mariadbd", "mongod"].contains(&word)
    });
    DATABASES.split_whitespace().any(|it| Some(it) == name)
        && is_server
        && service.get("entrypoint").is_null()
}

fn push(list: &mut Value, port: &Port, listen: u16) {
    let mut all = list.as_array().cloned().unwrap_or_default();
    all.push(json!({"listen": listen, "port": port.target}));
    *list = all.into();
}

impl Service<'_, '_> {
    pub(super) fn is_database(&self) -> bool {
        is_database(self.written())
    }

    fn parse_ports(&mut self, mut node: Node) -> Result<Vec<Port>> {
        let application = node.take_text("app_protocol")?;
        let [address, published, target, protocol] = if let Some(text) = node.as_text() {
            let (text, protocol) = text.split_once('/').unwrap_or((text, ""));
            let (text, target) = text.rsplit_once(':').unwrap_or(("", text));
            let (address, published) = text.rsplit_once(':').unwrap_or(("", text));
            [address, published, target, protocol].map(str::to_owned)
        } else {
            let mut take = |key| node.take_text(key).map(Option::unwrap_or_default);
            let parts = [
                take("host_ip")?,
                take("published")?,
                take("target")?,
                take("protocol")?,
            ];
            self.project.account_for(&node, &keys::PORT);
            parts
        };
        let invalid = || {
            node.at
                .note("expected a port as `[[ADDRESS:]PUBLISHED:]TARGET[/tcp|/udp]`")
        };
        let targets = range(&target).ok_or_else(invalid)?;
        if targets.len() > PORTS_MAX {
            return Err(node
                .at
                .note(format!("too many ports: {} (maximum {PORTS_MAX})", targets.len())));
        }
        let mut published = if published.is_empty() {
            None
        } else {
            Some(range(&published).ok_or_else(invalid)?)
        };
        let address: Option<IpAddr> = if address.is_empty() {
            None
        } else {
            Some(address.trim_matches(['[', ']']).parse().map_err(|_| invalid())?)
        };
        let is_udp = match protocol.to_lowercase().as_str() {
            "" | "tcp" => false,
            "udp" => true,
            _ => return Err(invalid()),
        };
        let port = |target| Port {
            at: node.at.clone(),
            address: address.filter(|it| !it.is_unspecified()),
            published: published.as_mut().and_then(Iterator::next).filter(|it| *it != 0),
            is_http: !is_udp
                && application
                    .as_ref()
                    .map_or(!NOT_HTTP.contains(&target), |it| it == "http"),
            target,
            is_udp,
        };
        Ok(targets.map(port).collect())
    }

    pub(super) fn ports(&mut self) -> Result {
        let mut ports = Vec::new();
        for node in self.rest.take("ports").unwrap_or_default().items() {
            ports.extend(self.parse_ports(node.clone())?);
        }
        // Every port of a service is open to its group.
        self.rest.take("expose");
        let declared = Vec::from_iter(
            self.rest
                .get("environment")
                .entries()
                .filter_map(|(name, _)| Some(Address::parse(name)?.port)),
        );
        let extension = self.rest.get("x-onward").clone();
        let is_asked =
            extension.get("protocol").as_text() == Some("http") || !extension.get("routes").is_null();
        let is_database = self.is_database();
        let is_private = |port: &Port| is_database || PRIVATE_PORTS.contains(&port.target);
        let candidates = ports
            .iter()
            .filter(|it| it.is_http && (is_asked || (it.address.is_none() && !is_private(it))));
        let guessed = candidates
            .map(|it| it.target)
            .min_by_key(|target| !USUALLY_HTTP.contains(target));
        let named = extension
            .get("port")
            .number()
            .ok()
            .or(declared.iter().find_map(|port| *port));
        let mut http = named.or(guessed);
        if extension.get("protocol").as_text() == Some("tcp") {
            http = None;
        } else if guessed.is_some() || !declared.is_empty() {
            self.spec["protocol"] = json!("http");
        }
        if let Some(port) = http {
            self.spec["port"] = json!(port);
            if named.is_none() && self.project.has_current_fields() {
                self.spec["service"]["optional_port"] = json!(true);
            }
        }
        let auth = extension.get("auth");
        let has_sign_in = auth.as_text().is_some() || auth.entries().next().is_some();
        let mut seen = BTreeSet::new();
        for port in ports
            .iter()
            .filter(|it| seen.insert((it.is_udp, it.published, it.target)))
        {
            let target = port.target;
            let how = format!(
                "`x-onward: {{ports: [{{listen: {}, port: {target}}}]}}`",
                port.published.unwrap_or(target)
            );
            let warning = match port.published {
                _ if !port.is_udp && Some(target) == http && is_asked => continue,
                _ if !port.is_udp && Some(target) == http => format!(
                    "port {target} is served as HTTP at the app's URL, not on a port of the node; if it is not HTTP, add `x-onward: {{protocol: tcp}}`"
                ),
                _ if !port.is_udp && !extension.get("ports").is_null() => continue,
                _ if is_private(port) => format!(
                    "port {target} stays private, because it belongs to a database or a debugger; to publish it, add {how}"
                ),
                _ if !port.is_udp && has_sign_in => format!(
                    "port {target} stays private, because it would bypass sign-in; to publish it to everyone, add {how}"
                ),
                _ if port.address.is_some() => format!(
                    "port {target} stays private, because it is bound to one address; to publish it, add `x-onward: {{protocol: http}}` or {how}"
                ),
                None => format!("port {target} stays private, because it has no fixed port on the host"),
                Some(listen) => {
                    push(
                        if port.is_udp {
                            &mut self.spec["container"]["udp_ports"]
                        } else {
                            &mut self.spec["ports"]
                        },
                        port,
                        listen,
                    );
                    continue;
                }
            };
            self.project.warn(&port.at, warning);
        }
        Ok(())
    }
}
