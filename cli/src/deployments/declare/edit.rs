//! Applies the arguments of `app set` to a declaration.

use super::arguments::{CRLF_ADVICE, Set};
use crate::shell::{Failure, LabelChange, Result, unique};
use onward_api_client::wire::latest::apps::{Auth, Route, Spec};
use serde_json::{Value, json};

/// Sets the field at a path such as `resources.memory_mib`, or removes it for `null`; returns what was there.
fn put(spec: &mut Value, path: &str, value: Value) -> Option<Value> {
    let fields = spec.as_object_mut()?;
    // The key of a rule has the dots of its host.
    let is_key = |end: &usize| path[..*end].contains('/') && fields.contains_key(&path[..*end]);
    let mut ends = path.match_indices('.').map(|(at, _)| at).chain([path.len()]);
    let end = ends.clone().rfind(is_key).or(ends.next()).unwrap_or(path.len());
    match path.get(end + 1..).map(|rest| (&path[..end], rest)) {
        Some((first, rest)) if value.is_null() => put(fields.get_mut(first)?, rest, value),
        Some((first, rest)) => put(fields.entry(first).or_insert(json!({})), rest, value),
        None if value.is_null() => fields.remove(path),
        None => fields.insert(path.to_owned(), value),
    }
}

fn parsed(spec: Value) -> Result<Spec> {
    serde_json::from_value(spec)
        .map_err(|error| Failure::usage(format!("invalid app configuration: {error}")))
}

/// A declaration with what the arguments name, and without the fields that cannot go with that.
pub(super) fn changed(mut spec: Value, mut set: Set) -> Result<Spec> {
    for field in &set.unset {
        // Accept a flag's spelling, such as `base-image`. Nested paths contain names that users chose.
        let path = if field.contains('.') {
            field.clone()
        } else {
            field.replace('-', "_")
        };
        if put(&mut spec, &path, Value::Null).is_none() {
            return Err(Failure::usage(format!(
                "cannot unset `{field}`: the field is not set; `onward app get {} -o yaml` lists the \
                 current fields under `spec`",
                set.app
            )));
        }
        if let Some(job) = path.strip_prefix("jobs.") {
            put(&mut spec, &format!("job_options.{job}"), Value::Null);
        } else if path == "jobs" {
            put(&mut spec, "job_options", Value::Null);
        }
    }
    let had_command = !(spec["image"].is_null() && spec["dockerfile"].is_null());
    if set.image.as_ref().or(set.dockerfile.as_ref()).is_some() && !had_command {
        put(&mut spec, "run", Value::Null);
    }
    if set.repository.is_some() && spec["source"].is_null() {
        spec["source"] = json!({"ref": "main"});
    }
    // Otherwise, any branch could modify production data.
    if set.previews.is_some() && spec["previews"].is_null() {
        put(&mut spec, "previews.inherit", json!(false));
    }
    for names in [&mut set.uses, &mut set.needs].into_iter().flatten() {
        names.retain(|name| !name.is_empty());
    }
    let named: [(&str, Value, &[&str]); 50] = [
        (
            "image",
            json!(set.image),
            &[
                "source",
                "archive",
                "build",
                "build_env",
                "build_secrets",
                "dockerfile",
                "base_image",
                "static",
                "spa",
                "detect",
                "directory",
                "system_packages",
                "runtime",
                "install",
                "apply_manifest",
            ],
        ),
        ("archive", json!(set.archive), &["source", "image"]),
        ("source.repository", json!(set.repository), &["archive", "image"]),
        ("source.ref", json!(set.reference), &[]),
        ("dockerfile", json!(set.dockerfile), &["build", "base_image"]),
        ("base_image", json!(set.base_image), &["dockerfile"]),
        ("build", json!(set.build), &["dockerfile"]),
        ("run", json!(set.run), &["static", "spa"]),
        ("static", json!(set.static_folder), &["run"]),
        ("spa", json!(set.spa.then_some(true)), &[]),
        (
            "protocol",
            json!(set.tcp.then_some("tcp")),
            &["routes", "route_options", "health.http_path"],
        ),
        ("detect", json!(set.detect), &[]),
        ("apply_manifest", json!(set.apply_manifest), &[]),
        ("install", json!(set.install), &[]),
        ("directory", json!(set.directory), &[]),
        ("needs", json!(set.needs), &[]),
        ("port", json!(set.port), &[]),
        ("before", json!(set.before), &[]),
        ("health.http_path", json!(set.health), &[]),
        ("resources.memory_mib", json!(set.memory), &[]),
        (
            "resources.cpu_milli",
            json!(set.cpus.map(|cpus| (cpus * 1000.0).round() as u32)),
            &[],
        ),
        ("replicas", json!(set.replicas), &["every_node", "scale"]),
        ("scale.min", json!(set.min_replicas), &["every_node"]),
        ("scale.max", json!(set.max_replicas), &["every_node"]),
        ("scale.concurrency", json!(set.concurrency), &[]),
        (
            "scale.idle_s",
            json!(set.idle.map(|idle| idle.as_millis().div_ceil(1000) as u64)),
            &[],
        ),
        ("rollout_batch", json!(set.rollout_batch), &[]),
        ("reserve.memory_mib", json!(set.reserve_memory), &[]),
        ("reserve.cpu_milli", json!(set.reserve_cpus), &[]),
        ("reserve.gpus", json!(set.reserve_gpus), &[]),
        ("single", json!(set.single), &[]),
        ("publish_at", json!(set.publish_at), &[]),
        ("log_requests", json!(set.log_requests), &[]),
        ("ignore", json!(set.ignore), &[]),
        ("route_options./.sticky", json!(set.sticky), &[]),
        ("route_options./.http2", json!(set.http2), &[]),
        ("route_options./.body_mib", json!(set.max_body), &[]),
        ("route_options./.requests_per_s", json!(set.max_rate), &[]),
        ("route_options./.https_only", json!(set.https_only), &[]),
        ("route_options./.hsts_s", json!(set.hsts), &[]),
        ("auth./.mode", json!(set.auth), &[]),
        ("login_secret", json!(set.login_secret), &[]),
        ("push.deploy", json!(set.deploy_on_push), &[]),
        ("push.refuse_failed", json!(set.refuse_failed), &[]),
        ("push.report", json!(set.report), &[]),
        ("previews.host", json!(set.previews), &[]),
        ("previews.inherit", json!(set.preview_inherit), &[]),
        ("uses", json!(set.uses), &[]),
        ("placement.selector", json!(set.on), &[]),
        ("placement.spread", json!(set.spread), &[]),
    ];
    for (field, value, displaced) in named.into_iter().filter(|(_, value, _)| !value.is_null()) {
        for other in displaced {
            put(&mut spec, other, Value::Null);
        }
        put(&mut spec, field, value);
    }
    let jobs = set
        .job
        .as_chunks()
        .0
        .iter()
        .map(|[name, schedule, run]| (name.clone(), (schedule, run)));
    for (name, (schedule, run)) in unique("job", jobs.collect())? {
        let job = &mut spec["jobs"][name];
        (job["schedule"], job["run"]) = (json!(Some(schedule).filter(|it| !it.is_empty())), json!(run));
    }
    for [job, option] in set.job_option.as_chunks().0 {
        let (name, value) = job_option(option)?;
        spec["job_options"][job][name] = value;
    }
    let mut spec = parsed(spec)?;
    set.env.append(&mut set.variables);
    change_lists(&mut spec, set)?;
    Ok(spec)
}

/// `NAME=VALUE`, or `NAME-` for the default.
fn job_option(option: &str) -> Result<(&str, Value)> {
    let invalid =
        |expected: &str| Failure::usage(format!("invalid job option `{option}`: expected {expected}"));
    match option.split_once('=') {
        Some((name @ "selector", selector)) => Ok((name, json!(selector))),
        Some((name, value)) => Ok((
            name,
            json!(
                value
                    .parse::<u32>()
                    .map_err(|_| invalid("a whole number without a unit"))?
            ),
        )),
        None => Ok((
            option
                .strip_suffix('-')
                .ok_or_else(|| invalid("NAME=VALUE, or NAME- to reset it"))?,
            Value::Null,
        )),
    }
}

/// Changes by name; a removal is `None`.
fn by_name(
    what: &str,
    changes: Vec<LabelChange>,
) -> Result<std::collections::BTreeMap<String, Option<String>>> {
    for change in &changes {
        // A value of several lines, such as a PEM file, may have CRLF on purpose.
        if let LabelChange::Set(name, value) = change
            && value.ends_with('\r')
            && !value.contains('\n')
        {
            return Err(Failure::usage(format!(
                "the value of {what} `{name}` ends with a carriage return; {CRLF_ADVICE}"
            )));
        }
    }
    let pair = |change| match change {
        LabelChange::Set(name, value) => (name, Some(value)),
        LabelChange::Remove(name) => (name, None),
    };
    unique(what, changes.into_iter().map(pair).collect())
}

fn change_auth(spec: &mut Spec, allow: Option<Vec<String>>, public: Vec<String>) -> Result {
    if let Some(allow) = allow {
        let rule = spec.auth.get_mut("/");
        let rule = rule.ok_or_else(|| Failure::usage("`--allow` requires `--auth hard` or `--auth soft`"))?;
        // Entries that come from a roster often end with a space or a carriage return.
        let entries = allow.iter().map(|entry| entry.trim().to_owned());
        rule.allow = entries.filter(|entry| !entry.is_empty()).collect();
    }
    for path in public {
        if !path.starts_with('/') {
            return Err(Failure::usage(format!(
                "invalid public path `{path}`: it must start with `/`"
            )));
        }
        let key = |path: &str| format!("/{}", path.trim_matches('/'));
        match path.strip_suffix('-') {
            Some(removed) => spec.auth.remove(&key(removed)),
            None => spec.auth.insert(key(&path), Auth::default()),
        };
    }
    Ok(())
}

fn change_lists(spec: &mut Spec, set: Set) -> Result {
    change_auth(spec, set.allow, set.public)?;
    set.ingress.apply(spec)?;
    let variable = "environment variable";
    let (env, secrets) = (by_name(variable, set.env)?, by_name(variable, set.secret)?);
    // A variable is one of the two.
    for name in env.keys().chain(secrets.keys()) {
        spec.env.remove(name);
        spec.secrets.remove(name);
    }
    let maps = [
        (&mut spec.env, env),
        (&mut spec.secrets, secrets),
        (&mut spec.build_env, by_name(variable, set.build_env)?),
        (&mut spec.build_secrets, by_name(variable, set.build_secret)?),
        (&mut spec.runtime, by_name("language", set.runtime)?),
        (&mut spec.volumes, by_name("volume", set.volume)?),
    ];
    for (map, changes) in maps {
        for (name, value) in changes {
            map.remove(&name);
            map.extend(value.map(|value| (name, value)));
        }
    }
    for (name, command) in by_name("process", set.process)? {
        match command {
            Some(command) if name == "web" => spec.run = command,
            Some(command) => spec.processes.entry(name).or_default().run = Some(command),
            None => drop(spec.processes.remove(&name)),
        }
    }
    for name in set.system_package {
        match name.strip_suffix('-') {
            Some(removed) => spec.system_packages.remove(removed),
            None => spec.system_packages.insert(name),
        };
    }
    for text in &set.route {
        // A path may end with `-` too.
        match text
            .strip_suffix('-')
            .map(route)
            .filter(|it| it.path == "/" || spec.routes.contains(it))
        {
            Some(removed) => {
                spec.routes.retain(|route| *route != removed);
                // The server would add the route of a redirected host again.
                if let Some(rule) = spec.ingress.get_mut(&format!("{}{}", removed.host, removed.path)) {
                    (rule.redirect, rule.redirect_status) = (None, None);
                }
            }
            None => spec.routes.push(route(text)),
        }
    }
    spec.routes.sort();
    spec.routes.dedup();
    spec.ports
        .retain(|open| set.publish.iter().all(|(named, _)| named.listen != open.listen));
    spec.ports.extend(
        set.publish
            .iter()
            .filter(|(_, is_open)| *is_open)
            .map(|(port, _)| port),
    );
    spec.ports.sort_by_key(|port| port.listen);
    Ok(())
}

/// Accepts a route as a browser shows it. The server reports an invalid host.
pub(in crate::deployments) fn route(text: &str) -> Route {
    let text = text
        .strip_prefix("https://")
        .or(text.strip_prefix("http://"))
        .unwrap_or(text);
    let (host, path) = text.find('/').map_or((text, "/"), |slash| text.split_at(slash));
    Route {
        host: match url::Host::parse(host) {
            Ok(url::Host::Domain(ascii)) => ascii,
            _ => host.to_owned(),
        },
        path: path.to_owned(),
    }
}
