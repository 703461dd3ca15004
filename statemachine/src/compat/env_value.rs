//! The value of an environment variable as text, in which a zero byte marks the name of a secret.

use crate::deployments::apps::EnvValue;

/// No accepted plain value contains this character: an environment cannot hold it.
const MARK: char = '\0';

fn secret_in(text: &str) -> Option<&str> {
    text.strip_prefix(MARK).filter(|name| !name.contains(MARK))
}

impl From<String> for EnvValue {
    fn from(text: String) -> Self {
        match secret_in(&text) {
            Some(name) => EnvValue::Secret(name.to_owned()),
            None => EnvValue::Plain(text),
        }
    }
}

impl From<EnvValue> for String {
    fn from(value: EnvValue) -> Self {
        match value {
            EnvValue::Secret(name) => format!("{MARK}{name}"),
            // A second mark keeps it from being read as a secret; `decide` refuses it for either.
            EnvValue::Plain(text) if secret_in(&text).is_some() => format!("{text}{MARK}"),
            EnvValue::Plain(text) => text,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_text_is_written_as_it_was_read_and_a_plain_value_never_becomes_a_secret() {
        assert_eq!(EnvValue::from("\0db".to_owned()), EnvValue::Secret("db".into()));
        for text in ["", "db", "\0", "\0db", "\0db\0", "d\0b"] {
            assert_eq!(String::from(EnvValue::from(text.to_owned())), text);
            let stored = String::from(EnvValue::Plain(text.to_owned()));
            assert_eq!(EnvValue::from(stored).secret(), None, "{text:?}");
        }
    }
}
