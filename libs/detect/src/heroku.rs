//! Reads Heroku's `app.json`.

use crate::Detected;
use crate::shell::is_plain;
use crate::source::{Source, items, keys};
use serde_json::Value;

/// Expo, React Native and WeChat also have a file named `app.json`, which contains one of these keys.
const FOREIGN_KEYS: [&str; 3] = ["expo", "displayName", "pages"];

/// Parts of the names of Heroku's add-ons, and our equivalents.
const ADDONS: [(&str, &str); 8] = [
    ("postgres", "postgres"),
    ("jawsdb", "mariadb"),
    ("cleardb", "mariadb"),
    ("mysql", "mariadb"),
    ("maria", "mariadb"),
    ("redis", "redis"),
    ("valkey", "redis"),
    ("mongo", "mongodb"),
];

/// What an `app.json` asks for.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct AppJson {
    /// Our kinds of add-on.
    pub addons: Vec<&'static str>,
    /// The variables that get a random secret.
    pub generated: Vec<String>,
    unknown_addons: Vec<String>,
    /// The other variables that are required.
    variables: Vec<String>,
}

impl AppJson {
    /// `None` if the file is invalid, or not Heroku's.
    pub fn parse(text: &str) -> Option<Self> {
        Self::read(&serde_json::from_str(text.trim_start_matches('\u{feff}')).ok()?)
    }

    fn read(app: &Value) -> Option<Self> {
        if !app.is_object() || keys(app).any(|key| FOREIGN_KEYS.contains(&key)) {
            return None;
        }
        let mut found = AppJson::default();
        let plans = items(&app["addons"]).filter_map(|addon| addon.as_str().or(addon["plan"].as_str()));
        for plan in plans.filter(|plan| is_plain(plan)).take(20) {
            match ADDONS.iter().find(|(part, _)| plan.contains(part)) {
                Some((_, addon)) if found.addons.contains(addon) => {}
                Some((_, addon)) => found.addons.push(addon),
                None => found.unknown_addons.push(plan.to_owned()),
            }
        }
        for name in keys(&app["env"]).filter(|name| is_plain(name) && *name != "BUILDPACK_URL") {
            let variable = &app["env"][name];
            if variable["generator"] == "secret" {
                found.generated.push(name.to_owned());
            } else if variable["required"] != false {
                found.variables.push(name.to_owned());
            }
        }
        found.variables.truncate(20);
        Some(found)
    }
}

pub(crate) fn apply(source: &Source<'_>, detected: &mut Detected) {
    let app = match source.json("app.json") {
        Ok(app) => AppJson::read(&app.unwrap_or_default()),
        Err(error) => {
            return detected.notes.push(format!(
                "Skipped any add-ons and variables in app.json, because {error}."
            ));
        }
    };
    let Some(app) = app else { return };
    // Apps written for Heroku test this variable to select their production settings.
    detected.env.insert("DYNO".to_owned(), "web.1".to_owned());
    for addon in app.addons {
        if !detected.addons.iter().any(|known| known == addon) {
            detected.addons.push(addon.to_owned());
        }
    }
    for plan in app.unknown_addons {
        detected.notes.push(format!(
            "app.json lists the add-on {plan}, which Onward does not provide."
        ));
    }
    if !app.variables.is_empty() {
        detected.notes.push(format!(
            "Onward does not set these variables of app.json. Set them if you have not already: {}.",
            app.variables.join(", ")
        ));
    }
}
