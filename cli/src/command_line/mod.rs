//! Reads the command line: applies the conventions that all commands share, fills in an omitted app, and turns a mistake
//! into the command that the user probably meant.

mod conventions;
mod corrections;
pub(crate) mod habits;
pub mod help;
mod line;
mod remote;

pub use conventions::prepared;

use crate::shell::{Environment, Global, Kind, Typed, is_dns_label};
use clap::{ArgMatches, Command, FromArgMatches};
use line::Line;
use std::ffi::OsString;
use std::io::{IsTerminal, stderr, stdin};

/// Parses the arguments of this process for a [`prepared`] program, or exits with help or an error.
pub fn parse<T: FromArgMatches>(program: &Command) -> (T, Typed) {
    let is_interactive = stdin().is_terminal() && stderr().is_terminal();
    let terminal = is_interactive.then_some(&app_of_repository as AppFinder<'_>);
    let arguments = std::env::args_os().skip(1).collect();
    try_parse(program, arguments, terminal).unwrap_or_else(|error| error.exit())
}

fn app_of_repository(global: &Global) -> Option<String> {
    remote::app(&Environment::of_process().servers(global).ok()?)
}

/// Returns the app that the current directory belongs to.
pub(crate) type AppFinder<'a> = &'a dyn Fn(&Global) -> Option<String>;

/// As [`parse`]. `terminal` is `None` for a script, which must name its app.
pub(crate) fn try_parse<T: FromArgMatches>(
    program: &Command,
    mut arguments: Vec<OsString>,
    terminal: Option<AppFinder<'_>>,
) -> Result<(T, Typed), clap::Error> {
    let mut words = Vec::from_iter(arguments.iter().map(|word| word.to_string_lossy().into_owned()));
    if let Some(at) = Line::of(program, &words).implied_list() {
        words.insert(at, "list".to_owned());
        arguments.insert(at, "list".into());
    }
    let line = Line::of(program, &words);
    let named = with_app_flag(&line, &arguments);
    let inferred = terminal.and_then(|find| with_inferred_app(&line, &arguments, find));
    let is_app_inferred = inferred.is_some();
    let matches = match named.or(inferred) {
        Some(matches) => matches,
        None => matches_of(program, &arguments)
            .or_else(|error| with_flag_as_value(&line, arguments).ok_or(error))
            .map_err(|error| corrections::explained(error, &line, terminal.is_some()))?,
    };
    let parsed = T::from_arg_matches(&matches).map_err(|error| error.format(&mut program.clone()))?;
    let flags = line
        .positionals
        .iter()
        .filter(|at| line.is_flag_without_dashes(**at));
    let typed = Typed {
        names: names(&line, innermost(&matches)),
        is_app_inferred,
        flags_as_variables: Vec::from_iter(
            flags.filter_map(|at| Some(words[*at].split_once('=')?.0.to_owned())),
        ),
        yes: has_yes(&matches),
        verb: line.verb().unwrap_or_default().to_owned(),
    };
    Ok((parsed, typed))
}

fn matches_of(program: &Command, words: &[impl Into<OsString> + Clone]) -> Result<ArgMatches, clap::Error> {
    let name = OsString::from(program.get_name());
    let words = std::iter::once(name).chain(words.iter().cloned().map(Into::into));
    program.clone().try_get_matches_from(words)
}

fn innermost(matches: &ArgMatches) -> &ArgMatches {
    matches
        .subcommand()
        .map_or(matches, |(_, inner)| innermost(inner))
}

/// The objects that a command names, and that must exist.
fn names(line: &Line<'_>, matches: &ArgMatches) -> Vec<(Kind, String)> {
    let own = match line.names()[..] {
        [_, "create" | "set" | "put"] => None,
        ["team", _] => Some(Kind::Team),
        ["role", _] => Some(Kind::Role),
        ["secret", _] => Some(Kind::Secret),
        ["network", _] => Some(Kind::Network),
        ["channel", _] => Some(Kind::Channel),
        _ => None,
    };
    let ids = [
        ("app", Kind::App),
        ("apps", Kind::App),
        ("zone", Kind::Zone),
        ("team", Kind::Team),
        ("teams", Kind::Team),
    ];
    let ids = ids.into_iter().chain(own.map(|kind| ("name", kind)));
    ids.filter_map(|(id, kind)| Some((kind, matches.try_get_one::<String>(id).ok()??.clone())))
        .collect()
}

/// Heroku's `-a APP` or `--app APP` stands for the first argument.
fn with_app_flag(line: &Line<'_>, arguments: &[OsString]) -> Option<ArgMatches> {
    let first = line.command().get_positionals().next()?.get_id();
    let (flag, app) = line.app_flag().filter(|_| first == "app" || first == "apps")?;
    let mut arguments = arguments.to_vec();
    if first == "apps" {
        // `deploy DIR --app APP`
        match line.positionals[..] {
            [] => {}
            [at] if !is_dns_label(&line.words[at]) => {
                arguments[at] = OsString::from_iter(["--from=".as_ref(), &*arguments[at]]);
            }
            _ => return None,
        }
    }
    let at = line
        .end_of_path()
        .checked_sub(if flag.start < line.end_of_path() {
            flag.len()
        } else {
            0
        })?;
    arguments.drain(flag);
    arguments.insert(at, app.into());
    matches_of(line.program, &arguments).ok()
}

fn has_yes(matches: &ArgMatches) -> bool {
    matches!(innermost(matches).try_get_one("yes"), Ok(Some(true)))
}

fn with_inferred_app(line: &Line<'_>, arguments: &[OsString], find: AppFinder<'_>) -> Option<ArgMatches> {
    if !line.omits_app() {
        return None;
    }
    let with = |app: &str| {
        let mut arguments = arguments.to_vec();
        arguments.insert(line.end_of_path(), app.into());
        matches_of(line.program, &arguments).ok()
    };
    let trial = with("app")?;
    // `onward app delete $APP --yes` with an empty variable must not delete another app.
    if has_yes(&trial) {
        return None;
    }
    with(&find(&Global::from_arg_matches(&trial).ok()?)?)
}

/// `kv put KEY --verbose` stores that text, as it did before these flags existed.
fn with_flag_as_value(line: &Line<'_>, mut arguments: Vec<OsString>) -> Option<ArgMatches> {
    if !conventions::has_free_value(line.command()) {
        return None;
    }
    let is_flag = |word: &OsString| word == "--yes" || word == "--verbose";
    let value = arguments.remove(arguments.iter().rposition(is_flag)?);
    arguments.extend(["--".into(), value]);
    matches_of(line.program, &arguments).ok()
}
