//! Templates: the language is that of Jinja (minijinja), with every use of something undefined an error.

use crate::variables::Variables;
use minijinja::machinery::{Instruction, get_compiled_template};
use minijinja::syntax::SyntaxConfig;
use minijinja::value::{Kwargs, Serde};
use minijinja::{AutoEscape, Environment, Error, ErrorKind, Template, UndefinedBehavior};
use onward_access::Binding;
use onward_statemachine::deployments::agents::Roles;
use onward_statemachine::machines::assets;
use onward_statemachine::machines::netboot::Kind;
use onward_statemachine::machines::registry::{self, Assigned, Machine};
use onward_statemachine::{Fault, View};

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

use std::sync::{Arc, Mutex, PoisonError};

/// The most steps of the template engine for one document.
pub const FUEL: u64 = 200_000;

/// The largest document, in bytes.
pub const OUTPUT_BYTES_MAX: usize = 4 << 20;

/// The variables of a template. `docs/guides/network-boot.md` describes them, and the functions `asset`, `secret`, `join_token`
/// and `tang`.
pub const VARIABLES: [&str; 12] = [
    "addresses",
    "base_url",
    "bmc",
    "index",
    "interfaces",
    "labels",
    "macs",
    "name",
    "rack",
    "role",
    "serial",
    "state",
];

/// A template to render.
#[derive(Debug, Clone, Copy)]
pub struct Source<'a> {
    /// Its name, for messages.
    pub name: &'a str,
    pub kind: Kind,
    pub body: &'a str,
}

/// Why a template makes no document. Lines count from 1.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    /// The template has a syntax error.
    #[error("boot template `{name}`, line {line}: {reason}")]
    Syntax {
        name: String,
        line: usize,
        reason: String,
    },
    /// The template names an unknown variable.
    #[error("boot template `{name}`, line {line}: unknown variable `{variable}` (available: {})", VARIABLES.join(", "))]
    UnknownVariable {
        name: String,
        /// The line of its first use.
        line: usize,
        variable: String,
    },
    /// It uses a filter or a test that the engine does not have.
    #[error("boot template `{name}`, line {line}: unknown {what} `{used}`")]
    UnknownTool {
        name: String,
        line: usize,
        /// `filter` or `test`.
        what: &'static str,
        /// The name that the template uses.
        used: String,
    },
    /// Rendering fails for this machine.
    #[error("boot template `{name}`, line {line}, for machine `{serial}`: {reason}")]
    Failed {
        name: String,
        line: usize,
        serial: String,
        reason: String,
    },
    /// The rendered document is too large.
    #[error(
        "output of boot template `{name}` is too large for machine `{serial}` (maximum {OUTPUT_BYTES_MAX} \
         bytes)"
    )]
    TooLarge { name: String, serial: String },
    /// The rendered document must be JSON and is not.
    #[error("boot template `{name}` produced invalid JSON at output line {line}, column {column}: {reason}")]
    NotJson {
        name: String,
        /// The line in the rendered document.
        line: usize,
        column: usize,
        reason: String,
    },
}

/// Whether `body` can be a template of this kind: its syntax, the variables, filters and tests that it names, and, where it
/// is the same for every machine, its document.
pub fn check_template(source: Source<'_>) -> Result<(), TemplateError> {
    let Source { name, kind, body } = source;
    let environment = environment(With::default(), "", Arc::default());
    let template = environment
        .template_from_named_str(name, body)
        .map_err(|error| syntax(name, &error))?;
    let globals: BTreeSet<&str> = environment.globals().map(|(name, _)| name).collect();
    let mut named: Vec<String> = template.undeclared_variables(false).into_iter().collect();
    named.sort();
    let known = |variable: &str| VARIABLES.contains(&variable) || globals.contains(variable);
    if let Some(variable) = named.into_iter().find(|variable| !known(variable)) {
        let line = body
            .lines()
            .position(|line| line.contains(&variable))
            .map_or(1, |at| at + 1);
        let name = name.to_owned();
        return Err(TemplateError::UnknownVariable { name, line, variable });
    }
    if let Some((line, what, used)) = unknown_tool(&template) {
        let (name, used) = (name.to_owned(), used.to_owned());
        return Err(TemplateError::UnknownTool {
            name,
            line,
            what,
            used,
        });
    }
    let constant = !["{{", "{%", "{#"].iter().any(|tag| body.contains(tag));
    if constant {
        check_document(name, kind, body)?;
    }
    Ok(())
}

/// The first unknown filter or test: its line, kind and name. The engine looks them up only while rendering, and only
/// in the branches that a machine takes.
fn unknown_tool<'a>(template: &'a Template<'a, 'a>) -> Option<(usize, &'static str, &'a str)> {
    let compiled = get_compiled_template(template);
    let mut state = template.new_state();
    for instructions in std::iter::once(&compiled.instructions).chain(compiled.blocks.values()) {
        let mut index = 0;
        while let Some(instruction) = instructions.get(index) {
            let unknown = match instruction {
                Instruction::ApplyFilter(name, ..) => {
                    let tried = state.apply_filter(name, &[]).err();
                    let unknown = tried.is_some_and(|error| error.kind() == ErrorKind::UnknownFilter);
                    unknown.then_some(("filter", *name))
                }
                Instruction::PerformTest(name, ..) => {
                    let tried = state.perform_test(name, &[]).err();
                    let unknown = tried.is_some_and(|error| error.kind() == ErrorKind::UnknownTest);
                    unknown.then_some(("test", *name))
                }
                _ => None,
            };
            if let Some((what, name)) = unknown {
                return Some((instructions.get_line(index).unwrap_or(1), what, name));
            }
            index += 1;
        }
    }
    None
}

/// The inputs of rendering besides the machine.
#[derive(Debug, Clone, Default)]
pub(crate) struct With {
    /// Secret values by name. A missing secret is rendered as its name.
    pub(crate) secrets: BTreeMap<String, String>,
    /// The version of each asset that the machine gets.
    pub(crate) assets: BTreeMap<String, String>,
    /// The machine's host name.
    pub(crate) name: Option<String>,
    /// Without it, `join_token()` is rendered as a placeholder.
    pub(crate) join_token: Option<String>,
    /// Without it, `tang()` returns placeholders.
    pub(crate) tang: Option<Binding>,
    pub(crate) interfaces: Vec<registry::Interface>,
    pub(crate) addresses: Vec<Assigned>,
}

impl With {
    /// The inputs that the state has.
    pub(crate) fn of(view: &dyn View, machine: &Machine) -> Result<Self, Fault> {
        Ok(With {
            assets: assets::chosen(view, machine)?,
            name: registry::host_name(view, &machine.serial)?,
            interfaces: registry::interfaces(view, &machine.serial)?,
            addresses: registry::assigned(view, machine)?,
            ..With::default()
        })
    }
}

/// The credentials that a template has asked for.
#[derive(Debug, Default)]
pub(crate) struct Credentials {
    pub(crate) secrets: BTreeSet<String>,
    /// The roles in its last call of `join_token()`.
    pub(crate) join_token: Option<Roles>,
    pub(crate) tang: bool,
}

/// The document that `source` makes for `machine`, which reached this node under `base_url`, and what the template asked for.
pub(crate) fn render(
    source: Source<'_>,
    machine: &Machine,
    base_url: &str,
    with: With,
) -> Result<(String, Credentials), TemplateError> {
    let Source { name, kind, body } = source;
    let asked = Arc::new(Mutex::new(Credentials::default()));
    let variables = minijinja::Value::from(Serde(Variables::of(machine, &with, base_url)));
    let environment = environment(with, base_url, asked.clone());
    let template = environment
        .template_from_named_str(name, body)
        .map_err(|error| syntax(name, &error))?;
    let mut output = Bounded(Vec::new());
    template
        .render_captured_to(variables, &mut output)
        .map_err(|error| failed(name, machine, &error))?;
    let document = String::from_utf8_lossy(&output.0).into_owned();
    check_document(name, kind, &document)?;
    let asked = std::mem::take(&mut *asked.lock().unwrap_or_else(PoisonError::into_inner));
    Ok((document, asked))
}

fn environment(with: With, base_url: &str, asked: Arc<Mutex<Credentials>>) -> Environment<'static> {
    let With {
        secrets,
        assets,
        join_token,
        tang,
        ..
    } = with;
    let mut syntax = SyntaxConfig::builder();
    syntax.keep_trailing_newline(true);
    let syntax = syntax.build().expect("the default delimiters are sound");
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_fuel(Some(FUEL));
    environment.set_syntax(syntax);
    environment.set_auto_escape_callback(|_| AutoEscape::None);
    let tang_asked = Arc::clone(&asked);
    environment.add_function("tang", move || {
        tang_asked.lock().unwrap_or_else(PoisonError::into_inner).tang = true;
        let placeholder = || Binding::new(vec!["(Tang URL)".to_owned()], "(thumbprint)".to_owned());
        minijinja::Value::from(Serde(tang.clone().unwrap_or_else(placeholder)))
    });
    let token_asked = Arc::clone(&asked);
    environment.add_function("join_token", move |arguments: Kwargs| {
        let role = |name| arguments.get::<Option<bool>>(name).map(Option::unwrap_or_default);
        let roles = Roles {
            ingress: role("ingress")?,
            builder: role("builder")?,
        };
        arguments.assert_all_used()?;
        token_asked
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .join_token = Some(roles);
        Ok::<_, Error>(join_token.clone().unwrap_or_else(|| "(join token)".to_owned()))
    });
    environment.add_function("secret", move |name: String| {
        let value = secrets.get(&name).cloned();
        let value = value.unwrap_or_else(|| format!("(secret {name})"));
        asked
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .secrets
            .insert(name);
        value
    });
    let files = format!("{base_url}/boot/v1/files");
    environment.add_function("asset", move |name: String| match assets.get(&name) {
        Some(version) => Ok(format!("{files}/{name}/{version}")),
        None => {
            let what =
                format!("asset `{name}` not found: upload it with `onward asset put {name} VERSION FILE`");
            Err(Error::new(ErrorKind::InvalidOperation, what))
        }
    });
    environment
}

fn check_document(name: &str, kind: Kind, document: &str) -> Result<(), TemplateError> {
    if kind != Kind::Ignition {
        return Ok(());
    }
    match serde_json::from_str::<serde::de::IgnoredAny>(document) {
        Ok(_) => Ok(()),
        Err(error) => Err(TemplateError::NotJson {
            name: name.to_owned(),
            line: error.line(),
            column: error.column(),
            reason: error.to_string(),
        }),
    }
}

fn syntax(name: &str, error: &Error) -> TemplateError {
    TemplateError::Syntax {
        name: name.to_owned(),
        line: error.line().unwrap_or(1),
        reason: reason(error),
    }
}

fn failed(name: &str, machine: &Machine, error: &Error) -> TemplateError {
    let (name, serial) = (name.to_owned(), machine.serial.to_string());
    match error.kind() {
        ErrorKind::WriteFailure => TemplateError::TooLarge { name, serial },
        _ => TemplateError::Failed {
            name,
            serial,
            line: error.line().unwrap_or(1),
            reason: reason(error),
        },
    }
}

fn reason(error: &Error) -> String {
    match error.detail() {
        Some(detail) => format!("{}: {detail}", error.kind()),
        None => error.kind().to_string(),
    }
}

/// An output buffer of at most [`OUTPUT_BYTES_MAX`].
struct Bounded(Vec<u8>);

impl Write for Bounded {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > OUTPUT_BYTES_MAX {
            return Err(io::Error::other("the output of the boot template is too large"));
        }
        self.0.extend_from_slice(bytes);
        Ok(bytes.len())
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(kind: Kind, body: &str) -> Result<(), String> {
        let name = "test";
        check_template(Source { name, kind, body }).map_err(|error| error.to_string())
    }

    #[test]
    fn broken_templates_are_found_before_they_are_stored() {
        assert_eq!(
            check(Kind::Ipxe, "#!ipxe\nset x {{ serial }} ${net0/mac}\n"),
            Ok(())
        );
        assert_eq!(
            check(Kind::UserData, "{% for mac in macs %}{{ mac }}{% endfor %}"),
            Ok(())
        );
        assert_eq!(
            check(Kind::UserData, "{% for i in range(3) %}{{ i }}{% endfor %}"),
            Ok(())
        );
        assert_eq!(
            check(Kind::Ignition, r#"{"ignition": {"version": "3.4.0"}}"#),
            Ok(())
        );

        let error = check(Kind::Ipxe, "#!ipxe\n{% if serial %}\n").expect_err("no end");
        assert!(
            error.starts_with("boot template `test`, line 2: syntax error"),
            "{error}"
        );
        let error = check(Kind::Ipxe, "#!ipxe\n{{ serail }}").expect_err("a typing error");
        assert!(
            error.starts_with("boot template `test`, line 2: unknown variable `serail`"),
            "{error}"
        );
        // In a branch that only some machines take, too.
        let late = "#!ipxe\n{% if role == 'boot' %}\n{{ serial | urlencod }}{% endif %}";
        let error = check(Kind::Ipxe, late).expect_err("a typing error");
        assert_eq!(error, "boot template `test`, line 3: unknown filter `urlencod`");
        let error = check(Kind::Ipxe, "{% if rack is evn %}{% endif %}").expect_err("a typing error");
        assert_eq!(error, "boot template `test`, line 1: unknown test `evn`");
        let good = "{% filter upper %}{{ serial | urlencode }}{% endfilter %}{% if labels.x is not defined %}{% endif %}";
        assert_eq!(check(Kind::Ipxe, good), Ok(()));
        let error = check(Kind::Ignition, "{\n  version\n}").expect_err("no JSON");
        assert!(error.contains("at output line 2,"), "{error}");
    }
}
