//! A small file system for the data directories of a node's apps.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

pub struct SmallDisk(pub PathBuf);

impl SmallDisk {
    /// Mounts a tmpfs with these options in the directory of a node of `onward dev`.
    pub fn mount(node: &Path, options: &str) -> SmallDisk {
        let disk = SmallDisk(node.join("data-apps"));
        fs::create_dir_all(&disk.0).expect("writable");
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", options, "tmpfs"])
            .arg(&disk.0)
            .status();
        assert!(mount.expect("mount runs").success(), "this test requires root");
        disk
    }

    pub fn fill(&self) {
        let mut filler = fs::File::create(self.0.join(".filler")).expect("writable");
        std::io::copy(&mut std::io::repeat(0), &mut filler).expect_err("the disk is full");
    }

    pub fn free(&self) {
        fs::remove_file(self.0.join(".filler")).expect("the filler");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}
