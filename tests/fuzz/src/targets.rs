//! One test for each parser. The samples have names with `N` and `M`, which repeated lines turn into chains of references.

use super::Target;
use onward_api_client::wire::latest::apps::Spec;
use onward_api_client::yaml;
use onward_formats::dotenv;
use onward_runner_host::archive::{self, Limits};
use std::collections::BTreeSet;
use std::fs;

const YAML_TOKENS: &[&str] = &[
    "[",
    "]",
    "{",
    "}",
    "{a: ",
    ": ",
    "- ",
    "? ",
    "\n",
    "\n  ",
    "\r\n",
    "\t",
    "\"",
    "'",
    "|\n",
    "#",
    "&aM ",
    "*aM",
    "<<: *aM\n",
    "!!str ",
    "!reset ",
    "---\n",
    "\u{feff}",
    "é",
    "\0",
    "99999999999999999999",
    "-1",
    "1e400",
    "null",
    "${",
    "${A:-",
    "$$",
    "../",
];

#[test]
fn manifests() {
    let app = b"kind: app\nname: shop\nspec:\n  image: nginx:1\n  replicas: 2\n  env: {A: '1', B: 007}\n  \
        ports: [{listen: 2222, port: 22}]\n  auth:\n    /: {mode: hard, allow: ['group:ops']}\n  jobs:\n    \
        report: {run: ./report, schedule: '0 3 * * *'}\n";
    let aliases = b"aM: &aM {x: [1, 2]}\naN: &aN {<<: *aM, y: [*aM, *aM, *aM]}\nspec: {image: nginx}\n";
    let parse = |input: &[u8]| {
        let documents = yaml::documents(&String::from_utf8_lossy(input));
        documents.is_ok_and(|all| all.iter().all(|it| yaml::read::<Spec>(&it["spec"]).is_ok()))
    };
    Target {
        samples: &[app, aliases],
        tokens: YAML_TOKENS,
        parse,
    }
    .fuzz();
}

/// The input is the Compose file, followed by `%` and its `.env` file.
#[test]
fn compose_projects() {
    let services = b"x-aM: &aM {image: 'web:${A:-1}', restart: always}\nx-aN: &aN {<<: *aM, labels: [a]}\nservices:\n  \
        web:\n    <<: *aN\n    command: serve --port \"$$PORT\"\n    env_file: .env\n    ports: ['8000:80', '9000-9001:9000-9001/udp']\n    \
        volumes:\n      - dataN:/data/N\n    healthcheck: {test: [CMD, 'true'], interval: 1m30s}\n    mem_limit: 1g\n  \
        sM: {image: 'redis:7'}\n  sN: {extends: {service: sM}, depends_on: [sM]}\nvolumes:\n  dataN:\n\
        %VM=0123456789\nVN=\"${VM}${VM}$VM\"\nA=2\n";
    let parse = |input: &[u8]| {
        let directory = tempfile::tempdir().expect("a directory");
        let files = input.splitn(2, |byte| *byte == b'%');
        for (name, content) in ["compose.yaml", ".env"].into_iter().zip(files) {
            fs::write(directory.path().join(name), content).expect("writable");
        }
        let options = onward_compose::Options {
            directory: directory.path().to_owned(),
            is_confined: true,
            name: Some("project".to_owned()),
            ..Default::default()
        };
        onward_compose::convert(&options).is_ok()
    };
    Target {
        samples: &[services],
        tokens: YAML_TOKENS,
        parse,
    }
    .fuzz();
}

fn parse_env(input: &[u8]) -> bool {
    dotenv::importable(&String::from_utf8_lossy(input), &BTreeSet::new()).is_ok()
}

#[test]
fn env_files() {
    let sample =
        b"# note\nexport VM='it'\\''s'\nVN=\"${VM}${VM:-a}\\n\"\nWN=${V12}${V12} # copy\nKEY=\"one\ntwo\"\n";
    let target = Target {
        samples: &[sample],
        tokens: &[
            "\"", "'", "`", "\\", "${", "${A:-", "}", "=", "#", "\n", " ", "é", "\u{201c}", "export ",
        ],
        parse: parse_env,
    };
    target.fuzz();

    // Each of these short lines copies a large value.
    let large = format!("A={}\n", "x".repeat(1000)) + &"A=${A}${A}\n".repeat(10);
    let copies = String::from_iter((0..1000).map(|number| format!("B{number}=${{A}}\n")));
    target
        .check((large + &copies).as_bytes())
        .expect("a bounded size");
}

#[test]
fn git_push_requests() {
    let packet = |line: String| format!("{:04x}{line}", line.len() + 4);
    let [none, commit] = ["0", "a"].map(|digit| digit.repeat(40));
    let request = [
        packet(format!("shallow {commit}\n")),
        packet(format!(
            "{none} {commit} refs/heads/main\0 report-status side-band-64k\n"
        )),
        packet(format!("{commit} {none} refs/tags/old\n")),
        "0000PACK".to_owned(),
    ]
    .concat();
    Target {
        samples: &[request.as_bytes()],
        tokens: &[
            "0000",
            "0001",
            "0004",
            "ffff",
            "+00a",
            "é",
            "\0",
            " ",
            "\n",
            "000cshallow ",
        ],
        parse: |mut input| {
            futures::executor::block_on(onward_servers_git::read_push_request(&mut input)).is_ok()
        },
    }
    .fuzz();
}

/// The input describes an archive with one line per entry, `TYPE PATH [LINK]`, because a checksum rejects most edits of a header.
fn archive_of(description: &[u8]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for line in description.split(|byte| *byte == b'\n').take(200) {
        let mut words = line.splitn(3, |byte| *byte == b' ');
        let (Some([kind, ..]), Some(path)) = (words.next(), words.next()) else {
            continue;
        };
        let link = words.next().unwrap_or_default();
        let mut header = tar::Header::new_old();
        header.set_entry_type(tar::EntryType::new(*kind));
        header.set_mode(0o755);
        // The extended headers take their content from the last word.
        let content = if kind.is_ascii_alphabetic() { link } else { &[] };
        header.set_size(content.len() as u64);
        let old = header.as_old_mut();
        for (field, value) in [(&mut old.name, path), (&mut old.linkname, link)] {
            field
                .iter_mut()
                .zip(value)
                .for_each(|(byte, value)| *byte = *value);
        }
        header.set_cksum();
        builder.append(&header, content).expect("in memory");
    }
    builder.into_inner().expect("in memory")
}

/// Also checks that nothing beside the target directory is created or changed.
fn unpack(bytes: &[u8]) -> bool {
    let scratch = tempfile::tempdir().expect("a directory");
    let [file, tree, outside] = ["archive", "tree", "outside"].map(|name| scratch.path().join(name));
    fs::write(&file, bytes).expect("writable");
    fs::write(&outside, "kept").expect("writable");
    fs::create_dir(&tree).expect("writable");
    let result = archive::unpack_now(&file, &tree, Limits::SOURCE);
    assert_eq!(fs::read_dir(scratch.path()).expect("readable").count(), 3);
    assert_eq!(fs::read_to_string(outside).expect("readable"), "kept");
    result.is_ok()
}

#[test]
fn archives() {
    let entries =
        b"5 dN\n0 dN/file\n2 lM dN\n2 lN lM\n0 lM/other\n1 hard dN/file\n2 up ..\n0 ./outside\n0 inside\n";
    // With one `..` and no absolute path, even a faulty unpacker stays within the scratch directory.
    let parse = |description: &[u8]| {
        let escapes = |word: &[u8]| word.starts_with(b"/");
        let mut words = description.split(u8::is_ascii_whitespace);
        let climbs = description.windows(2).filter(|pair| pair == b"..").count();
        climbs <= 1 && !words.any(escapes) && unpack(&archive_of(description))
    };
    Target {
        samples: &[entries],
        tokens: &[
            "up/",
            "lN/",
            "./",
            "a/",
            "outside",
            "\n0 up/outside\n",
            "\n1 h up/outside\n",
            "\n5 up\n",
            "\nL x up/new\n",
            "é",
        ],
        parse,
    }
    .fuzz();
    Target {
        samples: &[&archive_of(b"5 d\n0 d/file\n")],
        tokens: &["\0", "7", "\u{1f}"],
        parse: unpack,
    }
    .fuzz();
}
