use super::*;
use crate::snapshot;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// A directory `data`, with the index and the packs of its last backup.
struct Store {
    top: tempfile::TempDir,
    packs: Vec<(Digest, u64)>,
}

/// Renames each pack to its digest.
#[derive(Default)]
struct NewPacks {
    digests: Vec<Digest>,
    bytes: usize,
}

impl PackStore for NewPacks {
    fn add(&mut self, pack: &Path) -> io::Result<()> {
        let bytes = fs::read(pack)?;
        let digest = Digest::of(&bytes);
        self.bytes += bytes.len();
        self.digests.push(digest);
        fs::rename(pack, pack.with_file_name(digest.to_string()))
    }

    fn finish(&mut self) -> io::Result<Vec<Digest>> {
        Ok(self.digests.clone())
    }
}

fn noise(seed: &str, mib: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    for block in 0..mib << 15 {
        bytes.extend_from_slice(digest(&SHA256, format!("{seed}{block}").as_bytes()).as_ref());
    }
    bytes
}

impl Store {
    fn new() -> Store {
        let store = Store {
            top: tempfile::tempdir().unwrap(),
            packs: Vec::new(),
        };
        fs::create_dir_all(store.path("data/empty")).unwrap();
        store
    }

    fn path(&self, name: impl std::fmt::Display) -> PathBuf {
        self.top.path().join(name.to_string())
    }

    fn archive(&self) -> io::Result<Vec<u8>> {
        let entries = chunked::entries(File::open(self.path("index"))?)?;
        let mut bytes = Vec::new();
        chunked::Archive::new(entries, |pack| File::open(self.path(self.packs[pack as usize].0)))
            .read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Takes a backup, checks it with GNU tar, and returns the number of new bytes.
    fn back_up(&mut self) -> usize {
        let [data, index, pack] = ["data", "index", "pack"].map(|name| self.path(name));
        let mut store = NewPacks::default();
        let known = ChunkIndex::read(&index, &self.packs).unwrap_or_default();
        let mut writer = Writer::new(known, &data, &index, &pack, &mut store).unwrap();
        writer.settled_before = i64::MAX;
        let pause = snapshot::Pause {
            freeze: || Ok(()),
            scratch: Some(self.top.path()),
        };
        snapshot::copy(&data, None, &mut writer, &pause).unwrap();
        let (packs, size) = writer.finish().unwrap();
        let added = store.bytes;
        self.packs = packs
            .into_iter()
            .map(|it| (it, fs::metadata(self.path(it)).unwrap().len()))
            .collect();
        let archive = self.archive().unwrap();
        assert_eq!(archive.len() as u64, size);
        fs::write(self.path("archive"), archive).unwrap();
        let check =
            "rm -rf back; mkdir back && tar -xzf archive -C back && diff -r --no-dereference data back";
        assert!(
            Command::new("sh")
                .args(["-c", check])
                .current_dir(&self.top)
                .status()
                .unwrap()
                .success()
        );
        added
    }
}

#[test]
fn only_changed_chunks_are_stored() {
    let mut store = Store::new();
    let mut large = noise("a", 6);
    fs::write(store.path("data/large"), &large).unwrap();
    fs::write(
        store.path(format!("data/{}", "ü".repeat(100))),
        String::from_iter((0..300_000).map(|n| format!("row {n}\n"))),
    )
    .unwrap();
    fs::write(store.path("data/nothing"), "").unwrap();
    std::os::unix::fs::symlink("x".repeat(200), store.path("data/link")).unwrap();
    assert!((6 << 20..8 << 20).contains(&store.back_up()));
    assert_eq!(store.back_up(), 0);

    fs::rename(store.path("data/large"), store.path("data/renamed")).unwrap();
    assert!(store.back_up() < 1000);
    large.insert(2 << 20, 7);
    fs::write(store.path("data/renamed"), &large).unwrap();
    assert!(store.back_up() < 2 << 20);

    let first = store.packs[0].0;
    fs::remove_file(store.path("data/renamed")).unwrap();
    store.back_up();
    store.back_up();
    assert!(
        store.packs.iter().all(|(pack, _)| *pack != first),
        "a mostly unused pack is replaced"
    );
}

#[test]
fn small_packs_are_merged_and_corruption_is_noticed() {
    let mut store = Store::new();
    for number in 0..SMALL_PACKS_MAX + 2 {
        fs::write(store.path(format!("data/{number}")), "text").unwrap();
        store.back_up();
    }
    let [(pack, size)] = store.packs[..] else {
        panic!("{:?}", store.packs)
    };
    fs::write(store.path(pack), vec![0; size as usize]).unwrap();
    assert!(store.archive().unwrap_err().to_string().contains("corrupt"));
}
