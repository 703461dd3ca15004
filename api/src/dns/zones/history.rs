//! Zones in `diff` and `revert`: changed records, and the state that manifests do not declare.

use super::routes::written;
use crate::secrets::routes::with_vault;
use crate::server::app::App;
use crate::server::problem::Problem;
use crate::wire::manifest::Difference;
use onward_access::{DnsSeed, VaultError};
use onward_statemachine::dns::zones::{self, Command, Denial, Name, Signing, SigningKey, Stage};
use onward_statemachine::secrets::seeds;
use onward_statemachine::{Fault, View};
use serde_json::Value;
use std::collections::HashSet;

/// The most removed records that a diff lists for one zone, and the most added ones.
const RECORDS_LISTED_MAX: usize = 1000;

/// The field `text` with the records that only one of two states has, as lines of a zone file without the SOA record.
pub(crate) fn changed_records(
    zone: &Name,
    before: &dyn View,
    after: &dyn View,
) -> Result<Option<Difference>, Fault> {
    let (before, after) = (written(before, zone)?, written(after, zone)?);
    let (removed, added) = (only_in(&before, &after), only_in(&after, &before));
    Ok((removed != added).then(|| Difference {
        field: "text".to_owned(),
        from: removed.into(),
        to: added.into(),
        diff: None,
    }))
}

/// The records of a zone file that another one lacks. Both start with their SOA record.
fn only_in(text: &str, other: &str) -> String {
    let other: HashSet<&str> = other.lines().collect();
    let mut lines = text.lines().skip(1).filter(|line| !other.contains(line));
    let mut listed = String::new();
    for line in lines.by_ref().take(RECORDS_LISTED_MAX) {
        listed.push_str(line);
        listed.push('\n');
    }
    if let more @ 1.. = lines.count() {
        listed.push_str(&format!("; and {more} more records\n"));
    }
    listed
}

/// The undeclared state that a zone had at an earlier revision.
pub(crate) struct Earlier {
    pub(crate) zone: Name,
    signing: Option<Signing>,
    was_secondary: bool,
}

/// How a revert treats the signing of a zone.
pub(crate) enum Resigning {
    Unchanged,
    /// The command that restores it, and the change for the plan.
    Restore(Command, Difference),
    /// Why it is not restored.
    Stays(String),
}

impl Earlier {
    pub(crate) fn read(view: &dyn View, zone: &Name) -> Result<Option<Self>, Fault> {
        let was_secondary = zones::origin(view, zone)?.is_some();
        Ok(zones::get(view, zone)?.map(|found| Earlier {
            zone: zone.clone(),
            signing: found.signing,
            was_secondary,
        }))
    }

    /// A notice if the zone was a secondary zone and no longer is.
    pub(crate) fn lost_primaries(&self, view: &dyn View) -> Result<Option<String>, Fault> {
        let zone = &self.zone;
        let is_lost = self.was_secondary && zones::origin(view, zone)?.is_none();
        Ok(is_lost.then(|| {
            format!(
                "zone/{zone} was a secondary zone; to resume zone transfers, run `onward dns zone follow`"
            )
        }))
    }

    /// Restores signing only where that cannot invalidate the DS record that the parent zone may have now.
    pub(crate) fn resigning(&self, view: &dyn View, seeds: &[Option<DnsSeed>]) -> Result<Resigning, Fault> {
        let zone = &self.zone;
        let stays = |why: &str| Ok(Resigning::Stays(format!("zone/{zone} {why}")));
        let present = zones::get(view, zone)?.and_then(|found| found.signing);
        let active = present.as_ref().filter(|signing| is_active(signing));
        let (denial, keys) = match (self.signing.as_ref().filter(|signing| is_active(signing)), active) {
            (None, None) if self.signing.is_some() && present.is_none() => {
                return stays(
                    "stays unsigned: DNSSEC was already being disabled at the revision that you are \
                     reverting to",
                );
            }
            (None, None) => return Ok(Resigning::Unchanged),
            (None, Some(_)) => {
                return stays(
                    "stays signed, because the parent zone may still have a DS record for it; to disable \
                     DNSSEC, use `onward dns zone unsign`",
                );
            }
            (Some(earlier), Some(active)) if earlier.denial != active.denial => {
                (earlier.denial, &active.keys)
            }
            (Some(earlier), Some(active)) if tags(earlier) == tags(active) => {
                return Ok(Resigning::Unchanged);
            }
            (Some(_), Some(_)) => {
                return stays(
                    "keeps its current DNSSEC keys, because DS records in the parent zone may refer to them",
                );
            }
            (Some(earlier), None) if earlier.keys.iter().all(|key| can_derive(seeds, zone, key)) => {
                (earlier.denial, &earlier.keys)
            }
            (Some(_), None) => {
                return stays(
                    "will NOT be re-signed because its private keys no longer exist: run `onward dns zone \
                     sign`, then replace the DS record in the parent zone",
                );
            }
        };
        let difference = Difference {
            field: "signing".to_owned(),
            from: active.map_or(Value::Null, |active| describe(active.denial, &active.keys)),
            to: describe(denial, keys),
            diff: None,
        };
        let command = Command::Sign {
            zone: zone.clone(),
            denial,
            keys: keys.clone(),
            expect: zones::modified(view, zone)?,
        };
        Ok(Resigning::Restore(command, difference))
    }
}

/// Whether a zone is signed and not in the process of being unsigned.
fn is_active(signing: &Signing) -> bool {
    signing.keys.iter().any(|key| key.stage == Stage::Present)
}

fn tags(signing: &Signing) -> Vec<u16> {
    signing.keys.iter().map(SigningKey::tag).collect()
}

fn can_derive(seeds: &[Option<DnsSeed>], zone: &Name, key: &SigningKey) -> bool {
    let seed = seeds.get(key.generation() as usize).and_then(Option::as_ref);
    let derived = seed.and_then(|seed| seed.zone_key(&zone.to_string(), key.algorithm, key.number));
    derived.is_some_and(|derived| derived.public() == key.public)
}

fn describe(denial: Denial, keys: &[SigningKey]) -> Value {
    let tags: Vec<String> = keys.iter().map(|key| key.tag().to_string()).collect();
    let denial = match denial {
        Denial::Nsec => "NSEC",
        Denial::Nsec3 => "NSEC3",
    };
    format!("DNSSEC with key {} and {denial}", tags.join(", ")).into()
}

/// The generations of the seed of the zones' private keys, if one of the zones was signed. A lost one is `None`.
pub(crate) async fn seeds_for(app: &App, zones: &[Earlier]) -> Result<Vec<Option<DnsSeed>>, Problem> {
    if app.dependencies.keys.is_none() || zones.iter().all(|zone| zone.signing.is_none()) {
        return Ok(Vec::new());
    }
    with_vault(app, |vault, view| {
        let is_used = zones::is_seed_used(view)?;
        let open = |generation| match vault.kept(view, &seeds::DNS.secret(generation), is_used) {
            Err(VaultError::Lost(_)) => Ok(None),
            secret => Ok(secret?.map(DnsSeed::new)),
        };
        (0..=seeds::DNS.newest(view)?).map(open).collect()
    })
    .await
}
