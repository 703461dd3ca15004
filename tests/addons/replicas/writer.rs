//! Clients that write to and read from a replicated database throughout a fault.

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

/// Prints how many rows each read has seen, with the time at which it began.
const READER: &str = r#"
import os, psycopg2, time
while True:
    try:
        connection = psycopg2.connect(os.environ["DATABASE_URL"], connect_timeout=6)
        connection.autocommit = True
        cursor = connection.cursor()
        while True:
            began = time.monotonic()
            cursor.execute("SELECT count(*) FROM orders")
            os.write(1, f"{cursor.fetchone()[0]} {began}\n".encode())
            time.sleep(0.02)
    except psycopg2.Error:
        time.sleep(0.1)
"#;

struct Client {
    process: Process,
    output: tempfile::NamedTempFile,
}

impl Client {
    fn start(program: &str, url: &str) -> Client {
        let output = tempfile::NamedTempFile::new().expect("a file");
        let child = Command::new("/usr/bin/python3")
            .args(["-c", program])
            .env("DATABASE_URL", url)
            .stdin(Stdio::null())
            .stdout(output.reopen().expect("writable"))
            .spawn();
        let process = Process::of(child.expect("it starts"));
        Client { process, output }
    }

    /// Each result with its time.
    fn results(&self) -> Vec<(String, f64)> {
        let text = std::fs::read_to_string(self.output.path()).expect("readable");
        let result = |line: &str| {
            let (value, time) = line.split_once(' ')?;
            Some((value.to_owned(), time.parse().ok()?))
        };
        text.lines().filter_map(result).collect()
    }
}

pub struct Writer {
    url: String,
    writer: Client,
    rows_before: usize,
    reader: Option<Client>,
}

impl Writer {
    /// Writes as an app on the node of a member would.
    pub fn start(cluster: &Cluster, beside: &Member) -> Writer {
        let url = url(cluster, beside, "DATABASE_URL");
        let writer = Writer {
            rows_before: psql(&url, "SELECT count(*) FROM orders")
                .parse()
                .expect("a count"),
            writer: Client::start(WRITER, &url),
            reader: None,
            url,
        };
        writer.wait_for_rows(20);
        writer
    }

    /// Also reads on the node of another member. Each read must see all that was acknowledged before it began.
    pub fn with_reader(mut self, cluster: &Cluster, beside: &Member) -> Writer {
        let reader = Client::start(READER, &url(cluster, beside, "DATABASE_URL"));
        eventually_within(PATIENCE, "reads succeed", || !reader.results().is_empty());
        self.reader = Some(reader);
        self
    }

    fn rows(&self) -> Vec<(String, f64)> {
        self.writer.results()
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
        self.writer.process.kill();
        for (seen, began) in self.reader.iter().flat_map(Client::results) {
            let expected = self.rows_before + rows.partition_point(|(_, at)| *at < began);
            let seen: usize = seen.parse().expect("a count");
            assert!(seen >= expected, "{fault}: a read saw {seen} of {expected} rows");
        }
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
