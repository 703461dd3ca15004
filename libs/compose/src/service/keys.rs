//! Accounts for the keys that the translation has not taken.

use crate::node::{Node, Value};
use crate::project::Translation;

/// Lists of keys, separated by spaces. Any other key is an error: a misspelled `volumes` would lose data.
pub(crate) struct Keys {
    /// Used elsewhere, or without effect on a server.
    accepted: &'static str,
    ignored: &'static str,
    /// Privileges and host access.
    refused: &'static str,
}

pub(crate) const PROJECT: Keys = Keys {
    accepted: "version name volumes networks secrets configs",
    ignored: "models",
    refused: "",
};
pub(crate) const VOLUME: Keys = Keys {
    accepted: "name labels",
    ignored: "external driver",
    refused: "driver_opts",
};
pub(crate) const NETWORK: Keys = Keys {
    accepted: "name labels attachable",
    ignored: "external driver driver_opts ipam internal enable_ipv4 enable_ipv6",
    refused: "",
};
pub(crate) const FILE: Keys = Keys {
    accepted: "name labels file environment content external",
    ignored: "driver driver_opts template_driver",
    refused: "",
};
pub(crate) const SERVICE: Keys = Keys {
    accepted: "links attach develop exclude_from_hc",
    ignored: "annotations blkio_config cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period cpu_rt_runtime \
        cpu_shares cpuset dns dns_opt dns_search domainname external_links group_add label_file labels \
        logging mac_address mem_swappiness memswap_limit models oom_kill_disable oom_score_adj pids_limit \
        platform post_start pre_stop pull_policy pull_refresh_after storage_opt tty ulimits",
    refused: "cap_add cgroup cgroup_parent credential_spec device_cgroup_rules devices gpus ipc isolation \
        network_mode pid privileged provider runtime security_opt sysctls use_api_socket userns_mode uts",
};
pub(crate) const BUILD: Keys = Keys {
    accepted: "labels tags cache_from cache_to provenance sbom",
    ignored: "additional_contexts extra_hosts isolation network no_cache no_cache_filter platforms pull shm_size \
        ulimits",
    refused: "entitlements privileged ssh",
};
pub(crate) const DEPLOY: Keys = Keys {
    accepted: "labels",
    ignored: "endpoint_mode mode placement restart_policy rollback_config update_config",
    refused: "",
};
pub(crate) const RESOURCES: Keys = Keys {
    accepted: "",
    ignored: "pids generic_resources",
    refused: "devices",
};
pub(crate) const HEALTH: Keys = Keys {
    accepted: "start_interval",
    ignored: "",
    refused: "",
};
pub(crate) const DEPENDENCY: Keys = Keys {
    accepted: "condition required",
    ignored: "restart",
    refused: "",
};
pub(crate) const ENDPOINT: Keys = Keys {
    accepted: "priority gw_priority",
    ignored: "driver_opts interface_name ipv4_address ipv6_address link_local_ips mac_address",
    refused: "",
};
pub(crate) const PORT: Keys = Keys {
    accepted: "name mode",
    ignored: "",
    refused: "",
};
pub(crate) const MOUNT: Keys = Keys {
    accepted: "consistency is_directory isDirectory create_host_path selinux",
    ignored: "mode uid gid nocopy propagation recursive labels",
    refused: "",
};
pub(crate) const NONE: Keys = Keys {
    accepted: "",
    ignored: "",
    refused: "",
};

impl Translation<'_> {
    pub(crate) fn account_for(&mut self, rest: &Node, keys: &Keys) {
        if matches!(rest.value, Value::Text(_) | Value::List(_)) {
            self.errors.insert(rest.at.note("expected a mapping"));
        }
        for (key, node) in rest.entries().filter(|(key, _)| !key.starts_with("x-")) {
            let is_in = |list: &str| list.split_whitespace().any(|known| known == key);
            let is_default = node.items().iter().all(|item| {
                matches!(
                    item.as_text(),
                    Some(
                        "false"
                            | "bridge"
                            | "local"
                            | "private"
                            | "no-new-privileges"
                            | "no-new-privileges:true"
                            | "no-new-privileges=true"
                    )
                )
            });
            if is_in(keys.accepted) || (is_default && (is_in(keys.ignored) || is_in(keys.refused))) {
                continue;
            }
            if is_in(keys.ignored) {
                self.warn(&node.at, format!("`{key}` is ignored{}", consequence(key)));
            } else if is_in(keys.refused) {
                self.errors.insert(node.at.note(format!(
                    "`{key}` is refused: apps get no privileges and no access to the host"
                )));
            } else {
                self.errors.insert(
                    node.at
                        .note(format!("unknown key `{key}`; check its spelling and indentation")),
                );
            }
        }
    }
}

fn consequence(key: &str) -> &'static str {
    match key {
        "external" => ": the project gets a new, empty one of its own",
        "internal" => ": the services can connect to the outside",
        "labels" => "; declare host names with `x-onward: {routes: [{host: NAME}]}`",
        "logging" => "; use `onward logs`",
        "platform" => ": the image must support the node's architecture",
        "pull_policy" => "; `onward deploy APP` pulls a service's tag again",
        "restart" => ": a service keeps running while its dependency is replaced",
        "ulimits" | "pids_limit" => ": the node's limits apply",
        _ => "",
    }
}
