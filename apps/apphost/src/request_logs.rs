//! Writes the request logs of the ingress.

use onward_runner::request_log;
use onward_runner_host::logs::{MARK_INTERVAL, append, mark};
use onward_servers_ingress::Ingress;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Appends and timestamps the lines for as long as it is polled.
pub(crate) async fn write(ingress: &Ingress, directory: &Path) {
    let routes = ingress.reach().routes();
    let mut lengths: BTreeMap<PathBuf, u64> = BTreeMap::new();
    loop {
        let routing = routes.routing();
        let exposures = routing.exposures().into_iter();
        let declared = BTreeMap::from_iter(exposures.map(|(app, it)| (app, it.log_requests)));
        ingress.traffic().keep(&declared);
        let logged = declared.iter().filter(|(_, is_logged)| **is_logged);
        let logs = logged.map(|(app, _)| request_log(directory, app));

        lengths = logs
            .map(|log| (log.clone(), lengths.get(&log).copied().unwrap_or(0)))
            .collect();
        let mut changed = std::pin::pin!(routing.exposures_changed(&*routes));
        let mut is_over = false;
        while !is_over {
            is_over = tokio::select! {
                () = &mut changed => true,
                () = tokio::time::sleep(MARK_INTERVAL), if !lengths.is_empty() => false,
            };
            let lines = ingress.traffic().take_lines();
            let directory = directory.to_owned();
            let looked = tokio::task::spawn_blocking(move || {
                // A full disk ends no request, and no app.
                for (app, lines) in lines {
                    let _ = append(&request_log(&directory, &app), &lines);
                }
                for (log, known) in &mut lengths {
                    let _ = mark(log, known);
                }
                lengths
            });
            lengths = looked.await.unwrap_or_default();
        }
    }
}
