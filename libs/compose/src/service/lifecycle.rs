//! Start order, restarts, the init process and health checks.

use super::{Service, keys};
use crate::report::Result;
use crate::variables::coolify::Address;
use serde_json::json;

/// Compose waits forever for a service to listen. A deploy waits at least this long.
const DEADLINE_S_MIN: u32 = 120;
const DEADLINE_S_MAX: u32 = 3600;
const COMPLETED: &str = "service_completed_successfully";
const HEALTHY: &str = "service_healthy";

impl Service<'_, '_> {
    pub(super) fn order(&mut self) -> Result {
        let (awaited, started): (Vec<_>, Vec<_>) = self
            .project
            .dependencies(self.written())?
            .into_iter()
            .partition(|name| {
                let condition = self.written().get("depends_on").get(name).get("condition");
                !self.project.follows_compose || matches!(condition.as_text(), Some(HEALTHY | COMPLETED))
            });
        for (field, names) in [("depends_on", awaited), ("starts_after", started)] {
            if !names.is_empty() {
                self.spec["service"][field] = json!(names);
            }
        }
        for dependency in self.rest.take_map("depends_on")?.values() {
            let condition = dependency.get("condition");
            if !matches!(
                condition.as_text(),
                None | Some("service_started" | HEALTHY | COMPLETED)
            ) {
                return Err(condition
                    .at
                    .note(format!("expected service_started, {HEALTHY} or {COMPLETED}")));
            }
            self.project.account_for(dependency, &keys::DEPENDENCY);
        }
        Ok(())
    }

    pub(super) fn restart(&mut self) -> Result {
        let restart = self.rest.take("restart").unwrap_or_default();
        let is_awaited_as = |condition| {
            self.project.services.values().any(|other| {
                other.get("depends_on").get(self.name).get("condition").as_text() == Some(condition)
            })
        };
        let is_server = is_awaited_as(HEALTHY)
            || self.is_database()
            || ["ports", "expose"]
                .iter()
                .any(|key| !self.written().get(key).is_null());
        let is_declared = !self.rest.get("x-onward").get("service").get("one_off").is_null();
        let is_one_off = is_awaited_as(COMPLETED);
        if is_one_off {
            self.spec["service"]["one_off"] = json!(true);
        }
        if self.project.follows_compose {
            let policy = restart.as_text().unwrap_or("no");
            let completes = match policy.split(':').next() {
                Some("no" | "false" | "on-failure" | "") => true,
                Some("always" | "unless-stopped") => false,
                _ => {
                    return Err(restart
                        .at
                        .note("expected no, always, on-failure or unless-stopped"));
                }
            };
            // A server that stayed down would be an outage without an alarm.
            let is_reached =
                is_server || !self.rest.get("x-onward").get("routes").is_null() || self.declares_address();
            let may_complete = completes && !is_reached && self.spec["single"] == true;
            self.spec["service"]["restart"] = json!(if may_complete { "on_failure" } else { "always" });
            if matches!(restart.as_text(), Some("no" | "false")) && !is_one_off && !is_declared {
                let cause = if may_complete { "fails" } else { "exits" };
                self.project.warn(
                    &restart.at,
                    format!(
                        "`{}` is restarted if it {cause}; to run it only once in each deploy, add `x-onward: {{service: {{one_off: true}}}}`",
                        self.name
                    ),
                );
            }
        } else if matches!(restart.as_text(), Some("no" | "false")) && !is_one_off && !is_declared {
            self.spec["service"]["one_off"] = json!(!is_server);
            let effect = if is_server {
                "is restarted if it exits"
            } else {
                "is taken for a one-off service, so each deploy waits until it exits"
            };
            self.project.warn(
                &restart.at,
                format!(
                    "`{}` {effect}; to change that, add `x-onward: {{service: {{one_off: {is_server}}}}}`",
                    self.name
                ),
            );
        }
        Ok(())
    }

    fn declares_address(&self) -> bool {
        let mut variables = self.written().get("environment").entries();
        variables.any(|(name, _)| Address::parse(name).is_some())
    }

    pub(super) fn init(&mut self) -> Result {
        let has_init = self
            .rest
            .take_flag("init")?
            .unwrap_or(!self.project.follows_compose);
        if !has_init && self.project.has_current_fields() {
            self.ignore("init");
        }
        Ok(())
    }

    fn ignore(&mut self, instruction: &str) {
        let mut ignored = self.spec["ignore"].as_array().cloned().unwrap_or_default();
        ignored.insert(0, json!(instruction));
        self.spec["ignore"] = json!(ignored);
    }

    pub(super) fn health(&mut self) -> Result {
        let mut check = self.rest.take("healthcheck").unwrap_or_default();
        let mut seconds = |key, default| {
            check
                .take(key)
                .map_or(Ok(default), |it| it.seconds())
                .map(|it| it.max(1))
        };
        let interval_s = seconds("interval", 30)?;
        let timeout_s = seconds("timeout", 30)?;
        let start_s = seconds("start_period", 0)?;
        let retries = check
            .take("retries")
            .map_or(Ok(3), |it| it.number::<u32>())?
            .max(1);
        let deadline_s = start_s
            .saturating_add(retries.saturating_mul(interval_s))
            .clamp(DEADLINE_S_MIN, DEADLINE_S_MAX);
        self.spec["health"] = json!({"interval_ms": 1000, "deadline_ms": deadline_s * 1000});
        let test = check.take("test").unwrap_or_default();
        let mut words = test.texts()?;
        if check.take_flag("disable")? == Some(true) {
            words = vec!["NONE".to_owned()];
        } else if test.as_text().is_some() {
            words.insert(0, "CMD-SHELL".to_owned());
        }
        self.project.account_for(&check, &keys::HEALTH);
        let words = Vec::from_iter(words.iter().map(String::as_str));
        let command = match words[..] {
            [] => return Ok(()),
            ["NONE", ..] => {
                self.ignore("healthcheck");
                return Ok(());
            }
            ["CMD", ..] => words[1..].to_vec(),
            ["CMD-SHELL", ..] => [&["/bin/sh", "-c"], &words[1..]].concat(),
            _ => return Err(test.at.note("the list must start with CMD, CMD-SHELL or NONE")),
        };
        self.spec["container"]["health"] =
            json!({"command": command, "interval_s": interval_s, "timeout_s": timeout_s, "retries": retries});
        Ok(())
    }
}
