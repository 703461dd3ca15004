//! The project's performance targets, and whether the measurements meet them.

use super::page::in_percent;
use super::{Cell, Report};
use crate::disk::{Disk, Syncs};
use crate::growth::{Grown, Point};
use crate::load::{Summary, Work};
use crate::objects::Commits;
use crate::system::Kind;

/// Restart with the keys of a full run must take less than this.
const RESTART_MS: u64 = 2000;
/// An idle node must use less than this, in thousandths of one core, and hold less than this.
const IDLE_PERMILLE: u64 = 10;
const IDLE_MIB: u64 = 40;
/// The code of the binary is to be no larger than this, in MB.
const CODE_MB: u64 = 65;
/// The percentage of the peak rate that must remain at four times the load.
const OVERLOAD_PERCENT: u64 = 80;
/// The least speed of a rejoin, and the limit for the p99 of writes meanwhile, as a multiple of the quiet p99.
const REJOIN_MB_PER_SECOND: f64 = 100.0;
const REJOIN_P99_RATIO: f64 = 3.0;
/// There is a cliff where a rate falls below this part of the one before, though work grew ten times at most.
const CLIFF: f64 = 0.5;
/// The same for keys, which make no write any larger.
const KEYS_CLIFF: f64 = 0.8;
/// The most server CPU that authentication may add to a request over TLS.
const AUTHENTICATION_PERCENT: f64 = 10.0;
/// A commit is two entries of the log; it may take as long as so many puts.
const COMMIT_PUTS: f64 = 2.5;

/// The limits for syncs of an overwritten file, as fractions of those of a growing file: this one for the median, the
/// next for the 99.9th percentile.
const RECYCLED: f64 = 0.5;
const RECYCLED_TAIL: f64 = 0.1;

/// One performance target.
pub(super) struct Bar {
    pub(super) what: String,
    pub(super) measured: String,
    pub(super) met: bool,
    /// The figure that runs are compared by, if there is a steady one; more is better.
    pub(super) merit: Option<f64>,
}

impl Bar {
    fn new(what: impl Into<String>, measured: impl Into<String>, met: bool) -> Bar {
        Bar {
            what: what.into(),
            measured: measured.into(),
            met,
            merit: None,
        }
    }

    fn with_merit(self, merit: f64) -> Bar {
        Bar {
            merit: Some(merit),
            ..self
        }
    }

    /// The bar that a rate is at least `wanted` times another one, round by round.
    fn of_rates(what: String, us: &Summary, them: &Summary, wanted: f64) -> Bar {
        let times = us.times(them);
        let measured = format!("{}/s vs. {}/s ({times:.2}x)", us.rate(), them.rate());
        Bar::new(what, measured, times >= wanted).with_merit(times)
    }
}

/// All targets for which the report has measurements.
pub(super) fn of(report: &Report) -> Vec<Bar> {
    let mut bars = Vec::new();
    for part in report.load.iter().chain(&report.shared) {
        bars.extend(load(&part.found, &part.run.etcd_name()));
    }
    let triples = report.access.iter().flat_map(|part| part.found.as_chunks().0);
    bars.extend(triples.map(|[_, tls, secured]| {
        let (without, with) = (tls.load.cpu_us, secured.load.cpu_us);
        let percent = 100.0 * (with / without - 1.0);
        Bar::new(
            format!(
                "{} with a token: at most {AUTHENTICATION_PERCENT} % more server CPU than with TLS only",
                secured.work.unit()
            ),
            format!("{with:.1} vs. {without:.1} µs ({percent:+.0} %)"),
            percent <= AUTHENTICATION_PERCENT,
        )
    }));
    bars.extend(report.objects.iter().flat_map(|part| &part.found).map(commits));
    if let Some(part) = &report.keys {
        bars.extend(keys(&part.found, &part.run.etcd_name()));
    }
    bars.extend(growth(&report.points()));
    let disks = report.disk.iter().map(|part| &part.found);
    bars.extend(disks.flat_map(Disk::recycled_beside_growing).flat_map(recycled));
    bars.extend(standing(report));
    if let Some(part) = &report.overload {
        let (left, away, lost) = (part.found.left_percent(), part.found.turned_away, part.found.lost);
        bars.push(Bar::new(
            format!(
                "4x overload: at least {OVERLOAD_PERCENT} % of the peak rate, excess writes rejected, no acknowledged write lost"
            ),
            format!("{left} %, {away}/s rejected, {lost} lost"),
            left >= OVERLOAD_PERCENT && away > 0 && lost == 0,
        ));
    }
    let handovers = report.handover.iter().flat_map(|part| &part.found);
    for handover in handovers {
        if let Some(bar) = handover.bar_ms {
            let took = handover.median_ms();
            bars.push(Bar::new(
                format!(
                    "{}: writes pause for less than {bar} ms, and none fails",
                    handover.what
                ),
                format!("{took} ms, {} failed", handover.failed),
                took < bar && handover.failed == 0,
            ));
        }
    }
    bars
}

/// Compares Onward with etcd at the same number of connections.
fn load(cells: &[Cell], etcd: &str) -> Vec<Bar> {
    let mut bars = Vec::new();
    for cell in cells.iter().filter(|cell| cell.kind.is_ours()) {
        let alike = |cell: &Cell| (cell.kind.shares(), cell.work, cell.nodes, cell.clients);
        let peer = cells
            .iter()
            .find(|other| !other.kind.is_ours() && alike(other) == alike(cell));
        if let Some(peer) = peer {
            bars.extend(beside(cell, peer, etcd));
        }
    }
    bars
}

fn beside(cell: &Cell, peer: &Cell, etcd: &str) -> Vec<Bar> {
    let (us, them) = (&cell.load, &peer.load);
    let (nodes, clients, unit) = (cell.nodes, cell.clients, cell.work.unit());
    let what = match cell.work {
        Work::Put => "single puts",
        Work::Batch => "batches",
        Work::ReadLeader => "reads from the leader",
        Work::ReadFollowers => "reads from followers",
    };
    let over = if cell.kind.shares() {
        " over shared connections"
    } else {
        ""
    };
    let case = format!(
        "{nodes} node{}, {clients} client{}{over}, {what}",
        plural(nodes),
        plural(clients)
    );
    let bar = |name: String, measured: String, ratio: f64, met: bool| {
        Bar::new(
            format!("{case}: {name}"),
            format!("{measured} ({ratio:.2}x)"),
            met,
        )
    };
    // The rate of one client alone is the latency of the disk and of two messages.
    let rate = us.times(them);
    let wanted = if clients == 1 || nodes == 1 { 1.0 } else { 2.0 };
    let mut bars = vec![
        bar(
            format!("at least {wanted}x the rate of {etcd}"),
            format!("{}/s vs. {} {unit}/s", us.rate(), them.rate()),
            rate,
            rate >= wanted,
        )
        .with_merit(rate),
    ];
    if cell.work == Work::Put && nodes > 1 {
        if clients >= 64 {
            let ratio = us.p99_ms / them.p99_ms.max(0.001);
            bars.push(bar(
                format!("at most half the p99 of {etcd}"),
                format!("{:.2} ms vs. {:.2} ms", us.p99_ms, them.p99_ms),
                ratio,
                ratio <= 0.5,
            ));
        }
        let ratio = us.cpu_us / them.cpu_us.max(0.001);
        bars.push(
            bar(
                format!("at most half the CPU per put of {etcd}"),
                format!("{:.0} µs vs. {:.0} µs", us.cpu_us, them.cpu_us),
                ratio,
                ratio <= 0.5,
            )
            .with_merit(ratio.recip()),
        );
    }
    bars
}

fn commits(Commits { case, ours, beside }: &Commits) -> Bar {
    let name = case.name();
    let (puts, ms) = (beside.times(ours), |rates: &Summary| {
        1000.0 / rates.rate().max(1) as f64
    });
    let measured = format!("{:.2} ms vs. {:.2} ms ({puts:.2}x)", ms(ours), ms(beside));
    Bar::new(
        format!("{name}: a commit takes no longer than {COMMIT_PUTS} puts"),
        measured,
        puts <= COMMIT_PUTS,
    )
    .with_merit(puts.recip())
}

fn keys(points: &[Point], etcd: &str) -> Vec<Bar> {
    let (ours, theirs): (Vec<_>, Vec<_>) = points
        .iter()
        .filter(|point| point.grown == Grown::Keys)
        .partition(|point| point.kind.is_ours());
    let beside = |us: &Point| {
        let them = theirs.iter().find(|them| them.at == us.at)?;
        Some(Bar::of_rates(
            format!("{} keys stored: at least the put rate of {etcd}", us.at),
            &us.load,
            &them.load,
            1.0,
        ))
    };
    ours.into_iter().filter_map(beside).collect()
}

/// No cliff: from one size to the next, the rate falls by no more than the work of each write grows.
fn growth(points: &[Point]) -> Vec<Bar> {
    let names = [
        (Grown::Keys, "10x the keys"),
        (Grown::Nodes, "one more node"),
        (Grown::ValueBytes, "10x the value size"),
    ];
    let mut bars = Vec::new();
    for (grown, what) in names {
        let ours: Vec<&Point> = points
            .iter()
            .filter(|point| point.kind == Kind::Onward && point.grown == grown)
            .collect();
        // For long values, the rate is compared in bytes per second.
        let rate = |point: &Point| {
            let each = if grown == Grown::ValueBytes { point.at } else { 1 };
            (point.load.rate() * each) as f64
        };
        let steepest = ours
            .windows(2)
            .map(|pair| rate(pair[1]) / rate(pair[0]).max(1.0))
            .min_by(f64::total_cmp);
        if let Some(steepest) = steepest {
            let unit = if grown == Grown::ValueBytes {
                "bytes per second"
            } else {
                "puts per second"
            };
            let cliff = if grown == Grown::Keys { KEYS_CLIFF } else { CLIFF };
            bars.push(Bar::new(
                format!("scaling: more than {cliff}x the {unit} with {what}"),
                format!("{steepest:.2}x at the worst step"),
                steepest > cliff,
            ));
        }
    }
    bars
}

/// A file that was written before, as the log's are, beside one that grows.
fn recycled((recycled, growing): (&Syncs, &Syncs)) -> [Bar; 2] {
    let company = if recycled.others_write {
        "concurrent writer"
    } else {
        "single writer"
    };
    let bar = |what: &str, ours: u64, theirs: u64, most: f64| {
        let ratio = ours as f64 / theirs.max(1) as f64;
        Bar::new(
            format!("sync latency, recycled vs. growing file, {company}: {what} below {most}x"),
            format!("{ours} µs vs. {theirs} µs ({ratio:.2}x)"),
            ratio < most,
        )
    };
    [
        bar("p50", recycled.p50_us, growing.p50_us, RECYCLED),
        bar("p99.9", recycled.p999_us, growing.p999_us, RECYCLED_TAIL),
    ]
}

/// The targets for restart, rejoin and idle nodes.
fn standing(report: &Report) -> Vec<Bar> {
    let mut bars = Vec::new();
    let restarts = report.restart.iter().flat_map(|part| &part.found);
    if let Some(slowest) = restarts.max_by_key(|restart| restart.ready_after_ms) {
        let ms = slowest.ready_after_ms;
        bars.push(Bar::new(
            format!("restart with {} keys in under {RESTART_MS} ms", slowest.keys),
            format!("{ms} ms"),
            ms < RESTART_MS,
        ));
    }
    if let Some(part) = &report.rejoin {
        let (speed, ratio) = (part.found.mb_per_second(), part.found.p99_ratio());
        bars.push(Bar::new(
            format!("a wiped node recovers from a snapshot at more than {REJOIN_MB_PER_SECOND} MB/s"),
            format!("{speed:.0} MB/s"),
            speed > REJOIN_MB_PER_SECOND,
        ));
        bars.push(Bar::new(
            format!("write p99 during recovery stays below {REJOIN_P99_RATIO}x the baseline"),
            format!("{ratio:.2}x"),
            ratio < REJOIN_P99_RATIO,
        ));
    }
    let mut idle = report.rest.iter().flat_map(|part| &part.found);
    if let Some(ours) = idle.find(|idle| idle.kind == Kind::Onward) {
        let most = ours.permille.iter().copied().max().unwrap_or(0);
        bars.push(Bar::new(
            format!(
                "an idle node uses less than {} of one core",
                in_percent(IDLE_PERMILLE)
            ),
            in_percent(most),
            most < IDLE_PERMILLE,
        ));
        let most = ours.resident_mib.iter().copied().max().unwrap_or(0);
        bars.push(
            Bar::new(
                format!("an idle node uses less than {IDLE_MIB} MiB"),
                format!("{most} MiB"),
                most < IDLE_MIB,
            )
            .with_merit((most as f64).recip()),
        );
        bars.extend(ours.code_mb.map(|mb| {
            Bar::new(
                format!("at most {CODE_MB} MB of code"),
                format!("{mb} MB"),
                mb <= CODE_MB,
            )
            .with_merit((mb as f64).recip())
        }));
    }
    bars
}

fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}
