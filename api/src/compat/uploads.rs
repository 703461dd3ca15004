//! Uploads to a cluster whose members have not raised its feature level yet.

use crate::server::app::App;
use crate::server::problem::{Problem, not_proposed};
use onward_node::ProposeError;
use onward_statemachine::files::FEATURE_LEVEL;
use onward_statemachine::system;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long an upload waits for its feature level, as commands do.
const LEVEL_TIMEOUT: Duration = Duration::from_secs(2);
const LEVEL_PAUSE: Duration = Duration::from_millis(20);

/// Waits a moment for the feature level that files need, which a cluster that was just formed has yet to raise.
pub(crate) async fn wait_for_level(app: &App) -> Result<(), Problem> {
    let reader = &app.dependencies.reader;
    let level = || reader.read(system::gate).feature_level;
    let raised = async {
        while level() < FEATURE_LEVEL {
            sleep(LEVEL_PAUSE).await;
        }
    };
    timeout(LEVEL_TIMEOUT, raised).await.map_err(|_| {
        not_proposed(&ProposeError::TooNew {
            needed: FEATURE_LEVEL,
            current: level(),
        })
    })
}
