//! Catalog zones (RFC 9432): the cluster lists its zones in one for its secondaries, and follows the zones that those of
//! other servers list.

use onward_node::alarms::SiteAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_servers_dns::{Config, one, target_of};
use onward_statemachine::dns::zones::{self, Command, Data, Name, Node, RrsetKey, Set, Zone, kind};
use onward_statemachine::{Command as AnyCommand, Fault, Outcome, Revision, View, every};
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

/// The commands that follow what a catalog lists and remove what it lists no more, and its members.
type Following = (Vec<Command>, BTreeSet<Name>);

const PAGE: usize = 10_000;
/// The most members that one command changes.
const AT_ONCE: usize = 1000;
/// The data of the `TXT` record with the version of the schema, and the name that catalogs have for a server.
const VERSION: &[u8] = b"\x012";
const INVALID: &[u8] = b"\x07invalid\0";

/// Keeps the cluster's catalog, and the members of those that it follows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Catalogs {
    own: Option<Name>,
    /// The zone of services and machines.
    services: Name,
    followed: Vec<Name>,
    /// The members of each followed catalog at the last pass. A zone that leaves while the leader changes may stay here,
    /// until the alarm about its copy is seen to.
    members: HashMap<Name, BTreeSet<Name>>,
    /// The revision at which nothing was due.
    settled: Option<Revision>,
}

impl Catalogs {
    /// `None` where the settings name no catalog.
    pub fn new(config: &Config) -> Option<Self> {
        let catalogs = Catalogs {
            own: config.catalog.parse().ok(),
            services: config.zone.parse().ok()?,
            followed: config
                .follow_catalogs
                .iter()
                .filter_map(|name| name.parse().ok())
                .collect(),
            members: HashMap::new(),
            settled: None,
        };
        (catalogs.own.is_some() || !catalogs.followed.is_empty()).then_some(catalogs)
    }

    /// The command that brings the cluster's catalog up to date; the error is an alarm.
    fn list(&self, view: &dyn View, catalog: &Name) -> Result<Result<Option<Command>, String>, Fault> {
        let label = |label: &str| catalog.below(label.as_bytes());
        let Some(version) = label("version") else {
            return Ok(Err(format!("catalog zone name `{catalog}` is too long")));
        };
        let mut sets = vec![
            ((catalog.clone(), kind::NS), one(0, INVALID.to_vec())),
            ((version, kind::TXT), one(0, VERSION.to_vec())),
        ];
        let (zone, expect) = (catalog.clone(), Some(Revision(0)));
        let Some(current) = zones::get(view, catalog)? else {
            let times = [1, 3600, 600, i32::MAX as u32 - 1, 0]
                .map(u32::to_be_bytes)
                .concat();
            let soa = one(0, [INVALID, INVALID, &times].concat());
            return Ok(Ok(Some(Command::Replace {
                zone,
                soa,
                sets,
                expect,
            })));
        };
        if !is_catalog(view, catalog, &current)? {
            return Ok(Err(format!(
                "zone `{catalog}` already exists and is not a catalog zone, so it was left unchanged; set \
                 `dns.catalog` to a different name"
            )));
        }
        let stored = every(|after| zones::list(view, after, PAGE)).map(|zone| Ok(zone?.0));
        for member in stored.chain([Ok::<_, Fault>(self.services.clone())]) {
            let member = member?;
            if member != *catalog && member.out_of_view().is_none() && !self.followed.contains(&member) {
                let id: String = zones::hash(&member)
                    .iter()
                    .map(|byte| format!("{byte:02x}"))
                    .collect();
                let owner = label("zones").and_then(|zones| zones.below(id.as_bytes()));
                sets.extend(owner.map(|owner| ((owner, kind::PTR), one(0, member.wire()))));
            }
        }
        let (changed, removed) = zones::differences(view, catalog, Some(&current), &sets)?;
        let nothing = |place: RrsetKey| {
            (
                place,
                Set {
                    ttl: 0,
                    data: Data::default(),
                },
            )
        };
        let sets: Vec<_> = changed
            .into_iter()
            .chain(removed.into_iter().map(nothing))
            .take(AT_ONCE)
            .collect();
        let (expect, soa) = (Some(current.modified), None);
        Ok(Ok((!sets.is_empty()).then_some(Command::Change {
            zone,
            sets,
            expect,
            soa,
        })))
    }

    /// Compares a catalog with the zones that are followed; the error is an alarm.
    fn follow(&self, view: &dyn View, catalog: &Name) -> Result<Result<Following, String>, Fault> {
        let Some(origin) = zones::origin(view, catalog)? else {
            return Ok(Err(format!(
                "catalog zone `{catalog}` has no primary server; run `onward dns zone follow {catalog} \
                 ADDRESS`"
            )));
        };
        let Some(zone) = zones::get(view, catalog)? else {
            return Ok(Ok(Default::default()));
        };
        if !is_catalog(view, catalog, &zone)? {
            return Ok(Err(format!(
                "cannot load member zones from `{catalog}`: not a version 2 catalog zone"
            )));
        }
        let mut members = BTreeSet::new();
        for place in every(|after| zones::records(view, &zone.content(catalog), after, PAGE)) {
            let (owner, sets) = place?;
            if owner.depth() == catalog.depth() + 2
                && Some(owner.up_to(catalog.depth() + 1)) == catalog.below(b"zones")
            {
                members.extend(
                    sets.get(&kind::PTR)
                        .and_then(|set| target_of(set.data.iter().next()?)),
                );
            }
        }
        let mut commands = Vec::new();
        for member in &members {
            // A zone that the cluster has stays as it is (RFC 9432, 5.2).
            let is_reserved = member.is_within(&self.services) || member.out_of_view().is_some();
            if !is_reserved
                && zones::origin(view, member)?.is_none()
                && zones::modified(view, member)?.is_none()
            {
                let (zone, servers, key) = (member.clone(), origin.servers.clone(), origin.key.clone());
                commands.push(Command::Follow { zone, servers, key });
            }
        }
        for gone in self
            .members
            .get(catalog)
            .into_iter()
            .flat_map(|before| before.difference(&members))
        {
            if zones::origin(view, gone)?.is_some_and(|its| its.servers == origin.servers) {
                commands.push(Command::Remove {
                    zone: gone.clone(),
                    expect: None,
                });
            }
        }
        Ok(Ok((commands, members)))
    }
}

fn is_catalog(view: &dyn View, name: &Name, zone: &Zone) -> Result<bool, Fault> {
    let version = name.below(b"version").unwrap_or_default();
    Ok(match zones::node(view, &zone.content(name), &version)? {
        Node::Sets(sets) => sets
            .get(&kind::TXT)
            .is_some_and(|set| set.data.iter().eq([VERSION])),
        Node::None | Node::Empty => false,
    })
}

impl Applier for Catalogs {
    const NAME: &'static str = "catalog zones";
    const ACTOR: &'static str = "applier:services@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let next = Next::new("waiting for zones to be added or removed");
        if self.settled == Some(pass.status.applied) {
            return Ok(next);
        }
        let (mut commands, mut alarms, mut members) = (Vec::new(), Vec::new(), self.members.clone());
        let alarm = |catalog: &Name, problem| SiteAlarm::CatalogUnusable {
            zone: catalog.to_string(),
            problem,
        };
        if let Some(catalog) = &self.own {
            match pass.read(|view| self.list(view, catalog)) {
                Ok(command) => commands.extend(command),
                Err(problem) => alarms.push(alarm(catalog, problem)),
            }
        }
        for catalog in &self.followed {
            match pass.read(|view| self.follow(view, catalog)) {
                Ok((due, listed)) => {
                    commands.extend(due);
                    members.insert(catalog.clone(), listed);
                }
                Err(problem) => alarms.push(alarm(catalog, problem)),
            }
        }
        pass.set_alarms(alarms);
        self.settled = commands.is_empty().then_some(pass.status.applied);
        for command in commands {
            if let Outcome::Refused { refusal, .. } = pass.propose(AnyCommand::Zones(command)).await? {
                pass.failed(refusal);
            }
        }
        self.members = members;
        Ok(next)
    }

    fn step_down(&mut self) {
        self.members.clear();
        self.settled = None;
    }
}
