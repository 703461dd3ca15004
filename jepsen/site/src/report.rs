//! The result of a run: a page, and a summary whose last line has the totals.
#![expect(clippy::print_stdout, reason = "the summary is the output of the command")]

use crate::checks::Violation;
use crate::plan::{self, Pairs, Step};
use crate::site::Site;
use onward_jepsen::report::html::{badge, esc, finding, page};
use onward_jepsen::verdict::Finding;
use std::fs;
use std::path::Path;

/// How much of the timeline is printed after a failure.
const LAST_ENTRIES: usize = 12;

pub fn write(
    site: &Site<'_>,
    steps: &[Step],
    result: &anyhow::Result<()>,
    dir: &Path,
    binary: &Path,
) -> anyhow::Result<()> {
    let (verdict, reason) = match result {
        Ok(()) => (Finding::Pass, String::new()),
        Err(error) if error.is::<Violation>() => (Finding::Fail, format!("{error:#}")),
        Err(error) => (
            Finding::Unknown,
            format!("the test could not continue: {error:#}"),
        ),
    };
    let (mut own, mut all) = (Pairs::new(), Pairs::new());
    plan::count_pairs(steps, &mut own);
    for run in fs::read_dir(dir.parent().expect("runs share a directory"))? {
        let text = fs::read_to_string(run?.path().join("operations.txt")).unwrap_or_default();
        plan::count_pairs(&plan::parse(&text).unwrap_or_default(), &mut all);
    }
    let names = Vec::from_iter(plan::repeatable().iter().map(|it| it.name));
    let covered = |pairs: &Pairs| {
        pairs
            .keys()
            .filter(|(a, b)| names.contains(a) && names.contains(b))
            .count()
    };
    let totals = format!(
        "{} operations, {} faults, {} acknowledged records, {} notifications, {} of {} pairs ({} in all runs)",
        steps.len(),
        steps.iter().filter(|step| step.fault.is_some()).count(),
        site.stores()
            .map(|store| store.ledger.borrow().acknowledged)
            .sum::<usize>(),
        site.receiver.received().len(),
        covered(&own),
        names.len().pow(2),
        covered(&all),
    );
    let entries = site.timeline.entries.borrow();
    let timeline = String::from_iter(entries.iter().map(|entry| format!("{entry}\n")));
    let body = format!(
        "<h1>Site test {}</h1>\n<p>{}</p>\n<p class=\"missing\">{}</p>\n<h2>Operations</h2>\n<pre>{}</pre>\n\
         <h2>Timeline</h2>\n<pre>{}</pre>\n<h2>Pairs of operations</h2>\n{}",
        badge(verdict),
        esc(&totals),
        esc(&reason),
        esc(plan::text(steps)),
        esc(timeline),
        pair_table(&names, &own, &all),
    );
    fs::write(dir.join("report.html"), page("Site test", &body))?;

    if result.is_err() {
        println!("\nThe end of the timeline:");
        for entry in &entries[entries.len().saturating_sub(LAST_ENTRIES)..] {
            println!("{entry}");
        }
        println!("\n{reason}\n");
        println!(
            "replay   ONWARD_BINARY={} make site-test REPLAY={}",
            binary.display(),
            dir.join("operations.txt").display()
        );
    }
    println!("report   {}", dir.join("report.html").display());
    println!("site test: {}: {totals}", finding(verdict));
    Ok(())
}

fn pair_table(names: &[&'static str], own: &Pairs, all: &Pairs) -> String {
    let mut html = String::from(
        "<p class=\"note\">How often the operation in the column directly followed the one in the row, in all runs in this \
         directory. This run's pairs are bold.</p>\n<table class=\"numbers\">\n<tr><th></th>",
    );
    html.extend(names.iter().map(|name| format!("<th>{name}</th>")));
    for first in names {
        html += &format!("</tr>\n<tr><th>{first}</th>");
        for second in names {
            html += &match all.get(&(first, second)) {
                Some(count) if own.contains_key(&(first, second)) => format!("<td><b>{count}</b></td>"),
                Some(count) => format!("<td>{count}</td>"),
                None => "<td class=\"missing\">0</td>".to_owned(),
            };
        }
    }
    html + "</tr>\n</table>\n"
}
