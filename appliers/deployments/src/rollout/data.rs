//! Reports to the log the data that apps have on this machine.

use super::act::{ActError, Worker};
use crate::data::DataReport;
use crate::driver::DriverError;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data;
use onward_statemachine::{Command, system};

impl Worker {
    /// Says whether this node has data of an app.
    pub(super) async fn report_data(&self, app: &Name, news: DataReport) -> Result<(), ActError> {
        let store = self.data.id().map_err(DriverError::io(
            "reading the id of the folder for the data of apps",
        ))?;
        let app = app.clone();
        let command = match news {
            DataReport::Gone => data::Command::Gone { app, store },
            DataReport::Found => data::Command::Found {
                store,
                node: self.node,
                path: self.data.of(&app).to_string_lossy().into_owned(),
                app,
            },
        };
        self.propose(Command::AppData(command)).await.map(|_| ())
    }

    /// Reports the data of an app that the log knows none of, if there are any.
    pub(super) async fn report_first_data(&self, app: &Name) -> Result<(), ActError> {
        let (level, known) = self
            .reader
            .read(|view| Ok((system::gate(view)?.feature_level, data::get(view, app)?)));
        match level >= data::FEATURE_LEVEL && known.is_none() && self.data.holds(app).unwrap_or(false) {
            true => self.report_data(app, DataReport::Found).await,
            false => Ok(()),
        }
    }

    /// Why an app must not be started here: its data are said to be on this node, and are not where it looks for them.
    pub(super) fn missing_data(&self, app: &Name) -> Option<String> {
        let data = self.reader.read(|view| data::get(view, app))?;
        let here = data.node != self.node || self.data.id().is_ok_and(|id| id == data.store);
        (!here).then(|| {
            format!(
                "its data are said to be in {} on this node, and are not there: is a disk not mounted, or `data_dir` in \
                 `[apps]` another one? `onward app start {app} --without-data` starts it without them",
                data.path
            )
        })
    }
}
