//! `onward dns`: zones and their records.

mod includes;
mod keys;
mod records;
mod reverse;

use crate::shell::{
    Cell, Failure, Result, Session, Table, commands, count, exact, examples, is_dns_label, printable,
};
use crate::site::settings;
use clap::Args;
use keys::{Follow, KeyCommand, SignZone, run_key};
use onward_api_client::wire::zones::{Difference, Question, Records, Text, Zone};
use records::{RecordCommand, run_record};
use std::path::PathBuf;

commands! {
    /// Commands on DNS.
    Command by run {
        /// Look up a name on a node, as a DNS client would
        #[command(after_help = examples![
            "dns query www.example.org",
            "dns query 10.0.0.7",
            "dns query web.svc.onward.internal SRV --trace",
        ])]
        Query(Query) => query,
        /// List a sample of the recent DNS queries received by the first node in `--server`
        #[command(after_help = examples!["dns recent", "dns recent --server http://10.0.0.2:7400"])]
        Recent(()) => recent,
        /// Manage zones
        #[command(subcommand, visible_alias = "zones", after_help = examples![
            "dns zone import example.org example.org.zone",
            "dns zone list",
        ])]
        Zone(ZoneCommand) => run_zone,
        /// Manage the records of a zone
        #[command(subcommand, visible_alias = "records", after_help = examples![
            "dns record set example.org www A 10.0.0.7",
            "dns record list example.org",
        ])]
        Record(RecordCommand) => run_record,
        /// Manage TSIG keys
        #[command(subcommand, visible_alias = "keys", after_help = examples![
            "dns key set certbot --zone example.org --update --name _acme-challenge --type TXT",
            "dns key export certbot > certbot.key",
        ])]
        Key(KeyCommand) => run_key,
    }
}

commands! {
    /// Commands on zones.
    ZoneCommand by run_zone {
        /// Create an empty zone
        #[command(after_help = examples![
            "dns zone create lab.example",
            "dns zone create example.org --name-server ns1.example.net --name-server ns2.example.net",
        ])]
        Create(Create) => create,
        /// Create or replace a zone from a zone file
        #[command(after_help = examples![
            "dns zone import example.org /etc/bind/db.example.org",
            "dns zone import example.org - < example.org.zone",
        ])]
        Import(Import) => import,
        /// Print a zone in zone file format
        #[command(after_help = examples!["dns zone export example.org > example.org.zone"])]
        Export(InView) => export,
        /// Show what importing a zone file would change
        #[command(after_help = examples!["dns zone diff example.org example.org.zone"])]
        Diff(Compare) => diff,
        /// List zones
        #[command(visible_alias = "ls", after_help = examples!["dns zone list"])]
        List(()) => list,
        /// Show a zone's serial, DNSSEC keys and the DS records for its parent zone
        #[command(visible_alias = "show", after_help = examples!["dns zone get example.org"])]
        Get(Name) => keys::get,
        /// Sign a zone with DNSSEC
        #[command(after_help = examples!["dns zone sign example.org", "dns zone sign example.org --algorithm ed25519 --nsec3"])]
        Sign(SignZone) => keys::sign,
        /// Disable DNSSEC for a zone: run once to start, and again one day after the DS record is removed from the
        /// parent zone
        #[command(after_help = examples!["dns zone unsign example.org"])]
        Unsign(keys::ChangeKeys) => keys::unsign,
        /// Roll over a zone's DNSSEC key: run once to start, and again one day after the parent zone publishes the
        /// new DS record
        #[command(name = "rollover", alias = "roll", after_help = examples!["dns zone rollover example.org"])]
        Roll(keys::ChangeKeys) => keys::roll,
        /// Configure a secondary zone that is transferred from other name servers
        #[command(after_help = examples!["dns zone follow example.org 10.0.0.53 10.0.1.53 --key onward"])]
        Follow(Follow) => keys::follow,
        /// Convert a secondary zone to a primary zone, keeping its current records
        #[command(after_help = examples!["dns zone unfollow example.org"])]
        Unfollow(Name) => keys::unfollow,
        /// Remove a zone and all of its records
        #[command(visible_alias = "rm", alias = "delete", after_help = examples!["dns zone remove example.org"])]
        Remove(Remove) => remove,
    }
}

/// Arguments of `dns query`.
#[derive(Debug, Args)]
pub struct Query {
    /// A fully qualified domain name, or an IP address for a reverse lookup
    name: String,
    /// The record type, such as A, AAAA, CNAME, MX, TXT or SRV [default: A, or PTR for an IP address]
    #[arg(value_name = "TYPE")]
    kind: Option<String>,
    /// Show which records, health checks and settings produced the answer
    #[arg(long)]
    trace: bool,
    /// Simulate a query from this client address
    #[arg(long, value_name = "ADDRESS")]
    client: Option<String>,
}

async fn query(session: &mut Session<'_>, arguments: Query) -> Result {
    let Query {
        name,
        kind,
        trace,
        client,
    } = arguments;
    let (name, usual) = match name.parse() {
        Ok(address) => (reverse::name(address), "PTR"),
        Err(_) => (name, "A"),
    };
    let kind = kind.unwrap_or_else(|| usual.to_owned());
    let question = Question { name, kind, client };
    let explained = session.client.dns_query(&question).await?;
    session.say_whose();
    session.output.show(&explained, |explained| {
        let found = &explained.value;
        let mut text = String::new();
        for Records {
            name,
            kind,
            ttl,
            data,
        } in found.answers.iter().chain(&found.authorities)
        {
            for data in data {
                text += &format!("{name} {ttl} IN {kind} {}\n", printable(data));
            }
        }
        let whose = if found.authoritative {
            "authoritative"
        } else {
            "non-authoritative"
        };
        text += &format!("; {}, {whose}\n", found.code);
        if trace {
            for step in &found.steps {
                text += &format!("; {}\n", printable(step));
            }
        }
        text
    })
}

async fn recent(session: &mut Session<'_>, (): ()) -> Result {
    let recent = session.client.dns_recent().await?;
    session.say_whose();
    session
        .output
        .show_list(&recent, &recent.value.queries, |recent| {
            let mut table = Table::new(&["AT", "CLIENT", "NAME", "TYPE", "ANSWER"], &["TRANSPORT"]);
            for query in &recent.value.queries {
                table.push(vec![
                    Cell::from(exact(query.at)),
                    Cell::from(query.client.as_deref().unwrap_or_default()),
                    Cell::from(&query.name),
                    Cell::from(&query.kind),
                    Cell::from(&query.code),
                    Cell::from(&query.transport),
                ]);
            }
            table
        })
}

/// The name of a zone.
#[derive(Debug, Args)]
pub struct Name {
    /// The name of the zone
    pub(super) zone: String,
}

/// A zone, or what a view has in its place.
#[derive(Debug, Args)]
pub struct InView {
    /// The name of the zone
    zone: String,
    /// Use the zone's records for this split-horizon view (see the `dns.views` setting)
    #[arg(long, value_name = "NAME")]
    view: Option<String>,
}

impl InView {
    /// The name of the zone that has the records.
    fn stored(&self) -> String {
        match &self.view {
            Some(view) => format!("{}.{view}._view", self.zone.trim_end_matches('.')),
            None => self.zone.clone(),
        }
    }
}

/// Arguments of `dns zone create`.
#[derive(Debug, Args)]
pub struct Create {
    /// The name of the zone
    zone: String,
    /// The full name of a name server, for the NS and SOA records; may be repeated [default: `ns` in the zone of the `dns.zone`
    /// setting]
    #[arg(long = "name-server", alias = "ns", value_name = "HOST", value_parser = host_name)]
    name_servers: Vec<String>,
}

/// A fully qualified name, which is safe in a zone file.
fn host_name(text: &str) -> std::result::Result<String, &'static str> {
    let name = text.trim_end_matches('.').to_ascii_lowercase();
    if !name.split('.').all(is_dns_label) || name.parse::<std::net::IpAddr>().is_ok() {
        return Err("expected a host name, such as ns1.example.net");
    }
    Ok(name + ".")
}

async fn create(
    session: &mut Session<'_>,
    Create {
        zone,
        mut name_servers,
    }: Create,
) -> Result {
    if name_servers.is_empty() {
        name_servers.push(format!(
            "ns.{}.",
            settings::dns_zone(session).await?.trim_end_matches('.')
        ));
    }
    let mut text = format!("$TTL 1h\n@ SOA {} hostmaster 1 1d 2h 4w 5m\n", name_servers[0]);
    text.extend(name_servers.iter().map(|server| format!("@ NS {server}\n")));
    if !records::create(session, &zone, text).await? {
        return Err(Failure::Refused(format!(
            "zone `{zone}` already exists; see `onward dns record list {zone}`"
        )));
    }
    let created = session.client.zone_get(&zone).await?;
    session.output.done(&created, |_| {
        format!("created zone {zone}; add a record with `onward dns record add {zone} www A ADDRESS`")
    })
}

/// Arguments of `dns zone import`.
#[derive(Debug, Args)]
pub struct Import {
    #[command(flatten)]
    zone: InView,
    /// The zone file; `-` reads standard input
    file: PathBuf,
    /// Fail unless the zone was last modified at this revision; 0 means it must not exist
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
    /// Import the file even if it has errors that other name servers reject, such as missing NS records or trailing
    /// dots
    #[arg(long)]
    force: bool,
}

/// Arguments of `dns zone diff`.
#[derive(Debug, Args)]
pub struct Compare {
    #[command(flatten)]
    zone: InView,
    /// The zone file; `-` reads standard input
    file: PathBuf,
}

/// Arguments of `dns zone remove`.
#[derive(Debug, Args)]
pub struct Remove {
    #[command(flatten)]
    zone: InView,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

async fn import(session: &mut Session<'_>, arguments: Import) -> Result {
    let Import {
        zone,
        file,
        expect,
        force,
    } = arguments;
    let (text, sources) = includes::read(session.output, &file, &zone.zone)?;
    let zone = zone.stored();
    let done = session
        .client
        .zone_import(&zone, &Text { text }, !force, expect)
        .await;
    let done = done.map_err(|error| sources.locate(error))?;
    let found = session.client.zone_get(&zone).await?.value;
    session.output.done(&done, |done| {
        format!(
            "zone {zone} imported ({}, serial {}) at revision {}",
            count(found.records, "record"),
            found.serial,
            done.revision
        )
    })
}

async fn export(session: &mut Session<'_>, zone: InView) -> Result {
    let zone = zone.stored();
    let found = session.client.zone_get(&zone).await?;
    let records = records(session, &zone).await?;
    session.output.show(&records, |records| {
        let zone = &found.value;
        let name = zone.name.trim_end_matches('.');
        let mut text = format!("{name}. {} IN SOA {}\n", zone.soa_ttl, zone.soa);
        for Records {
            name,
            kind,
            ttl,
            data,
        } in records
        {
            for data in data {
                text += &format!("{name} {ttl} IN {kind} {data}\n");
            }
        }
        text
    })
}

async fn records(session: &mut Session<'_>, zone: &str) -> Result<Vec<Records>> {
    let listed = session
        .list(None, async |client, page| client.zone_records(zone, page).await)
        .await?;
    Ok(listed.items)
}

async fn records_at(session: &Session<'_>, zone: &str, name: &str) -> Result<Vec<Records>> {
    Ok(session.client.zone_records_at(zone, name).await?.value.items)
}

async fn diff(session: &mut Session<'_>, Compare { zone, file }: Compare) -> Result {
    let (text, sources) = includes::read(session.output, &file, &zone.zone)?;
    let difference = session.client.zone_diff(&zone.stored(), &Text { text }).await;
    let difference = difference.map_err(|error| sources.locate(error))?;
    session.output.show(&difference, |difference| {
        let Difference { added, removed } = &difference.value;
        let lines = |sign: &str, lines: &[String]| -> String {
            lines
                .iter()
                .map(|line| format!("{sign} {}\n", printable(line)))
                .collect()
        };
        lines("-", removed) + &lines("+", added)
    })
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let zones = session
        .list(None, async |client, page| client.zone_list(page).await)
        .await?;
    session.output.show(&zones, |zones| {
        let mut table = Table::new(&["ZONE", "SERIAL", "RECORDS", "MODIFIED"], &["SOA", "CREATED"]);
        for Zone {
            name,
            serial,
            soa,
            records,
            created,
            modified,
            ..
        } in &zones.items
        {
            table.push(vec![
                Cell::from(name),
                Cell::from(u64::from(*serial)),
                Cell::from(*records),
                Cell::from(*modified),
                Cell::from(soa),
                Cell::from(*created),
            ]);
        }
        table
    })
}

async fn remove(session: &mut Session<'_>, Remove { zone, yes }: Remove) -> Result {
    let zone = zone.stored();
    session
        .output
        .confirm(&format!("remove zone {zone} and all of its records"), yes)?;
    let done = session.client.zone_remove(&zone, None).await?;
    session.output.done(&done, |done| {
        format!("zone {zone} removed at revision {}", done.revision)
    })
}
