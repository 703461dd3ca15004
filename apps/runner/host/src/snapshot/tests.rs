use super::*;
use std::cell::Cell;
use std::process::Command;
use std::time::SystemTime;

/// Runs when the app resumes.
struct Thaw<F: FnMut()>(F);

impl<F: FnMut()> Drop for Thaw<F> {
    fn drop(&mut self) {
        self.0();
    }
}

fn pause<F>(scratch: Option<&Path>, freeze: F) -> Pause<'_, F> {
    Pause { freeze, scratch }
}

#[test]
fn an_archive_is_of_one_moment_and_follows_no_link() {
    let top = tempfile::tempdir().unwrap();
    let [data, archive, back] = ["data", "archive", "back"].map(|name| top.path().join(name));
    fs::create_dir_all(data.join("empty")).unwrap();
    std::os::unix::fs::symlink("/etc", data.join("link")).unwrap();
    let round = Cell::new(0);
    // The app writes the same number to two files whenever it runs; one of them looks as if it never changed.
    let work = || {
        round.set(round.get() + 1);
        for name in ["index", "old"] {
            fs::write(data.join(name), "x".repeat(round.get())).unwrap();
        }
        File::open(data.join("old"))
            .unwrap()
            .set_modified(SystemTime::now() - 2 * LATELY)
            .unwrap();
    };
    work();
    pack(
        &data,
        None,
        &archive,
        &|_| Ok(()),
        &pause(Some(top.path()), || Ok(Thaw(work))),
    )
    .unwrap();
    unpack(|| File::open(&archive), &back, false).unwrap();
    assert_eq!(
        ["index", "old"].map(|name| fs::read(back.join(name)).unwrap()),
        [b"xx"; 2]
    );
    assert!(back.join("empty").is_dir() && back.join("link").is_symlink());

    pack(
        &data,
        Some("empty"),
        &archive,
        &|_| Ok(()),
        &pause(None, || Ok(())),
    )
    .unwrap();
    unpack(|| File::open(&archive), &back, false).unwrap();
    assert_eq!(fs::read_dir(&back).unwrap().count(), 1);

    let error = pack(
        &data,
        None,
        &archive,
        &|_| Err("over quota".to_owned()),
        &pause(None, || Ok(())),
    )
    .unwrap_err();
    assert!(error.to_string().contains("over quota"), "{error}");
    fs::create_dir_all(data.join("a/".repeat(crate::limits::DEPTH_MAX + 1))).unwrap();
    let error = pack(&data, None, &archive, &|_| Ok(()), &pause(None, || Ok(()))).unwrap_err();
    assert!(error.to_string().contains("nested too deeply"), "{error}");
}

/// Notes how much content arrives while the app is paused.
struct Counter<'a> {
    is_paused: &'a Cell<bool>,
    paused_bytes: u64,
    bytes: u64,
}

impl Sink for Counter<'_> {
    fn begin(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn append(&mut self, _: &Path, _: &Metadata, _: Vec<u8>, content: &mut dyn Read) -> io::Result<()> {
        let bytes = io::copy(content, &mut io::sink())?;
        self.bytes += bytes;
        if self.is_paused.get() {
            self.paused_bytes += bytes;
        }
        Ok(())
    }
}

#[test]
fn changed_files_are_archived_after_the_pause_unless_they_cannot_be_captured() {
    let top = tempfile::tempdir().unwrap();
    let [data, missing] = ["data", "missing"].map(|name| top.path().join(name));
    fs::create_dir(&data).unwrap();
    fs::write(data.join("large"), vec![1; 1 << 20]).unwrap();
    fs::write(data.join("small"), [2; 512]).unwrap();
    let (is_paused, total) = (Cell::new(false), (1 << 20) + 512);
    let freeze = || {
        is_paused.set(true);
        Ok(Thaw(|| is_paused.set(false)))
    };
    for (scratch, paused_bytes) in [(top.path(), 0), (&missing, total)] {
        let mut counter = Counter {
            is_paused: &is_paused,
            paused_bytes: 0,
            bytes: 0,
        };
        copy(&data, None, &mut counter, &pause(Some(scratch), freeze)).unwrap();
        assert_eq!((counter.paused_bytes, counter.bytes), (paused_bytes, total));
    }
    assert_eq!(fs::read_dir(&top).unwrap().count(), 1, "a capture leaves no file");
}

#[test]
fn sparse_files_stay_sparse() {
    let top = tempfile::tempdir().unwrap();
    let [data, archive, back] = ["data", "archive", "back"].map(|name| top.path().join(name));
    fs::create_dir(&data).unwrap();
    // Thirty extents need two extension headers.
    let files = [
        ("hole".to_owned(), 0, 8 << 20),
        ("ends-with-data".to_owned(), 3, 0),
        ("x".repeat(200), 30, (40 << 20) + 1),
    ];
    for (name, extents, length) in &files {
        let file = File::create(data.join(name)).unwrap();
        file.set_len(*length).unwrap();
        for number in 1..=*extents {
            file.write_all_at(format!("extent {number}").as_bytes(), (number << 20) + 7)
                .unwrap();
        }
    }
    for scratch in [None, Some(top.path())] {
        pack(&data, None, &archive, &|_| Ok(()), &pause(scratch, || Ok(()))).unwrap();
        unpack(|| File::open(&archive), &back, false).unwrap();
        for (name, ..) in &files {
            assert!(
                fs::metadata(back.join(name)).unwrap().blocks() * 512 < 2 << 20,
                "{name}"
            );
        }
        let check = "diff -r data back && mkdir -p gnu && tar -xzf archive -C gnu && diff -r data gnu";
        let compared = Command::new("sh").args(["-c", check]).current_dir(&top).status();
        assert!(compared.unwrap().success());
    }
}
