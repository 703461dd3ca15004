//! Runs an app's command in a container so that it gets the stop signal. An init process signals only its own child, and Debian's
//! shell neither replaces itself with a command nor passes a signal on.

use super::declared::by_shell;

/// Runs `$1`, turns a stop signal into SIGTERM for all processes of the container, and waits for them.
const SUPERVISOR: &str = r#"trap 'kill -TERM -1' TERM INT QUIT HUP USR1 USR2
(trap 'wait; exit' TERM; run=$1; shift; eval "$run") &
child=$!
while wait $child; status=$?; kill -0 $child 2>/dev/null; do :; done
exit $status"#;

/// What `exec` cannot run.
const SHELL_WORDS: &str = "! . : { [[ break case cd continue do done elif else esac eval exit export fi for if read \
    readonly return set shift source then time trap ulimit umask unset until wait while }";

/// The words that run shell text until it is stopped.
pub(crate) fn until_stopped(text: &str) -> Vec<String> {
    let text = text.trim();
    let last = text.rsplit(['\n', ';', '&', '|']).next().unwrap_or_default();
    // A command with a trap expects its own shell to get the signals.
    if last.trim_start().starts_with("exec ") || text.contains("trap ") {
        return by_shell(text);
    }
    match last_program(text) {
        Some(at) => by_shell(&format!("{}exec {}", &text[..at], &text[at..])),
        None => [by_shell(SUPERVISOR), vec!["sh".to_owned(), text.to_owned()]].concat(),
    }
}

/// Where the last program begins, if the text is only a sequence of simple commands.
fn last_program(text: &str) -> Option<usize> {
    let plain = without_quoted(text)?.replace("&&", "; ").replace(">&", "> ");
    if plain.contains(['&', '|', '(', '`', '#', '\n']) {
        return None;
    }
    let mut at = plain.rfind(';').map_or(0, |separator| separator + 1);
    for word in plain[at..].split(' ') {
        let is_assignment = word
            .split_once('=')
            .is_some_and(|(name, _)| name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_'));
        if !word.is_empty() && !is_assignment {
            let is_program =
                SHELL_WORDS.split_whitespace().all(|it| it != word) && !word.contains(['<', '>']);
            return is_program.then_some(at);
        }
        at += word.len() + 1;
    }
    None
}

/// The text with `x` for each byte that is quoted. `None` if it has a substitution that could hide a quote.
fn without_quoted(text: &str) -> Option<String> {
    if text.contains(['\\', '`', '\t']) || text.contains("$(") {
        return None;
    }
    let mut quote = None;
    let masked = text.bytes().map(|byte| {
        let was_quoted = quote.is_some();
        if quote == Some(byte) {
            quote = None;
        } else if !was_quoted && matches!(byte, b'"' | b'\'') {
            quote = Some(byte);
        }
        if was_quoted || !byte.is_ascii() {
            'x'
        } else {
            char::from(byte)
        }
    });
    let masked = String::from_iter(masked);
    let has_open_brace = masked
        .split(' ')
        .any(|word| word.matches("${").count() > word.matches('}').count());
    (quote.is_none() && !has_open_brace).then_some(masked)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_of_some_simple_commands_replaces_the_shell() {
        for (text, expected) in [
            ("ruby worker.rb", "exec ruby worker.rb"),
            (
                "migrate && A='b c' serve -p ${PORT:-80} 2>&1",
                "migrate && A='b c' exec serve -p ${PORT:-80} 2>&1",
            ),
            ("cd é; serve 'a; b'", "cd é; exec serve 'a; b'"),
            ("cron & exec serve", "cron & exec serve"),
            ("trap reload USR1; serve", "trap reload USR1; serve"),
        ] {
            assert_eq!(until_stopped(text), by_shell(expected));
        }
    }

    #[test]
    fn other_commands_are_supervised() {
        for text in [
            "serve | tee log",
            "a & b & wait",
            "while true; do work; done",
            "a || b",
            "serve;",
            "serve $(port)",
            ". ./start",
        ] {
            assert_eq!(until_stopped(text)[2..], [SUPERVISOR, "sh", text]);
        }
    }
}
