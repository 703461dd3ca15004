//! Reads the server and the credentials of one context from a kubeconfig file.

use crate::shell::{Failure, Result, text};
use base64::prelude::{BASE64_STANDARD, Engine};
use onward_api_client::wire::kubernetes::Login;
use onward_api_client::yaml;
use serde_json::{Value, json};
use std::path::Path;
use std::process::{Command, Stdio};

type Parsed<T> = std::result::Result<T, String>;

pub(super) fn read(path: &Path, context: Option<&str>) -> Result<Login> {
    let directory = path.parent().unwrap_or(path);
    read_text(path)
        .and_then(|text| parse(&text, directory, context))
        .map_err(|reason| Failure::usage(format!("cannot use kubeconfig {}: {reason}", path.display())))
}

fn read_text(path: &Path) -> Parsed<String> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
    text::decode(&bytes, None).map_err(|error| error.to_string())
}

/// The entry of `clusters`, `contexts` or `users` with this name.
fn entry<'a>(config: &'a Value, kind: &str, name: &str) -> Parsed<&'a Value> {
    let entries = || config[format!("{kind}s")].as_array().into_iter().flatten();
    let found = entries().find(|entry| entry["name"] == name);
    found.map(|entry| &entry[kind]).ok_or_else(|| {
        let names = Vec::from_iter(entries().filter_map(|entry| entry["name"].as_str()));
        format!("it has no {kind} `{name}` (it has: {})", names.join(", "))
    })
}

/// The content of `FIELD-data`, or of the file in `FIELD`.
fn content(entry: &Value, field: &str, directory: &Path) -> Parsed<Option<String>> {
    if let Some(data) = entry[format!("{field}-data")].as_str() {
        let bytes = BASE64_STANDARD
            .decode(String::from_iter(data.split_whitespace()))
            .ok();
        let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
        return text.map(Some).ok_or_else(|| {
            format!("`{field}-data` is not PEM in base64; `kubectl config view` omits it without --raw")
        });
    }
    let read =
        |name| read_text(&directory.join(name)).map_err(|error| format!("cannot read {name}: {error}"));
    entry[field].as_str().map(read).transpose()
}

/// Runs a credential plugin, as `kubectl` does, and returns the `status` of its response.
fn run_plugin(exec: &Value, directory: &Path) -> Parsed<Value> {
    let program = exec["command"].as_str().ok_or("`exec` has no command")?;
    let mut command = if program.contains('/') {
        Command::new(directory.join(program))
    } else {
        Command::new(program)
    };
    command.args(
        exec["args"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str),
    );
    let variables = exec["env"].as_array().into_iter().flatten();
    command.envs(variables.filter_map(|variable| variable["name"].as_str().zip(variable["value"].as_str())));
    let info =
        json!({"apiVersion": exec["apiVersion"], "kind": "ExecCredential", "spec": {"interactive": false}});
    let output = command
        .env("KUBERNETES_EXEC_INFO", info.to_string())
        .stderr(Stdio::inherit())
        .output();
    let output = output.map_err(|error| format!("cannot run its credential plugin `{program}`: {error}"))?;
    let response = serde_json::from_slice::<Value>(&output.stdout)
        .ok()
        .filter(|_| output.status.success());
    let response = response.ok_or_else(|| {
        format!(
            "its credential plugin `{program}` returned no credentials ({})",
            output.status
        )
    })?;
    Ok(response["status"].clone())
}

fn parse(text: &str, directory: &Path, context: Option<&str>) -> Parsed<Login> {
    // The parser's message could quote a credential.
    let documents = yaml::documents(text).map_err(|_| "it is not valid YAML")?;
    let config = documents
        .first()
        .filter(|config| config["clusters"].is_array())
        .ok_or("it has no `clusters`")?;
    let context = context
        .or(config["current-context"].as_str())
        .filter(|name| !name.is_empty());
    let context = entry(
        config,
        "context",
        context.ok_or("it has no current context; pass --context")?,
    )?;
    let cluster = entry(config, "cluster", context["cluster"].as_str().unwrap_or_default())?;
    let user = entry(config, "user", context["user"].as_str().unwrap_or_default())?;
    for field in ["insecure-skip-tls-verify", "tls-server-name", "proxy-url"] {
        if !cluster[field].is_null() && cluster[field] != false {
            return Err(format!(
                "`{field}` is not supported; use a server URL that its certificate is valid for, and the cluster's CA"
            ));
        }
    }
    let owned = |value: &Value| value.as_str().map(str::to_owned);
    let temporary = user["exec"].is_object();
    let (token, certificate, key) = if temporary {
        let status = run_plugin(&user["exec"], directory)?;
        (
            owned(&status["token"]),
            owned(&status["clientCertificateData"]),
            owned(&status["clientKeyData"]),
        )
    } else {
        (
            owned(&user["token"]).or(content(user, "tokenFile", directory)?),
            content(user, "client-certificate", directory)?,
            content(user, "client-key", directory)?,
        )
    };
    let certificate = certificate
        .zip(key)
        .map(|(certificate, key)| format!("{certificate}\n{key}"));
    if token.is_none() && certificate.is_none() {
        return Err("its user has no token, client certificate with a key, or `exec` plugin".to_owned());
    }
    Ok(Login {
        server: owned(&cluster["server"]).ok_or("its cluster has no server")?,
        ca: content(cluster, "certificate-authority", directory)?,
        token: token.map(|token| token.trim().to_owned()),
        certificate,
        temporary,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(cluster: &str, user: &str, context: Option<&str>) -> Parsed<Login> {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("ca.crt"), "CA").unwrap();
        let text = format!(
            "\u{feff}current-context: a\r\ncontexts: [{{name: a, context: {{cluster: c, user: u}}}}]\r\n\
             clusters: [{{name: c, cluster: {{server: 'https://k', {cluster}}}}}]\r\nusers: [{{name: u, user: {{{user}}}}}]\r\n"
        );
        parse(&text, directory.path(), context)
    }

    #[test]
    fn credentials_come_from_fields_files_and_plugins() {
        let read = login(
            "certificate-authority: ca.crt",
            "client-certificate-data: QQ==, client-key-data: Qg==",
            None,
        )
        .unwrap();
        assert_eq!(
            (read.ca.as_deref(), read.certificate.as_deref()),
            (Some("CA"), Some("A\nB"))
        );
        let read = login(
            "",
            r#"exec: {command: echo, args: ['{"status": {"token": "t"}}']}"#,
            None,
        )
        .unwrap();
        assert_eq!((read.token.as_deref(), read.temporary), (Some("t"), true));
    }

    #[test]
    fn errors_name_their_cause() {
        for (cluster, user, context, message) in [
            ("", "token: t", Some("b"), "no context `b` (it has: a)"),
            (
                "insecure-skip-tls-verify: true",
                "token: t",
                None,
                "not supported",
            ),
            (
                "certificate-authority-data: DATA+OMITTED",
                "token: t",
                None,
                "--raw",
            ),
            (
                "certificate-authority: missing.crt",
                "token: t",
                None,
                "cannot read missing.crt",
            ),
            ("", "username: ann", None, "no token"),
            ("", "exec: {command: 'false'}", None, "returned no credentials"),
        ] {
            let error = login(cluster, user, context).unwrap_err();
            assert!(error.contains(message), "{error}");
        }
    }
}
