//! Periodic maintenance of zones, on the leader: renews signatures, rolls keys over, and removes records that belong to
//! no zone.

use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_servers_dns::{apex, one};
use onward_statemachine::dns::zones::{
    self, Command, Data, Name, Node, SIGNED_FOR, Signing, SigningKey, Stage, WALL_CLOCK_FEATURE_LEVEL, Zone,
    kind,
};
use onward_statemachine::{Command as AnyCommand, Fault, Millis, View, every, system};
use std::time::Duration;

const PAGE: usize = 1000;
/// The most that is done at once.
const AT_ONCE: usize = 100;
/// How much longer than its TTL a set may be kept by others.
const SLACK_MS: u64 = 60_000;

/// Proposes the maintenance of zones that is due.
pub struct Maintenance;

impl Applier for Maintenance {
    const NAME: &'static str = "zone maintenance";
    const ACTOR: &'static str = "applier:services@{node}";
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Cluster;
    const INTERVAL: Duration = Duration::from_secs(10);
    const PROPOSE_DEADLINE: Duration = Duration::from_secs(30);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let now = pass.now();
        let wall_clock = pass.context.proposer.wall_clock();
        let commands = pass.read(|view| plan(view, now, wall_clock));
        let is_more = commands.len() >= AT_ONCE;
        for command in commands {
            pass.propose(AnyCommand::Zones(command)).await?;
        }
        let next = Next::new("waiting for the next signature renewal or key rollover");
        Ok(if is_more { next.after(Duration::ZERO) } else { next })
    }
}

fn plan(view: &dyn View, now: Millis, wall_clock: Millis) -> Result<Vec<Command>, Fault> {
    let wall_clock = (system::gate(view)?.feature_level >= WALL_CLOCK_FEATURE_LEVEL).then_some(wall_clock);
    let leftovers = zones::leftovers(view, now, AT_ONCE)?;
    let mut found: Vec<_> = leftovers
        .into_iter()
        .map(|content| Command::Sweep { content })
        .collect();
    for zone in every(|after| zones::list(view, after, PAGE)) {
        if found.len() >= AT_ONCE {
            break;
        }
        let (name, zone) = zone?;
        found.extend(signing(&name, &zone, now, wall_clock));
        found.extend(vouched_for(view, &name, &zone, now)?);
    }
    Ok(found)
}

/// The next step in the parent zone, if that is here, too: publish the `DS` records of the present keys, and no others.
/// Once no resolver has the earlier ones, the old keys are removed.
fn vouched_for(view: &dyn View, name: &Name, zone: &Zone, now: Millis) -> Result<Option<Command>, Fault> {
    let Some(signing) = zone.signing.as_ref().filter(|_| name.depth() > 0) else {
        return Ok(None);
    };
    let Some((above, row)) = zones::zone_of(view, &name.up_to(name.depth() - 1))? else {
        return Ok(None);
    };
    let there = match zones::node(view, &row.content(&above), name)? {
        // A zone that is not delegated gets no referrals, and a secondary copy is changed at its primary.
        Node::Sets(sets) if sets.contains_key(&kind::NS) && zones::origin(view, &above)?.is_none() => sets,
        _ => return Ok(None),
    };
    let is_old = |key: &SigningKey| key.stage == Stage::Old;
    let mut wanted = apex(name, zone)
        .remove(&kind::CDS)
        .unwrap_or_else(|| one(0, Vec::new()));
    if signing.keys.iter().all(is_old) {
        wanted.data = Data::default();
    }
    // The wait below relies on the TTL.
    let is_current = match there.get(&kind::DS) {
        Some(present) => (&present.data, present.ttl) == (&wanted.data, wanted.ttl),
        None => wanted.data == Data::default(),
    };
    if !is_current {
        return Ok(Some(Command::Change {
            zone: above,
            sets: vec![((name.clone(), kind::DS), wanted)],
            expect: Some(row.modified),
            soa: None,
        }));
    }
    // The `DS` records have the TTL of the zone's start of authority, and so have the keys.
    let is_over = now.since(signing.changed) >= u64::from(zone.soa.ttl) * 2000 + SLACK_MS;
    Ok(
        (is_over && signing.keys.iter().any(is_old)).then(|| Command::Sign {
            zone: name.clone(),
            denial: signing.denial,
            keys: signing.keys.iter().filter(|key| !is_old(key)).cloned().collect(),
            expect: Some(zone.modified),
        }),
    )
}

/// The signing command that is due for a zone, if any. There is no `wall_clock` while some servers cannot sign by it.
fn signing(name: &Name, zone: &Zone, now: Millis, wall_clock: Option<Millis>) -> Option<Command> {
    let signing = zone.signing.as_ref()?;
    let seconds = (now.0 / 1000) as u32;
    let left = signing.expiration.wrapping_sub(seconds);
    // Past its end, the difference is a very large number.
    let is_expiring = !(SIGNED_FOR / 2..=SIGNED_FOR).contains(&left);
    let is_not_yet_valid = |clock: Millis| {
        signing
            .inception
            .wrapping_sub((clock.0 / 1000) as u32)
            .cast_signed()
            > 0
    };
    if is_expiring || wall_clock.is_some_and(is_not_yet_valid) {
        let zone = name.clone();
        let expiration = signing.expiration;
        return Some(match wall_clock {
            Some(wall_clock) => Command::RenewFrom {
                zone,
                expiration,
                wall_clock,
            },
            None => Command::Renew { zone, expiration },
        });
    }
    let keys = promoted(signing, u64::from(zone.soa.ttl) * 1000 + SLACK_MS, now)?;
    Some(Command::Sign {
        zone: name.clone(),
        denial: signing.denial,
        keys,
        expect: Some(zone.modified),
    })
}

/// The keys after promotion, once every resolver can know a new key: the parent zone is to vouch for that key alone.
fn promoted(signing: &Signing, known_after_ms: u64, now: Millis) -> Option<Vec<SigningKey>> {
    let is_new = |key: &SigningKey| key.stage == Stage::New;
    if !signing.keys.iter().any(is_new) || now.since(signing.changed) < known_after_ms {
        return None;
    }
    let promote = |key: &SigningKey| SigningKey {
        stage: if is_new(key) { Stage::Present } else { Stage::Old },
        ..key.clone()
    };
    Some(signing.keys.iter().map(promote).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    use onward_node::testing::SingleNode;
    use onward_statemachine::Revision;
    use onward_statemachine::dns::zones::{Denial, Set};

    #[test]
    fn signatures_are_renewed_in_time_and_keys_take_turns() {
        let key = |number, stage| SigningKey {
            algorithm: 13,
            number,
            public: Vec::new(),
            stage,
        };
        let start = 1_000_000;
        let mut zone = Zone {
            soa: Set {
                ttl: 3600,
                data: Data::default(),
            },
            records: 0,
            changes: 0,
            created: Revision(1),
            modified: Revision(1),
            content: Revision(1),
            is_expired: false,
            signing: Some(Signing {
                denial: Denial::Nsec,
                keys: vec![key(1, Stage::Present), key(2, Stage::New)],
                changed: Millis(start * 1000),
                inception: start as u32,
                expiration: start as u32 + SIGNED_FOR,
            }),
        };
        let name: Name = "example.org".parse().expect("a name");
        let after = |zone: &Zone, seconds: u64| signing(&name, zone, Millis((start + seconds) * 1000), None);
        assert_eq!(after(&zone, 3600), None);
        let by_clock =
            |seconds: u64| signing(&name, &zone, Millis(start * 1000), Some(Millis(seconds * 1000)));
        assert_eq!(by_clock(start), None);
        assert!(matches!(by_clock(start - 1), Some(Command::RenewFrom { .. })));
        let Some(Command::Sign { keys, .. }) = after(&zone, 3660) else {
            panic!("the new key is known by now");
        };
        assert_eq!(keys, [key(1, Stage::Old), key(2, Stage::Present)]);
        if let Some(signing) = &mut zone.signing {
            signing.keys = keys;
        }
        assert_eq!(after(&zone, 7 * 24 * 3600), None);
        for late in [7 * 24 * 3600 + 1, 30 * 24 * 3600] {
            assert!(
                matches!(after(&zone, late), Some(Command::Renew { .. })),
                "{late}"
            );
        }
    }

    #[tokio::test]
    async fn a_zone_above_that_is_here_vouches_for_keys_by_itself() {
        let node = SingleNode::newest();
        let (above, below): (Name, Name) = (
            "example".parse().expect("a name"),
            "sub.example".parse().expect("a name"),
        );
        let soa = one(
            60,
            b"\x01n\x00\x01h\x00\0\0\0\x01\0\0\0\x01\0\0\0\x01\0\0\0\x01\0\0\0\x01".to_vec(),
        );
        let servers = ((below.clone(), kind::NS), one(60, b"\x01n\x00".to_vec()));
        let put = |command| node.accept(AnyCommand::Zones(command));
        for (zone, sets) in [(&above, vec![servers.clone()]), (&below, vec![servers])] {
            put(Command::Replace {
                zone: zone.clone(),
                soa: soa.clone(),
                sets,
                expect: None,
            });
        }
        let key = |number: u32, stage| SigningKey {
            algorithm: 13,
            number,
            public: vec![number as u8; 64],
            stage,
        };
        let sign = |keys| {
            put(Command::Sign {
                zone: below.clone(),
                denial: Denial::Nsec,
                keys,
                expect: None,
            });
        };
        // Two passes, so many seconds later: the second tells the zone above what the first did.
        let keep = async |seconds: u64| {
            node.set_now(node.context().proposer.now().plus(seconds * 1000));
            for _ in 0..2 {
                node.run_once(&mut Maintenance).await.expect("a pass");
            }
        };
        let seen = || {
            node.read(|view| {
                let row = zones::get(view, &above)?.expect("it is there");
                let tags: Vec<u16> = match zones::node(view, &row.content(&above), &below)? {
                    Node::Sets(sets) => {
                        let digests = sets.get(&kind::DS).into_iter().flat_map(|set| set.data.iter());
                        digests
                            .map(|data| u16::from_be_bytes([data[0], data[1]]))
                            .collect()
                    }
                    Node::None | Node::Empty => Vec::new(),
                };
                let signing = zones::get(view, &below)?.and_then(|zone| zone.signing);
                let keys = signing.map_or(Vec::new(), |signing| signing.keys);
                Ok((
                    tags,
                    keys.into_iter()
                        .map(|key| (key.number, key.stage))
                        .collect::<Vec<_>>(),
                ))
            })
        };
        let tag = |number| key(number, Stage::Present).tag();
        sign(vec![key(1, Stage::Present)]);
        keep(0).await;
        assert_eq!(seen(), (vec![tag(1)], vec![(1, Stage::Present)]));
        sign(vec![key(1, Stage::Present), key(2, Stage::New)]);
        keep(0).await;
        assert_eq!(seen().0, [tag(1)]);
        // The new key is known, and the parent zone is updated; the old key stays until no resolver needs it.
        keep(121).await;
        assert_eq!(seen(), (vec![tag(2)], vec![(1, Stage::Old), (2, Stage::Present)]));
        keep(181).await;
        assert_eq!(seen(), (vec![tag(2)], vec![(2, Stage::Present)]));
        sign(vec![key(2, Stage::Old)]);
        keep(0).await;
        assert_eq!(seen(), (vec![], vec![(2, Stage::Old)]));
        keep(181).await;
        assert_eq!(seen(), (vec![], vec![]));
    }
}
