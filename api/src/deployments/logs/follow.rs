//! Reads several outputs as one stream, to their end or for as long as the client listens.

use super::select::{self, LogSelector, Source, Speaker};
use super::{END, NEXT, TIMES, start, written};
use crate::convert::time;
use crate::server::app::App;
use crate::server::problem::{self, CURSOR_INVALID, NOT_FOUND, ROUTE_NOT_FOUND};
use crate::server::streams::StreamPermit;
use crate::wire::Problem;
use crate::wire::rollouts::{LogPart, Written};
use http::StatusCode;
use onward_node::{LogPosition, Piece, Start};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::Ordinal;
use onward_statemachine::deployments::{builds, jobs};
use onward_statemachine::{Millis, NodeId};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::Instant;

/// How long to wait at the end of all outputs before looking again.
const LOOK: Duration = Duration::from_millis(250);
/// How long a member that did not answer is skipped.
const LEAVE_ALONE: Duration = Duration::from_secs(3);

/// One output, and how far it was read.
#[derive(Debug)]
struct Reading {
    source: Source,
    start: Start,
    /// Whether this output is finished.
    over: bool,
    /// The earliest retry, after the output's node did not answer.
    not_before: Option<Instant>,
}

/// A stream under way.
pub(super) struct Following {
    app: App,
    name: Name,
    wanted: LogSelector,
    follow: bool,
    readings: Vec<Reading>,
    /// The newest instance that is or was read.
    last: Ordinal,
    /// The reading whose turn it is.
    turn: usize,
    /// Whether the final part was sent.
    ended: bool,
    _permit: StreamPermit,
}

impl Drop for Following {
    fn drop(&mut self) {
        self.app.metrics.streams.fetch_sub(1, Relaxed);
    }
}

impl Following {
    pub(super) fn new(
        app: &App,
        name: Name,
        wanted: LogSelector,
        follow: bool,
    ) -> Result<Self, problem::Problem> {
        let permit = app.stream_permit()?;
        app.metrics.streams.fetch_add(1, Relaxed);
        Ok(Following {
            app: app.clone(),
            name,
            wanted,
            follow,
            readings: Vec::new(),
            last: Ordinal(0),
            turn: 0,
            ended: false,
            _permit: permit,
        })
    }

    /// Starts at the same place of each output.
    pub(super) fn begin(&mut self, sources: Vec<Source>, start: Start) {
        for source in sources {
            self.add(source, start);
        }
        // Instances that have already ended do not count as new ones to follow.
        let serving = self
            .app
            .dependencies
            .reader
            .read(|view| select::since(view, &self.name, self.last));
        let ended = serving.iter().filter(|source| source.ended.is_some());
        self.last = ended.map(ordinal).fold(self.last, Ordinal::max);
    }

    fn add(&mut self, source: Source, start: Start) {
        self.last = self.last.max(ordinal(&source));
        self.readings.push(Reading {
            source,
            start,
            over: false,
            not_before: None,
        });
    }

    /// Goes on where the part with this cursor ended.
    pub(super) fn resume(&mut self, cursor: &str) -> Result<(), problem::Problem> {
        let invalid = || CURSOR_INVALID.because("invalid cursor for this log stream; retry without a cursor");
        for part in cursor.split('~') {
            let (kind, rest) = part.split_at_checked(1).ok_or_else(invalid)?;
            if kind == "l" {
                self.last = self.last.max(Ordinal(rest.parse().map_err(|_| invalid())?));
                continue;
            }
            let (number, at) = rest.split_once('.').ok_or_else(invalid)?;
            let number: u64 = number.parse().map_err(|_| invalid())?;
            let start = start(at).ok_or_else(invalid)?;
            let source = self.app.dependencies.reader.read(|view| match kind {
                "b" => select::of_build(view, &self.name, builds::Number(number)),
                "c" => select::of_release_command(view, &self.name, builds::Number(number)),
                "r" => select::of_run(view, &self.name, jobs::Number(number)),
                "n" => Ok(Some(select::of_ingress(&self.name, NodeId(number)))),
                _ => select::instance(view, &self.name, number),
            });
            if let Some(source) = source {
                self.add(source, start);
            }
        }
        Ok(())
    }

    fn cursor(&self) -> String {
        let mut parts = vec![format!("l{}", self.last)];
        for reading in &self.readings {
            let start = written(reading.start);
            parts.push(match reading.source.speaker {
                Speaker::Instance(_, ordinal) => format!("i{ordinal}.{start}"),
                Speaker::Build(number) => format!("b{number}.{start}"),
                Speaker::ReleaseCommand(number) => format!("c{number}.{start}"),
                Speaker::Run(number) => format!("r{number}.{start}"),
                Speaker::Ingress(node) => format!("n{node}.{start}"),
            });
        }
        parts.join("~")
    }

    /// The next part; `None` ends the stream.
    pub(super) async fn next(&mut self) -> Option<LogPart> {
        if self.ended {
            return None;
        }
        let alive = Duration::from_millis(self.app.dependencies.limits.progress_ms);
        let told = Instant::now();
        loop {
            if !self.app.session.is_good() {
                return None;
            }
            if self.follow {
                self.look();
            }
            if let Some(part) = self.round().await {
                return Some(part);
            }
            if !self.follow || (self.readings.is_empty() && !self.wanted.later()) {
                self.ended = true;
                return Some(LogPart {
                    end: true,
                    ..LogPart::default()
                });
            }
            tokio::select! {
                // The client resumes at another node.
                () = self.app.dependencies.shutdown.cancelled() => return None,
                () = tokio::time::sleep(LOOK) => {}
            }
            if told.elapsed() >= alive {
                return Some(LogPart::default());
            }
        }
    }

    /// Polls each output in turn, until one yields a part.
    async fn round(&mut self) -> Option<LogPart> {
        let mut quiet = 0;
        while quiet < self.readings.len() {
            let which = self.turn % self.readings.len();
            let Reading { source, start, .. } = &self.readings[which];
            let about = about(source);
            if self.readings[which].over {
                let Reading { source, .. } = self.readings.remove(which);
                self.turn = which;
                if let Some(rest) = self.continuation(&source) {
                    self.add(rest, Start::At(LogPosition::default()));
                } else if source.ended.is_some() {
                    return Some(self.part(about, |part| part.ended = source.ended));
                }
                continue;
            }
            if self.readings[which]
                .not_before
                .is_some_and(|at| Instant::now() < at)
            {
                self.turn = which + 1;
                quiet += 1;
                continue;
            }
            let read = self.read(source, *start).await;
            let follow = self.follow;
            let reading = &mut self.readings[which];
            let ended = reading.source.ended.is_some();
            match read {
                Ok(piece) => {
                    reading.not_before = None;
                    // No output was written yet, or none is kept: later output is read from its beginning.
                    let nothing = || Piece {
                        next: match reading.start {
                            Start::At(place) => place,
                            Start::Last(_) | Start::Since(_) => LogPosition::default(),
                        },
                        end: true,
                        ..Piece::default()
                    };
                    let Piece {
                        bytes,
                        times,
                        next,
                        end,
                    } = piece.unwrap_or_else(nothing);
                    reading.start = Start::At(next);
                    // Once the end of an instance is known, all of its output is already there.
                    reading.over = if follow { ended && bytes.is_empty() } else { end };
                    // An output that keeps growing must not starve the others.
                    if follow && end && !ended {
                        self.turn = which + 1;
                    }
                    if !bytes.is_empty() {
                        let times = times
                            .into_iter()
                            .map(|(bytes, at)| Written { bytes, at: time(at) })
                            .collect();
                        return Some(self.part(LogPart { times, ..about }, |part| part.write(bytes)));
                    }
                }
                Err(problem) => {
                    let told = reading.not_before.replace(Instant::now() + LEAVE_ALONE).is_some();
                    reading.over = !follow || ended;
                    self.turn = which + 1;
                    if !told {
                        return Some(self.part(about, |part| part.problem = Some(problem)));
                    }
                }
            }
            if !self.readings[which].over {
                self.turn = which + 1;
                quiet += 1;
            }
        }
        None
    }

    fn continuation(&self, source: &Source) -> Option<Source> {
        let Speaker::Build(number) = source.speaker else {
            return None;
        };
        self.app
            .dependencies
            .reader
            .read(|view| select::of_release_command(view, &self.name, number))
    }

    /// A part about an output, with where the stream goes on after it.
    fn part(&self, about: LogPart, fill: impl FnOnce(&mut LogPart)) -> LogPart {
        let mut part = LogPart {
            cursor: Some(self.cursor()),
            ..about
        };
        fill(&mut part);
        part
    }

    /// Refreshes the state of the outputs, and looks for new ones.
    fn look(&mut self) {
        let (name, later) = (&self.name, self.wanted.later());
        let (known, new) = self.app.dependencies.reader.read(|view| {
            let known = self.readings.iter().map(|reading| match reading.source.speaker {
                Speaker::Instance(_, ordinal) => select::instance(view, name, ordinal.0),
                Speaker::Build(number) => select::of_build(view, name, number),
                // It disappears once the release turns out to have no such command.
                Speaker::ReleaseCommand(number) => match select::of_release_command(view, name, number)? {
                    None => Ok(select::of_build(view, name, number)?.map(|build| Source {
                        ended: build.ended,
                        ..reading.source.clone()
                    })),
                    found => Ok(found),
                },
                Speaker::Run(number) => select::of_run(view, name, number),
                Speaker::Ingress(_) => Ok(Some(reading.source.clone())),
            });
            let known = known.collect::<Result<Vec<_>, _>>()?;
            let new = if later {
                select::since(view, name, self.last)?
            } else {
                Vec::new()
            };
            Ok((known, new))
        });
        for (reading, known) in self.readings.iter_mut().zip(known) {
            match known {
                // A build that is made again may be on another node.
                Some(source) => reading.source = source,
                None => reading.source.ended = Some("its log is no longer retained".to_owned()),
            }
        }
        for source in new {
            self.add(source, Start::At(LogPosition::default()));
        }
    }

    /// Reads an output locally, or from the node that has it.
    async fn read(&self, source: &Source, from: Start) -> Result<Option<Piece>, String> {
        let services = &self.app.dependencies;
        if source.node == services.cluster.status().node {
            return Ok(match &services.logs {
                Some(logs) => logs.read(source.output.clone(), from).await,
                None => None,
            });
        }
        if let Some(agents) = crate::deployments::agents::connection(&self.app, source.node) {
            let read = agents.read_log(source.node, source.output.clone(), from).await;
            return read.map_err(|error| error.to_string());
        }
        let which = match source.speaker {
            Speaker::Instance(_, ordinal) => ("instance", ordinal.to_string()),
            Speaker::Build(number) => ("build", number.to_string()),
            Speaker::ReleaseCommand(number) => ("release_command", number.to_string()),
            Speaker::Run(number) => ("run", number.to_string()),
            Speaker::Ingress(_) => ("requests", "true".to_owned()),
        };
        let query = [which, ("from", written(from))];
        let path = format!("/v1/apps/{}/output", self.name);
        let members = &self.app.members;
        let answer = members
            .get(&*services.cluster, source.node, &path, &query)
            .await?;
        let next = answer
            .headers
            .get(NEXT)
            .and_then(|next| start(next.to_str().ok()?));
        match (answer.status, next) {
            (StatusCode::OK, Some(Start::At(next))) => Ok(Some(Piece {
                times: answer.headers.get(TIMES).and_then(times).unwrap_or_default(),
                bytes: answer.body,
                next,
                end: answer.headers.contains_key(END),
            })),
            (status, _) => match serde_json::from_slice::<Problem>(&answer.body) {
                Ok(problem) if problem.code == ROUTE_NOT_FOUND.code => Err(format!(
                    "node {} runs a version that cannot serve app logs; upgrade it",
                    source.node
                )),
                // The member has none of this output.
                Ok(problem) if problem.code == NOT_FOUND.code => Ok(None),
                Ok(problem) => Err(problem.detail),
                Err(_) => Err(format!(
                    "cannot read the log from node {}: unexpected response (HTTP {status})",
                    source.node
                )),
            },
        }
    }
}

fn times(header: &http::HeaderValue) -> Option<Vec<(u64, Millis)>> {
    let one = |text: &str| {
        let (bytes, at) = text.split_once('@')?;
        Some((bytes.parse().ok()?, Millis(at.parse().ok()?)))
    };
    header.to_str().ok()?.split(',').map(one).collect()
}

fn ordinal(source: &Source) -> Ordinal {
    match source.speaker {
        Speaker::Instance(_, ordinal) => ordinal,
        _ => Ordinal(0),
    }
}

/// An empty part that names its source.
fn about(source: &Source) -> LogPart {
    let mut part = LogPart {
        node: Some(source.node.0),
        process: source.process.clone(),
        ..LogPart::default()
    };
    match source.speaker {
        Speaker::Instance(release, ordinal) => {
            (part.release, part.instance) = (Some(release.0), Some(ordinal.0));
        }
        Speaker::Build(number) | Speaker::ReleaseCommand(number) => part.build = Some(number.0),
        Speaker::Run(number) => part.run = Some(number.0),
        Speaker::Ingress(_) => {}
    }
    part
}
