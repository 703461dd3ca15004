//! `/v1/search`: objects of all kinds by a part of a name or an address.
//!
//! There is no index: the kinds of which a site has thousands are read through. Keys and files, of which it may have millions,
//! are found by the beginning of their names.

mod folders;

use crate::server::access::Kind;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::problem::QUERY_INVALID;
use crate::server::request::{Fresh, Params};
use crate::wire::search::{Match, Matches};
use folders::{Next, Position, next_file, next_key};
use onward_access::AuthorizedView;
use onward_statemachine::deployments::apps;
use onward_statemachine::dns::zones;
use onward_statemachine::machines::netboot;
use onward_statemachine::machines::registry::{self, Selector};
use onward_statemachine::services::catalog;
use onward_statemachine::{Fault, access, every, objects, secrets};

const MATCHES_DEFAULT: u64 = 20;
const MATCHES_MAX: u64 = 500;
const PAGE_ROWS: usize = 1000;

endpoints! {
    tag "search", and folders::routes;

    /// Search by partial name, host, MAC address or IP address (keys and files match by prefix)
    SEARCH => search,
        Any(Read), query<Words>, answer<Matches>;
}

query! {
    Words {
        /// Text to search for. Case-insensitive, except for keys and files.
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
    let read = |view: &AuthorizedView<'_>| {
        let mut search = Search {
            view,
            text: text.to_lowercase(),
            found: Vec::new(),
        };
        search.machines()?;
        search.names()?;
        search.by_beginning(Kind::Kv, next_key, text, limit)?;
        search.by_beginning(Kind::File, next_file, text, limit)?;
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
    app.read(words.fresh, read).await?.answer()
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
        let fit = |by: String| {
            let lower = by.to_lowercase();
            let fit = match lower.find(&self.text)? {
                0 if lower.len() == self.text.len() => Fit::Whole,
                0 => Fit::Beginning,
                _ => Fit::Part,
            };
            Some((fit, by))
        };
        let best = [name.to_owned()]
            .into_iter()
            .chain(other)
            .filter_map(fit)
            .min_by_key(|(fit, _)| *fit);
        if let Some((fit, by)) = best.filter(|_| self.view.may_read(kind, name.as_bytes())) {
            self.found.push((
                fit,
                Match {
                    object: format!("{kind}/{name}"),
                    by,
                },
            ));
        }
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

    fn by_beginning(&mut self, kind: Kind, next: Next, text: &str, limit: usize) -> Result<(), Fault> {
        let mut position = Position::Start;
        for _ in 0..=limit {
            let Some(leaf) = next(self.view, text.as_bytes(), &position)? else {
                break;
            };
            self.consider(kind, &String::from_utf8_lossy(&leaf.name), None);
            position = Position::After(leaf.name);
        }
        Ok(())
    }
}
