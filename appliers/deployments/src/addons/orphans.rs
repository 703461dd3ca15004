//! Finds the databases on external servers that a restored cluster does not know, because they were created after its
//! backup. They have data that nothing backs up, and their apps would get new, empty databases.

use super::hook::AddonHook;
use super::operations::redact;
use super::service::is_database_name;
use crate::config::Apps;
use onward_node::Live;
use onward_node::alarms::AppAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_statemachine::deployments::addons;
use onward_statemachine::recovery;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long after a recovery the servers are checked.
const PERIOD_MS: u64 = 7 * 24 * 3_600_000;
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The built-in hooks that have the verb `list`.
const KINDS: [&str; 2] = ["postgres", "mariadb"];

pub(crate) struct Orphans(pub(crate) Live<Apps>);

impl Applier for Orphans {
    const NAME: &'static str = "unknown databases";
    const ACTOR: &'static str = crate::ACTOR;
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Outside;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let last = pass.read(recovery::last);
        if last.is_none_or(|last| pass.now().since(last.in_service) > PERIOD_MS) {
            pass.clear_alarms();
            return Ok(Next::new("idle: this task runs only after a restore").after(CHECK_INTERVAL));
        }
        let config = self.0.get();
        let mut alarms = Vec::new();
        for (kind, secret) in &config.addon_servers {
            let Ok(hook @ AddonHook::BuiltIn(_)) = AddonHook::find(&config, kind) else {
                continue;
            };
            if !KINDS.contains(&kind.as_str()) {
                continue;
            }
            match unknown(pass, &hook, secret).await {
                Ok(names) => alarms.extend(names.into_iter().map(|database| AppAlarm::UnknownDatabase {
                    addon: kind.clone(),
                    database,
                })),
                Err(error) => alarms.push(AppAlarm::DatabasesUnchecked {
                    addon: kind.clone(),
                    error,
                }),
            }
        }
        pass.set_alarms(alarms);
        Ok(Next::new("checking the external servers of add-ons").after(CHECK_INTERVAL))
    }
}

async fn unknown(pass: &Pass, hook: &AddonHook, secret: &str) -> Result<Vec<String>, String> {
    let secrets = pass.context.secrets.as_deref().ok_or("this server has no keys")?;
    let url = secrets
        .own(secret)
        .map_err(|error| error.to_string())?
        .into_text();
    let url = url.ok_or_else(|| format!("secret `{secret}` does not contain a URL"))?;
    let url = url.trim_start_matches('\u{feff}').trim();
    let list = hook.command("list").env("ADDON_MODE", "external");
    let listed = list
        .env("ADDON_NAME", "onward")
        .env("ADDON_SERVER", url)
        .output()
        .await;
    let listed = listed.map_err(|error| redact(&error, url))?;
    // Read last, because an add-on is recorded before its database is created.
    let services = pass
        .read(addons::list)
        .into_iter()
        .filter_map(|(_, row)| row.service);
    let known = BTreeSet::from_iter(services.map(|service| service.database));
    Ok(listed
        .lines()
        .filter(|name| is_database_name(name) && !known.contains(*name))
        .map(str::to_owned)
        .collect())
}
