//! Corrects the flags and the positional arguments of a known command.

use super::Words;
use crate::command_line::habits;
use crate::command_line::line::{Line, has_flag};
use crate::shell::is_dns_label;
use clap::{Arg, Command};

/// Removes Heroku's `-a APP` or `--app APP`, and returns the app.
pub(super) fn take_app_flag(program: &Command, words: &mut Words) -> Option<String> {
    let (flag, app) = Line::of(program, words).app_flag()?;
    let app = app.to_owned();
    words.drain(flag);
    Some(app)
}

fn flag_name(word: &str) -> &str {
    word.split_once('=').map_or(word, |(name, _)| name)
}

/// Removes a flag with its value, and returns the value.
fn take_flag(words: &mut Words, index: usize) -> Option<String> {
    let flag = words.remove(index);
    match flag.split_once('=') {
        Some((_, value)) => Some(value.to_owned()),
        None => (index < words.len()).then(|| words.remove(index)),
    }
}

/// `app` is the value of an `--app` flag that the line had.
pub(super) fn with_arguments_in_place(program: &Command, mut words: Words, app: Option<&str>) -> Words {
    let line = Line::of(program, &words);
    let command_at = line
        .command()
        .get_positionals()
        .position(|arg| arg.is_last_set() && arg.is_required_set());
    if let Some(app) = app.filter(|app| line.positional(0) != Some(app)) {
        words.insert(line.end_of_path(), app.to_owned());
    }
    let mut from = 0;
    loop {
        let line = Line::of(program, &words);
        let Some(index) = line.unknown_flags.iter().copied().find(|index| *index >= from) else {
            break;
        };
        // The flags after `exec APP COMMAND` belong to that command.
        if command_at
            .and_then(|at| line.positionals.get(at))
            .is_some_and(|start| *start < index)
        {
            break;
        }
        from = index + usize::from(!replace_flag(program, &mut words, index));
    }
    let line = Line::of(program, &words);
    let start = command_at.and_then(|at| line.positionals.get(at));
    if let Some(&start) = start.filter(|_| !words.iter().any(|word| word == "--")) {
        words.insert(start, "--".to_owned());
    } else if let [first, .., last] = line.positionals[..]
        && line.omits_app()
        && line.positional(0) != Some("APP")
        && is_dns_label(&words[last])
    {
        // `env set A=1 shop`
        words[first..=last].rotate_right(1);
    }
    assignments_to_flags(program, &mut words);
    join_assignment(program, &mut words);
    split_record_name(program, &mut words);
    // Heroku's `logs --tail` follows the log.
    if words.last().is_some_and(|word| word == "--tail") {
        words.pop();
        words.push("--follow".to_owned());
    }
    words
}

/// `app set shop memory=1G` would set an environment variable.
fn assignments_to_flags(program: &Command, words: &mut Words) {
    let line = Line::of(program, words);
    let mut meant = line.positionals.clone();
    meant.retain(|at| line.is_flag_without_dashes(*at));
    for at in meant {
        words[at].insert_str(0, "--");
    }
}

/// `env set shop NAME VALUE`
fn join_assignment(program: &Command, words: &mut Words) {
    let line = Line::of(program, words);
    let assigns = line
        .command()
        .get_positionals()
        .nth(1)
        .is_some_and(|arg| placeholder(arg) == "NAME=VALUE");
    if let [_, name, value] = line.positionals[..]
        && assigns
        && words[name].starts_with(|c: char| c.is_ascii_uppercase())
        && !words[name].contains('=')
    {
        let value = words.remove(value);
        words[name] += &format!("={value}");
    }
}

/// `dns record add www.example.org A 10.0.0.7` lacks its zone, which is probably all but the first label.
fn split_record_name(program: &Command, words: &mut Words) {
    let line = Line::of(program, words);
    let has_zone_and_name = line
        .command()
        .get_positionals()
        .map(placeholder)
        .take(3)
        .eq(["ZONE", "NAME", "TYPE"]);
    let is_type = |word: &str| ["A", "AAAA", "CNAME", "MX", "NS", "PTR", "SRV", "TXT"].contains(&word);
    if has_zone_and_name && line.positional(1).is_some_and(is_type) {
        let at = line.positionals[0];
        let full = words[at].trim_end_matches('.').to_owned();
        let (name, zone) = full
            .split_once('.')
            .filter(|(_, zone)| zone.contains('.'))
            .unwrap_or(("@", &full));
        words.splice(at..=at, [zone.to_owned(), name.to_owned()]);
    }
}

/// `app scale shop --memory 1G` is `app set shop --memory 1G`.
pub(super) fn as_app_set(line: &Line<'_>) -> Option<Words> {
    let set = line.program.find_subcommand("app")?.find_subcommand("set")?;
    let first = line.command().get_positionals().next()?.get_id();
    let mut flags = line
        .unknown_flags
        .iter()
        .map(|index| &line.words[*index])
        .peekable();
    let fits = flags.peek().is_some() && flags.all(|flag| flag.starts_with("--") && has_flag(set, flag));
    let rest = line.words[line.end_of_path()..].iter().cloned();
    (fits && (first == "app" || first == "apps") && line.names()[0] != "addon").then(|| {
        ["app", "set"]
            .map(str::to_owned)
            .into_iter()
            .chain(rest)
            .collect()
    })
}

/// Replaces the unknown flag at `index`, and returns whether that was possible.
fn replace_flag(program: &Command, words: &mut Words, index: usize) -> bool {
    let line = Line::of(program, words);
    let flag = flag_name(&words[index]).to_owned();
    let name = flag.trim_start_matches('-');
    let is_meant = |(place, arg): &(usize, &Arg)| {
        placeholder(arg).eq_ignore_ascii_case(name)
            || (*place == 0 && name == "name")
            || (name == "type" && arg.get_id() == "kind")
    };
    let meant = line
        .command()
        .get_positionals()
        .enumerate()
        .find(is_meant)
        .map(|(place, _)| place);
    if let Some(place) = meant {
        let value = take_flag(words, index);
        let line = Line::of(program, words);
        let before = line.positionals.iter().take(place).next_back();
        let at = before.map_or(line.end_of_path(), |index| index + 1);
        words.splice(at..at, value);
        return true;
    }
    let Some((_, replacement)) = habits::FLAGS
        .iter()
        .find(|(flags, _)| flags.contains(&words[index].as_str()))
    else {
        return false;
    };
    words.splice(index..=index, replacement.iter().map(|word| (*word).to_owned()));
    replacement.is_empty()
}

fn placeholder(arg: &Arg) -> String {
    let name = arg.get_value_names().and_then(<[_]>::first);
    name.map_or_else(|| arg.get_id().as_str().to_uppercase(), ToString::to_string)
}

/// The line with a name in capitals for each missing positional argument.
pub(super) fn with_placeholders(line: &Line<'_>) -> Words {
    let mut words = line.words.to_vec();
    let mut given = line.positionals.len();
    let mut end = line
        .positionals
        .last()
        .map_or(line.end_of_path(), |index| index + 1);
    if line.omits_app() && line.positional(0) != Some("APP") {
        words.insert(line.end_of_path(), "APP".to_owned());
        given += 1;
        end += 1;
    }
    let required = line
        .command()
        .get_positionals()
        .filter(|arg| arg.is_required_set() && !arg.is_last_set());
    words.splice(end..end, required.skip(given).map(placeholder));
    words
}
