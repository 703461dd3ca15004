//! Collects the alarms that follow from the state.

use crate::alarms::finding::Finding;
use crate::wire::summary::Alarm;
use onward_statemachine::alarms::Severity;

/// The most objects of a kind that have an alarm each in a summary; the others share one.
const ALARMS_MAX: usize = 3;

#[derive(Default)]
pub(super) struct Collector {
    /// For a summary, in which similar alarms are abridged.
    pub brief: Vec<Alarm>,
    pub all: Vec<Finding>,
}

impl Collector {
    pub(super) fn raise(&mut self, topic: &str, severity: Severity, texts: impl IntoIterator<Item = String>) {
        let texts = Vec::from_iter(texts);
        self.raise_abridged(topic, findings(topic, severity, &texts), texts);
    }

    /// The summary gets only the first few of many alarms, and one that names the command `list` for the rest.
    pub(super) fn raise_few(&mut self, topic: &str, severity: Severity, texts: Vec<String>, list: &str) {
        self.raise_abridged(topic, findings(topic, severity, &texts), few(texts, list));
    }

    pub(super) fn raise_abridged(
        &mut self,
        topic: &str,
        all: Vec<Finding>,
        brief: impl IntoIterator<Item = String>,
    ) {
        self.all.extend(all);
        self.brief
            .extend(brief.into_iter().map(|text| Alarm::new(topic, text)));
    }
}

pub(super) fn findings(topic: &str, severity: Severity, texts: &[String]) -> Vec<Finding> {
    texts
        .iter()
        .map(|text| Finding::new(topic, severity, text.clone()))
        .collect()
}

pub(super) fn few(mut texts: Vec<String>, list: &str) -> Vec<String> {
    if texts.len() > ALARMS_MAX + 1 {
        let more = texts.split_off(ALARMS_MAX).len();
        texts.push(format!("{more} more similar alarms: see `{list}`"));
    }
    texts
}
