//! Runs `backup.run` and `backup.restore`.

use super::{DUMP, LocalCopier, blocking};
use crate::environment::Workload;
use crate::failure::Failure;
use onward_runner_drivers::{ExecTarget, InstanceId};
use onward_runner_host::limits::check_depth;
use onward_runner_host::logs::{quoted, with_block};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

/// How long a backup or restore command may take.
const COMMAND_TIME: Duration = Duration::from_secs(12 * 3600);
/// Runs the command `$1` so that a pipeline fails if any part of it fails; `$2` has more options for the shell. The `/bin/sh` of
/// Debian 12 and Ubuntu 24.04 has no `pipefail`. Without any shell that has it, only commands without a pipe can be trusted.
const PIPEFAIL: &str = r#"
for shell in /bin/sh '/bin/bash --posix' '/bin/busybox sh'; do
    if $shell -c 'set -o pipefail' 2>/dev/null; then exec $shell $2 -o pipefail -c "$1"; fi
done
case $1 in *[!\|]\|[!\|]*)
    echo 'cannot detect failures in a pipeline: no shell supports pipefail; install bash, or remove the pipe' >&2
    exit 1
esac
exec /bin/sh $2 -c "$1"
"#;

/// The time of the latest change to a file below `directory`. Empty files do not count: a redirection leaves one behind if the dump
/// wrote nothing.
fn latest_change(directory: &Path, depth: usize) -> io::Result<Option<(i64, i64)>> {
    check_depth(depth)?;
    let mut latest = None;
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        let Ok(metadata) = entry.metadata() else { continue };
        if metadata.is_dir() {
            latest = latest.max(latest_change(&entry.path(), depth + 1)?);
        } else if metadata.len() > 0 {
            // Unlike the modification time, `cp -p` and `mv` cannot preserve this one.
            latest = latest.max(Some((metadata.ctime(), metadata.ctime_nsec())));
        }
    }
    Ok(latest)
}

impl LocalCopier {
    pub(super) async fn run_dump(&self, id: &InstanceId, command: &str) -> Result<(), String> {
        let text = format!("command -p mkdir -p \"$DATA_DIR/{DUMP}\"\n{command}");
        let changed_at = || {
            let directory = self.store.of(&id.app).join(DUMP);
            blocking(move || latest_change(&directory, 0))
        };
        let earlier = changed_at().await?;
        let ran = self.run_beside(id, &text, "-e").await;
        let output = ran.map_err(|failure| format!("`backup.run` failed: {}", failure.reason))?;
        // The leftovers of an earlier run, which may have failed, are not a new backup.
        if changed_at().await? <= earlier {
            let how = format!("`backup.run` did not write any non-empty files to $DATA_DIR/{DUMP}");
            return Err(output.map_or(how.clone(), |lines| with_block(&how, &lines)));
        }
        Ok(())
    }

    /// Runs a backup or restore command in a shell with this option and `pipefail`. Returns its last output, which is also added
    /// to the log of the instance.
    pub(super) async fn run_beside(
        &self,
        id: &InstanceId,
        text: &str,
        option: &str,
    ) -> Result<Option<String>, Failure> {
        let output = self.scratch.file();
        let ran = self.commands.run(
            ExecTarget::Beside(id.clone()),
            self.environment.admit(&id.app, Workload::DataCommand).await?,
            ["/bin/sh", "-c", PIPEFAIL, "sh", text, option]
                .map(str::to_owned)
                .to_vec(),
            &output.0,
        );
        let ran = tokio::time::timeout(COMMAND_TIME, ran).await;
        let last_lines = quoted(&output.0);
        if let Some(lines) = &last_lines {
            let text: String = lines
                .lines()
                .map(|line| ["[backup] ", line, "\n"].concat())
                .collect();
            self.drivers.append_log(id, &text).await;
        }
        ran.map_err(|_| Failure {
            reason: "timed out after 12 hours".to_owned(),
            permanent: true,
        })??;
        Ok(last_lines)
    }
}
