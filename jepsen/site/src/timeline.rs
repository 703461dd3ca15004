//! What happened during a run, in order.

use std::cell::RefCell;
use std::fmt;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::Instant;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topic {
    Step,
    Command,
    Fault,
    Host,
    Alarm,
    Client,
    Failure,
}

pub struct Entry {
    pub seconds: f64,
    pub topic: Topic,
    pub text: String,
}

pub struct Timeline {
    started: Instant,
    file: File,
    pub entries: RefCell<Vec<Entry>>,
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let topic = format!("{:?}", self.topic).to_lowercase();
        let text = self.text.trim_end().replace('\n', &format!("\n{:19}", ""));
        write!(f, "{:7.1} {topic:<8} {text}", self.seconds)
    }
}

impl Timeline {
    pub fn create(path: &Path) -> std::io::Result<Timeline> {
        Ok(Timeline {
            started: Instant::now(),
            file: File::create(path)?,
            entries: RefCell::default(),
        })
    }

    /// Writes to the file immediately, so that an interrupted run leaves its timeline. Steps are the progress output.
    pub fn note(&self, topic: Topic, text: impl fmt::Display) {
        let entry = Entry {
            seconds: self.started.elapsed().as_secs_f64(),
            topic,
            text: text.to_string(),
        };
        if topic == Topic::Step {
            eprintln!("{entry}");
        }
        // The report has the entry even if the disk is full now.
        let _ = writeln!(&self.file, "{entry}");
        self.entries.borrow_mut().push(entry);
    }
}
