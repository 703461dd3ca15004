//! A client that writes to a replicated database throughout a fault.

use super::{Member, PATIENCE, psql, url};
use crate::support::{Cluster, Process, eventually_within};
use std::collections::BTreeSet;
use std::process::{Command, Stdio};

/// Inserts rows through the URL in its environment, and prints each acknowledged ID with the time.
const WRITER: &str = r#"
import os, psycopg2, time
while True:
    try:
        connection = psycopg2.connect(os.environ["DATABASE_URL"], connect_timeout=6)
        connection.autocommit = True
        cursor = connection.cursor()
        while True:
            cursor.execute("INSERT INTO orders DEFAULT VALUES RETURNING id")
            os.write(1, f"{cursor.fetchone()[0]} {time.monotonic()}\n".encode())
            time.sleep(0.02)
    except psycopg2.Error:
        time.sleep(0.1)
"#;

pub struct Writer {
    url: String,
    process: Process,
    output: tempfile::NamedTempFile,
}

impl Writer {
    /// Writes as an app on the node of a member would.
    pub fn start(cluster: &Cluster, beside: &Member) -> Writer {
        let url = url(cluster, beside, "DATABASE_URL");
        let output = tempfile::NamedTempFile::new().expect("a file");
        let child = Command::new("/usr/bin/python3")
            .args(["-c", WRITER])
            .env("DATABASE_URL", &url)
            .stdin(Stdio::null())
            .stdout(output.reopen().expect("writable"))
            .spawn();
        let process = Process::of(child.expect("it starts"));
        let writer = Writer { url, process, output };
        writer.wait_for_rows(20);
        writer
    }

    fn rows(&self) -> Vec<(String, f64)> {
        let text = std::fs::read_to_string(self.output.path()).expect("readable");
        let row = |line: &str| {
            let (id, time) = line.split_once(' ')?;
            Some((id.to_owned(), time.parse().ok()?))
        };
        text.lines().filter_map(row).collect()
    }

    pub fn wait_for_rows(&self, count: usize) {
        let wanted = self.rows().len() + count;
        eventually_within(PATIENCE, "writes succeed", || self.rows().len() >= wanted);
    }

    /// Checks that writes succeed and that none was lost, and prints the longest pause.
    #[expect(clippy::print_stdout, reason = "the test prints its measurements")]
    pub fn finish(self, fault: &str) {
        self.wait_for_rows(100);
        let rows = self.rows();
        self.process.kill();
        let present = psql(&self.url, "SELECT id FROM orders");
        let present = BTreeSet::from_iter(present.lines());
        let lost = Vec::from_iter(rows.iter().filter(|(id, _)| !present.contains(id.as_str())));
        assert!(lost.is_empty(), "{fault}: lost {lost:?}");
        let gap = rows
            .windows(2)
            .map(|pair| pair[1].1 - pair[0].1)
            .fold(0.0, f64::max);
        println!("{fault}: {} rows, none lost, longest gap {gap:.1} s", rows.len());
    }
}
