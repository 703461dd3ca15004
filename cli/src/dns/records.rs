//! `onward dns record`.

use super::{InView, records, records_at, reverse};
use crate::shell::units::seconds;
use crate::shell::{Cell, Failure, Result, Session, Table, commands, examples};
use clap::Args;
use onward_api_client::wire::zones::{AmbiguousTarget, Change, Changes, Records, Text, qualified_name};
use onward_api_client::wire::{Batch, Command, Nothing, Stamped};
use std::net::IpAddr;

const TTL_DEFAULT: u32 = 3600;
const ORDER: &str = "\nthe arguments are ZONE NAME TYPE DATA, as in `example.org www A 10.0.0.7`";

commands! {
    /// Commands on records.
    RecordCommand by run_record {
        /// Create or replace the records with a given name and type
        #[command(after_help = examples![
            "dns record set example.org www A 10.0.0.7 10.0.0.8 --ptr",
            "dns record set example.org @ MX '10 mail' --ttl 300",
            "dns record set example.org _dmarc TXT 'v=DMARC1; p=reject'",
            "dns record set example.org www A 192.168.0.7 --view inside",
        ])]
        Set(Set) => set,
        /// Add records, and keep those that the name and type already have
        #[command(after_help = examples![
            "dns record add example.org www A 10.0.0.9",
            "dns record add example.org @ TXT 'v=spf1 mx -all'",
        ])]
        Add(Set) => add,
        /// List the records of a zone
        #[command(visible_alias = "ls", after_help = examples!["dns record list example.org"])]
        List(InView) => list_records,
        /// Remove all records with a given name and type
        #[command(visible_alias = "rm", alias = "delete", after_help = examples!["dns record remove example.org www A"])]
        Remove(Which) => remove,
    }
}

/// The records of a name and type.
#[derive(Debug, Args)]
pub struct Which {
    #[command(flatten)]
    zone: InView,
    /// The record name within the zone; `@` is the zone apex
    name: String,
    /// The record type, such as A, AAAA, CNAME, MX, TXT or SRV
    #[arg(value_name = "TYPE")]
    kind: String,
    /// Also update the reverse (PTR) records for the addresses
    #[arg(long, conflicts_with = "view")]
    ptr: bool,
}

/// Arguments of `dns record set`.
#[derive(Debug, Args)]
pub struct Set {
    #[command(flatten)]
    which: Which,
    /// The data for each record, in zone file syntax; quotes around text and the trailing dot of a fully qualified name
    /// are optional
    #[arg(required = true)]
    data: Vec<String>,
    /// How long resolvers may cache the records [default: 1h; `add` keeps the present value]
    #[arg(long, value_name = "TIME", value_parser = seconds::<u32>)]
    ttl: Option<u32>,
}

impl Which {
    async fn present(&self, session: &Session<'_>) -> Result<Option<Records>> {
        let mut name = qualified_name(&self.name, &self.zone.zone);
        if let Some(view) = &self.zone.view {
            name += &format!("{view}._view.");
        }
        let sets = records_at(session, &self.zone.stored(), &name).await?;
        let found = sets
            .into_iter()
            .find(|set| set.kind.eq_ignore_ascii_case(&self.kind));
        Ok(found)
    }
}

async fn set(session: &mut Session<'_>, mut set: Set) -> Result {
    prepare(session, &mut set).await?;
    change(session, set.which, set.ttl.unwrap_or(TTL_DEFAULT), set.data, None).await
}

async fn add(session: &mut Session<'_>, mut set: Set) -> Result {
    prepare(session, &mut set).await?;
    // Another client's records must not be lost between the read and the write.
    let modified = session
        .client
        .zone_get(&set.which.zone.stored())
        .await?
        .value
        .modified;
    let present = set.which.present(session).await?;
    let ttl = set
        .ttl
        .or(present.as_ref().map(|set| set.ttl))
        .unwrap_or(TTL_DEFAULT);
    let mut data = present.map(|set| set.data).unwrap_or_default();
    set.data.retain(|new| !data.contains(new));
    data.append(&mut set.data);
    change(session, set.which, ttl, data, Some(modified)).await
}

/// Corrects or refuses the usual typing mistakes, and creates the zone of a view.
async fn prepare(session: &mut Session<'_>, Set { which, data, .. }: &mut Set) -> Result {
    if which.kind.parse::<u32>().is_ok() || which.kind == "IN" {
        return Err(Failure::usage(format!(
            "leave out the class, and pass the TTL as `--ttl 300`{ORDER}"
        )));
    }
    let fields: &[&str] = match which.kind.to_ascii_uppercase().as_str() {
        "MX" => &["PRIORITY", "HOST"],
        "SRV" => &["PRIORITY", "WEIGHT", "PORT", "HOST"],
        _ => &[],
    };
    let is_one_word = |data: &String| !data.contains(char::is_whitespace);
    if data.len() == fields.len() && data.iter().all(is_one_word) {
        *data = vec![data.join(" ")];
    } else if !fields.is_empty() && data.iter().any(is_one_word) {
        return Err(Failure::usage(format!(
            "the data of each {} record is '{}'",
            which.kind,
            fields.join(" ")
        )));
    }
    for data in data {
        refuse_address_as_target(which, data)?;
        let zone = &which.zone.zone;
        if let Some(target) = AmbiguousTarget::of(&which.kind, data, zone)
            && records_at(session, zone, &target.in_zone).await?.is_empty()
        {
            session.output.message(&target.qualify(data));
        }
    }
    if which.zone.view.is_none() {
        refuse_beside_alias(session, which).await?;
    } else {
        let soa = format!(
            "@ SOA {} hostmaster 1 1d 2h 4w 5m\n",
            qualified_name("@", &which.zone.zone)
        );
        create(session, &which.zone.stored(), soa).await?;
    }
    Ok(())
}

/// The server refuses this too, but does not say which record is in the way.
async fn refuse_beside_alias(session: &Session<'_>, Which { zone, name, kind, .. }: &Which) -> Result {
    let zone = &zone.zone;
    let present = records_at(session, zone, &qualified_name(name, zone))
        .await
        .unwrap_or_default();
    let kind = kind.to_ascii_uppercase();
    let is_usual = |kind: &str| ["A", "AAAA", "MX", "TXT"].contains(&kind);
    let conflicts =
        |other: &str| (kind == "CNAME" && is_usual(other)) || (other == "CNAME" && is_usual(&kind));
    match present
        .iter()
        .map(|set| &set.kind)
        .find(|other| name != "@" && conflicts(other))
    {
        Some(other) => Err(Failure::Refused(format!(
            "`{name}` cannot have both a CNAME record and other records; first remove its {other} record with \
             `onward dns record remove {zone} {name} {other}`"
        ))),
        None => Ok(()),
    }
}

/// A zone file would read `10.0.0.9` as the name `10.0.0.9.example.org.`
fn refuse_address_as_target(Which { zone, name, kind, .. }: &Which, data: &str) -> Result {
    let kind = kind.to_ascii_uppercase();
    let target = data.split_whitespace().next_back().unwrap_or_default();
    let Ok(address) = target.trim_end_matches('.').parse::<IpAddr>() else {
        return Ok(());
    };
    let name = match kind.as_str() {
        "CNAME" => name,
        "MX" | "NS" | "SRV" | "PTR" | "DNAME" => "NAME",
        _ => return Ok(()),
    };
    Err(Failure::usage(format!(
        "{kind} records point to host names, and {address} is an IP address; to give a name this address, run \
         `onward dns record set {} {name} {} {address}`",
        zone.zone,
        if address.is_ipv4() { "A" } else { "AAAA" }
    )))
}

/// Makes a zone of a master file unless it exists; returns whether it is new.
pub(super) async fn create(session: &Session<'_>, zone: &str, text: String) -> Result<bool> {
    match session.client.zone_replace(zone, &Text { text }, Some(0)).await {
        Ok(_) => Ok(true),
        Err(error)
            if error
                .problem()
                .is_some_and(|problem| problem.code == "zone_revision_mismatch") =>
        {
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}

async fn remove(session: &mut Session<'_>, which: Which) -> Result {
    if which.present(session).await?.is_none() {
        let (zone, kind, name) = (which.zone.stored(), &which.kind, &which.name);
        return Err(Failure::Refused(format!(
            "zone {zone} has no {kind} records at {name}"
        )));
    }
    change(session, which, 0, Vec::new(), None).await
}

async fn change(
    session: &mut Session<'_>,
    which: Which,
    ttl: u32,
    data: Vec<String>,
    expect: Option<u64>,
) -> Result {
    let zone = which.zone.stored();
    let set = Records {
        name: which.name.clone(),
        kind: which.kind.clone(),
        ttl,
        data,
    };
    let done = if which.ptr {
        let before = which
            .present(session)
            .await?
            .map(|set| set.data)
            .unwrap_or_default();
        let mut changes =
            reverse::changes(session, &zone, &qualified_name(&which.name, &zone), &before, &set).await?;
        changes.push(Change {
            zone: zone.clone(),
            records: vec![set],
        });
        let commands = changes.into_iter().map(Command::ZoneChange).collect();
        let Stamped { revision, age_ms, .. } = session.client.batch(&Batch { commands }).await?;
        Stamped {
            value: Nothing {},
            revision,
            age_ms,
        }
    } else {
        session
            .client
            .zone_change(&zone, &Changes { records: vec![set] }, expect)
            .await
            .map_err(|error| match Failure::from(error) {
                usage @ Failure::Usage(_) => usage.and(ORDER),
                failure => failure,
            })?
    };
    let serial = session.client.zone_get(&zone).await?.value.serial;
    session.output.done(&done, |done| {
        format!(
            "zone {zone} updated (serial {serial}) at revision {}",
            done.revision
        )
    })
}

async fn list_records(session: &mut Session<'_>, zone: InView) -> Result {
    let records = records(session, &zone.stored()).await?;
    session.output.show(&records, |records| {
        let mut table = Table::new(&["NAME", "TTL", "TYPE", "DATA"], &[]);
        for Records {
            name,
            kind,
            ttl,
            data,
        } in records
        {
            for data in data {
                table.push(vec![
                    Cell::from(name),
                    Cell::from(u64::from(*ttl)),
                    Cell::from(kind),
                    Cell::from(data),
                ]);
            }
        }
        table
    })
}
