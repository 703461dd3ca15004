//! Converts requests for rollouts.

use crate::convert::{ConvertFrom, TryConvertFrom};
use crate::wire::Invalid;
use crate::wire::rollouts::{AppCancel, AppDeploy, AppRestart, AppRollback, NewRelease};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::{instances, releases};

impl TryConvertFrom<NewRelease> for instances::Code {
    fn try_convert_from(
        NewRelease {
            rebuild,
            reference,
            from,
            release,
            ..
        }: NewRelease,
    ) -> Result<Self, Invalid> {
        match (rebuild, reference, from, release.map(releases::Number)) {
            (false, None, None, None) => Ok(instances::Code::Present),
            (true, reference, None, None) => Ok(instances::Code::Anew { reference }),
            (false, None, Some(app), release) => Ok(instances::Code::Of {
                app: Name(app),
                release,
            }),
            (false, Some(_), ..) => Err(Invalid::new("ref", "requires `rebuild`")),
            (_, _, None, _) => Err(Invalid::new("release", "requires `from`")),
            _ => Err(Invalid::new(
                "rebuild",
                "cannot be combined with `from`, which reuses another app's build",
            )),
        }
    }
}

impl ConvertFrom<AppDeploy> for instances::Command {
    fn convert_from(deploy: AppDeploy) -> Self {
        instances::Command::Deploy {
            app: Name(deploy.app),
            reference: deploy.reference,
        }
    }
}

impl ConvertFrom<AppRollback> for instances::Command {
    fn convert_from(rollback: AppRollback) -> Self {
        instances::Command::Rollback {
            app: Name(rollback.app),
            release: rollback.release.map(releases::Number),
        }
    }
}

impl ConvertFrom<AppRestart> for instances::Command {
    /// The instance that is replaced is named later, from the state.
    fn convert_from(AppRestart { app, reason }: AppRestart) -> Self {
        instances::Command::Restart {
            app: Name(app),
            replaces: None,
            reason,
        }
    }
}

impl ConvertFrom<AppCancel> for instances::Command {
    fn convert_from(AppCancel { app }: AppCancel) -> Self {
        instances::Command::Cancel { app: Name(app) }
    }
}
