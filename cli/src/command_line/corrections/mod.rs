//! Finds the command that a mistyped line probably means. The correction is only suggested, and never run.

mod arguments;
mod commands;

use super::line::Line;
use super::{habits, help, matches_of};
use crate::shell::{printable, shell_word};
use arguments::{as_app_set, take_app_flag, with_arguments_in_place, with_placeholders};
use clap::Command;
use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use commands::{candidates, leading, split_at_colon};

type Words = Vec<String>;

/// Adds tips to an error: a corrected line if there is one, and otherwise examples.
pub(super) fn explained(mut error: clap::Error, line: &Line<'_>, is_interactive: bool) -> clap::Error {
    if !error.use_stderr() || error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        return error;
    }
    let mut tips = Vec::new();
    let corrections = corrections(line);
    if !corrections.is_empty() {
        let lines = Vec::from_iter(corrections.iter().map(|words| shown(words, is_interactive)));
        tips.push(format!("did you mean {}?", lines.join(" or ")));
        error.remove(ContextKind::SuggestedArg);
        error.remove(ContextKind::Usage);
    } else if line.path.is_empty() {
        tips.push("`onward commands` lists all commands".to_owned());
    } else if line.command().has_subcommands() {
        let names = Vec::from_iter(line.command().get_subcommands().map(Command::get_name));
        tips.push(format!("the commands are {}", names.join(", ")));
    } else {
        tips.extend(help::examples(line.command()).map(|example| format!("for example, `{example}`")));
    }
    // clap lists an option that comes from the environment as if it were required.
    if error.remove(ContextKind::Usage).is_some() && !line.command().has_subcommands() {
        let mut command = line
            .command()
            .clone()
            .bin_name(format!("onward {}", line.names().join(" ")));
        error.insert(
            ContextKind::Usage,
            ContextValue::StyledStr(command.render_usage()),
        );
    }
    let words = split_at_colon(line);
    let leading = leading(&Line::of(line.program, &words));
    tips.extend(habits::find(habits::NOTES, &leading).map(|(_, note)| note.to_owned()));
    // clap's own suggestions offer `restore` for `create`, and `-- --flag` for any unknown flag.
    error.remove(ContextKind::SuggestedSubcommand);
    let tips = tips.into_iter().map(StyledStr::from).collect();
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
    error
}

/// The most likely correction, and a second one if the first still has blanks to fill in.
fn corrections(line: &Line<'_>) -> Vec<Words> {
    let program = line.program;
    let mut words = split_at_colon(line);
    let app = take_app_flag(program, &mut words);
    let commands = candidates(program, &words, app.as_deref());
    let mut parsing = Vec::new();
    for words in &commands {
        let words = with_arguments_in_place(program, words.clone(), app.as_deref());
        let words = as_app_set(&Line::of(program, &words)).unwrap_or(words);
        let complete = with_placeholders(&Line::of(program, &words));
        // Placeholders alone would repeat the error, and examples help more.
        if words != line.words && names_only_what_exists(program, &complete) {
            parsing.push((
                complete == words && !words.iter().any(|word| word == "APP"),
                complete,
            ));
        }
    }
    let Some((is_complete, best)) = parsing.first().cloned() else {
        let renamed = commands.first().map(|words| Line::of(program, words).names());
        let renamed = renamed.filter(|names| !names.is_empty() && *names != line.names());
        return Vec::from_iter(renamed.map(|names| names.into_iter().map(str::to_owned).collect()));
    };
    let other = parsing
        .into_iter()
        .find(|(other_is_complete, _)| *other_is_complete && !is_complete);
    Vec::from_iter(std::iter::once(best).chain(other.map(|(_, words)| words)))
}

/// An invalid value or a missing flag is acceptable, because the corrected command explains it.
fn names_only_what_exists(program: &Command, words: &[String]) -> bool {
    let error = matches_of(program, words).err().map(|error| error.kind());
    !matches!(
        error,
        Some(ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument | ErrorKind::MissingSubcommand)
    )
}

/// A command line for a message. Outside a terminal, the message may end up in a log, so it has no values of variables.
fn shown(words: &[String], is_interactive: bool) -> String {
    let hides_values = !is_interactive && !words.iter().any(|word| word == "scale");
    let word = |word: &String| match word.split_once('=') {
        Some((name, value)) if hides_values && value != "VALUE" => {
            format!("{name}=...")
        }
        _ if !is_interactive && word.contains("://") && word.contains('@') => "URL".to_owned(),
        // Placeholders such as `HOST[/PATH]` are not quoted.
        _ if word.starts_with(|c: char| c.is_ascii_uppercase() || c == '[') && word.contains('[') => {
            word.clone()
        }
        _ => shell_word(word),
    };
    printable(&format!(
        "`onward {}`",
        Vec::from_iter(words.iter().map(word)).join(" ")
    ))
}
