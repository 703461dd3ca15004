//! Renders the samples of `scripts/bench` as the tables and the chart of docs/benchmarks.md.
//!
//! The line `<!-- bench: PART -->` starts the table of `benchmarks/PART.tsv`. That file has a comment that describes the
//! run, and then one line for each sample: test, unit, system and value.

use crate::figure::{STYLE, escaped};
use anyhow::{Context, Result, bail, ensure};
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

const ONWARD: &str = "Onward";
const END: &str = "<!-- bench: end -->";

/// One system's results in one test, by round.
struct Series {
    test: String,
    unit: String,
    system: String,
    values: Vec<f64>,
}

#[derive(Clone, Copy)]
struct Spread {
    min: f64,
    median: f64,
    max: f64,
}

impl Spread {
    fn of(mut values: Vec<f64>) -> Self {
        values.sort_by(f64::total_cmp);
        let last = values.len() - 1;
        Spread {
            min: values[0],
            median: values[last / 2].midpoint(values[last.div_ceil(2)]),
            max: values[last],
        }
    }

    fn text(self) -> String {
        let [min, median, max] = [self.min, self.median, self.max].map(number);
        if min == max {
            median
        } else {
            format!("{median} ({min} to {max})")
        }
    }
}

/// Three significant digits at most.
fn number(value: f64) -> String {
    match value {
        ..10.0 => format!("{value:.2}"),
        ..100.0 => format!("{value:.1}"),
        ..1000.0 => format!("{value:.0}"),
        _ => format!("{}k", number(value / 1000.0)),
    }
}

fn parse(samples: &str) -> Result<Vec<Series>> {
    let mut all = Vec::<Series>::new();
    for line in samples.lines() {
        let [test, unit, system, value] = Vec::from_iter(line.split('\t'))[..] else {
            bail!("invalid sample `{line}`")
        };
        let value = value
            .parse()
            .ok()
            .filter(|value: &f64| value.is_normal())
            .with_context(|| format!("invalid value in `{line}`"))?;
        match all
            .iter_mut()
            .find(|it| it.test == test && it.unit == unit && it.system == system)
        {
            Some(series) => series.values.push(value),
            None => all.push(Series {
                test: test.to_owned(),
                unit: unit.to_owned(),
                system: system.to_owned(),
                values: vec![value],
            }),
        }
    }
    Ok(all)
}

/// The ratios of the rounds, above 1 if Onward is better.
fn advantage(ours: &Series, peer: &Series) -> Result<Spread> {
    ensure!(
        ours.values.len() == peer.values.len(),
        "`{}` has an incomplete round",
        ours.test
    );
    let is_rate = ours.unit.ends_with("/s");
    let rounds = ours.values.iter().zip(&peer.values);
    Ok(Spread::of(
        rounds
            .map(|(ours, peer)| if is_rate { ours / peer } else { peer / ours })
            .collect(),
    ))
}

/// A line of the chart. A heading has no ratio.
type Bar = (String, Option<Spread>);

fn table(all: &[Series], bars: &mut Vec<Bar>) -> Result<String> {
    let mut peers = Vec::from_iter(all.iter().map(|it| &it.system).filter(|it| *it != ONWARD));
    peers.sort();
    peers.dedup();
    let mut text = "| Test | Unit | Onward |".to_owned();
    for peer in &peers {
        write!(text, " {peer} | Ratio |")?;
    }
    write!(text, "\n|---|---|---|{}", "---|---|".repeat(peers.len()))?;
    for ours in all.iter().filter(|it| it.system == ONWARD) {
        let Series {
            test, unit, values, ..
        } = ours;
        write!(
            text,
            "\n| {test} | {unit} | {} |",
            Spread::of(values.clone()).text()
        )?;
        for &name in &peers {
            let Some(peer) = all
                .iter()
                .find(|it| (&it.test, &it.unit, &it.system) == (test, unit, name))
            else {
                text += " | |";
                continue;
            };
            let ratio = advantage(ours, peer)?;
            write!(
                text,
                " {} | {} |",
                Spread::of(peer.values.clone()).text(),
                ratio.text()
            )?;
            bars.push((format!("{test} ({unit}), {name}"), Some(ratio)));
        }
    }
    Ok(text)
}

fn chart(bars: &[Bar]) -> Result<String> {
    const WIDTH: usize = 980;
    const TOP: usize = 62;
    const ROW: usize = 20;
    let x = |ratio: f64| 690.0 + 64.0 * ratio.log2().clamp(-3.0, 4.0);
    let height = TOP + ROW * bars.len() + 10;
    let title =
        "Onward relative to other systems: above 1, Onward is better (median and range of the rounds)";
    let mut svg = format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" role="img"><title>{title}</title>"#
    );
    writeln!(
        svg,
        r#"<style>{STYLE}</style><rect class="paper" width="100%" height="100%"/><text class="title" x="12" y="23">{title}</text>"#
    )?;
    for tick in [0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 16.0] {
        let x = x(tick);
        writeln!(
            svg,
            r#"<path class="grid" d="M{x} {TOP}V{height}"/><text x="{x}" y="54" text-anchor="middle">{tick}</text>"#
        )?;
    }
    for (row, (label, ratio)) in bars.iter().enumerate() {
        let y = TOP + ROW * row + ROW / 2;
        let label = escaped(label);
        let Some(ratio) = ratio else {
            writeln!(svg, r#"<text class="title" x="12" y="{y}" dy="5">{label}</text>"#)?;
            continue;
        };
        let ink = if ratio.median < 1.0 { "b" } else { "a" };
        let [equal, min, median, max] = [1.0, ratio.min, ratio.median, ratio.max].map(x);
        writeln!(
            svg,
            r#"<text x="24" y="{y}" dy="5">{label}</text><path class="{ink}" stroke-width="12" opacity=".6" d="M{equal} {y}H{median:.1}"/>"#
        )?;
        writeln!(svg, r#"<path class="axis" d="M{min:.1} {y}H{max:.1}"/>"#)?;
    }
    Ok(svg + "</svg>\n")
}

/// The page and its chart, each with its path.
fn render(path: &Path) -> Result<[(PathBuf, String); 2]> {
    let read =
        |path: &Path| fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()));
    let directory = path.with_extension("");
    let old = read(path)?;
    let mut lines = old.lines();
    let mut page = String::new();
    let mut bars = Vec::new();
    let mut heading = "";
    while let Some(line) = lines.next() {
        writeln!(page, "{line}")?;
        heading = line.strip_prefix("## ").unwrap_or(heading);
        let part = line
            .strip_prefix("<!-- bench: ")
            .and_then(|rest| rest.strip_suffix(" -->"));
        let Some(file) = part
            .map(|part| directory.join(format!("{part}.tsv")))
            .filter(|file| file.exists())
        else {
            continue;
        };
        ensure!(lines.any(|line| line == END), "`{line}` has no `{END}`");
        let samples = read(&file)?;
        let (run, samples) = samples
            .strip_prefix("# ")
            .and_then(|it| it.split_once('\n'))
            .with_context(|| format!("{} does not describe its run", file.display()))?;
        bars.push((heading.to_owned(), None));
        writeln!(page, "{}\n\n{run}\n{END}", table(&parse(samples)?, &mut bars)?)?;
    }
    Ok([
        (path.to_owned(), page),
        (directory.join("ratios.svg"), chart(&bars)?),
    ])
}

pub fn write(page: &Path) -> Result<()> {
    for (path, text) in render(page)? {
        fs::write(path, text)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratios_pair_the_rounds_and_favor_high_rates_and_low_costs() {
        let ratio = |unit: &str| {
            let samples = [(ONWARD, 1), ("peer", 2), ("peer", 40), (ONWARD, 10)]
                .map(|(system, value)| format!("put\t{unit}\t{system}\t{value}\n"));
            let all = parse(&samples.concat()).unwrap();
            advantage(&all[0], &all[1]).unwrap().text()
        };
        assert_eq!(ratio("puts/s"), "0.38 (0.25 to 0.50)");
        assert_eq!(ratio("MiB"), "3.00 (2.00 to 4.00)");
        assert!(parse("put\tMiB\tpeer\t0.00").is_err());
    }

    #[test]
    fn the_page_shows_the_recorded_samples() {
        for (path, text) in render(Path::new("../docs/benchmarks.md")).unwrap() {
            assert!(
                fs::read_to_string(path).unwrap() == text,
                "run `onward-bench --render-comparisons docs/benchmarks.md`"
            );
        }
    }
}
