//! `/v1/zones/ZONE/signing`, `/v1/zones/ZONE/origin` and `/v1/dns-keys`.

use super::convert::name;
use super::convert_keys::{algorithm_number, follow_command, named, set_key_command};
use super::routes::{check_free, missing};
use crate::convert::{Convert, ConvertFrom};
use crate::secrets::routes::{keep, with_vault};
use crate::server::access::{Kind, forbidden};
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::endpoints::endpoints;
use crate::server::params::{List, Read, query};
use crate::server::problem::{Coded, Problem, SECRET_UNREADABLE, ZONE_TOO_EARLY};
use crate::server::request::{Call, Conditional, Fresh, Json, Params, Path};
use crate::wire::zones::{Key, KeySecret, Origin, SetKey, Sign};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onward_access::{DnsSeed, tsig_secret};
use onward_api_client::spelling;
use onward_statemachine::dns::zones::{self, Command, Denial, Hmac, Name, Signing, SigningKey, Stage, Zone};
use onward_statemachine::secrets::seeds;
use onward_statemachine::{Command as AnyCommand, Fault, Revision, View};

const KEYS: Cursors = Cursors("dns keys");

/// How long old keys stay after they are retired, so that resolvers drop the parent zone's `DS` records for them.
const DS_WAIT_MS: u64 = 24 * 3600 * 1000;

query! {
    Finish {
        /// Remove the old keys even if they were retired less than one day ago.
        force: Option<bool>,
    }
}

endpoints! {
    tag "services", and super::query::routes;

    /// Sign a zone with DNSSEC
    ZONE_SIGN => sign,
        Named(Write, Zone), writes_if_match, body<Sign>, done;

    /// Start disabling DNSSEC for a zone, or finish once the parent zone has removed its `DS` records
    ZONE_UNSIGN => unsign,
        Named(Write, Zone), query<Finish>, writes_if_match, done;

    /// Start a DNSSEC key rollover, or finish it once the parent zone has the new `DS` record
    ZONE_ROLL_KEY => roll,
        Named(Write, Zone), query<Finish>, writes_if_match, done;

    /// Get the primary servers of a secondary zone
    ZONE_ORIGIN => get_origin,
        Named(Read, Zone), query<Read>, answer<Origin>;

    /// Configure a zone as a secondary zone
    ZONE_FOLLOW => follow,
        Named(Write, Zone), writes_if_match, body<Origin>, done;

    /// Promote a secondary zone to primary, keeping its records
    ZONE_UNFOLLOW => unfollow,
        Named(Write, Zone), writes_if_match, done;

    /// List TSIG keys
    DNS_KEY_LIST => list_keys,
        All(Read, Zone), query<List>, list<Key>;

    /// Create or update a TSIG key
    DNS_KEY_SET => set_key,
        All(Write, Zone), writes, body<SetKey>, done;

    /// Delete a TSIG key
    DNS_KEY_REMOVE => remove_key,
        All(Write, Zone), writes, done;

    /// Get the secret of a TSIG key
    DNS_KEY_SECRET => key_secret,
        All(Write, Zone), answer<KeySecret>;
}

/// The seed for a new key, with its generation. It is created if necessary.
async fn seed(app: &App) -> Result<(u32, DnsSeed), Problem> {
    let generation = with_vault(app, |_, view| Ok(seeds::DNS.for_new_keys(view)?)).await?;
    let name = seeds::DNS.secret(generation);
    let read = || {
        with_vault(app, |vault, view| {
            let is_used = generation == 0 && zones::is_seed_used(view)?;
            vault.kept(view, &name, is_used)
        })
    };
    if let Some(secret) = read().await? {
        return Ok((generation, DnsSeed::new(secret)));
    }
    // A concurrent request may be quicker; its seed then wins.
    let made = keep(app, &name, DnsSeed::random()).await;
    match (read().await?, made) {
        (Some(secret), _) => Ok((generation, DnsSeed::new(secret))),
        (None, Err(problem)) => Err(problem),
        (None, Ok(())) => Err(SECRET_UNREADABLE.because(format!(
            "secret `{name}`, from which DNSSEC keys are derived, was deleted during the request"
        ))),
    }
}

async fn zone_of(app: &App, zone: &Name) -> Result<Zone, Problem> {
    let found = app.read(Fresh::default(), |view| zones::get(view, zone)).await?;
    found.value.ok_or_else(|| missing(zone))
}

/// A new key whose tag is unique in the zone.
fn new_key(
    (generation, seed): &(u32, DnsSeed),
    zone: &Name,
    before: &[SigningKey],
    algorithm: u8,
    stage: Stage,
) -> Option<SigningKey> {
    let number = SigningKey::next_number(*generation, before);
    let made = seed.zone_key(&zone.to_string(), algorithm, number)?;
    Some(SigningKey {
        algorithm,
        number,
        public: made.public(),
        stage,
    })
}

/// The keys of a zone, except those whose seed is lost. One such key makes every signed response fail.
fn usable_keys(view: &dyn View, zone: &Zone) -> Result<Vec<SigningKey>, Fault> {
    let mut usable = Vec::new();
    for key in zone.signing.iter().flat_map(|signing| &signing.keys) {
        if !seeds::DNS.is_lost(view, key.generation())? {
            usable.push(key.clone());
        }
    }
    Ok(usable)
}

/// Whether the zone is between the first and the second `unsign`.
fn is_unsigning(keys: &[SigningKey]) -> bool {
    keys.iter().all(|key| key.stage == Stage::Old)
}

/// Refuses to remove a zone's old keys before [`DS_WAIT_MS`] has passed.
fn check_wait(app: &App, zone: &Name, signing: &Signing, finish: &Finish) -> Result<(), Problem> {
    let waited_ms = app.dependencies.proposer.now().since(signing.changed);
    if waited_ms >= DS_WAIT_MS || finish.force == Some(true) {
        return Ok(());
    }
    Err(ZONE_TOO_EARLY.because(format!(
        "cannot remove the old DNSSEC keys of zone `{zone}` yet: resolvers that have cached their DS records \
         would fail to resolve the zone; retry in {}, or pass `--force` if no resolver has those records",
        spelling::duration(DS_WAIT_MS - waited_ms)
    )))
}

async fn sign(
    app: App,
    Path(zone): Path<String>,
    Conditional { call, expect }: Conditional,
    Json(Sign { algorithm, denial }): Json<Sign>,
) -> Answer {
    let zone = name(&zone)?;
    let seed = seed(&app).await?;
    let found = zone_of(&app, &zone).await?;
    let mut keys = app.dependencies.reader.read(|view| usable_keys(view, &found));
    if keys.iter().all(|key| key.stage != Stage::Present) {
        // The parent zone may still have a `DS` record for any of these keys.
        for key in &mut keys {
            key.stage = Stage::Present;
        }
    }
    if !keys
        .iter()
        .any(|key| key.algorithm == algorithm_number(algorithm))
    {
        let stage = if keys.is_empty() {
            Stage::Present
        } else {
            Stage::New
        };
        keys.extend(new_key(&seed, &zone, &keys, algorithm_number(algorithm), stage));
    }
    let denial = match denial {
        crate::wire::zones::Denial::Nsec => Denial::Nsec,
        crate::wire::zones::Denial::Nsec3 => Denial::Nsec3,
    };
    propose(&app, call, (zone, found), denial, keys, expect).await
}

/// How often a change of keys is repeated if records, but not the keys, have changed since the zone was read.
const RETRIES_MAX: usize = 10;

async fn propose(
    app: &App,
    mut call: Call,
    (zone, mut found): (Name, Zone),
    denial: Denial,
    keys: Vec<SigningKey>,
    expect: Option<Revision>,
) -> Answer {
    let keys_of = |row: &Zone| row.signing.as_ref().map(|it| (it.denial, it.keys.clone()));
    let mut retries = if expect.is_some() { 0 } else { RETRIES_MAX };
    loop {
        let command = Command::Sign {
            zone: zone.clone(),
            denial,
            keys: keys.clone(),
            expect: expect.or(Some(found.modified)),
        };
        let problem = match app.propose(call.clone(), AnyCommand::Zones(command)).await {
            Err(problem) if problem.0.code == "zone_revision_mismatch" && retries > 0 => problem,
            result => return result?.answer(),
        };
        let current = zone_of(app, &zone).await?;
        if keys_of(&current) != keys_of(&found) {
            return Err(problem);
        }
        // The idempotency key now stands for the refusal.
        call.command_id = None;
        found = current;
        retries -= 1;
    }
}

async fn unsign(
    app: App,
    Path(zone): Path<String>,
    Params(finish): Params<Finish>,
    Conditional { call, expect }: Conditional,
) -> Answer {
    let zone = name(&zone)?;
    let found = zone_of(&app, &zone).await?;
    let Some(signing) = found.signing.clone() else {
        let refusal = zones::Refusal::NotSigned { zone };
        return Err(refusal.code().because(refusal.to_string()));
    };
    let keys = match is_unsigning(&signing.keys) {
        true => {
            check_wait(&app, &zone, &signing, &finish)?;
            Vec::new()
        }
        // Validators follow the parent zone, which has to remove its `DS` records first.
        false => {
            let old = |key: SigningKey| SigningKey {
                stage: Stage::Old,
                ..key
            };
            signing.keys.into_iter().map(old).collect()
        }
    };
    propose(&app, call, (zone, found), signing.denial, keys, expect).await
}

async fn roll(
    app: App,
    Path(zone): Path<String>,
    Params(finish): Params<Finish>,
    Conditional { call, expect }: Conditional,
) -> Answer {
    let zone = name(&zone)?;
    let found = zone_of(&app, &zone).await?;
    let Some(signing) = found.signing.clone() else {
        let refusal = zones::Refusal::NotSigned { zone };
        return Err(refusal.code().because(refusal.to_string()));
    };
    let mut keys = signing.keys.clone();
    if is_unsigning(&keys) {
        let detail = format!(
            "cannot roll over the keys of zone `{zone}` while DNSSEC is being disabled; \
             run `onward dns zone sign {zone}` to keep it signed"
        );
        return Err(zones::Refusal::Keys { zone }.code().because(detail));
    }
    let is_old = |key: &SigningKey| key.stage == Stage::Old;
    match keys.iter().any(is_old) {
        true => {
            check_wait(&app, &zone, &signing, &finish)?;
            keys.retain(|key| !is_old(key));
        }
        false if keys.iter().all(|key| key.stage == Stage::Present) => {
            let algorithm = keys.last().map_or(0, |key| key.algorithm);
            keys.extend(new_key(&seed(&app).await?, &zone, &keys, algorithm, Stage::New));
        }
        // The previous rollover is still in progress.
        false => {}
    }
    propose(&app, call, (zone, found), signing.denial, keys, expect).await
}

async fn get_origin(app: App, Path(zone): Path<String>, Params(read): Params<Read>) -> Answer {
    let zone = name(&zone)?;
    let found = app.read(read.fresh, |view| zones::origin(view, &zone)).await?;
    let refusal = || {
        let refusal = zones::Refusal::NoCopy { zone: zone.clone() };
        refusal.code().because(refusal.to_string())
    };
    found.or_else(refusal)?.map(Origin::convert_from).answer()
}

async fn follow(
    app: App,
    Path(zone): Path<String>,
    Conditional { call, .. }: Conditional,
    Json(origin): Json<Origin>,
) -> Answer {
    let zone = name(&zone)?;
    check_free(&app, &zone)?;
    let command = follow_command(&origin, zone)?;
    app.propose(call, AnyCommand::Zones(command)).await?.answer()
}

async fn unfollow(app: App, Path(zone): Path<String>, Conditional { call, .. }: Conditional) -> Answer {
    let zone = name(&zone)?;
    let found = app
        .read(Fresh::default(), |view| {
            Ok((zones::get(view, &zone)?, zones::origin(view, &zone)?))
        })
        .await?;
    match found.value {
        (Some(_), _) => {}
        (None, None) => return Err(missing(&zone)),
        (None, Some(_)) => {
            let code = zones::Refusal::NotFound { zone: zone.clone() }.code();
            return Err(code.because(format!(
                "zone {zone} has not been transferred yet, so it has no records to keep; see `onward status`, or remove it with \
                 `onward dns zone remove`"
            )));
        }
    }
    let command = Command::Follow {
        zone,
        servers: Vec::new(),
        key: None,
    };
    app.propose(call, AnyCommand::Zones(command)).await?.answer()
}

async fn list_keys(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = KEYS.text(which.cursor.as_deref())?;
    let after = after.and_then(|after| after.parse().ok());
    let listing = app
        .read(fresh, |view| zones::keys(view, after.as_ref(), which.limit))
        .await?;
    listing
        .map(|listing| {
            let next = listing.next.map(|name| KEYS.cursor(name.to_string().as_bytes()));
            page(listing.items, next, Key::convert_from)
        })
        .answer()
}

async fn set_key(app: App, Path(key): Path<String>, call: Call, Json(set): Json<SetKey>) -> Answer {
    // A key's secret can be read through the API, so the caller must be allowed to read it.
    if let Some(secret) = &set.secret {
        let name = secret.as_bytes();
        let may_read = app.read(Fresh::default(), |view| Ok(view.may_read(Kind::Secret, name)));
        if !may_read.await?.value {
            return Err(forbidden(&app.session, (Kind::Secret, name.into())));
        }
    }
    let command = set_key_command(set, named("key", &key)?)?;
    // Without the seed, the key could not sign.
    seed(&app).await?;
    app.propose(call, AnyCommand::Zones(command)).await?.answer()
}

async fn remove_key(app: App, Path(key): Path<String>, call: Call) -> Answer {
    let name = named("key", &key)?;
    let command = Command::RemoveKey { name };
    app.propose(call, AnyCommand::Zones(command)).await?.answer()
}

async fn key_secret(app: App, Path(key): Path<String>) -> Answer {
    let name = named("key", &key)?;
    let found = app.read(Fresh::default(), |view| zones::key(view, &name)).await?;
    let refusal = || {
        let refusal = zones::Refusal::NoKey { key: name.clone() };
        refusal.code().because(refusal.to_string())
    };
    let found = found.or_else(refusal)?;
    let row = &found.value;
    let length = match row.hmac {
        Hmac::Sha256 => 32,
        Hmac::Sha384 => 48,
        Hmac::Sha512 => 64,
    };
    let secret = match &row.secret {
        Some(secret) => {
            let text = with_vault(&app, |vault, view| vault.open(view, secret)).await?;
            tsig_secret(&text).ok_or_else(|| {
                SECRET_UNREADABLE.because(format!(
                    "secret `{secret}` is not a valid TSIG secret: expected Base64 or a key file"
                ))
            })?
        }
        None => {
            let seed = with_vault(&app, |vault, view| {
                vault.open(view, &seeds::DNS.secret(row.generation(view)?))
            });
            DnsSeed::new(seed.await?).shared(&name.to_string(), row.created.0, length)
        }
    };
    found
        .map(|row| KeySecret {
            name: name.to_string(),
            algorithm: row.hmac.convert(),
            secret: STANDARD.encode(secret),
        })
        .answer()
}
