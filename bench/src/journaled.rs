//! A file system with a journal, for machines whose own has none: some virtual machines leave it out, and a sync of a file
//! that grows then costs little more than any other.

use anyhow::{Context, Result, ensure};
use nix::sched::{CloneFlags, unshare};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

/// Room for the measured files and those of the competing writer.
const IMAGE_BYTES: u64 = 1 << 30;

/// Whether `dir` is on an ext4 that has no journal.
///
/// # Errors
/// Where `dir` or its file system cannot be found.
pub fn is_missing(dir: &Path) -> Result<bool> {
    if crate::machine::file_system(dir)? != "ext4" {
        return Ok(false);
    }
    let device = fs::metadata(dir)?.dev();
    let (major, minor) = (nix::sys::stat::major(device), nix::sys::stat::minor(device));
    let device = fs::read_link(format!("/sys/dev/block/{major}:{minor}"))?;
    let name = device.file_name().and_then(OsStr::to_str).unwrap_or_default();
    // A journal has a directory there, named after its device and its place (`journal_init_common` in the kernel's jbd2).
    let journals = fs::read_dir("/proc/fs/jbd2").into_iter().flatten().flatten();
    let mut names = journals.map(|entry| entry.file_name().to_string_lossy().into_owned());
    Ok(!names.any(|journal| journal.rsplit_once('-').is_some_and(|(of, _)| of == name)))
}

/// Does `work` on a new ext4 with a journal, in a file in `dir`; it takes root. Only the thread of `work` and its children see it
/// mounted, so it is gone once they are, whatever ends them.
///
/// # Errors
/// Where it cannot be made, and those of `work`.
pub fn with<T: Send>(dir: &Path, work: impl FnOnce(&Path) -> Result<T> + Send) -> Result<T> {
    let mounted = || {
        unshare(CloneFlags::CLONE_NEWNS).context("mounting a file system requires root")?;
        run(Command::new("mount").args(["--make-rprivate", "/"]))?;
        let image = dir.join("journaled.img");
        // In full, and with nothing left for later, or what is measured would wait for the file system below, and for ext4 making
        // its tables.
        io::copy(&mut io::repeat(0).take(IMAGE_BYTES), &mut File::create(&image)?)?;
        run(Command::new("mkfs.ext4")
            .args(["-q", "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0"])
            .arg(&image))?;
        let device = run(Command::new("losetup")
            .args(["--find", "--show", "--direct-io=on"])
            .arg(&image))?;
        let point = dir.join("journaled");
        fs::create_dir_all(&point)?;
        let mount = run(Command::new("mount").arg(device.trim()).arg(&point));
        // Both are gone as soon as nobody uses them: now, or once it is not mounted any more.
        run(Command::new("losetup").arg("--detach").arg(device.trim()))?;
        fs::remove_file(&image)?;
        mount?;
        work(&point)
    };
    std::thread::scope(|scope| {
        scope
            .spawn(mounted)
            .join()
            .expect("it has nothing to panic about")
    })
}

fn run(command: &mut Command) -> Result<String> {
    let output = command
        .output()
        .with_context(|| format!("cannot run {command:?}"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?}: {}", said.trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_has_a_journal_and_is_gone_afterwards() {
        if !nix::unistd::Uid::effective().is_root() || !Path::new("/dev/loop-control").exists() {
            onward_testing::skip("it requires root, and a kernel with loop devices");
            return;
        }
        let dir = tempfile::tempdir().expect("a directory");
        let point = with(dir.path(), |point| {
            assert!(!is_missing(point)?);
            fs::write(point.join("a"), "b")?;
            Ok(point.to_owned())
        });
        let point = point.expect("it can be mounted");
        let mut left = fs::read_dir(point).expect("the directory is there");
        assert!(left.next().is_none());
    }
}
