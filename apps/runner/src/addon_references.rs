//! Replaces `{addon.NAME}` in the values of an app's variables with the variable that an add-on provides.

use onward_statemachine::deployments::apps::{Env, EnvValue};
use std::collections::BTreeMap;

const OPENING: &str = "{addon.";

pub(crate) fn expand(env: &Env, provided: &BTreeMap<String, String>) -> Result<Env, String> {
    let mut expanded = env.clone();
    for (variable, value) in &mut expanded {
        if let EnvValue::Plain(text) = value {
            *text = expand_text(text, provided).map_err(|name| {
                let known = Vec::from_iter(provided.keys().map(String::as_str)).join(", ");
                let advice = match known.as_str() {
                    "" => "the app has no add-on".to_owned(),
                    known => format!("its add-ons set only {known}"),
                };
                format!("variable `{variable}` refers to `{OPENING}{name}}}`, but {advice}; correct or unset the variable with `onward env`")
            })?;
        }
    }
    Ok(expanded)
}

/// Fails with the name of a variable that is not provided.
fn expand_text(text: &str, provided: &BTreeMap<String, String>) -> Result<String, String> {
    let mut parts = text.split(OPENING);
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once('}').filter(|(name, _)| is_name(name)) {
            Some((name, rest)) => expanded.extend([provided.get(name).ok_or(name)?.as_str(), rest]),
            None => expanded.extend([OPENING, part]),
        }
    }
    Ok(expanded)
}

/// Lowercase text is more likely a template of the app's own.
fn is_name(text: &str) -> bool {
    !text.is_empty()
        && text
            .bytes()
            .all(|it| matches!(it, b'A'..=b'Z' | b'0'..=b'9' | b'_'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_references_in_the_apps_own_text_are_replaced() {
        let provided = [("HOST", "db"), ("ODD", "{addon.HOST}")];
        let provided = provided
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        for (text, expected) in [
            ("jdbc://{addon.HOST}/{addon.HOST}", Ok("jdbc://db/db")),
            ("{addon.ODD}", Ok("{addon.HOST}")),
            (
                "{addon.name} {addon.} {addon.HOST",
                Ok("{addon.name} {addon.} {addon.HOST"),
            ),
            ("{addon.{addon.HOST}}", Ok("{addon.db}")),
            ("{addon.HOTS}", Err("HOTS")),
        ] {
            let expanded = expand_text(text, &provided);
            assert_eq!(expanded.as_deref().map_err(String::as_str), expected);
        }
    }
}
