//! The recipe of a build as text: a shell command, or text with a zero byte, which no command has.

use crate::deployments::builds::Recipe;

const PULL: &str = "\0pull ";
const DOCKERFILE: &str = "\0dockerfile ";
const WITHIN: &str = "\0within ";
const DETECTED: &str = "\0detected ";

fn text_of(recipe: &Recipe) -> Option<String> {
    Some(match recipe {
        Recipe::Tree => return None,
        Recipe::Detected(plan) => {
            let json = serde_json::to_string(plan).expect("a plan contains only text");
            format!("{DETECTED}{json}")
        }
        Recipe::Shell(command) => command.clone(),
        Recipe::Pull { image } => format!("{PULL}{image}"),
        Recipe::Dockerfile { path } => format!("{DOCKERFILE}{path}"),
        Recipe::Within { image, command } => match command {
            Some(command) => format!("{WITHIN}{image} {command}"),
            None => format!("{WITHIN}{image}"),
        },
        Recipe::Extract { folder, image } => {
            format!("static {folder}\0{}", text_of(image).unwrap_or_default())
        }
    })
}

/// Only the exact spelling of [`text_of`] is a plan, which keeps the conversion lossless.
fn detected(text: &str) -> Option<Recipe> {
    let recipe = Recipe::Detected(serde_json::from_str(text.strip_prefix(DETECTED)?).ok()?);
    (text_of(&recipe).as_deref() == Some(text)).then_some(recipe)
}

impl From<Recipe> for Option<String> {
    fn from(recipe: Recipe) -> Self {
        text_of(&recipe)
    }
}

impl From<Option<String>> for Recipe {
    fn from(text: Option<String>) -> Self {
        let Some(text) = text else { return Recipe::Tree };
        if let Some(image) = text.strip_prefix(PULL) {
            Recipe::Pull { image: image.into() }
        } else if let Some(path) = text.strip_prefix(DOCKERFILE) {
            Recipe::Dockerfile { path: path.into() }
        } else if let Some(rest) = text.strip_prefix(WITHIN) {
            let (image, command) = rest.split_once(' ').unzip();
            Recipe::Within {
                image: image.unwrap_or(rest).into(),
                command: command.map(Into::into),
            }
        } else {
            detected(&text).unwrap_or(Recipe::Shell(text))
        }
    }
}

/// `decide` compares recipes, and members of every release have to decide alike: by the text.
impl PartialEq for Recipe {
    fn eq(&self, other: &Self) -> bool {
        text_of(self) == text_of(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::deployments::apps::{EnvValue, Site, SourceId};
    use crate::deployments::builds::Inputs;

    #[test]
    fn recipes_are_read_from_their_text_and_written_to_the_same() {
        for (text, meaning) in [
            (None, ""),
            (Some("pull x"), "pull x"),
            (Some("\0pull nginx"), "docker pull nginx"),
            (Some("\0dockerfile a b"), "docker build --file a b ."),
            (Some("\0within node:22 npm ci"), "npm ci (in node:22)"),
            (Some("\0within node:22"), "copy the source (in node:22)"),
        ] {
            let recipe = Recipe::from(text.map(str::to_owned));
            assert_eq!(recipe.to_string(), meaning);
            assert_eq!(text_of(&recipe).as_deref(), text);
        }
    }

    /// The folder of a build is named by a digest of this JSON.
    #[test]
    fn inputs_keep_their_json() {
        let commit = "0".repeat(40);
        let inputs = Inputs {
            commit: SourceId::parse(&commit).expect("40 digits"),
            recipe: Recipe::Dockerfile { path: "D".into() },
            env: [("A".to_owned(), EnvValue::Secret("db".into()))].into(),
        };
        let site = Site {
            folder: "dist".into(),
            spa: false,
        };
        let rest = r#""command":"static dist\u0000\u0000dockerfile D","env":{"A":"\u0000db"}"#;
        let json = serde_json::to_string(&site.inputs(&inputs)).expect("JSON");
        assert_eq!(json, format!("{{\"commit\":\"{commit}\",{rest}}}"));
    }
}
