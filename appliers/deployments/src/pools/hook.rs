//! Runs the hook of a provider that is not built in.

use super::provider::Listed;
use crate::config::Apps;
use onward_runner_host::hooks::{self, OUTPUT_BYTES_MAX};
use onward_statemachine::deployments::pools::{ID_BYTES_MAX, Pool};
use std::path::PathBuf;

/// The subdirectory of `apps.hooks_dir` for the hooks of providers.
const DIRECTORY: &str = "pools";
/// Shorter words of a secret, such as `token` or `=`, are not redacted.
const SECRET_WORD_BYTES_MIN: usize = 8;

pub(super) struct Hook {
    program: PathBuf,
    variables: Vec<(String, String)>,
    credentials: String,
}

impl Hook {
    pub(super) fn find(config: &Apps, pool: &Pool, credentials: Option<&str>) -> Result<Self, String> {
        let spec = &pool.spec;
        let program = config.hook(DIRECTORY).join(&spec.provider);
        if !program.is_file() {
            return Err(format!(
                "unknown provider `{}`; use `ec2`, or install the hook {} on every server",
                spec.provider,
                program.display()
            ));
        }
        let credentials = credentials.unwrap_or_default().trim().to_owned();
        let mut variables = vec![
            ("ONWARD_POOL".to_owned(), spec.name.clone()),
            ("ONWARD_POOL_TAG".to_owned(), pool.tag()),
            ("ONWARD_CREDENTIALS".to_owned(), credentials.clone()),
        ];
        let variable = |name: &String| format!("ONWARD_TEMPLATE_{}", name.to_ascii_uppercase());
        variables.extend(
            spec.template
                .iter()
                .map(|(name, value)| (variable(name), value.clone())),
        );
        Ok(Hook {
            program,
            variables,
            credentials,
        })
    }

    async fn run(&self, verb: &str, variables: &[(&str, &str)]) -> Result<String, String> {
        let common = self
            .variables
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        let command = hooks::Hook::new(&self.program).args(&[verb]);
        let command = common
            .chain(variables.iter().copied())
            .fold(command, |command, (name, value)| command.env(name, value));
        let failed = |error| format!("`{} {verb}` failed: {error}", self.program.display());
        let output = command
            .output()
            .await
            .map_err(|error| failed(self.redact(error)))?;
        // Only the end of a longer output is kept, and a partial list would hide machines.
        if output.len() as u64 >= OUTPUT_BYTES_MAX {
            return Err(failed(format!(
                "its output is too long (maximum {OUTPUT_BYTES_MAX} bytes)"
            )));
        }
        Ok(output)
    }

    /// A hook that traces its commands prints the credentials.
    fn redact(&self, text: String) -> String {
        let words = self
            .credentials
            .split(|c: char| c.is_whitespace() || "=:\"',".contains(c));
        let secrets = words.filter(|word| word.len() >= SECRET_WORD_BYTES_MIN);
        secrets.fold(text, |text, secret| text.replace(secret, "(hidden)"))
    }

    pub(super) async fn list(&self) -> Result<Vec<Listed>, String> {
        parse_list(&self.run("list", &[]).await?).map_err(|error| self.redact(error))
    }

    /// The next listing shows the machine's ID.
    pub(super) async fn create(&self, name: &str, user_data: &str) -> Result<(), String> {
        let variables = [("ONWARD_MACHINE_NAME", name), ("ONWARD_USER_DATA", user_data)];
        self.run("create", &variables).await.map(drop)
    }

    pub(super) async fn delete(&self, id: &str) -> Result<(), String> {
        self.run("delete", &[("ONWARD_MACHINE_ID", id)]).await.map(drop)
    }
}

fn parse_list(output: &str) -> Result<Vec<Listed>, String> {
    let lines = output
        .lines()
        .zip(1..)
        .filter(|(line, _)| !line.trim().is_empty());
    let machine = |(line, number): (&str, u32)| match Vec::from_iter(line.split_whitespace())[..] {
        ["ID", "NAME"] => Err("the hook's list must not have a header line".to_owned()),
        [id, name] if id.len() <= ID_BYTES_MAX => Ok(Listed {
            id: id.to_owned(),
            name: name.to_owned(),
        }),
        _ => Err(format!(
            "line {number} of the hook's list is not `ID NAME` with an ID of at most {ID_BYTES_MAX} bytes; print messages to standard error. The line is: {line}"
        )),
    };
    lines.map(machine).collect()
}
