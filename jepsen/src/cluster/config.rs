//! The configuration file of a node.

use super::Fittings;
use crate::net::{Addresses, Network};
use std::fmt::Write;
use std::path::Path;

/// The name of every cluster under test.
const CLUSTER: &str = "jepsen";
/// So small that a pause of seconds makes a snapshot necessary; fewer are not taken.
const SNAPSHOT_ENTRIES: u64 = 100;
const SNAPSHOT_KEEP_ENTRIES: u64 = 10;
/// The servers' settings in a cluster with agents. Apps are replaced after a few seconds, however many agents are lost.
const APPS_ON_AGENTS: &str =
    "[apps]\nrun_on_servers = false\nlost_after_s = 4\nlost_agents_max_percent = 100";

/// How a node comes to be a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Membership {
    /// It forms the cluster together with the others.
    Initial,
    /// It joins as an observer, through the first server.
    Observes,
    /// It joins through this peer address.
    Joins {
        /// Any member.
        through: String,
        /// The id in the cluster of the member whose place it takes, if it takes one.
        replaces: Option<u64>,
    },
}

/// The text of a server's `onward.toml`.
pub(super) fn text(
    network: &Network,
    nodes: u64,
    node: u64,
    data: &Path,
    membership: &Membership,
    fittings: Fittings,
) -> String {
    let Addresses {
        http,
        peer,
        front,
        dns,
        ingress,
        etcd,
    } = network.addresses(node);
    let mut text = String::new();
    let mut line = |line: std::fmt::Arguments<'_>| {
        writeln!(text, "{line}").expect("a string takes all");
    };
    line(format_args!("cluster = {CLUSTER:?}"));
    line(format_args!("data_dir = {:?}", data.display().to_string()));
    match membership {
        Membership::Initial => line(format_args!("node_id = {node}")),
        Membership::Observes => line(format_args!(
            "join = \"{}\"\nobserver = true",
            network.addresses(1).front
        )),
        Membership::Joins { through, replaces } => {
            line(format_args!("join = {through:?}"));
            if let Some(gone) = replaces {
                line(format_args!("replaces = {gone}"));
            }
        }
    }
    line(format_args!("[http]\nlisten = \"{http}\""));
    line(format_args!(
        "[peer]\nlisten = \"{peer}\"\nadvertise = \"{front}\""
    ));
    if fittings.snapshots {
        line(format_args!("snapshot_entries = {SNAPSHOT_ENTRIES}"));
        line(format_args!("snapshot_keep_entries = {SNAPSHOT_KEEP_ENTRIES}"));
    }
    line(format_args!("[dns]\nlisten = \"{dns}\""));
    line(format_args!("[ingress]\nlisten = \"{ingress}\""));
    if fittings.etcd {
        // Only clients compact. Otherwise a clock fault could compact the versions that they still read.
        line(format_args!("[etcd]\nlisten = \"{etcd}\"\nretention_s = 0"));
    }
    if fittings.agents > 0 {
        line(format_args!("{APPS_ON_AGENTS}"));
    }
    if *membership == Membership::Initial {
        let scheme = crate::access::scheme();
        for member in 1..=nodes - fittings.observers {
            let Addresses { front, http, .. } = network.addresses(member);
            line(format_args!(
                "[[members]]\nid = {member}\npeer = \"{front}\"\nhttp = \"{scheme}://{http}\""
            ));
        }
    }
    text
}

/// The text of an agent's `onward.toml`.
pub(super) fn agent_text(addresses: Addresses, data: &Path) -> String {
    let data = data.display().to_string();
    format!("data_dir = {data:?}\nlisten = \"{}\"\n", addresses.peer)
}
