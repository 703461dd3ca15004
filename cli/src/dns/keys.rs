//! `onward dns key`, and how zones are signed and copied.

use super::Name;
use crate::shell::{Cell, Details, Result, Session, Table, commands, exact, examples};
use clap::{Args, ValueEnum};
use onward_api_client::wire::zones::{
    Algorithm, Denial, Grant, Hmac, Key, KeySecret, Origin, SetKey, Sign, Signing, Stage, Zone,
};

commands! {
    /// Commands on keys of other servers and programs.
    KeyCommand by run_key {
        /// Create or update a TSIG key, with which other servers and programs sign their requests
        #[command(after_help = examples![
            "dns key set certbot --zone example.org --update --name _acme-challenge --type TXT",
            "dns key set secondary --zone example.org --transfer",
        ])]
        Set(Set) => set,
        /// Print a key as a file for nsupdate, BIND and others
        #[command(after_help = examples!["dns key export certbot > certbot.key"])]
        Export(KeyName) => export,
        /// List keys
        #[command(visible_alias = "ls", after_help = examples!["dns key list"])]
        List(()) => list,
        /// Remove a key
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
    /// The zones that it is for
    #[arg(long = "zone", value_name = "ZONE", required = true)]
    zones: Vec<String>,
    /// It may have the whole zone (AXFR, IXFR)
    #[arg(long)]
    transfer: bool,
    /// It may change records (RFC 2136)
    #[arg(long)]
    update: bool,
    /// Change records at these names alone: `*.apps` is all below `apps`
    #[arg(long = "name", value_name = "NAME")]
    names: Vec<String>,
    /// Change records of these types alone
    #[arg(long = "type", value_name = "TYPE")]
    types: Vec<String>,
    /// How it signs
    #[arg(long, default_value = "hmac-sha256")]
    algorithm: HmacName,
    /// The secret of the cluster that has its secret, for a key that others have already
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
            "key {key} is there at revision {}; programs need what `onward dns key export {key}` prints",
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
            &["KEY", "ZONE", "MAY", "NAMES", "TYPES"],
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
        format!("key {key} is removed at revision {}", done.revision)
    })
}

/// Arguments of `dns zone sign`.
#[derive(Debug, Args)]
pub struct SignZone {
    /// The name of the zone
    zone: String,
    /// How signatures are made; another one than before begins with a new key
    #[arg(long, default_value = "ecdsa-p256")]
    algorithm: AlgorithmName,
    /// Prove that there is no such name by hashes, so that the zone is harder to list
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
            "zone {zone} is signed at revision {}. {}",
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
        return "The zone above is to let go of its DS records: a day after it has, run `onward dns zone unsign` again".to_owned();
    }
    if of(Stage::Old).count() > 0 {
        return format!(
            "The zone above is to have {records} alone: a day after it has, run `onward dns zone roll` again"
        );
    }
    match of(Stage::New).count() {
        0 => format!("The zone above is to have {records}"),
        _ => "The new key becomes known now; `onward dns zone get` shows when the zone above is to have it"
            .to_owned(),
    }
}

pub(super) async fn unsign(session: &mut Session<'_>, Name { zone }: Name) -> Result {
    let done = session.client.zone_unsign(&zone, None).await?;
    let signing = session.client.zone_get(&zone).await?.value.signing;
    session.output.done(&done, |done| match &signing {
        Some(signing) => next(Some(signing)),
        None => format!("zone {zone} is not signed any more at revision {}", done.revision),
    })
}

pub(super) async fn roll(session: &mut Session<'_>, Name { zone }: Name) -> Result {
    let done = session.client.zone_roll_key(&zone, None).await?;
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
    /// The servers that have it, with a port if it is not 53; asked in this order
    #[arg(required = true)]
    servers: Vec<String>,
    /// The key that signs what they are asked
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
            "zone {zone} is copied from there since revision {}",
            done.revision
        )
    })
}

pub(super) async fn unfollow(session: &mut Session<'_>, Name { zone }: Name) -> Result {
    let done = session.client.zone_unfollow(&zone).await?;
    session.output.done(&done, |done| {
        format!(
            "zone {zone} is one of this cluster's own since revision {}",
            done.revision
        )
    })
}
