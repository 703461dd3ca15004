//! Corrects the words that name a command.

use super::Words;
use crate::command_line::habits;
use crate::command_line::line::Line;
use crate::shell::is_near_miss;
use clap::Command;

/// How many changes to its commands a line may need, as `list zones` needs two to become `dns zone list`.
const REWRITES_MAX: usize = 3;
/// The groups to try first for a verb without its group, such as `restart`.
const LIKELY_GROUPS: [&str; 5] = ["app", "cluster", "node", "machine", "dns"];

/// `apps:create blog` becomes `apps create blog`.
pub(super) fn split_at_colon(line: &Line<'_>) -> Words {
    let mut words = line.words.to_vec();
    if let Some(&index) = line.positionals.first().filter(|_| line.path.is_empty()) {
        words.splice(index..=index, line.words[index].split(':').map(str::to_owned));
    }
    words
}

/// The line's commands by their names, followed by its positional arguments.
pub(super) fn leading<'a>(line: &Line<'a>) -> Vec<&'a str> {
    let positionals = line.positionals.iter().map(|index| line.words[*index].as_str());
    line.names().into_iter().chain(positionals).collect()
}

/// The lines with a known command that `words` can be rewritten to, the most likely first.
pub(super) fn candidates(program: &Command, words: &[String], app: Option<&str>) -> Vec<Words> {
    let mut found = Vec::new();
    collect_commands(program, words, app, REWRITES_MAX, &mut found);
    found
}

fn collect_commands(
    program: &Command,
    words: &[String],
    app: Option<&str>,
    rewrites: usize,
    found: &mut Vec<Words>,
) {
    let line = Line::of(program, words);
    let is_group = line.command().is_subcommand_required_set();
    let habit =
        equivalent(&line, app).filter(|_| is_group || (rewrites == REWRITES_MAX && has_extra_words(&line)));
    let rewritten = match habit {
        Some(words) => vec![words],
        None if !is_group
            || (line.path.is_empty() && line.positionals.is_empty() && rewrites < REWRITES_MAX) =>
        {
            return found.push(words.to_vec());
        }
        None => rewrites_of_unknown_command(&line),
    };
    for words in rewritten.iter().filter(|_| rewrites > 0) {
        collect_commands(program, words, app, rewrites - 1, found);
    }
}

/// Whether the command takes no positional arguments, and the line has some.
fn has_extra_words(line: &Line<'_>) -> bool {
    !line.positionals.is_empty() && line.command().get_positionals().next().is_none()
}

/// The line with a habit of another tool replaced.
fn equivalent(line: &Line<'_>, app: Option<&str>) -> Option<Words> {
    let (mut length, replacement) = habits::find(habits::EQUIVALENTS, &leading(line))?;
    let mut app = app.unwrap_or("APP");
    if replacement.contains("APP")
        && app == "APP"
        && let Some(named) = leading(line).get(length)
    {
        app = named;
        length += 1;
    }
    let indexes = line.path.iter().map(|(index, _)| index).chain(&line.positionals);
    let replaced = Vec::from_iter(indexes.take(length));
    let rest = line
        .words
        .iter()
        .enumerate()
        .filter(|(index, _)| !replaced.contains(&index));
    let rest = Vec::from_iter(rest.map(|(_, word)| word.as_str()));
    // The shell is only the default command of `ssh APP`.
    let replacement = replacement
        .strip_suffix(" -- sh")
        .filter(|_| !rest.is_empty())
        .unwrap_or(replacement);
    let words = replacement
        .split(' ')
        .map(|word| if word == "APP" { app } else { word });
    Some(words.chain(rest).map(str::to_owned).collect())
}

/// The changes that may turn the first unknown word of a line into a command.
fn rewrites_of_unknown_command(line: &Line<'_>) -> Vec<Words> {
    let group = line.command();
    let edited = |range: std::ops::Range<usize>, with: &[&str]| {
        let mut words = line.words.to_vec();
        words.splice(range, with.iter().map(|word| (*word).to_owned()));
        words
    };
    let has = |name: &&str| group.find_subcommand(name).is_some();
    let Some(&at) = line.positionals.first() else {
        let end = line.end_of_path();
        return Vec::from_iter(
            ["list", "status"]
                .into_iter()
                .find(has)
                .map(|verb| edited(end..end, &[verb])),
        );
    };
    let word = line.words[at].as_str();
    let mut found = Vec::new();

    // kubectl puts the verb first: `get apps`, `delete app blog`.
    if let Some(noun) = line.words.get(at + 1).filter(|noun| is_noun(line, noun)) {
        let verb = if word == "get" && line.positionals.len() == 2 {
            "list"
        } else {
            word
        };
        found.push(edited(at..at + 2, &[noun, verb]));
        if word == "get" {
            return found;
        }
    }
    // `app deploy shop`
    if let [(index, _)] = line.path[..]
        && line.program.find_subcommand(word).is_some()
    {
        found.push(edited(index..index + 1, &[]));
    }
    // `restart shop`, `zone list`
    let mut inner = Vec::from_iter(
        group
            .get_subcommands()
            .filter(|inner| inner.find_subcommand(word).is_some()),
    );
    inner.sort_by_key(|it| {
        LIKELY_GROUPS
            .iter()
            .position(|name| *name == it.get_name())
            .unwrap_or(usize::MAX)
    });
    found.extend(
        inner
            .iter()
            .take(2)
            .map(|inner| edited(at..at, &[inner.get_name()])),
    );
    // `app lsit`. Among the synonyms of `get`, `show` is too close to names such as `shop`.
    let similar = group.get_subcommands().filter(|inner| {
        let aliases = inner.get_all_aliases().filter(|_| inner.get_name() != "get");
        aliases
            .chain([inner.get_name()])
            .any(|name| is_near_miss(word, name))
    });
    found.extend(similar.map(|inner| edited(at..at + 1, &[inner.get_name()])));
    // `releases shop`, `env shop A=1`
    if !line.path.is_empty() {
        let assigns = line.positional(1).is_some_and(|word| word.contains('='));
        let verbs: &[&str] = if assigns { &["set"] } else { &["list", "get"] };
        found.extend(
            verbs
                .iter()
                .copied()
                .filter(has)
                .map(|verb| edited(at..at, &[verb])),
        );
    }
    found
}

/// Whether a word names a kind of object, here or in another tool.
fn is_noun(line: &Line<'_>, word: &str) -> bool {
    let is_group_in = |group: &Command| group.find_subcommand(word).is_some_and(Command::has_subcommands);
    let group = line.command();
    is_group_in(group)
        || group.get_subcommands().any(is_group_in)
        || (line.path.is_empty() && habits::find(habits::EQUIVALENTS, &[word]).is_some())
}
