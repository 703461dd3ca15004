//! `onward dns key`, and how zones are signed and copied.

use super::Name;
use crate::shell::{Cell, Details, Kind, Result, Session, Table, check_name, commands, exact, examples};
use clap::{Args, ValueEnum};
use onward_api_client::wire::zones::{
    Algorithm, Denial, Grant, Hmac, Key, KeySecret, Origin, SetKey, Sign, Signing, Stage, Zone,
};

commands! {
    /// Commands on keys of other servers and programs.
    KeyCommand by run_key {
        /// Create or update a TSIG key for authenticating zone transfers and dynamic updates
        #[command(aliases = ["create", "add"], after_help = examples![
            "dns key set certbot --zone example.org --update --name _acme-challenge --type TXT",
            "dns key set secondary --zone example.org --transfer",
        ])]
        Set(Set) => set,
        /// Print a TSIG key in the key file format used by BIND and nsupdate
        #[command(after_help = examples!["dns key export certbot > certbot.key"])]
        Export(KeyName) => export,
        /// List TSIG keys
        #[command(visible_alias = "ls", after_help = examples!["dns key list"])]
        List(()) => list,
        /// Remove a TSIG key
        #[command(visible_alias = "rm", alias = "delete", after_help = examples!["dns key remove certbot"])]
        Remove(KeyName) => remove,
    }
}

/// The name of a key.
#[derive(Debug, Args)]
pub struct KeyName {
    /// The name of the key
    key: String,
}

/// Arguments of `dns key set`.
#[derive(Debug, Args)]
pub struct Set {
    /// The name of the key
    key: String,
    /// A zone that the key grants access to; may be repeated
    #[arg(long = "zone", value_name = "ZONE", required = true)]
    zones: Vec<String>,
    /// Allow zone transfers (AXFR, IXFR)
    #[arg(long)]
    transfer: bool,
    /// Allow dynamic updates (RFC 2136)
    #[arg(long)]
    update: bool,
    /// Restrict updates to these names; `*.apps` matches all names under `apps`
    #[arg(long = "name", value_name = "NAME")]
    names: Vec<String>,
    /// Restrict updates to these record types
    #[arg(long = "type", value_name = "TYPE")]
    types: Vec<String>,
    /// The HMAC algorithm
    #[arg(long, default_value = "hmac-sha256")]
    algorithm: HmacName,
    /// Import an existing TSIG key from the cluster secret with this name
    #[arg(long, value_name = "SECRET")]
    secret: Option<String>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum HmacName {
    HmacSha256,
    HmacSha384,
    HmacSha512,
}

impl From<HmacName> for Hmac {
    fn from(name: HmacName) -> Self {
        match name {
            HmacName::HmacSha256 => Hmac::HmacSha256,
            HmacName::HmacSha384 => Hmac::HmacSha384,
            HmacName::HmacSha512 => Hmac::HmacSha512,
        }
    }
}

fn hmac_text(hmac: Hmac) -> &'static str {
    match hmac {
        Hmac::HmacSha256 => "hmac-sha256",
        Hmac::HmacSha384 => "hmac-sha384",
        Hmac::HmacSha512 => "hmac-sha512",
    }
}

async fn set(session: &mut Session<'_>, arguments: Set) -> Result {
    let Set {
        key,
        zones,
        transfer,
        update,
        names,
        types,
        algorithm,
        secret,
    } = arguments;
    check_name(session, Kind::DnsKey, &key).await?;
    let grant = |zone: String| Grant {
        zone,
        transfer,
        update,
        names: names.clone(),
        types: types.clone(),
    };
    let set = SetKey {
        algorithm: algorithm.into(),
        secret,
        grants: zones.into_iter().map(grant).collect(),
    };
    let done = session.client.dns_key_set(&key, &set).await?;
    session.output.done(&done, |done| {
        format!(
            "key {key} saved at revision {}; run `onward dns key export {key}` to get the key file for \
             clients",
            done.revision
        )
    })
}

async fn export(session: &mut Session<'_>, KeyName { key }: KeyName) -> Result {
    let found = session.client.dns_key_secret(&key).await?;
    session.output.show_secret(&found, |found| {
        let KeySecret {
            name,
            algorithm,
            secret,
        } = &found.value;
        let algorithm = hmac_text(*algorithm);
        format!("key \"{name}\" {{\n\talgorithm {algorithm};\n\tsecret \"{secret}\";\n}};\n")
    })
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let keys = session
        .list(None, async |client, page| client.dns_key_list(page).await)
        .await?;
    session.output.show(&keys, |keys| {
        let mut table = Table::new(
            &["KEY", "ZONE", "ALLOWS", "NAMES", "TYPES"],
            &["ALGORITHM", "MODIFIED"],
        );
        for Key {
            name,
            algorithm,
            grants,
            modified,
            ..
        } in &keys.items
        {
            for grant in grants {
                let may = [(grant.transfer, "transfer"), (grant.update, "update")];
                let may: Vec<_> = may
                    .iter()
                    .filter(|(may, _)| *may)
                    .map(|(_, word)| *word)
                    .collect();
                let all = |words: &[String]| {
                    if words.is_empty() {
                        "all".to_owned()
                    } else {
                        words.join(" ")
                    }
                };
                table.push(vec![
                    Cell::from(name),
                    Cell::from(&grant.zone),
                    Cell::from(may.join(" ")),
                    Cell::from(all(&grant.names)),
                    Cell::from(all(&grant.types)),
                    Cell::from(hmac_text(*algorithm)),
                    Cell::from(*modified),
                ]);
            }
        }
        table
    })
}

async fn remove(session: &mut Session<'_>, KeyName { key }: KeyName) -> Result {
    let done = session.client.dns_key_remove(&key).await?;
    session.output.done(&done, |done| {
        format!("key {key} removed at revision {}", done.revision)
    })
}

/// Arguments of `dns zone sign`.
#[derive(Debug, Args)]
pub struct SignZone {
    /// The name of the zone
    zone: String,
    /// The signing algorithm; changing it generates a new key
    #[arg(long, default_value = "ecdsa-p256")]
    algorithm: AlgorithmName,
    /// Use NSEC3 instead of NSEC, which makes the zone harder to enumerate
    #[arg(long)]
    nsec3: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum AlgorithmName {
    EcdsaP256,
    Ed25519,
}

pub(super) async fn sign(session: &mut Session<'_>, arguments: SignZone) -> Result {
    let SignZone {
        zone,
        algorithm,
        nsec3,
    } = arguments;
    let sign = Sign {
        algorithm: match algorithm {
            AlgorithmName::EcdsaP256 => Algorithm::EcdsaP256,
            AlgorithmName::Ed25519 => Algorithm::Ed25519,
        },
        denial: if nsec3 { Denial::Nsec3 } else { Denial::Nsec },
    };
    let done = session.client.zone_sign(&zone, &sign, None).await?;
    let signing = session.client.zone_get(&zone).await?.value.signing;
    session.output.done(&done, |done| {
        format!(
            "zone {zone} signed at revision {}. {}",
            done.revision,
            next(signing.as_ref())
        )
    })
}

/// The operator's next step.
fn next(signing: Option<&Signing>) -> String {
    let keys = signing.map_or(&[][..], |signing| &signing.keys);
    let of = |stage: Stage| keys.iter().filter(move |key| key.stage == stage);
    let records: Vec<_> = of(Stage::Present).map(|key| format!("DS {}", key.ds)).collect();
    let records = records.join(", ");
    if !keys.is_empty() && of(Stage::Old).count() == keys.len() {
        return "Remove the DS records from the parent zone, wait one day, then run `onward dns zone unsign` \
             again".to_owned();
    }
    if of(Stage::Old).count() > 0 {
        return format!(
            "Replace the DS records in the parent zone with {records}, wait one day, then run `onward dns \
             zone rollover` again"
        );
    }
    match of(Stage::New).count() {
        0 => format!("Make sure the parent zone publishes {records}"),
        _ => "The new key is propagating. After the DNSKEY TTL, `onward dns zone get` shows the DS record for the \
             parent zone"
            .to_owned(),
    }
}

/// Arguments of `dns zone unsign` and `dns zone rollover`.
#[derive(Debug, Args)]
pub struct ChangeKeys {
    /// The name of the zone
    zone: String,
    /// On the second run, remove the old keys without waiting one day. Resolvers that have cached their DS records
    /// will fail to resolve the zone
    #[arg(long)]
    force: bool,
}

pub(super) async fn unsign(session: &mut Session<'_>, ChangeKeys { zone, force }: ChangeKeys) -> Result {
    let done = if force {
        session.client.zone_force_unsign(&zone, None).await?
    } else {
        session.client.zone_unsign(&zone, None).await?
    };
    let signing = session.client.zone_get(&zone).await?.value.signing;
    session.output.done(&done, |done| match &signing {
        Some(signing) => next(Some(signing)),
        None => format!("DNSSEC disabled for zone {zone} at revision {}", done.revision),
    })
}

pub(super) async fn roll(session: &mut Session<'_>, ChangeKeys { zone, force }: ChangeKeys) -> Result {
    let done = if force {
        session.client.zone_force_roll_key(&zone, None).await?
    } else {
        session.client.zone_roll_key(&zone, None).await?
    };
    let signing = session.client.zone_get(&zone).await?.value.signing;
    session.output.done(&done, |_| next(signing.as_ref()))
}

pub(super) async fn get(session: &mut Session<'_>, Name { zone }: Name) -> Result {
    let found = session.client.zone_get(&zone).await?;
    session.output.show(&found, |found| {
        let Zone {
            name,
            serial,
            soa,
            records,
            signing,
            modified,
            ..
        } = &found.value;
        let mut details = Details::default()
            .field("name", name)
            .field("serial", u64::from(*serial))
            .field("start of authority", soa)
            .field("records", *records);
        if let Some(signing) = signing {
            details = details.field("signatures valid until", exact(signing.valid_until));
            for key in &signing.keys {
                let stage = match key.stage {
                    Stage::New => "new",
                    Stage::Present => "present",
                    Stage::Old => "old",
                };
                details = details.field("key", format!("{} {stage}, DS {}", key.tag, key.ds));
            }
            details = details.field("next", next(Some(signing)));
        }
        details.field("modified", *modified)
    })
}

/// Arguments of `dns zone follow`.
#[derive(Debug, Args)]
pub struct Follow {
    /// The name of the zone
    zone: String,
    /// The primary servers, tried in order; include the port if it is not 53
    #[arg(required = true)]
    servers: Vec<String>,
    /// The TSIG key for signing requests to the primary servers
    #[arg(long)]
    key: Option<String>,
}

pub(super) async fn follow(session: &mut Session<'_>, Follow { zone, servers, key }: Follow) -> Result {
    let origin = Origin {
        servers,
        key,
        checked: None,
    };
    let done = session.client.zone_follow(&zone, &origin).await?;
    session.output.done(&done, |done| {
        format!(
            "zone {zone} configured as a secondary zone at revision {}",
            done.revision
        )
    })
}

pub(super) async fn unfollow(session: &mut Session<'_>, Name { zone }: Name) -> Result {
    let done = session.client.zone_unfollow(&zone).await?;
    session.output.message(&format!(
        "changes that were not transferred yet stay on the former primary; compare its zone file with `onward dns zone diff {zone} FILE`"
    ));
    session.output.done(&done, |done| {
        format!(
            "zone {zone} converted to a primary zone at revision {}",
            done.revision
        )
    })
}
