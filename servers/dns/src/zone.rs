//! The records of each name in the zone, as a function of the state.

use crate::answer::{Notes, Resolution, Rrset, one};
use crate::records::{ANY, everything};
use crate::{ANSWERS_MAX, Config, TTL_SECONDS, ZONE_BYTES_MAX, ZoneError};
use domain::base::iana::OptRcode;
use onward_statemachine::deployments::apps;
use onward_statemachine::dns::zones::kind::{A, AAAA};
use onward_statemachine::dns::zones::{Data, DomainError, Name, Set, kind};
use onward_statemachine::machines::leases;
use onward_statemachine::machines::registry;
use onward_statemachine::services::addresses::{self, Service};
use onward_statemachine::services::catalog::{self, Filter, Health, Id, Instance, SERVICE_INSTANCES_MAX};
use onward_statemachine::{Fault, Millis, View, every, recovery};
use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;

/// How many rows are read at once.
const PAGE: usize = 1000;
/// The SOA timers for secondaries, in seconds: refresh, retry, expire (RIPE-203).
const SOA_TIMES: (u32, u32, u32) = (86_400, 7200, 3_600_000);

/// The result of looking up a name.
#[derive(Debug)]
enum Answer {
    /// Records of the type asked for.
    Found {
        answers: Vec<Rrset>,
        additionals: Vec<Rrset>,
    },
    /// The name exists, and has nothing of the type.
    NoData,
    /// The name does not exist, and so nothing below it does.
    NoName,
}

/// The zone: its own names, and how answers are made.
#[derive(Debug)]
pub(crate) struct Zone {
    origin: Name,
    server: Name,
    hostmaster: Name,
    addresses: Vec<IpAddr>,
    /// Whether clients with a lease have names.
    has_leases: bool,
}

impl Zone {
    pub(crate) fn new(config: &Config) -> Result<Self, ZoneError> {
        let error = |reason: String| ZoneError {
            zone: config.zone.clone(),
            reason,
        };
        let origin: Name = config
            .zone
            .parse()
            .map_err(|cause: DomainError| error(cause.to_string()))?;
        if origin.depth() == 0 {
            return Err(error(
                "the name must have at least one label, so it cannot be the root zone".to_owned(),
            ));
        }
        let length = origin.wire().len();
        if length > ZONE_BYTES_MAX {
            return Err(error(format!(
                "the name is too long: {length} bytes (maximum {ZONE_BYTES_MAX})"
            )));
        }
        Ok(Zone {
            server: below(&origin, &["ns"]),
            hostmaster: below(&origin, &["hostmaster"]),
            origin,
            addresses: config.addresses.clone(),
            has_leases: config.leases,
        })
    }

    /// The name that leads to an address: that of a machine, by its host name or else its serial, or of a client with a lease.
    pub(crate) fn name_of(&self, view: &dyn View, address: IpAddr) -> Result<Option<Name>, Fault> {
        let (label, domain) = match registry::by_address(view, address)? {
            Some(machine) => (
                registry::host_name(view, &machine.serial)?.or(Some(machine.serial.0)),
                "node",
            ),
            None if self.has_leases => match leases::get(view, address)?.and_then(|lease| lease.name()) {
                Some(name) if leases::address_of(view, &name, now())? == Some(address) => {
                    (Some(name), "dhcp")
                }
                _ => return Ok(None),
            },
            None => return Ok(None),
        };
        let inside = label.and_then(|label| Name::from_labels([label.as_bytes(), domain.as_bytes()]));
        Ok(inside.and_then(|inside| self.origin.join(&inside)))
    }

    /// The `NS` record of this zone, and of the reverse zones that it stands in for.
    pub(crate) fn name_server(&self) -> Set {
        one(TTL_SECONDS, self.server.wire())
    }

    /// All records of the zone as queries would return them, for zone transfers.
    pub(crate) fn all(&self, view: &dyn View, asked: Option<IpAddr>) -> Result<Vec<Rrset>, Fault> {
        let mut all = Vec::new();
        let mut add = |labels: &[&str], kinds: &[u16]| -> Result<(), Fault> {
            let labels = labels.iter().rev().map(|label| label.as_bytes());
            let Some(name) = Name::from_labels(labels).and_then(|inside| self.origin.join(&inside)) else {
                return Ok(());
            };
            for kind in kinds {
                let found = self.lookup(view, &name, *kind, (0, Notes::default()), asked)?;
                if let Answer::Found { answers, .. } = found {
                    all.extend(answers);
                }
            }
            Ok(())
        };
        add(&[], &[kind::NS])?;
        add(&["ns"], &[A, AAAA])?;
        for service in
            every(|after: Option<&String>| catalog::services(view, after.map(String::as_str), PAGE))
        {
            let (service, _) = service?;
            add(&["svc", &service], &[A, AAAA, kind::SRV, HTTPS, kind::TXT])?;
            let instances =
                catalog::instances(view, &service, &Filter::default(), None, SERVICE_INSTANCES_MAX)?;
            let mut context = BTreeSet::new();
            for (id, instance) in instances.items {
                add(&["svc", &service, &id.instance], &[A, AAAA, kind::TXT])?;
                context.insert(format!("_{}", instance.spec.port));
                context.extend(instance.spec.port_name.map(|name| format!("_{name}")));
            }
            for port in context {
                add(&["svc", &service, "_tcp", &port], &[kind::SRV])?;
            }
        }
        let machines = registry::Selector::default();
        for machine in every(|after| registry::list(view, &machines, after, PAGE)) {
            let serial = machine?.serial;
            add(&["node", &serial.0], &[A, AAAA])?;
            if let Some(name) = registry::host_name(view, &serial)?.filter(|name| *name != serial.folded()) {
                add(&["node", &name], &[A, AAAA])?;
            }
        }
        for app in every(|after| apps::list(view, after, PAGE)) {
            add(&["apps", &app?.0.0], &[A, AAAA])?;
        }
        Ok(all)
    }

    /// The addresses of the name server; if none is configured, the queried address, which the client can reach.
    fn server_addresses(&self, asked: Option<IpAddr>) -> Vec<IpAddr> {
        let link_local = |ip: &IpAddr| matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
        match self.addresses.is_empty() {
            true => asked.into_iter().filter(|ip| !link_local(ip)).collect(),
            false => self.addresses.clone(),
        }
    }

    /// The ingress's service addresses that a server can hold. Without any, clients use the ingress on the name server.
    fn ingress_addresses(&self, view: &dyn View, asked: Option<IpAddr>) -> Result<Vec<IpAddr>, Fault> {
        let mut found = Vec::new();
        for row in addresses::all(view)?
            .iter()
            .filter(|row| row.spec.services.contains(&Service::Ingress))
        {
            for node in row.reports.keys().filter(|node| row.is_ready(**node)) {
                if addresses::is_selected(view, &row.spec, *node)? {
                    found.push(row.spec.address);
                    break;
                }
            }
        }
        if found.is_empty() {
            return Ok(self.server_addresses(asked));
        }
        Ok(found)
    }

    pub(crate) fn name(&self) -> &Name {
        &self.origin
    }

    /// How many labels its name has.
    pub(crate) fn depth(&self) -> usize {
        self.origin.depth()
    }

    /// Whether `name` is the zone or below it.
    pub(crate) fn contains(&self, name: &Name) -> bool {
        name.is_within(&self.origin)
    }

    /// The start of authority, which goes with every negative answer. Its serial rises with each revision.
    pub(crate) fn soa(&self, view: &dyn View) -> Result<Rrset, Fault> {
        let (refresh, retry, expire) = SOA_TIMES;
        let serial = recovery::builtin_serial(view)?;
        let numbers = [serial, refresh, retry, expire, TTL_SECONDS].map(u32::to_be_bytes);
        let data = [self.server.wire(), self.hostmaster.wire(), numbers.concat()].concat();
        Ok(Rrset::new(&self.origin, kind::SOA, &one(TTL_SECONDS, data)))
    }

    /// The answer for `name`, which the zone contains. `turn` decides the lotteries; the query was sent to `asked`.
    pub(crate) fn answer(
        &self,
        view: &dyn View,
        name: &Name,
        kind: u16,
        turn: u64,
        asked: Option<IpAddr>,
        notes: Notes<'_>,
    ) -> Result<Resolution, Fault> {
        notes.add(|| format!("{} is the built-in zone for services and machines", self.origin));
        let mut found = Resolution::new(OptRcode::NOERROR);
        found.is_authoritative = true;
        match self.lookup(view, name, kind, (turn, notes), asked)? {
            Answer::Found { answers, additionals } => {
                found.answers = answers;
                found.additionals = additionals;
            }
            Answer::NoData if kind == ANY => found.answers.push(everything(name, TTL_SECONDS)),
            Answer::NoData => found.authorities.push(self.soa(view)?),
            Answer::NoName => {
                found.code = OptRcode::NXDOMAIN;
                found.authorities.push(self.soa(view)?);
            }
        }
        Ok(found)
    }

    fn lookup(
        &self,
        view: &dyn View,
        name: &Name,
        kind: u16,
        (turn, notes): (u64, Notes<'_>),
        asked: Option<IpAddr>,
    ) -> Result<Answer, Fault> {
        let inside = name.inside(&self.origin).unwrap_or_default();
        let labels: Result<Vec<&str>, _> = inside.labels().map(std::str::from_utf8).collect();
        let Ok(labels) = labels else {
            return Ok(Answer::NoName);
        };
        let question = Question {
            zone: self,
            view,
            name,
            kind,
            turn,
            notes,
        };
        // The labels are in order from the apex down.
        Ok(match labels[..] {
            [] => question.apex(asked)?,
            ["ns"] => question.addresses(&self.server_addresses(asked)),
            ["svc" | "node"] => Answer::NoData,
            ["svc", service] => question.service(service)?,
            ["svc", service, "_tcp"] => match catalog::service(view, service)? {
                Some(_) => Answer::NoData,
                None => Answer::NoName,
            },
            ["svc", service, "_tcp", port] => question.port(service, port)?,
            ["svc", service, instance] => question.instance(&Id::new(service, instance))?,
            ["node", serial] => question.machine(serial)?,
            ["dhcp"] if self.has_leases => Answer::NoData,
            ["dhcp", host] if self.has_leases => match leases::address_of(view, host, now())? {
                Some(address) => question.addresses(&[address]),
                None => Answer::NoName,
            },
            ["apps"] => Answer::NoData,

            ["apps", app] => match apps::get(view, &apps::Name(app.to_owned()))? {
                Some(_) => question.addresses(&self.ingress_addresses(view, asked)?),
                None => Answer::NoName,
            },
            _ => Answer::NoName,
        })
    }
}

/// One question on its way through the zone.
struct Question<'a> {
    zone: &'a Zone,
    view: &'a dyn View,
    name: &'a Name,
    kind: u16,
    turn: u64,
    notes: Notes<'a>,
}

impl Question<'_> {
    fn apex(&self, asked: Option<IpAddr>) -> Result<Answer, Fault> {
        Ok(match self.kind {
            kind::SOA => Answer::Found {
                answers: vec![self.zone.soa(self.view)?],
                additionals: Vec::new(),
            },
            kind::NS => {
                let server = &self.zone.server;
                let addresses = self.zone.server_addresses(asked);
                Answer::Found {
                    answers: vec![Rrset::new(self.name, kind::NS, &self.zone.name_server())],
                    additionals: addresses.into_iter().map(|ip| address_of(server, ip)).collect(),
                }
            }
            _ => Answer::NoData,
        })
    }

    fn service(&self, service: &str) -> Result<Answer, Fault> {
        if catalog::service(self.view, service)?.is_none() {
            return Ok(Answer::NoName);
        }
        Ok(match self.kind {
            A | AAAA => {
                let drawn = self.draw(self.instances(service, true)?);
                let addresses: Vec<_> = drawn.iter().map(|(_, instance)| instance.spec.address).collect();
                self.addresses(&addresses)
            }
            kind::SRV => self.servers(self.instances(service, true)?),
            HTTPS => self.https(self.instances(service, true)?),
            kind::TXT => self.texts(&self.instances(service, false)?),
            _ => Answer::NoData,
        })
    }

    /// The port that `label` names by `_name` or `_number`, if one is registered under the service.
    fn port(&self, service: &str, label: &str) -> Result<Answer, Fault> {
        let Some(port) = label.strip_prefix('_') else {
            return Ok(Answer::NoName);
        };
        let mut instances = self.instances(service, false)?;
        instances.retain(|(_, Instance { spec, .. })| {
            spec.port_name.as_deref() == Some(port) || spec.port.to_string() == port
        });
        if instances.is_empty() {
            return Ok(Answer::NoName);
        }
        instances.retain(|(_, instance)| instance.serves());
        Ok(match self.kind {
            kind::SRV => self.servers(instances),
            _ => Answer::NoData,
        })
    }

    fn instance(&self, id: &Id) -> Result<Answer, Fault> {
        let Some(instance) = catalog::get(self.view, id)? else {
            return Ok(Answer::NoName);
        };
        Ok(match self.kind {
            A | AAAA if instance.serves() => self.addresses(&[instance.spec.address]),
            kind::TXT => self.texts(&[(id.clone(), instance)]),
            _ => Answer::NoData,
        })
    }

    fn machine(&self, name: &str) -> Result<Answer, Fault> {
        let Some(machine) = registry::by_name(self.view, name)? else {
            return Ok(Answer::NoName);
        };
        Ok(self.addresses(&registry::ips(self.view, &machine)?))
    }

    /// The instances of a service, bounded by how many one can have.
    fn instances(&self, service: &str, serving: bool) -> Result<Vec<(Id, Instance)>, Fault> {
        let filter = Filter {
            serving,
            ..Filter::default()
        };
        if self.notes.0.is_some() {
            self.tell_instances(service)?;
        }
        let page = catalog::instances(self.view, service, &filter, None, SERVICE_INSTANCES_MAX)?;
        Ok(page.items)
    }

    /// Notes which instances of a service are named, and why others are not.
    fn tell_instances(&self, service: &str) -> Result<(), Fault> {
        let all = catalog::instances(
            self.view,
            service,
            &Filter::default(),
            None,
            SERVICE_INSTANCES_MAX,
        )?;
        for (id, instance) in all.items {
            self.notes.add(|| {
                let state = match (instance.maintenance, instance.health) {
                    (true, _) => "is in maintenance".to_owned(),
                    (_, Health::Critical) => {
                        format!("has been critical since revision {}", instance.health_since)
                    }
                    (_, Health::Passing) => "is healthy".to_owned(),
                };
                format!("instance {} of service {service} {state}", id.instance)
            });
        }
        Ok(())
    }

    /// Orders instances by priority, and within one by a lottery in which each has its weight in tickets (Efraimidis
    /// and Spirakis, "Weighted random sampling with a reservoir", 2006). Those without weight come last.
    fn draw(&self, instances: Vec<(Id, Instance)>) -> Vec<(Id, Instance)> {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        let mut drawn: Vec<_> = instances
            .into_iter()
            .map(|(id, instance)| {
                let uniform = ((hasher.hash_one((self.turn, &id)) >> 11) as f64 + 0.5) / (1u64 << 53) as f64;
                let rank = -uniform.ln() / f64::from(instance.spec.weight);
                (instance.spec.priority, rank, id, instance)
            })
            .collect();
        drawn.sort_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
        drawn
            .into_iter()
            .map(|(_, _, id, instance)| (id, instance))
            .collect()
    }

    fn servers(&self, instances: Vec<(Id, Instance)>) -> Answer {
        let mut drawn = self.draw(instances);
        drawn.truncate(ANSWERS_MAX);
        let mut records = Vec::new();
        let mut additionals = Vec::new();
        for (id, Instance { spec, .. }) in drawn {
            let target = below(&self.zone.origin, &["svc", &id.service, &id.instance]);
            additionals.push(address_of(&target, spec.address));
            let numbers = [spec.priority, spec.weight, spec.port].map(u16::to_be_bytes);
            records.push([numbers.concat(), target.wire()].concat());
        }
        match self.found(records) {
            Answer::Found { answers, .. } => Answer::Found { answers, additionals },
            nothing => nothing,
        }
    }

    /// The `HTTPS` records of a service (RFC 9460), for its ports of that name.
    fn https(&self, mut instances: Vec<(Id, Instance)>) -> Answer {
        instances.retain(|(_, instance)| instance.spec.port_name.as_deref() == Some("https"));
        let record = |(id, Instance { spec, .. }): (Id, Instance)| {
            let target = below(&self.zone.origin, &["svc", &id.service, &id.instance]);
            let (hint, address) = match spec.address {
                IpAddr::V4(address) => (SVC_IPV4_HINT, address.octets().to_vec()),
                IpAddr::V6(address) => (SVC_IPV6_HINT, address.octets().to_vec()),
            };
            // Priority 0 would mean an alias.
            let mut data = [&spec.priority.saturating_add(1).to_be_bytes()[..], &target.wire()].concat();
            for (key, value) in [(SVC_PORT, &spec.port.to_be_bytes()[..]), (hint, &address)] {
                data.extend_from_slice(&key.to_be_bytes());
                data.extend_from_slice(&(value.len() as u16).to_be_bytes());
                data.extend_from_slice(value);
            }
            data
        };
        let drawn = self.draw(instances);
        self.found(drawn.into_iter().map(record))
    }

    fn addresses(&self, addresses: &[IpAddr]) -> Answer {
        let mut seen = BTreeSet::new();
        let own = addresses
            .iter()
            .copied()
            .filter(|ip| seen.insert(*ip))
            .map(address);
        self.found(own.filter(|(kind, _)| *kind == self.kind).map(|(_, data)| data))
    }

    fn texts(&self, instances: &[(Id, Instance)]) -> Answer {
        if self.kind != kind::TXT {
            return Answer::NoData;
        }
        let texts: BTreeSet<_> = instances.iter().map(|(_, instance)| text(instance)).collect();
        self.found(texts)
    }

    /// Records at the name that was asked for.
    fn found(&self, records: impl IntoIterator<Item = Vec<u8>>) -> Answer {
        let records: Vec<_> = records.into_iter().take(ANSWERS_MAX).collect();
        if records.is_empty() {
            return Answer::NoData;
        }
        let set = Set {
            ttl: TTL_SECONDS,
            data: Data::in_order(records),
        };
        Answer::Found {
            answers: vec![Rrset::new(self.name, self.kind, &set)],
            additionals: Vec::new(),
        }
    }
}

const HTTPS: u16 = 65;
/// Keys of service parameters (RFC 9460, 14.3.2).
const SVC_PORT: u16 = 3;
const SVC_IPV4_HINT: u16 = 4;
const SVC_IPV6_HINT: u16 = 6;

/// The time by which leases end. Log time stands still while nothing is written.
fn now() -> Millis {
    Millis(u64::from(crate::responder::seconds()) * 1000)
}

fn address(address: IpAddr) -> (u16, Vec<u8>) {
    match address {
        IpAddr::V4(address) => (A, address.octets().to_vec()),
        IpAddr::V6(address) => (AAAA, address.octets().to_vec()),
    }
}

fn address_of(name: &Name, ip: IpAddr) -> Rrset {
    let (kind, data) = address(ip);
    Rrset::new(name, kind, &one(TTL_SECONDS, data))
}

/// The data of an instance's TXT record: strings, of which there is at least one, if only an empty one (RFC 6763, 6.1).
fn text(instance: &Instance) -> Vec<u8> {
    let tags = instance.spec.tags.iter().cloned();
    let metadata = instance
        .spec
        .metadata
        .iter()
        .map(|(key, value)| format!("{key}={value}"));
    let mut data = Vec::new();
    for string in tags.chain(metadata) {
        if let Ok(length) = u8::try_from(string.len()) {
            data.push(length);
            data.extend_from_slice(string.as_bytes());
        }
    }
    if data.is_empty() {
        data.push(0);
    }
    data
}

/// The name of `labels` below `origin`; the first label is next to `origin`.
fn below(origin: &Name, labels: &[&str]) -> Name {
    let labels = labels.iter().rev().map(|label| label.as_bytes());
    let inside = Name::from_labels(labels).and_then(|inside| origin.join(&inside));
    inside.expect("labels have at most 63 bytes, and the zone leaves room for them")
}
