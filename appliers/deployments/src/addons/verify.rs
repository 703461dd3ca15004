//! Has an add-on's hook restore a stored backup into a scratch server, and replay its WAL.

use super::hook::AddonHook;
use super::operations::{HookExit, Operations, propose};
use onward_node::CallError;
use onward_node::applier::Pass;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{
    self, ArchiveCommand, DirectoryCommand, GapCause, SAFEGUARDS_FEATURE_LEVEL, VerifyOutcome, Verifying,
};
use onward_statemachine::files::Digest;
use onward_statemachine::{Command, Fault, Revision, View};
use std::io;
use tokio::io::AsyncReadExt;

/// The exit status for an unknown action.
const UNKNOWN: i32 = 64;
/// The exit status of `verify-wal` if the backup restores, but not its WAL. It prints the last file that it has read.
const REPLAY_STOPPED: i32 = 66;
/// The exit status of `verify-wal` if the restored data is corrupt.
const CORRUPT: i32 = 67;
/// The exit status of a hook that cannot test the backup on this node.
const UNAVAILABLE: i32 = 69;
/// The maximum size of the WAL that is replayed, as it is stored.
const WAL_BYTES_MAX: u64 = 1 << 30;
/// What programs print if the machine fails them, or lacks a tool. The last two are from the built-in hooks.
const SHORTAGES: [&str; 10] = [
    ": not found",
    ": command not found",
    "no space left on device",
    "disk quota exceeded",
    "cannot allocate memory",
    "out of memory",
    "too many open files",
    "terminated by signal 9",
    "not enough disk space to test",
    "the server is not ready after",
];

struct Verdict {
    outcome: VerifyOutcome,
    details: String,
    /// The first batch that may not replay.
    stopped_at: Option<Revision>,
}

impl Verdict {
    fn new(outcome: VerifyOutcome, details: String) -> Self {
        Verdict {
            outcome,
            details,
            stopped_at: None,
        }
    }

    /// Only a failure to decode a backup is evidence against it.
    fn unreadable(error: &io::Error) -> Self {
        use io::ErrorKind::{InvalidData, InvalidInput, UnexpectedEof};
        let outcome = match error.kind() {
            InvalidData | InvalidInput | UnexpectedEof => VerifyOutcome::Failed,
            _ => VerifyOutcome::Skipped,
        };
        Verdict::new(outcome, error.to_string())
    }

    fn of(exit: Option<&HookExit>) -> Self {
        let Some(exit) = exit else {
            return Verdict::new(VerifyOutcome::Interrupted, String::new());
        };
        let errors = text(&exit.errors);
        let is_short = SHORTAGES.iter().any(|it| errors.to_lowercase().contains(it));
        match exit.status {
            0 => Verdict::new(VerifyOutcome::Verified, text(&exit.output)),
            UNKNOWN => Verdict::new(VerifyOutcome::Unsupported, String::new()),
            UNAVAILABLE => Verdict::new(VerifyOutcome::Skipped, errors),
            _ if is_short => Verdict::new(VerifyOutcome::Skipped, exit.describe()),
            _ => Verdict::new(VerifyOutcome::Failed, exit.describe()),
        }
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim().to_owned()
}

/// The oldest batches that follow a backup. `None` unless it is a base.
fn wal_after(view: &dyn View, app: &Name, backup: u64) -> Result<Option<Vec<(Revision, Digest)>>, Fault> {
    for chain in data::directories(view, app)?.chains {
        if let Some(base) = chain.bases.iter().find(|it| it.backup == backup) {
            let all = data::batches(view, app, base.requested.max(chain.first), chain.last)?;
            let sizes = data::with_sizes(view, all.iter().map(|(_, it)| it.digest))?;
            let mut total = 0;
            let within = all.iter().zip(sizes).take_while(|(_, (_, size))| {
                total += size;
                total <= WAL_BYTES_MAX
            });
            return Ok(Some(within.map(|((at, _), (digest, _))| (*at, digest)).collect()));
        }
    }
    Ok(None)
}

/// The batch that has the WAL file with this name, or else the first one.
fn batch_with(
    view: &dyn View,
    app: &Name,
    batches: &[(Revision, Digest)],
    name: &str,
) -> Result<Option<Revision>, Fault> {
    for (at, _) in batches {
        if data::segments(view, app, *at)?
            .iter()
            .any(|it| it.position.to_string() == name)
        {
            return Ok(Some(*at));
        }
    }
    Ok(batches.first().map(|(at, _)| *at))
}

impl Operations {
    pub(super) async fn verify(
        &self,
        pass: &Pass,
        kind: &str,
        app: &Name,
        Verifying { backup, since }: Verifying,
    ) -> Result<(), CallError> {
        let Verdict {
            outcome,
            details,
            stopped_at,
        } = match AddonHook::find(&self.config.get(), kind) {
            Ok(hook) if hook.supports("verify") => {
                let tried = self.try_backup(pass, app, backup).await;
                tried.unwrap_or_else(|error| Verdict::unreadable(&error))
            }
            _ => Verdict::new(VerifyOutcome::Unsupported, String::new()),
        };
        let mut command = DirectoryCommand::FinishVerification {
            since,
            outcome,
            details,
        }
        .on(app);
        if let Some(at) = stopped_at {
            let cause = GapCause::Unreplayable;
            command = Command::Batch(vec![command, ArchiveCommand::Cut { at, cause }.on(app)]);
        }
        propose(pass, command).await
    }

    async fn try_backup(&self, pass: &Pass, app: &Name, backup: u64) -> io::Result<Verdict> {
        let batches = pass.read(|view| wal_after(view, app, backup));
        if let Some(batches) = batches.filter(|_| pass.status.feature_level >= SAFEGUARDS_FEATURE_LEVEL) {
            let verdict = self.try_with_wal(pass, app, backup, &batches).await?;
            // The hook of an earlier release can only test the backup alone.
            if verdict.outcome != VerifyOutcome::Unsupported {
                return Ok(verdict);
            }
        }
        let dump = self.dump(pass, app, backup).await?;
        let exit = self
            .run_to_end(pass, app, &["./hook", "verify"], Some(dump))
            .await;
        Ok(Verdict::of(exit.as_ref()))
    }

    async fn try_with_wal(
        &self,
        pass: &Pass,
        app: &Name,
        backup: u64,
        batches: &[(Revision, Digest)],
    ) -> io::Result<Verdict> {
        let read = self
            .host
            .wal(batches.iter().map(|(_, digest)| *digest).collect())
            .await;
        let (wal, size) =
            read.map_err(|error| io::Error::other(format!("cannot read the archived WAL: {error}")))?;
        let input = Box::new(wal.chain(self.dump(pass, app, backup).await?));
        let words = ["./hook", "verify-wal", &size.to_string()];
        let exit = self.run_to_end(pass, app, &words, Some(input)).await;
        let verdict = Verdict::of(exit.as_ref());
        Ok(match exit.filter(|_| verdict.outcome == VerifyOutcome::Failed) {
            Some(exit) if exit.status == REPLAY_STOPPED => Verdict {
                stopped_at: pass.read(|view| batch_with(view, app, batches, &text(&exit.output))),
                ..Verdict::new(VerifyOutcome::ReplayStopped, text(&exit.errors))
            },
            Some(exit) if exit.status == CORRUPT => Verdict::new(VerifyOutcome::Corrupt, text(&exit.errors)),
            _ => verdict,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_evidence_about_the_data_fails_a_backup() {
        for (errors, outcome) in [
            ("./hook: 954: wc: not found", VerifyOutcome::Skipped),
            (
                "tar: files/base.tar.gz: Cannot write: No space left on device",
                VerifyOutcome::Skipped,
            ),
            (
                "not enough disk space to test the backup: it requires 1100 MiB",
                VerifyOutcome::Skipped,
            ),
            (
                "pg_verifybackup: error: checksum mismatch for file \"base/1/1259\"",
                VerifyOutcome::Failed,
            ),
        ] {
            let exit = HookExit {
                status: 1,
                output: Vec::new(),
                errors: errors.into(),
            };
            assert_eq!(Verdict::of(Some(&exit)).outcome, outcome, "{errors}");
        }
        let outcome = |kind: io::ErrorKind| Verdict::unreadable(&kind.into()).outcome;
        assert_eq!(outcome(io::ErrorKind::StorageFull), VerifyOutcome::Skipped);
        assert_eq!(outcome(io::ErrorKind::UnexpectedEof), VerifyOutcome::Failed);
    }
}
