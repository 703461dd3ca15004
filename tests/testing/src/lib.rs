//! Helpers that the tests of several crates share.

use std::io::Write;

/// Gives up a test that needs something this machine lacks, such as root. The caller returns afterwards.
///
/// The test fails, unless `ONWARD_SKIPS` names a file to record it in. `scripts/test` sets that outside of CI, and lists
/// the file at the end.
pub fn skip(reason: impl std::fmt::Display) {
    let Some(path) = std::env::var_os("ONWARD_SKIPS") else {
        panic!(
            "this test cannot run here: {reason}; to skip such tests, set ONWARD_SKIPS to a file that lists them"
        );
    };
    let line = format!(
        "{}: {reason}\n",
        std::thread::current().name().unwrap_or("a test")
    );
    let file = std::fs::File::options().create(true).append(true).open(path);
    file.and_then(|mut file| file.write_all(line.as_bytes()))
        .expect("ONWARD_SKIPS is writable");
}

/// The `onward` that Cargo has built with this test, or the one that `ONWARD_BINARY` names.
pub fn onward_binary() -> std::path::PathBuf {
    if let Some(named) = std::env::var_os("ONWARD_BINARY") {
        return named.into();
    }
    let test = std::env::current_exe().expect("this program has a path");
    let built = test
        .ancestors()
        .map(|it| it.join("onward"))
        .find(|it| it.is_file());
    built.expect(
        "these tests run the real binary: `cargo build -p onward` first, or name one with ONWARD_BINARY",
    )
}
