//! `/v1/zones/ZONE/signing`, `/v1/zones/ZONE/origin` and `/v1/dns-keys`.

use super::keys_wire::{Key, KeySecret, Origin, SetKey, Sign, named};
use super::routes::{check_free, missing};
use super::wire::name;
use crate::secrets::{keep, with_vault};
use crate::server::access::{Allow, Kind, Verb, forbidden};
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::params::{List, Read};
use crate::server::problem::{Coded, Problem, SECRET_UNREADABLE};
use crate::server::request::{Call, Conditional, Fresh, Json, Params, Path};
use crate::server::routes::{Routes, op};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onward_access::{DnsSeed, tsig_secret};
use onward_statemachine::dns::zones::{self, Command, Denial, Hmac, Name, SEED, SigningKey, Stage, Zone};
use onward_statemachine::{Command as AnyCommand, Revision};

const KEYS: Cursors = Cursors("dns keys");

pub(super) fn routes(routes: Routes) -> Routes {
    let write = |id, about| op(id, about, Allow::Named(Verb::Write, Kind::Zone)).writes_if_match();
    let (signing, origin) = ("/v1/zones/{zone}/signing", "/v1/zones/{zone}/origin");
    let (key, all) = ("/v1/dns-keys/{key}", Allow::All(Verb::Write, Kind::Zone));
    let read = Allow::All(Verb::Read, Kind::Zone);
    super::query::routes(routes)
        .put(
            signing,
            sign,
            write("zone_sign", "Has a zone signed").body::<Sign>().done(),
        )
        .delete(signing, unsign, write("zone_unsign", "Begins to have a zone not signed; or ends it, once the zone above has let go of its `DS` records").done())
        .post(
            "/v1/zones/{zone}/signing/roll",
            roll,
            write(
                "zone_roll_key",
                "Begins to replace the key of a zone; or ends it, once the zone above has the `DS` of the new one",
            )
            .done(),
        )
        .get(
            origin,
            get_origin,
            op(
                "zone_origin",
                "Tells where a zone is copied from",
                Allow::Named(Verb::Read, Kind::Zone),
            )
            .query::<Read>()
            .answer::<Origin>(),
        )
        .put(
            origin,
            follow,
            write("zone_follow", "Has a zone be a copy of what other servers have")
                .body::<Origin>()
                .done(),
        )
        .delete(
            origin,
            unfollow,
            write("zone_unfollow", "Has a copied zone be one of its own, with the records that it has").done(),
        )
        .get(
            "/v1/dns-keys",
            list_keys,
            op("dns_key_list", "Lists keys of other servers and programs", read)
                .query::<List>()
                .list::<Key>(),
        )
        .put(
            key,
            set_key,
            op(
                "dns_key_set",
                "Has a key with which other servers and programs sign what they ask",
                all,
            )
            .writes()
            .body::<SetKey>()
            .done(),
        )
        .delete(
            key,
            remove_key,
            op("dns_key_remove", "Has no such key", all).writes().done(),
        )
        .get(
            "/v1/dns-keys/{key}/secret",
            key_secret,
            op("dns_key_secret", "Tells what a program needs to sign with a key", all).answer::<KeySecret>(),
        )
}

/// What private keys are made of; the first key of a cluster makes it.
async fn seed(app: &App) -> Result<DnsSeed, Problem> {
    let read = || {
        with_vault(app, |vault, view| {
            let is_used = zones::is_seed_used(view)?;
            vault.kept(view, SEED, is_used)
        })
    };
    if let Some(secret) = read().await? {
        return Ok(DnsSeed::new(secret));
    }
    // Somebody else may be quicker, whose one then counts.
    let made = keep(app, SEED, DnsSeed::random()).await;
    match (read().await?, made) {
        (Some(secret), _) => Ok(DnsSeed::new(secret)),
        (None, Err(problem)) => Err(problem),
        (None, Ok(())) => Err(SECRET_UNREADABLE.because(format!("secret `{SEED}` is gone again"))),
    }
}

async fn zone_of(app: &App, zone: &Name) -> Result<Zone, Problem> {
    let found = app.read(Fresh::default(), |view| zones::get(view, zone)).await?;
    found.value.ok_or_else(|| missing(zone))
}

/// A key with a number that no other one of the zone has.
fn new_key(
    seed: &DnsSeed,
    zone: &Name,
    before: &[SigningKey],
    algorithm: u8,
    stage: Stage,
) -> Option<SigningKey> {
    let number = before.iter().map(|key| key.number).max().unwrap_or_default() + 1;
    let made = seed.zone_key(&zone.to_string(), algorithm, number)?;
    Some(SigningKey {
        algorithm,
        number,
        public: made.public(),
        stage,
    })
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
    let mut keys = found
        .signing
        .as_ref()
        .map_or(Vec::new(), |signing| signing.keys.clone());
    if !keys.iter().any(|key| key.algorithm == algorithm.number()) {
        let stage = if keys.is_empty() {
            Stage::Present
        } else {
            Stage::New
        };
        keys.extend(new_key(&seed, &zone, &keys, algorithm.number(), stage));
    }
    let denial = match denial {
        super::keys_wire::Denial::Nsec => Denial::Nsec,
        super::keys_wire::Denial::Nsec3 => Denial::Nsec3,
    };
    propose(&app, call, (zone, found), denial, keys, expect).await
}

async fn propose(
    app: &App,
    call: Call,
    (zone, found): (Name, Zone),
    denial: Denial,
    keys: Vec<SigningKey>,
    expect: Option<Revision>,
) -> Answer {
    let command = Command::Sign {
        zone,
        denial,
        keys,
        expect: expect.or(Some(found.modified)),
    };
    app.propose(call, AnyCommand::Zones(command)).await?.answer()
}

async fn unsign(app: App, Path(zone): Path<String>, Conditional { call, expect }: Conditional) -> Answer {
    let zone = name(&zone)?;
    let found = zone_of(&app, &zone).await?;
    let Some(signing) = found.signing.clone() else {
        let refusal = zones::Refusal::NotSigned { zone };
        return Err(refusal.code().because(refusal.to_string()));
    };
    let is_old = |key: &SigningKey| key.stage == Stage::Old;
    let keys = match signing.keys.iter().all(is_old) {
        true => Vec::new(),
        // Whoever checks goes by the zone above, which has to let go first.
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

async fn roll(app: App, Path(zone): Path<String>, Conditional { call, expect }: Conditional) -> Answer {
    let zone = name(&zone)?;
    let found = zone_of(&app, &zone).await?;
    let Some(signing) = found.signing.clone() else {
        let refusal = zones::Refusal::NotSigned { zone };
        return Err(refusal.code().because(refusal.to_string()));
    };
    let mut keys = signing.keys;
    let is_old = |key: &SigningKey| key.stage == Stage::Old;
    match keys.iter().any(is_old) {
        true => keys.retain(|key| !is_old(key)),
        false if keys.iter().all(|key| key.stage == Stage::Present) => {
            let algorithm = keys.last().map_or(0, |key| key.algorithm);
            keys.extend(new_key(&seed(&app).await?, &zone, &keys, algorithm, Stage::New));
        }
        // The one before is still on its way.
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
    found.or_else(refusal)?.map(Origin::from).answer()
}

async fn follow(
    app: App,
    Path(zone): Path<String>,
    Conditional { call, .. }: Conditional,
    Json(origin): Json<Origin>,
) -> Answer {
    let zone = name(&zone)?;
    check_free(&app, &zone)?;
    let command = origin.command(zone)?;
    app.propose(call, AnyCommand::Zones(command)).await?.answer()
}

async fn unfollow(app: App, Path(zone): Path<String>, Conditional { call, .. }: Conditional) -> Answer {
    let command = Command::Follow {
        zone: name(&zone)?,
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
            page(listing.items, next, Key::from)
        })
        .answer()
}

async fn set_key(app: App, Path(key): Path<String>, call: Call, Json(set): Json<SetKey>) -> Answer {
    // Whoever signs with a secret can be asked for it.
    if let Some(secret) = &set.secret {
        let name = secret.as_bytes();
        let may_read = app.read(Fresh::default(), |view| Ok(view.may_read(Kind::Secret, name)));
        if !may_read.await?.value {
            return Err(forbidden(&app.session, (Kind::Secret, name.into())));
        }
    }
    let command = set.command(named("key", &key)?)?;
    // Without what it is made of, nobody could sign with it.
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
                SECRET_UNREADABLE.because(format!("secret `{secret}` is neither Base64 nor a key file"))
            })?
        }
        None => seed(&app).await?.shared(&name.to_string(), row.created.0, length),
    };
    found
        .map(|row| KeySecret {
            name: name.to_string(),
            algorithm: row.hmac.into(),
            secret: STANDARD.encode(secret),
        })
        .answer()
}
