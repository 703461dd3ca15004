//! Mistakes, the habits of other tools, and omitted apps.

use super::parse;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn error(line: &str) -> String {
    parse(&words(line), None).expect_err(line).to_string()
}

#[test]
fn a_mistake_leads_to_the_command_that_was_meant() {
    let cases = [
        ("ps -a shop", "app instances shop"),
        ("ps", "app instances APP"),
        ("ps:scale web=2 -a shop", "app scale shop web=2"),
        ("apps:create blog", "apps create blog"),
        ("config:set DEBUG=1 --app shop", "env set shop DEBUG=..."),
        ("config:set DEBUG=1", "env set APP DEBUG=..."),
        ("config shop", "env list shop"),
        ("config -a shop", "env list shop"),
        ("env shop DEBUG=1", "env set shop DEBUG=..."),
        (
            "domains:add shop.example -a shop",
            "domains add shop shop.example",
        ),
        ("psql shop", "addon shell shop postgres"),
        ("pg:psql -a shop", "addon shell shop postgres"),
        ("pg:backups:capture -a shop", "addon backup shop postgres"),
        ("db", "addon list"),
        ("db create shop postgres", "addon create shop postgres"),
        ("ssh shop", "exec shop -- sh"),
        ("ssh shop ls -la", "exec shop -- ls -la"),
        ("exec -it shop bash", "exec shop -- bash"),
        ("run bash -a shop", "run shop -- bash"),
        ("get apps", "apps list"),
        ("get pods", "app instances APP"),
        ("get app shop", "app get shop"),
        ("delete app shop --force", "app delete shop --yes"),
        ("list zones", "dns zones list"),
        ("restart shop", "app restart shop"),
        ("drain 3", "node drain 3"),
        ("app deploy shop", "deploy shop"),
        ("app lsit", "app list"),
        ("stauts", "status"),
        ("status shop", "app get shop"),
        ("release shop", "release list shop"),
        (
            "dns add www.example.org A 10.0.0.7",
            "dns record add example.org www A 10.0.0.7",
        ),
        ("log shop", "logs shop"),
        ("logs --tail -a shop", "logs shop --follow"),
        ("app list --json", "app list -o json"),
        ("app create --name blog", "app create blog"),
        ("addon add shop --type postgres", "addon add shop postgres"),
        ("dns list example.org", "dns record list example.org"),
        ("version", "--version"),
        ("limits set memory=1G -a shop", "app set shop --memory=..."),
        ("env set A=1 shop", "env set shop A=..."),
        ("env set shop A 1", "env set shop A=..."),
        ("scale --memory 1G -a shop", "app set shop --memory 1G"),
        (
            "job create shop tick --command ./tick",
            "job create shop tick -- ./tick",
        ),
    ];
    let wrong = cases.map(|(typed, meant)| (typed, meant, error(typed)));
    let wrong = Vec::from_iter(
        wrong
            .iter()
            .filter(|(_, meant, error)| !error.contains(&format!("did you mean `onward {meant}`"))),
    );
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn every_habit_has_a_correction() {
    let habits = crate::command_line::habits::EQUIVALENTS
        .iter()
        .flat_map(|(habits, _)| *habits);
    // `init` exists only in the whole program, and `status` is a habit only with a name.
    let habits = habits.filter(|habit| !["cluster create", "status"].contains(habit));
    let wrong = Vec::from_iter(habits.filter(|habit| !error(habit).contains("did you mean `onward ")));
    assert!(wrong.is_empty(), "{wrong:?}");
}

#[test]
fn other_mistakes_get_examples_and_no_misleading_tip() {
    for (typed, expected) in [
        (
            "app set shop --frobnicate",
            "for example, `onward app set shop --memory 512M",
        ),
        ("app set shop --memory lots", "such as 512M or 2G"),
        ("addon add shop", "for example, `onward addon add shop postgres`"),
        ("frobnicate", "`onward commands`"),
        ("cluster frobnicate", "the commands are status, add"),
        ("secret put key hunter2", "standard input"),
    ] {
        let error = error(typed);
        assert!(error.contains(expected) && !error.contains("-- --"), "{error}");
    }
}

#[test]
fn a_correction_outside_a_terminal_has_no_passwords() {
    let error = error("config:set PASSWORD=hunter2 -a shop");
    assert!(
        error.contains("env set shop PASSWORD=...") && !error.contains("hunter2"),
        "{error}"
    );
}

#[test]
fn a_terminal_takes_the_app_from_the_repository_unless_that_could_be_misread() {
    let app = |line| {
        parse(&words(line), Some("shop")).ok().map(|(_, typed)| {
            (
                typed.names.first().map(|(_, app)| app.clone()),
                typed.is_app_inferred,
            )
        })
    };
    for line in [
        "logs",
        "logs -n 5",
        "deploy",
        "env set A=1",
        "env unset DEBUG",
        "domain add a.example",
        "run -- ls",
    ] {
        assert_eq!(app(line), Some((Some("shop".to_owned()), true)), "{line}");
    }
    for (line, named) in [
        ("logs blog", "blog"),
        ("rollback 3", "3"),
        ("deploy .", "."),
        ("logs Blog", "Blog"),
    ] {
        assert_eq!(app(line), Some((Some(named.to_owned()), false)), "{line}");
    }
    assert_eq!(app("addon list"), Some((None, false)));
    for line in ["app delete --yes", "addon remove redis", "app scale 3"] {
        assert_eq!(app(line), None, "{line}");
    }
    assert!(parse(&["logs"], None).is_err());
}

#[test]
fn values_that_look_like_the_newer_flags_remain_values() {
    for value in ["-y", "--yes", "--verbose"] {
        let (program, typed) = parse(&["kv", "put", "flags", value, "-q"], None).expect(value);
        let command = format!("{:?}", program.command);
        assert!(command.contains(&format!("value: {value:?}")), "{command}");
        assert!(program.global.quiet && !program.global.verbose && !typed.yes);
    }
}

#[test]
fn a_plural_lists() {
    assert_eq!(parse(&words("apps -o json"), None).expect("valid").1.verb, "list");
    assert_eq!(
        parse(&words("releases shop"), None).expect("valid").1.verb,
        "list"
    );
    assert!(error("releases lsit").contains("did you mean"));
    assert!(error("apps --help").contains("Commands:") && error("app").contains("Commands:"));
}

#[test]
fn any_three_words_get_an_answer() {
    let words = ["exec", "get", "ps:", "--app", "--name", "--", "-f", "é=", ""];
    let program = crate::prepared(
        <super::Program as clap::CommandFactory>::command(),
        &crate::HEEDING,
    );
    // Every fifth combination keeps the test quick, and still has each word in each place.
    for number in (0..words.len().pow(3)).step_by(5) {
        let line = [0, 1, 2].map(|place| words[number / words.len().pow(place) % words.len()]);
        let arguments = line.iter().map(Into::into).collect();
        if let Err(error) = crate::command_line::try_parse::<super::Program>(&program, arguments, None) {
            assert!(error.to_string().starts_with("error: "), "{line:?}: {error}");
        }
    }
}

#[test]
fn the_app_can_be_a_flag() {
    for line in [
        "logs -a shop",
        "env set A=1 --app shop",
        "rollback --app=shop 3",
        "deploy ./site -a shop",
        "env list -a shop",
    ] {
        let (_, typed) = parse(&words(line), Some("blog")).expect(line);
        assert_eq!(
            (typed.names[0].1.as_str(), typed.is_app_inferred),
            ("shop", false),
            "{line}"
        );
    }
    for line in [
        "deploy blog -a shop",
        "logs blog -a shop",
        "logs -a",
        "kv get -a shop",
    ] {
        assert!(parse(&words(line), Some("blog")).is_err(), "{line}");
    }
}
