//! Finds the directory in which a container runtime stores its images and layers.

use bollard::models::SystemInfo;
use std::path::PathBuf;

/// The socket of a containerd that the system runs. One that Docker starts itself stores everything below Docker's root.
const SYSTEM_CONTAINERD: &str = "/run/containerd/containerd.sock";

pub(super) fn directory(info: SystemInfo) -> Option<PathBuf> {
    if uses_system_containerd(&info) {
        let configuration = std::fs::read_to_string("/etc/containerd/config.toml").unwrap_or_default();
        return Some(containerd_root(&configuration).into());
    }
    info.docker_root_dir.map(PathBuf::from)
}

/// New installations of Docker 29 keep their images in containerd's store.
fn uses_system_containerd(info: &SystemInfo) -> bool {
    let mut status = info.driver_status.iter().flatten().flatten();
    let address = info.containerd.as_ref().and_then(|it| it.address.as_deref());
    status.any(|it| it == "io.containerd.snapshotter.v1") && address == Some(SYSTEM_CONTAINERD)
}

/// Docker does not report this directory.
fn containerd_root(configuration: &str) -> &str {
    let top_level = configuration
        .lines()
        .map(str::trim)
        .take_while(|line| !line.starts_with('['));
    let mut values = top_level.filter_map(|line| line.strip_prefix("root")?.trim_start().strip_prefix('='));
    let root = values.find_map(|value| value.split(['"', '\'']).nth(1));
    root.filter(|it| !it.is_empty()).unwrap_or("/var/lib/containerd")
}

#[cfg(test)]
mod tests {
    use super::*;
    use bollard::models::ContainerdInfo;

    #[test]
    fn only_the_store_of_a_system_containerd_is_outside_of_dockers_root() {
        let info = |driver: &str, address: &str| SystemInfo {
            driver_status: Some(vec![vec!["driver-type".to_owned(), driver.to_owned()]]),
            containerd: Some(ContainerdInfo {
                address: Some(address.to_owned()),
                namespaces: None,
            }),
            ..SystemInfo::default()
        };
        let snapshotter = "io.containerd.snapshotter.v1";
        assert!(uses_system_containerd(&info(snapshotter, SYSTEM_CONTAINERD)));
        assert!(!uses_system_containerd(&info("overlay2", SYSTEM_CONTAINERD)));
        assert!(!uses_system_containerd(&info(
            snapshotter,
            "/var/run/docker/containerd/containerd.sock"
        )));

        assert_eq!(containerd_root("#root = \"/a\"\nroot = '/b' # moved\n"), "/b");
        assert_eq!(
            containerd_root("[plugins.x]\nroot = \"/a\"\n"),
            "/var/lib/containerd"
        );
    }
}
