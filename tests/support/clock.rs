//! A clock for the nodes of a test that the test sets, by libfaketime.

use super::alone::text;
use super::{Cluster, eventually};
use chrono::{DateTime, TimeDelta, Utc};
use std::fs;
use std::path::PathBuf;
use tempfile::NamedTempFile;

pub struct Clock {
    library: PathBuf,
    file: NamedTempFile,
}

impl Clock {
    pub fn new() -> Clock {
        let folders = fs::read_dir("/usr/lib").expect("lists").flatten();
        let mut libraries = folders.map(|folder| folder.path().join("faketime/libfaketimeMT.so.1"));
        let library = libraries.find(|library| library.exists());
        let clock = Clock {
            library: library.expect("libfaketime is installed: scripts/install-deps"),
            file: NamedTempFile::new().expect("a temporary file"),
        };
        clock.set("+0");
        clock
    }

    /// The environment of a process that goes by this clock.
    pub fn environment(&self) -> [(&str, &str); 4] {
        [
            ("LD_PRELOAD", text(&self.library)),
            ("FAKETIME_TIMESTAMP_FILE", text(self.file.path())),
            ("FAKETIME_CACHE_DURATION", "1"),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
        ]
    }

    /// Sets it ahead of the real one, as `+20d`. Processes notice that within a second.
    pub fn set(&self, ahead: &str) {
        fs::write(self.file.path(), format!("{ahead}\n")).expect("writes");
    }

    /// Sets it so many hours ahead, and waits until the log of a cluster has that time.
    pub fn advance(&self, cluster: &Cluster, hours: i64) {
        let then = Utc::now() + TimeDelta::hours(hours) - TimeDelta::seconds(1);
        self.set(&format!("+{hours}h"));
        eventually("the clock has moved", || {
            let status = cluster.status(&cluster.nodes[0]).expect("the node answers");
            let time = status["log_time"].as_str().expect("a time");
            // Any entry moves it, also one that is refused for coming from before the leap.
            cluster.cli(&["kv", "put", "clock", time]);
            DateTime::parse_from_rfc3339(time).expect("a time") >= then
        });
    }
}
