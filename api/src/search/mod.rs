//! `/v1/search`: objects of all kinds by a part of a name or an address.
//!
//! There is no index: the kinds of which a site has thousands are read through. Of keys, files and DNS records it may have
//! millions. Keys and files are found by the beginning of their names, and the first few thousand by any part.

mod folders;

use crate::convert::ConvertFrom;
use crate::dns::zones::search::RecordSearch;
use crate::server::access::Kind;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::problem::QUERY_INVALID;
use crate::server::request::{Fresh, Params};
use crate::wire::search::{Match, Matches};
use crate::wire::zones::Records;
use folders::{Next, Position, next_file, next_key};
use onward_access::AuthorizedView;
use onward_statemachine::deployments::{agents, apps, pools};
use onward_statemachine::dns::zones;
use onward_statemachine::machines::registry::{self, Selector};
use onward_statemachine::machines::{leases, netboot, networks};
use onward_statemachine::services::{addresses, catalog};
use onward_statemachine::{Fault, access, alarms, every, objects, secrets, teams};
use std::collections::BTreeSet;
use std::net::IpAddr;

const MATCHES_DEFAULT: u64 = 20;
const MATCHES_MAX: u64 = 500;
const PAGE_ROWS: usize = 1000;
/// The number of keys, and of files, that are searched by any part of their names.
const SCANNED_MAX: usize = 5000;

endpoints! {
    tag "search", and folders::routes;

    /// Search by partial name, host, MAC address or IP address (beyond the first 5000, keys and files match by prefix)
    SEARCH => search,
        Any(Read), query<Words>, answer<Matches>;
}

query! {
    Words {
        /// Text to search for. Case-insensitive, except for prefixes of keys and files.
        q: Option<String>,
        /// Maximum number of results, from 1 to 500. Defaults to 20.
        limit: Option<u64>,
        fresh: Fresh,
    }
}

async fn search(app: App, Params(words): Params<Words>) -> Answer {
    let text = words.q.as_deref().map(str::trim).filter(|text| !text.is_empty());
    let text =
        text.ok_or_else(|| QUERY_INVALID.because("missing query parameter `q` (the text to search for)"))?;
    let limit = words.limit.unwrap_or(MATCHES_DEFAULT);
    if !(1..=MATCHES_MAX).contains(&limit) {
        return Err(QUERY_INVALID.because(format!(
            "invalid value {limit} for query parameter `limit`: expected 1 to {MATCHES_MAX}"
        )));
    }
    let limit = limit as usize;
    let text = text.to_owned();
    let read = move |view: &AuthorizedView<'_>| {
        let mut search = Search {
            view,
            text: text.to_lowercase(),
            found: Vec::new(),
        };
        search.machines()?;
        search.names()?;
        search.leaves(Kind::Kv, next_key, &text, limit)?;
        search.leaves(Kind::File, next_file, &text, limit)?;
        search.records(limit)?;
        search.infrastructure()?;
        search.found.sort_by_key(|(fit, _)| *fit);
        Ok(Matches {
            more: search.found.len() > limit,
            items: search
                .found
                .into_iter()
                .take(limit)
                .map(|(_, found)| found)
                .collect(),
        })
    };
    app.scan(words.fresh, read).await?.answer()
}

/// How well a name fits, the best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    Whole,
    Beginning,
    Part,
}

struct Search<'a> {
    view: &'a AuthorizedView<'a>,
    /// In lower case.
    text: String,
    found: Vec<(Fit, Match)>,
}

impl Search<'_> {
    /// Takes an object whose name, or one of whose `other` names, has the text.
    fn consider(&mut self, kind: Kind, name: &str, other: impl IntoIterator<Item = String>) {
        if let Some((fit, by)) = self.best_fit(name, other)
            && self.view.may_read(kind, name.as_bytes())
        {
            self.add(fit, format!("{kind}/{name}"), by);
        }
    }

    /// As [`Search::consider`], for an object that the caller may see and that roles do not name.
    fn consider_as(&mut self, kind: &str, name: &str, other: Option<String>) {
        if let Some((fit, by)) = self.best_fit(name, other) {
            self.add(fit, format!("{kind}/{name}"), by);
        }
    }

    fn add(&mut self, fit: Fit, object: String, by: String) {
        self.found.push((fit, Match { object, by }));
    }

    fn best_fit(&self, name: &str, other: impl IntoIterator<Item = String>) -> Option<(Fit, String)> {
        let fit = |by: String| {
            let lower = by.to_lowercase();
            let fit = match lower.find(&self.text)? {
                0 if lower.len() == self.text.len() => Fit::Whole,
                0 => Fit::Beginning,
                _ => Fit::Part,
            };
            Some((fit, by))
        };
        [name.to_owned()]
            .into_iter()
            .chain(other)
            .filter_map(fit)
            .min_by_key(|(fit, _)| *fit)
    }

    fn machines(&mut self) -> Result<(), Fault> {
        let (view, all) = (self.view, Selector::default());
        // A hardware address is found however it is written.
        if let Ok(mac) = self.text.parse::<registry::MacAddress>()
            && let Some(machine) = registry::by_mac(view, mac)?
        {
            self.text = mac.to_string();
            self.consider(Kind::Machine, &machine.serial.0, [mac.to_string()]);
            return Ok(());
        }
        for machine in every(|after| registry::list(view, &all, after, PAGE_ROWS)) {
            let machine = machine?;
            let aliases = registry::aliases(view, &machine.serial)?.into_values();
            let macs = machine.macs.iter().map(ToString::to_string);
            let addresses = registry::ips(view, &machine)?;
            let addresses = addresses.iter().map(ToString::to_string);
            let bmc = machine.bmc.and_then(|bmc| Some(bmc.address?.to_string()));
            self.consider(
                Kind::Machine,
                &machine.serial.0,
                aliases.chain(macs).chain(addresses).chain(bmc),
            );
        }
        Ok(())
    }

    fn names(&mut self) -> Result<(), Fault> {
        let view = self.view;
        for app in every(|after| apps::list(view, after, PAGE_ROWS)) {
            let (name, app) = app?;
            self.consider(
                Kind::App,
                &name.0,
                app.spec.routes.into_iter().map(|route| route.host),
            );
        }
        // A name in a zone leads to the zone.
        let asked = self.text.trim_end_matches('.').to_owned();
        for zone in every(|after| zones::list(view, after, PAGE_ROWS)) {
            let name = zone?.0.to_string();
            let is_in = asked.ends_with(&format!(".{name}"));
            self.consider(Kind::Zone, &name, is_in.then(|| self.text.clone()));
        }
        for service in
            every(|after: Option<&String>| catalog::services(view, after.map(String::as_str), PAGE_ROWS))
        {
            self.consider(Kind::Service, &service?.0, None);
        }
        for template in every(|after| netboot::list(view, after, PAGE_ROWS)) {
            self.consider(Kind::BootTemplate, &template?.name, None);
        }
        for storage in every(|after| objects::storages(view, after, PAGE_ROWS)) {
            self.consider(Kind::Storage, &storage?.1.name, None);
        }
        for token in every(|after| access::tokens(view, after, PAGE_ROWS)) {
            self.consider(Kind::Token, &token?.0, None);
        }
        for role in every(|after| access::roles(view, after, PAGE_ROWS)) {
            self.consider(Kind::Role, &role?.0, None);
        }
        for secret in every(|after| secrets::list(view, after, PAGE_ROWS)) {
            self.consider(Kind::Secret, &secret?.0, None);
        }
        Ok(())
    }

    fn leaves(&mut self, kind: Kind, next: Next, text: &str, limit: usize) -> Result<(), Fault> {
        let mut names = BTreeSet::new();
        for (prefix, count) in [(text, limit + 1), ("", SCANNED_MAX)] {
            let mut position = Position::Start;
            for _ in 0..count {
                let Some(leaf) = next(self.view, prefix.as_bytes(), &position)? else {
                    break;
                };
                names.insert(String::from_utf8_lossy(&leaf.name).into_owned());
                position = Position::After(leaf.name);
            }
        }
        for name in names {
            self.consider(kind, &name, None);
        }
        Ok(())
    }

    fn records(&mut self, limit: usize) -> Result<(), Fault> {
        let view = self.view;
        let mut search = RecordSearch::new(&self.text);
        for zone in every(|after| zones::list(view, after, PAGE_ROWS)) {
            let (name, zone) = zone?;
            // A part of the zone's own name would match all of its records.
            if !view.may_read(Kind::Zone, name.to_string().as_bytes())
                || name.to_string().contains(&self.text)
            {
                continue;
            }
            for set in search.find(view, &zone.content(&name), limit + 1)? {
                let Records {
                    name: owner,
                    kind,
                    data,
                    ..
                } = Records::convert_from(set);
                let owner = owner.trim_end_matches('.');
                let fit = self
                    .best_fit(owner, data.clone())
                    .map_or(Fit::Part, |(fit, _)| fit);
                self.add(
                    fit,
                    format!("record/{name}/{owner}"),
                    format!("{kind} {}", data.join(", ")),
                );
            }
        }
        Ok(())
    }

    fn infrastructure(&mut self) -> Result<(), Fault> {
        let view = self.view;
        let address = self.text.parse::<IpAddr>().ok();
        let containing = address
            .map(|address| networks::containing(view, address))
            .transpose()?
            .flatten();
        for networks::Network { spec, .. } in networks::list(view, None, usize::MAX)?.items {
            let is_in = containing
                .as_ref()
                .is_some_and(|network| network.name == spec.name);
            if let Some((fit, by)) = self
                .best_fit(&spec.name, Some(spec.cidr.to_string()))
                .or(is_in.then(|| (Fit::Part, spec.cidr.to_string())))
                && view.may_read(Kind::Network, spec.name.as_bytes())
            {
                self.add(fit, format!("network/{}", spec.name), by);
            }
        }
        for row in addresses::all(view)? {
            let address = row.spec.address.to_string();
            if view.may_read(Kind::Network, address.as_bytes()) {
                self.consider_as("service_address", &address, None);
            }
        }
        if let Some(address) = address.filter(|_| view.may_read(Kind::Machine, b""))
            && leases::get(view, address)?.is_some()
        {
            self.consider_as("lease", &address.to_string(), None);
        }
        for team in every(|after| teams::list(view, after, PAGE_ROWS)) {
            self.consider(Kind::Team, &team?.0, None);
        }
        if view.may_read(Kind::Cluster, b"") {
            for (node, agent) in agents::list(view)? {
                self.consider_as("node", &node.to_string(), Some(agent.name));
            }
            for pool in pools::list(view)? {
                self.consider_as("node_pool", &pool.spec.name, None);
            }
            for channel in alarms::channels(view)? {
                self.consider_as("channel", &channel.spec.name, None);
            }
        }
        if view.may_read(Kind::Settings, b"") {
            for setting in onward_node::settings::OF_THE_SITE {
                self.consider_as("setting", setting.name, None);
            }
        }
        Ok(())
    }
}
