//! The GPUs of this machine.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Where NVIDIA's driver describes each GPU.
pub const NVIDIA_GPUS: &str = "/proc/driver/nvidia/gpus";

/// The UUIDs of the GPUs in a directory like [`NVIDIA_GPUS`]. Unlike indexes, they do not change with a reboot.
pub fn gpus(directory: &Path) -> BTreeSet<String> {
    let uuid = |entry: fs::DirEntry| {
        let text = fs::read_to_string(entry.path().join("information")).ok()?;
        let uuid = text
            .lines()
            .find_map(|line| line.strip_prefix("GPU UUID:"))?
            .trim();
        // The driver shows question marks for a GPU that it has not initialized.
        (!uuid.contains('?')).then(|| uuid.to_owned())
    };
    fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(uuid)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_initialized_gpus_are_found() {
        let directory = tempfile::tempdir().unwrap();
        for (bus, uuid) in [("0000:01:00.0", "GPU-1b2c"), ("0000:02:00.0", "GPU-????")] {
            fs::create_dir(directory.path().join(bus)).unwrap();
            let text =
                format!("Model: \t\t Example\nIRQ:   \t\t 16\nGPU UUID: \t {uuid}\nBus Type: \t PCIe\n");
            fs::write(directory.path().join(bus).join("information"), text).unwrap();
        }
        assert_eq!(Vec::from_iter(gpus(directory.path())), ["GPU-1b2c"]);
        assert!(gpus(&directory.path().join("missing")).is_empty());
    }
}
