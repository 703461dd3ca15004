//! Commands that people and jobs run in apps of this node, in the app's environment.

mod pipe;

pub(crate) use pipe::{Ends, Running, pipe};

use crate::driver::{Exec, ExecTarget, InstanceId, Status};
use crate::rollout::Worker;
use onward_node::{AppCommand, BoxFuture, Commands, RunningCommand, Within};
use std::sync::Arc;

/// Starts commands as the worker starts instances.
pub(crate) struct Starter(pub(crate) Arc<Worker>);

impl Starter {
    async fn place(&self, command: &AppCommand) -> Result<ExecTarget, String> {
        let app = command.app.clone();
        match command.within {
            Within::Instance {
                release,
                ordinal,
                created,
            } => {
                let id = InstanceId {
                    app,
                    release,
                    ordinal,
                    created,
                };
                match self.0.driver.status(&id) {
                    Status::Running(_) => Ok(ExecTarget::Beside(id)),
                    Status::Exited { reason } => Err(format!("instance {ordinal} has ended: {reason}")),
                    Status::Absent => Err(format!("instance {ordinal} does not run here")),
                }
            }
            Within::Release(number) => {
                let found = self.0.program_of(&app, number).await;
                let (release, program) = found.map_err(|failure| failure.reason)?;
                let reader = format!("app/{app}/{number}");
                let found = self.0.surroundings((&release.spec, &program), reader, None).await;
                Ok(ExecTarget::Alone {
                    app,
                    release: number,
                    program,
                    env: found.map_err(|failure| failure.reason)?.0,
                })
            }
        }
    }
}

impl Commands for Starter {
    fn start(&self, command: AppCommand) -> BoxFuture<'_, Result<RunningCommand, String>> {
        Box::pin(async move {
            let place = self.place(&command).await?;
            let user = self.0.user_of_apps().await.map_err(|failure| failure.reason)?;
            let exec = Exec {
                place,
                words: command.words,
                terminal: command.terminal,
                user,
            };
            let running = self.0.driver.exec(exec).await;
            let Running { input, output } = running.map_err(|error| error.to_string())?;
            Ok(RunningCommand {
                input: Box::new(input),
                output: Box::new(output),
            })
        })
    }
}
