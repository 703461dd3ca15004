//! The report as Markdown, for docs/benchmarks/report.md.

use super::{Cell, Part, Report, Run, bars, plots};
use crate::disk::Disk;
use crate::growth::{Grown, Point};
use crate::handover::Handover;
use crate::idle_restart::{Idle, Restart};
use crate::load::{BATCH_PUTS, VALUE_BYTES, Work};
use crate::metrics::LogWork;
use crate::objects::Commits;
use crate::overload::Overload;
use crate::rejoin::Rejoin;
use crate::system::Kind;
use std::fmt::Write;

/// Parts may come from different runs, so each section states its own versions and hardware.
pub(super) fn markdown(report: &Report) -> String {
    let mut page = Page(String::new());
    page.bars(&bars::of(report));
    if let Some(part) = &report.load {
        page.load(part, "");
    }
    if let Some(part) = &report.shared {
        page.load(part, " with many clients on shared connections");
    }
    if let Some(part) = &report.access {
        page.access(part);
    }
    if let Some(part) = &report.objects {
        page.objects(part);
    }
    if let Some(part) = &report.keys {
        page.growth("Scaling with key count", part);
    }
    if let Some(part) = &report.growth {
        page.growth("Scaling with cluster size and value size", part);
    }
    if let Some(part) = &report.disk {
        page.disk(part);
    }
    if let Some(part) = &report.restart {
        page.restart(part);
    }
    if let Some(part) = &report.rejoin {
        page.rejoin(part);
    }
    if let Some(part) = &report.rest {
        page.rest(part);
    }
    if let Some(part) = &report.handover {
        page.handover(part);
    }
    if let Some(part) = &report.overload {
        page.overload(part);
    }
    page.0.push('\n');
    page.0
}

/// Markdown as it grows.
struct Page(String);

impl Page {
    fn line(&mut self, arguments: std::fmt::Arguments<'_>) {
        writeln!(self.0, "{arguments}").expect("a string takes all that is written to it");
    }

    fn head(&mut self, title: &str, run: &Run) {
        self.head_with_systems(title, run, std::iter::empty());
    }

    /// A heading and the environment of the run, including the etcd version if etcd is among `systems`.
    fn head_with_systems(&mut self, title: &str, run: &Run, mut systems: impl Iterator<Item = Kind>) {
        self.line(format_args!("\n## {title}\n"));
        self.line(format_args!("- Measured: {}, {}", run.date, run.onward));
        if systems.any(|kind| !kind.is_ours()) {
            self.line(format_args!("- Compared with: {}", run.etcd_name()));
        }
        self.line(format_args!("- Host: {}, {}", run.machine, run.file_system));
        self.line(format_args!("- Load average before the run: {}", run.load_before));
        if let Some(steal) = &run.steal {
            self.line(format_args!("- CPU steal time: {steal}"));
        }
        if run.quick {
            self.line(format_args!("- **Quick run: too short for comparisons**"));
        }
        self.0.push('\n');
    }

    /// A table: its columns, where those of numbers begin with `>`, and its rows.
    fn table(&mut self, columns: &[&str], rows: impl Iterator<Item = Vec<String>>) {
        let names: Vec<&str> = columns.iter().map(|name| name.trim_start_matches('>')).collect();
        let sides: Vec<&str> = columns
            .iter()
            .map(|name| if name.starts_with('>') { "--:" } else { "---" })
            .collect();
        self.line(format_args!("| {} |\n|{}|", names.join(" | "), sides.join("|")));
        for row in rows {
            self.line(format_args!("| {} |", row.join(" | ")));
        }
    }

    fn bars(&mut self, bars: &[bars::Bar]) {
        self.line(format_args!("\n## Targets\n"));
        let met = bars.iter().filter(|bar| bar.met).count();
        self.line(format_args!("{met} of {} targets are met.\n", bars.len()));
        self.table(
            &["Target", "Measured", "Status"],
            bars.iter().map(|bar| {
                let met = if bar.met { "met" } else { "**not met**" };
                vec![bar.what.clone(), bar.measured.clone(), met.to_owned()]
            }),
        );
    }

    fn access(&mut self, part: &Part<Vec<Cell>>) {
        self.head("Access control overhead (TLS and a token)", &part.run);
        let columns = [
            "64 clients",
            "Cluster",
            ">Requests/s",
            ">Ratio",
            ">p99 (ms)",
            ">Server CPU per request (µs)",
        ];
        let rows = part.found.chunks(3).flat_map(|cells| {
            cells.iter().map(|cell| {
                vec![
                    cell.work.unit().to_owned(),
                    cell.kind.name().to_owned(),
                    cell.load.rate().to_string(),
                    format!("{:.2}x", cell.load.times(&cells[0].load)),
                    format!("{:.2}", cell.load.p99_ms),
                    format!("{:.1}", cell.load.cpu_us),
                ]
            })
        });
        self.table(&columns, rows);
    }

    fn load(&mut self, part: &Part<Vec<Cell>>, by: &str) {
        let titles = [
            (Work::Put, format!("Durable writes of {VALUE_BYTES} bytes")),
            (
                Work::Batch,
                format!("Durable writes in transactions of {BATCH_PUTS}"),
            ),
            (Work::ReadLeader, "Linearizable reads from the leader".to_owned()),
            (
                Work::ReadFollowers,
                "Linearizable reads from the followers".to_owned(),
            ),
        ];
        for (work, title) in titles {
            let cells: Vec<&Cell> = part.found.iter().filter(|cell| cell.work == work).collect();
            if cells.is_empty() {
                continue;
            }
            let systems = cells.iter().map(|cell| cell.kind);
            self.head_with_systems(&format!("{title}{by}"), &part.run, systems);
            let rate = format!(">Rate ({}/s)", work.unit());
            let columns = [
                ">Nodes",
                ">Clients",
                "System",
                &rate,
                ">Rate by round",
                ">p50 (ms)",
                ">p99 (ms)",
                ">Server CPU per operation (µs)",
            ];
            self.table(
                &columns,
                cells.iter().map(|cell| {
                    let load = &cell.load;
                    let rates: Vec<String> = load.rates.iter().map(u64::to_string).collect();
                    vec![
                        cell.nodes.to_string(),
                        cell.clients.to_string(),
                        cell.kind.name().to_owned(),
                        load.rate().to_string(),
                        rates.join(" "),
                        format!("{:.2}", load.p50_ms),
                        format!("{:.2}", load.p99_ms),
                        format!("{:.1}", load.cpu_us),
                    ]
                }),
            );
            if work == Work::Put {
                self.logs_under_load(&cells);
            }
        }
    }

    /// The sync statistics of the leader's log under load, where they were collected.
    fn logs_under_load(&mut self, cells: &[&Cell]) {
        let counted: Vec<(&&Cell, LogWork)> = cells
            .iter()
            .filter(|cell| !cell.kind.shares())
            .filter_map(|cell| Some((cell, cell.load.log?)))
            .collect();
        if counted.is_empty() {
            return;
        }
        self.line(format_args!(
            "\nRaft log activity on the Onward leader during these runs:\n"
        ));
        let columns = [&[">Nodes", ">Clients"], &LOG_COLUMNS[..]].concat();
        self.table(
            &columns,
            counted.iter().map(|(cell, log)| {
                let mut row = vec![cell.nodes.to_string(), cell.clients.to_string()];
                row.extend(log_row(log));
                row
            }),
        );
    }

    fn objects(&mut self, part: &Part<Vec<Commits>>) {
        self.head("Single-object ZODB commits", &part.run);
        let row = |Commits { case, ours, beside }: &Commits| {
            let rounds: Vec<String> = ours.rates.iter().map(u64::to_string).collect();
            vec![
                case.name().to_owned(),
                ours.rate().to_string(),
                rounds.join(" "),
                beside.rate().to_string(),
            ]
        };
        self.table(
            &["Scenario", ">Commits/s", ">Rate by round", ">Puts/s"],
            part.found.iter().map(row),
        );
    }

    fn growth(&mut self, title: &str, part: &Part<Vec<Point>>) {
        self.head_with_systems(title, &part.run, part.found.iter().map(|point| point.kind));
        for grown in plots::ALL {
            let points: Vec<&Point> = part.found.iter().filter(|point| point.grown == grown).collect();
            if points.is_empty() {
                continue;
            }
            let (what, column) = match grown {
                Grown::Keys => ("Scaling with key count", ">Keys"),
                Grown::Nodes => ("Scaling with cluster size", ">Nodes"),
                Grown::ValueBytes => ("Scaling with value size", ">Value"),
            };
            self.line(format_args!("![{what}]({})\n", plots::file(grown)));
            let columns = [
                column,
                "System",
                ">Puts/s",
                ">Rate by round",
                ">MB/s",
                ">p50 (ms)",
                ">p99 (ms)",
                ">Server CPU per operation (µs)",
                ">Highest node memory (MiB)",
                ">Disk per node (MiB)",
            ];
            self.table(&columns, points.iter().map(|point| growth_row(point)));
            self.line(format_args!(""));
        }
    }

    fn disk(&mut self, part: &Part<Disk>) {
        self.head("Disk sync latency (4 KiB write and fdatasync)", &part.run);
        self.table(
            &[
                "File",
                "Concurrent writer",
                "File system",
                ">p50 (µs)",
                ">p99 (µs)",
                ">p99.9 (µs)",
            ],
            part.found.syncs.iter().map(|row| {
                vec![
                    row.file.clone(),
                    if row.others_write { "yes" } else { "no" }.to_owned(),
                    if row.journaled {
                        "journaled ext4 on a loop device"
                    } else {
                        "host"
                    }
                    .to_owned(),
                    row.p50_us.to_string(),
                    row.p99_us.to_string(),
                    row.p999_us.to_string(),
                ]
            }),
        );
        self.line(format_args!(
            "\nRaft log activity on a single Onward node, with {VALUE_BYTES}-byte writes:\n"
        ));
        let columns = [&[">Clients", ">Puts/s"], &LOG_COLUMNS[..]].concat();
        let logs = part.found.logs.iter();
        self.table(
            &columns,
            logs.filter_map(|row| {
                let mut cells = vec![row.clients.to_string(), row.load.rate().to_string()];
                cells.extend(log_row(&row.load.log?));
                Some(cells)
            }),
        );
    }

    fn restart(&mut self, part: &Part<Vec<Restart>>) {
        self.head("Node restart", &part.run);
        self.table(
            &[">Keys", "Stopped by", ">Ready after", ">Memory"],
            part.found.iter().map(|restart| {
                vec![
                    restart.keys.to_string(),
                    restart.stopped_by.clone(),
                    format!("{} ms", restart.ready_after_ms),
                    format!("{} MiB", restart.resident_mib),
                ]
            }),
        );
    }

    fn rejoin(&mut self, part: &Part<Rejoin>) {
        self.head("Recovery of a wiped node under write load", &part.run);
        let rejoin = &part.found;
        let each = |ms: u64| format!("{} ms", ms / u64::from(rejoin.returns.max(1)));
        self.table(
            &[
                ">Keys",
                ">Runs",
                ">Snapshot data, all runs",
                ">Installed after",
                ">Speed",
                ">Voter after",
                ">Write load (puts/s)",
                ">Baseline p50, p99 (ms)",
                ">Recovery p50, p99 (ms)",
            ],
            std::iter::once(vec![
                rejoin.keys.to_string(),
                rejoin.returns.to_string(),
                format!("{:.0} MiB", rejoin.snapshot_mib),
                each(rejoin.installed_after_ms),
                format!("{:.0} MB/s", rejoin.mb_per_second()),
                each(rejoin.voter_after_ms),
                rejoin.puts_per_second.to_string(),
                format!("{:.2}, {:.2}", rejoin.quiet_ms.0, rejoin.quiet_ms.1),
                format!("{:.2}, {:.2}", rejoin.meanwhile_ms.0, rejoin.meanwhile_ms.1),
            ]),
        );
    }

    fn rest(&mut self, part: &Part<Vec<Idle>>) {
        let systems = part.found.iter().map(|idle| idle.kind);
        self.head_with_systems("Idle three-node cluster", &part.run, systems);
        self.table(
            &[
                "System",
                ">CPU per node (% of one core)",
                ">Memory per node",
                ">Code size",
            ],
            part.found.iter().map(|idle| {
                let percent: Vec<String> = idle.permille.iter().copied().map(in_percent).collect();
                let mib: Vec<String> = idle.resident_mib.iter().map(|mib| format!("{mib} MiB")).collect();
                let code = idle.code_mb.map(|mb| format!("{mb} MB")).unwrap_or_default();
                vec![
                    idle.kind.name().to_owned(),
                    percent.join(", "),
                    mib.join(", "),
                    code,
                ]
            }),
        );
    }

    fn handover(&mut self, part: &Part<Vec<Handover>>) {
        self.head("Leader change (three nodes, 16 writers)", &part.run);
        self.table(
            &[
                "Trigger",
                ">Runs",
                ">Median write pause",
                ">Shortest",
                ">Longest",
                ">Failed writes",
            ],
            part.found.iter().map(|handover| {
                let still = &handover.still_ms;
                let ms = |at: Option<&u64>| format!("{} ms", at.copied().unwrap_or(0));
                vec![
                    handover.what.clone(),
                    still.len().to_string(),
                    format!("{} ms", handover.median_ms()),
                    ms(still.first()),
                    ms(still.last()),
                    handover.failed.to_string(),
                ]
            }),
        );
    }

    fn overload(&mut self, part: &Part<Overload>) {
        self.head("Overload (three nodes, four times the peak rate)", &part.run);
        let overload = &part.found;
        self.table(
            &[
                ">Peak",
                ">Offered",
                ">Acknowledged",
                ">Share of peak",
                ">Rejected",
                ">Acknowledged but lost",
                ">CPU per put at peak",
                ">CPU per put in overload",
            ],
            std::iter::once(vec![
                format!("{}/s", overload.peak),
                format!("{}/s", overload.offered),
                format!("{}/s", overload.acknowledged),
                format!("{} %", overload.left_percent()),
                format!("{}/s", overload.turned_away),
                overload.lost.to_string(),
                format!("{} µs", overload.peak_cpu_us),
                format!("{} µs", overload.cpu_us),
            ]),
        );
    }
}

const LOG_COLUMNS: [&str; 5] = [
    ">Syncs/s",
    ">Entries per sync",
    ">Bytes per sync",
    ">Mean write and sync (µs)",
    ">p99 upper bound (µs)",
];

fn log_row(log: &LogWork) -> Vec<String> {
    vec![
        format!("{:.0}", log.syncs_per_second),
        format!("{:.1}", log.entries_per_sync),
        format!("{:.0}", log.bytes_per_sync),
        format!("{:.0}", log.mean_us),
        log.p99_under_us.map_or_else(
            || "above the highest bucket".to_owned(),
            |bound| bound.to_string(),
        ),
    ]
}

fn growth_row(point: &Point) -> Vec<String> {
    let load = &point.load;
    let rates: Vec<String> = load.rates.iter().map(u64::to_string).collect();
    let value_bytes = match point.grown {
        Grown::ValueBytes => point.at,
        Grown::Keys | Grown::Nodes => VALUE_BYTES as u64,
    };
    let system = if point.kind == Kind::Onward {
        "onward"
    } else {
        "etcd"
    };
    vec![
        plots::size(point.grown, point.at),
        system.to_owned(),
        load.rate().to_string(),
        rates.join(" "),
        format!("{:.1}", (load.rate() * value_bytes) as f64 / 1e6),
        format!("{:.2}", load.p50_ms),
        format!("{:.2}", load.p99_ms),
        format!("{:.1}", load.cpu_us),
        point.resident_mib.to_string(),
        point.disk_mib.to_string(),
    ]
}

pub(super) fn in_percent(permille: u64) -> String {
    format!("{}.{} %", permille / 10, permille % 10)
}
