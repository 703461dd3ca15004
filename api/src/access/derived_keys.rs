//! The alarms for DNSSEC, TSIG and Tang keys that are lost, or that a thief can still derive after a key rotation.

use onward_node::alarms::SiteAlarm;
use onward_statemachine::dns::zones;
use onward_statemachine::secrets::{self, seeds};
use onward_statemachine::{Fault, View, access, every};

/// The number of rows read at a time.
const PAGE: usize = 1000;

/// After `restore --new-ca`, new seeds would be as exposed as the old ones until the sealing key is replaced.
fn is_sealing_key_exposed(view: &dyn View) -> Result<bool, Fault> {
    let both = secrets::sealing_key(view)?.zip(access::last_key_renewal(view)?);
    Ok(both.is_some_and(|(key, renewal)| key.created < renewal.revision))
}

/// An alarm for each zone and TSIG key that has to be replaced.
pub(crate) fn dns_alarms(view: &dyn View) -> Result<Vec<SiteAlarm>, Fault> {
    if is_sealing_key_exposed(view)? {
        return Ok(vec![SiteAlarm::RecoveryKeyExposed {}]);
    }
    let mut alarms = Vec::new();
    // A restore without secrets empties all generations.
    if access::last_key_renewal(view)?.is_none() && !seeds::DNS.is_lost(view, 0)? {
        return Ok(alarms);
    }
    for zone in every(|after| zones::list(view, after, PAGE)) {
        let (name, zone) = zone?;
        let keys = zone.signing.iter().flat_map(|signing| &signing.keys);
        let Some(oldest) = keys.map(zones::SigningKey::generation).min() else {
            continue;
        };
        let zone = name.to_string();
        if seeds::DNS.is_lost(view, oldest)? {
            alarms.push(SiteAlarm::DnssecKeyLost { zone });
        } else if seeds::DNS.is_exposed(view, oldest)? {
            alarms.push(SiteAlarm::DnssecKeyExposed { zone });
        }
    }
    for key in every(|after| zones::keys(view, after, PAGE)) {
        let (name, key) = key?;
        if key.secret.is_some() {
            continue;
        }
        let (generation, key) = (key.generation(view)?, name.to_string());
        if seeds::DNS.is_lost(view, generation)? {
            alarms.push(SiteAlarm::TsigKeyLost { key });
        } else if seeds::DNS.is_exposed(view, generation)? {
            alarms.push(SiteAlarm::TsigKeyExposed { key });
        }
    }
    Ok(alarms)
}

pub(crate) fn tang_alarm(view: &dyn View) -> Result<Option<SiteAlarm>, Fault> {
    let is_exposed =
        seeds::TANG.is_exposed(view, seeds::TANG.newest(view)?)? && !is_sealing_key_exposed(view)?;
    Ok(is_exposed.then_some(SiteAlarm::TangKeysExposed {}))
}
