//! The `onward.yaml` that `onward app init` writes.

use crate::shell::{Result, yaml};
use onward_runner_detect::Detected;
use serde_json::{Value, json};

/// Detected commands are only comments, so that later deploys follow changes in the repository.
pub(super) fn render(app: &str, directory: Option<&str>, detected: &Detected) -> Result<String> {
    let mut text = "# Onward reads this file at each push.\nkind: app\n".to_owned();
    text += &field("", "name", &json!(app))?;
    text += "spec:\n  detect: true\n";
    if let Some(directory) = directory {
        text += &field("  ", "directory", &json!(directory))?;
    }
    if !detected.addons.is_empty() {
        text += &format!("  needs: [{}]\n", detected.addons.join(", "));
    }
    let site = detected.site.as_ref();
    let mut suggestions = String::new();
    for (name, value) in [
        ("build", json!(detected.build)),
        ("run", json!(detected.run)),
        ("static", json!(site.map(|site| &site.directory))),
        ("spa", json!(site.map(|site| site.spa))),
    ] {
        if !value.is_null() {
            suggestions += &field("  # ", name, &value)?;
        }
    }
    if !suggestions.is_empty() {
        text += "\n  # Each deploy detects the following values. To override one, uncomment and edit it.\n";
        text += &suggestions;
    }
    Ok(text)
}

/// One field in YAML, with `prefix` before each of its lines.
fn field(prefix: &str, name: &str, value: &Value) -> Result<String> {
    let text = yaml(&json!({name: value}))?;
    Ok(text.lines().flat_map(|line| [prefix, line, "\n"]).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_api_client::wire::manifest::App;
    use onward_api_client::yaml::{documents, read};
    use onward_runner_detect::Site;

    fn document(text: &str) -> Value {
        let [mut document] = documents(text).unwrap().try_into().unwrap();
        assert_eq!(document.as_object_mut().unwrap().remove("kind").unwrap(), "app");
        read::<App>(&document).unwrap();
        document
    }

    #[test]
    fn without_findings_the_file_only_enables_detection() {
        let text = render("2048", None, &Detected::default()).unwrap();
        assert_eq!(document(&text), json!({"name": "2048", "spec": {"detect": true}}));
    }

    #[test]
    fn detected_commands_apply_only_when_uncommented() {
        let detected = Detected {
            build: Some("echo 'a: b' # c\nnpm run build".to_owned()),
            run: Some("gunicorn app:app --bind \"$HOST:$PORT\"".to_owned()),
            site: Some(Site {
                directory: "dist".to_owned(),
                spa: true,
            }),
            addons: vec!["postgres".to_owned(), "redis".to_owned()],
            ..Detected::default()
        };
        let text = render("shop", Some("web"), &detected).unwrap();
        let mut expected = json!({"detect": true, "directory": "web", "needs": ["postgres", "redis"]});
        assert_eq!(document(&text)["spec"], expected);

        let enabled = text.replace("  # Each", "# Each").replace("\n  # ", "\n  ");
        expected["build"] = json!(detected.build);
        expected["run"] = json!(detected.run);
        expected["static"] = json!("dist");
        expected["spa"] = json!(true);
        assert_eq!(document(&enabled)["spec"], expected);
    }
}
