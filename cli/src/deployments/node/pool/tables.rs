//! Formats node pools and their costs.

use crate::shell::{Cell, Details, Table, Tone, age, count, joined, lasted};
use onward_api_client::wire::Time;
use onward_api_client::wire::pools::{Pool, Price, Spec};

/// The average month, as cloud providers count it.
const HOURS_PER_MONTH: u32 = 730;

/// What a pool costs at its minimum and at its maximum.
pub(crate) fn cost_range(spec: &Spec) -> String {
    let Spec {
        min,
        max,
        hourly_price,
        currency,
        ..
    } = spec;
    let machines = if min == max {
        count((*max).into(), "machine")
    } else {
        format!("{min} to {max} machines")
    };
    if hourly_price.is_zero() {
        return format!("unknown for {machines}, because the pool declares no hourly price");
    }
    let most = hourly_price.times(*max);
    let monthly = Price(most.times(HOURS_PER_MONTH).0.div_ceil(10_000) * 10_000);
    let hourly = if min == max {
        most.to_string()
    } else {
        format!("{} to {most}", hourly_price.times(*min))
    };
    format!(
        "{hourly} {currency} per hour for {machines} at {hourly_price} each (at most {monthly} {currency} per month)"
    )
}

fn current_cost(pool: &Pool) -> Option<String> {
    let Spec {
        hourly_price,
        currency,
        ..
    } = &pool.spec;
    let created = pool.machines.iter().filter(|it| it.id.is_some()).count();
    (!hourly_price.is_zero()).then(|| format!("{} {currency}", hourly_price.times(created as u32)))
}

fn state(pool: &Pool) -> Cell {
    match (pool.state.as_str(), &pool.error) {
        ("paused", _) => Cell::toned("paused", Tone::Bad),
        ("active", Some(_)) => Cell::toned("failing", Tone::Bad),
        (state, _) => Cell::from(state),
    }
}

pub(super) fn pools(pools: &[Pool]) -> Table {
    let mut table = Table::new(
        &[
            "NAME",
            "PROVIDER",
            "STATE",
            "READY",
            "SIZE",
            "MIN",
            "MAX",
            "AUTOSCALE",
            "HOURLY COST",
        ],
        &["TEMPLATE", "TAG"],
    );
    for pool in pools {
        let spec = &pool.spec;
        table.push(vec![
            Cell::from(&spec.name),
            Cell::from(&spec.provider),
            state(pool),
            Cell::from(pool.machines.iter().filter(|it| it.state == "ready").count()),
            Cell::from(pool.size),
            Cell::from(spec.min),
            Cell::from(spec.max),
            Cell::from(if spec.autoscale { "yes" } else { "no" }),
            Cell::maybe(current_cost(pool)),
            Cell::from(joined(&spec.template)),
            Cell::from(&pool.tag),
        ]);
    }
    table
}

pub(super) fn pool(pool: &Pool, now: Time, color: bool) -> String {
    let spec = &pool.spec;
    let seconds = |seconds: u32| lasted(u64::from(seconds) * 1000);
    let capacity = pool.machine_capacity.as_ref().map(|it| {
        let cpus = f64::from(it.cpu_milli.unwrap_or(0)) / 1000.0;
        format!(
            "{} MiB, {cpus} CPUs, {} GPUs",
            it.memory_mib.unwrap_or(0),
            it.gpus.unwrap_or(0)
        )
    });
    let autoscale = if spec.autoscale {
        format!(
            "yes; removes machines that are idle for {}",
            seconds(spec.idle_timeout_s)
        )
    } else {
        "no".to_owned()
    };
    let details = Details::default()
        .field("name", &spec.name)
        .field("state", state(pool))
        .field("error", Cell::maybe(pool.error.as_ref()))
        .field("provider", &spec.provider)
        .field("template", joined(&spec.template))
        .field("credentials", Cell::maybe(spec.credentials_secret.as_ref()))
        .field("tag", &pool.tag)
        .field(
            "size",
            format!("{} (minimum {}, maximum {})", pool.size, spec.min, spec.max),
        )
        .field("autoscale", autoscale)
        .field("join timeout", seconds(spec.join_timeout_s))
        .field("labels", joined(&spec.labels))
        .field("per machine", Cell::maybe(capacity))
        .field("hourly cost", Cell::maybe(current_cost(pool)))
        .field("cost range", cost_range(spec));
    if pool.machines.is_empty() {
        return details.render(color);
    }
    let mut table = Table::new(&["MACHINE", "STATE", "ID", "NODE", "AGE", "REASON"], &[]);
    for machine in &pool.machines {
        table.push(vec![
            Cell::from(&machine.name),
            Cell::from(&machine.state),
            Cell::maybe(machine.id.as_ref()),
            Cell::maybe(machine.node),
            Cell::from(age(machine.requested_at, now)),
            Cell::maybe(machine.reason.as_ref()),
        ]);
    }
    format!("{}\n{}", details.render(color), table.render(false, color))
}
