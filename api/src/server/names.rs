//! Replaces the names that a team's members use with the stored names (docs/design/teams.md).

use crate::server::app::App;
use crate::wire::Invalid;
use crate::wire::latest::apps::Spec;
use onward_access::{AuthorizedView, Session};
use onward_statemachine::Fault;
use onward_statemachine::access::Kind;
use onward_statemachine::deployments::addons::{self, Id};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::teams::{self, Object, Owned};
use serde_json::Value;

/// The schemes with which `source.repository` names an object.
const SCHEMES: [(&str, Owned); 2] = [("onward:", Owned::App), ("cluster://", Owned::File)];

/// A caller who is no longer admitted keeps the name, and is refused by the next step.
pub(crate) fn stored_name(session: &Session, kind: Owned, name: &str) -> String {
    let found = session.look(|view| teams::resolve(view, view.grants(), None, &Object::new(kind, name)));
    found.unwrap_or_else(|_| name.to_owned())
}

/// As [`stored_name`]. An app may also be named as `APP/ADDON`.
pub(crate) fn stored_subject(session: &Session, kind: Owned, name: &str) -> String {
    if kind == Owned::App
        && name.contains('/')
        && let Ok(Some(service)) = session.look(|view| service_app(view, name))
    {
        return service.0;
    }
    stored_name(session, kind, name)
}

/// The service app for `APP/ADDON`, if the caller may know of that add-on.
fn service_app(view: &AuthorizedView<'_>, name: &str) -> Result<Option<Name>, Fault> {
    let Some((app, kind)) = name.split_once('/') else {
        return Ok(None);
    };
    let app = teams::resolve(view, view.grants(), None, &Object::new(Owned::App, app))?;
    if !view.may_read(Kind::App, app.as_bytes()) {
        return Ok(None);
    }
    let id = Id {
        app: Name(app),
        kind: kind.to_owned(),
    };
    Ok(addons::get(view, &id)?.and_then(|it| Some(it.service?.app)))
}

impl App {
    /// For a parameter that may name an add-on's service app.
    pub(crate) fn stored_app_or_addon(&self, name: &str) -> Name {
        Name(stored_subject(&self.session, Owned::App, name))
    }

    pub(crate) fn stored_app(&self, name: &str) -> String {
        stored_name(&self.session, Owned::App, name)
    }

    /// For `KIND/NAME`. Any other text is unchanged.
    pub(crate) fn stored_object(&self, text: &[u8]) -> Vec<u8> {
        let Some(Object { kind, name }) = str::from_utf8(text).ok().and_then(|text| text.parse().ok()) else {
            return text.to_vec();
        };
        let stored = Object::new(kind, &stored_name(&self.session, kind, &name));
        stored.to_string().into_bytes()
    }

    /// For the role `team:TEAM/APP`. Any other role is unchanged.
    pub(crate) fn resolve_role(&self, role: &mut String) {
        let Some((team, Some(app))) = onward_statemachine::access::team_of_role(role) else {
            return;
        };
        let app = Object::new(Owned::App, app);
        if let Ok(app) = self
            .session
            .look(|view| teams::resolve(view, view.grants(), Some(team), &app))
        {
            *role = format!("{}{team}/{app}", teams::ROLE_PREFIX);
        }
    }

    pub(crate) fn stored_spec(&self, app: &Name, spec: Spec) -> Result<Spec, Invalid> {
        let invalid = |error: serde_json::Error| Invalid::new("spec", error.to_string());
        let given = serde_json::to_value(&spec).map_err(invalid)?;
        let mut stored = given.clone();
        self.resolve_spec(app, &mut stored);
        if stored == given {
            return Ok(spec);
        }
        serde_json::from_value(stored).map_err(invalid)
    }

    /// For the JSON of a declaration, which may be partial or invalid.
    pub(crate) fn resolve_spec(&self, app: &Name, spec: &mut Value) {
        let _ = self.session.look(|view| resolve_spec(view, app, spec));
    }

    /// For the objects of a manifest.
    pub(crate) fn resolve_manifest(&self, objects: &mut [Value]) {
        for object in objects.iter_mut().filter(|object| object["kind"] == "app") {
            let Some(name) = object["name"].as_str().map(|name| self.stored_app(name)) else {
                continue;
            };
            object["name"] = name.clone().into();
            if let Some(spec) = object.get_mut("spec") {
                self.resolve_spec(&Name(name), spec);
            }
        }
    }
}

fn resolve_spec(view: &AuthorizedView<'_>, app: &Name, spec: &mut Value) -> Result<(), Fault> {
    let team = teams::team_of(view, app)?;
    let resolve = |value: &mut Value, scheme: &str, kind| {
        if let Some(name) = value.as_str().and_then(|text| text.strip_prefix(scheme)) {
            let stored = teams::resolve(view, view.grants(), Some(&team), &Object::new(kind, name))?;
            *value = format!("{scheme}{stored}").into();
        }
        Ok::<_, Fault>(())
    };
    let resolve_variables = |fields: &mut Value| {
        for map in ["secrets", "build_secrets"] {
            members(fields, map).try_for_each(|name| resolve(name, "", Owned::Secret))?;
        }
        Ok::<_, Fault>(())
    };
    resolve_variables(spec)?;
    members(spec, "environments").try_for_each(resolve_variables)?;
    spec.get_mut("previews").map_or(Ok(()), resolve_variables)?;
    for (field, kind) in [("login_secret", Owned::Secret), ("archive", Owned::File)] {
        spec.get_mut(field)
            .map_or(Ok(()), |name| resolve(name, "", kind))?;
    }
    if let Some(group) = spec.pointer_mut("/service/group") {
        resolve(group, "", Owned::App)?;
    }
    for name in members(spec, "ingress").filter_map(|rule| rule.get_mut("basic_auth")) {
        if name != "" {
            resolve(name, "", Owned::Secret)?;
        }
    }
    for name in members(spec, "files").filter_map(|file| file.get_mut("secret")) {
        resolve(name, "", Owned::Secret)?;
    }
    if let Some(container) = spec.get_mut("container") {
        members(container, "placeholders").try_for_each(|name| resolve(name, "", Owned::Secret))?;
        for mount in members(container, "mounts") {
            mount
                .get_mut("secret")
                .map_or(Ok(()), |name| resolve(name, "", Owned::Secret))?;
            if let Some((file, digest)) = mount["archive"].as_str().and_then(|it| it.rsplit_once('@')) {
                let file = teams::resolve(view, view.grants(), Some(&team), &Object::new(Owned::File, file))?;
                mount["archive"] = format!("{file}@{digest}").into();
            }
        }
    }
    if let Some(url) = spec.pointer_mut("/source/repository") {
        SCHEMES
            .into_iter()
            .try_for_each(|(scheme, kind)| resolve(url, scheme, kind))?;
    }
    Ok(())
}

/// The values of the map in a field.
fn members<'a>(fields: &'a mut Value, field: &str) -> impl Iterator<Item = &'a mut Value> {
    let map = fields.get_mut(field).and_then(Value::as_object_mut);
    map.into_iter().flat_map(|map| map.values_mut())
}
