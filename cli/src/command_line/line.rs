//! Tells the words of a command line apart, even if the line does not parse.

use super::habits;
use crate::shell::{is_dns_label, is_near_miss};
use clap::{Arg, Command};
use std::ops::Range;

/// A command line without the program's name.
pub(super) struct Line<'a> {
    pub(super) program: &'a Command,
    pub(super) words: &'a [String],
    /// The commands that the line names, outermost first, each with the index of its word.
    pub(super) path: Vec<(usize, &'a Command)>,
    /// The indexes of the words before `--` that are not commands, flags or the values of flags.
    pub(super) positionals: Vec<usize>,
    /// The indexes of the flags that the command does not have.
    pub(super) unknown_flags: Vec<usize>,
}

impl<'a> Line<'a> {
    pub(super) fn of(program: &'a Command, words: &'a [String]) -> Self {
        let mut line = Line {
            program,
            words,
            path: Vec::new(),
            positionals: Vec::new(),
            unknown_flags: Vec::new(),
        };
        let mut values_left = 0;
        for (index, word) in words.iter().enumerate().take_while(|(_, word)| *word != "--") {
            if word.starts_with('-') && word != "-" {
                let flag = flag(line.command(), word).or_else(|| flag(program, word));
                line.unknown_flags.extend(flag.is_none().then_some(index));
                values_left = flag.map_or(0, |flag| values_after(flag, word));
                values_left += usize::from(flag.is_none() && (word == "-a" || word == "--app"));
            } else if values_left > 0 {
                values_left -= 1;
            } else if line.positionals.is_empty()
                && let Some(inner) = line.command().find_subcommand(word)
            {
                line.path.push((index, inner));
            } else {
                line.positionals.push(index);
            }
        }
        line
    }

    /// The innermost command.
    pub(super) fn command(&self) -> &'a Command {
        self.path.last().map_or(self.program, |(_, command)| command)
    }

    /// The innermost command as it was typed, which may be an alias.
    pub(super) fn verb(&self) -> Option<&'a str> {
        self.path.last().map(|(index, _)| self.words[*index].as_str())
    }

    /// The names of the commands, such as `["dns", "zone", "list"]`.
    pub(super) fn names(&self) -> Vec<&'a str> {
        Vec::from_iter(self.path.iter().map(|(_, command)| command.get_name()))
    }

    /// The index after the innermost command.
    pub(super) fn end_of_path(&self) -> usize {
        self.path.last().map_or(0, |(index, _)| index + 1)
    }

    pub(super) fn positional(&self, number: usize) -> Option<&'a str> {
        self.positionals
            .get(number)
            .map(|index| self.words[*index].as_str())
    }

    /// The words of a `-a APP` or `--app APP` that the command does not have, and the app.
    pub(super) fn app_flag(&self) -> Option<(Range<usize>, &'a str)> {
        self.unknown_flags
            .iter()
            .find_map(|&at| match self.words[at].as_str() {
                "-a" | "--app" => Some((at..at + 2, self.words.get(at + 1)?.as_str())),
                word => Some((at..at + 1, word.strip_prefix("--app=")?)),
            })
    }

    /// Whether a word is an option of `app set` or `app create` that is written like a variable, as in `memory=1G`.
    pub(super) fn is_flag_without_dashes(&self, at: usize) -> bool {
        let word = &self.words[at];
        matches!(self.names()[..], ["app", "set" | "create"])
            && word.contains('=')
            && has_flag(self.command(), &format!("--{word}"))
    }

    /// Where `list` belongs, if the line is only a plural such as `apps` or `releases shop`.
    pub(super) fn implied_list(&self) -> Option<usize> {
        let group = self.command();
        let is_plural = self
            .verb()?
            .strip_prefix(group.get_name())
            .is_some_and(|end| end == "s" || end == "es");
        let takes_app = group
            .find_subcommand("list")?
            .get_positionals()
            .any(|arg| arg.get_id() == "app");
        let is_verb = |word: &str| {
            let mut names = group.get_subcommands().map(Command::get_name);
            names.any(|name| is_near_miss(word, name))
                || habits::find(habits::EQUIVALENTS, &[group.get_name(), word]).is_some()
        };
        let fits = match self.positionals[..] {
            [] => true,
            [at] => takes_app && !is_verb(&self.words[at]) && self.words[at] != "help",
            _ => false,
        };
        let asks_for_help = self.words.iter().any(|word| word == "-h" || word == "--help");
        (is_plural && fits && !asks_for_help).then(|| self.end_of_path())
    }

    /// Whether the command requires an app, and no word of the line can be meant as one.
    pub(super) fn omits_app(&self) -> bool {
        let first = self.command().get_positionals().next();
        match first
            .filter(|it| it.is_required_set())
            .map(|it| it.get_id().as_str())
        {
            Some("app") => !self.positional(0).is_some_and(is_dns_label),
            // `deploy` also accepts directories.
            Some("apps") => self.positionals.is_empty(),
            _ => false,
        }
    }
}

/// Whether the command has the flag that `word` refers to.
pub(super) fn has_flag(command: &Command, word: &str) -> bool {
    flag(command, word).is_some()
}

/// The flag that `--name`, `--name=VALUE`, `-n` or `-nVALUE` refers to.
fn flag<'c>(command: &'c Command, word: &str) -> Option<&'c Arg> {
    command.get_arguments().find(|arg| match word.strip_prefix("--") {
        Some(long) => {
            let name = long.split('=').next();
            let aliases = arg.get_all_aliases().unwrap_or_default();
            arg.get_long() == name || aliases.into_iter().any(|alias| Some(alias) == name)
        }
        None => arg.get_short().is_some() && arg.get_short() == word.chars().nth(1),
    })
}

/// How many of the following words can be values of the flag.
fn values_after(flag: &Arg, word: &str) -> usize {
    let has_value = word.contains('=') || (!word.starts_with("--") && word.len() > 2);
    if has_value || !flag.get_action().takes_values() {
        return 0;
    }
    flag.get_num_args().map_or(1, |range| range.max_values())
}
