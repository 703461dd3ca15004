//! Reads Heroku's `app.json`.

use crate::Detected;
use crate::shell::is_plain;
use crate::source::{Source, items, keys};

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

pub(crate) fn apply(source: &Source<'_>, detected: &mut Detected) {
    let app = match source.json("app.json") {
        Ok(app) => app.unwrap_or_default(),
        Err(error) => {
            return detected.notes.push(format!(
                "Skipped any add-ons and variables in app.json, because {error}."
            ));
        }
    };
    if !app.is_object() || keys(&app).any(|key| FOREIGN_KEYS.contains(&key)) {
        return;
    }
    // Apps written for Heroku test this variable to select their production settings.
    detected.env.insert("DYNO".to_owned(), "web.1".to_owned());
    let plans = items(&app["addons"]).filter_map(|addon| addon.as_str().or(addon["plan"].as_str()));
    for plan in plans.filter(|plan| is_plain(plan)).take(20) {
        match ADDONS.iter().find(|(part, _)| plan.contains(part)) {
            Some((_, addon)) if detected.addons.iter().any(|known| known == addon) => {}
            Some((_, addon)) => detected.addons.push((*addon).to_owned()),
            None => detected.notes.push(format!(
                "app.json lists the add-on {plan}, which Onward does not provide."
            )),
        }
    }
    let variables: Vec<&str> = keys(&app["env"])
        .filter(|name| is_plain(name) && *name != "BUILDPACK_URL" && app["env"][name]["required"] != false)
        .take(20)
        .collect();
    if !variables.is_empty() {
        detected.notes.push(format!(
            "Onward does not set the variables that app.json lists. Set them if you have not already: {}.",
            variables.join(", ")
        ));
    }
}
