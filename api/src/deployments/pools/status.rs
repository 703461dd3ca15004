//! The state of node pools and their machines, with alarms.

use super::convert::reason;
use crate::convert::{Convert, time};
use crate::wire::pools::{MACHINE_STATES, Machine, Pool};
use onward_node::alarms::SiteAlarm;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::pools::{self, Phase};
use onward_statemachine::deployments::{agents, data};
use onward_statemachine::{Fault, Millis, View};
use std::collections::BTreeMap;

/// How long a drain may take before it raises an alarm.
const DRAIN_ALARM_MS: u64 = 300_000;

fn machine_state(view: &dyn View, row: &pools::Machine) -> Result<&'static str, Fault> {
    Ok(match (row.phase, row.node) {
        (Phase::Terminating(_), _) => "terminating",
        (Phase::Draining, _) => "draining",
        (Phase::Active, Some(node)) if agents::is_gone(view, node)? => "lost",
        (Phase::Active, Some(_)) => "ready",
        (Phase::Active, None) if row.id.is_some() => "starting",
        (Phase::Active, None) => "requested",
    })
}

/// What a draining machine is waiting for, and the app that this names.
fn drain_obstacle(view: &dyn View, row: &pools::Machine) -> Result<(String, Option<Name>), Fault> {
    let Some(data) = data::stranded(view, &row.node.into_iter().collect())?
        .into_iter()
        .next()
    else {
        return Ok((
            "its apps must move to other nodes, and its jobs must finish".to_owned(),
            None,
        ));
    };
    let text = format!(
        "it stores the data of app `{}`; move it with `onward node drain {} --move-data`",
        data.app, data.node
    );
    Ok((text, Some(data.app)))
}

fn error(pool: &pools::Pool) -> Option<String> {
    let never_joined = (pool.failed_joins > 0 && pool.size > 0).then(|| {
        let machines = match pool.failed_joins {
            1 => "a machine".to_owned(),
            count => format!("{count} machines in a row"),
        };
        format!(
            "{machines} did not join within {} s; check that new machines can reach the servers' API port, and read /var/log/cloud-init-output.log on one of them",
            pool.spec.join_timeout_s
        )
    });
    pool.error.clone().or(never_joined)
}

pub(super) fn read(view: &dyn View, pool: pools::Pool) -> Result<Pool, Fault> {
    let mut rows = Vec::from_iter(pools::machines(view, &pool.spec.name)?);
    rows.sort_by_key(|(_, row)| row.created);
    let mut machines = Vec::new();
    for (name, row) in rows {
        machines.push(Machine {
            name,
            state: machine_state(view, &row)?.to_owned(),
            reason: match row.phase {
                Phase::Terminating(cause) => Some(reason(cause)),
                Phase::Draining => Some(drain_obstacle(view, &row)?.0),
                Phase::Active => None,
            },
            id: row.id,
            node: row.node.map(|node| node.0),
            requested_at: time(row.requested_at),
        });
    }
    let state = match pool {
        pools::Pool { is_paused: true, .. } => "paused",
        pools::Pool {
            is_deleting: true, ..
        } => "deleting",
        pools::Pool {
            is_checked: false, ..
        } => "new",
        _ => "active",
    };
    Ok(Pool {
        size: pool.size,
        state: state.to_owned(),
        error: error(&pool),
        tag: pool.tag(),
        machine_capacity: pool.profile.map(|profile| profile.capacity.convert()),
        machines,
        created: pool.created.0,
        modified: pool.modified.0,
        spec: pool.spec.convert(),
    })
}

/// The number of machines in each state, by pool.
type Counts = BTreeMap<String, BTreeMap<String, u64>>;

pub(crate) fn census(view: &dyn View, now: Millis) -> Result<(Counts, Vec<SiteAlarm>), Fault> {
    let mut counts = Counts::new();
    let mut alarms = Vec::new();
    for pool in pools::list(view)? {
        let name = &pool.spec.name;
        if pool.is_paused {
            alarms.push(SiteAlarm::PoolPaused {
                pool: name.clone(),
                size: pool.size,
            });
        } else {
            alarms.extend(error(&pool).map(|error| SiteAlarm::PoolFailing {
                pool: name.clone(),
                error,
            }));
        }
        let mut states = BTreeMap::from(MACHINE_STATES.map(|state| (state.to_owned(), 0)));
        for (machine, row) in pools::machines(view, name)? {
            *states.entry(machine_state(view, &row)?.to_owned()).or_default() += 1;
            if row.phase == Phase::Draining && now.since(row.since) > DRAIN_ALARM_MS && !pool.is_paused {
                let (obstacle, app) = drain_obstacle(view, &row)?;
                alarms.push(SiteAlarm::PoolCannotShrink {
                    pool: name.clone(),
                    name: machine,
                    obstacle,
                    app,
                });
            }
        }
        counts.insert(name.clone(), states);
    }
    Ok((counts, alarms))
}
