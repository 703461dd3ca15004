//! `onward node disks`: the free space of the file systems that apps use.

use crate::shell::{Cell, Result, Session, Table, Tone, size};
use futures::{StreamExt, stream};
use onward_api_client::wire::nodes::Disks;
use serde::Serialize;

/// How many nodes are queried at a time.
const REQUESTS_MAX: usize = 16;

#[derive(Serialize)]
struct Listing {
    items: Vec<Disks>,
}

pub(super) async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let nodes = session.client.node_list().await?.value.nodes;
    let machines = nodes.iter().filter(|node| node.kubernetes.is_none());
    let requests = Vec::from_iter(machines.map(|node| session.client.node_disks(node.node)));
    let responses: Vec<_> = stream::iter(requests).buffered(REQUESTS_MAX).collect().await;
    let mut items = Vec::new();
    for response in responses {
        items.push(response?.value);
    }
    session
        .output
        .show(&Listing { items }, |listing| table(&listing.items))
}

fn table(nodes: &[Disks]) -> Table {
    let mut table = Table::new(
        &[
            "NODE",
            "STATE",
            "FREE",
            "SIZE",
            "RESERVE",
            "FREE INODES",
            "QUOTAS",
            "DIRECTORY",
        ],
        &[],
    );
    for node in nodes {
        if node.file_systems.is_empty() {
            let unknown = std::iter::repeat_with(|| Cell::maybe(None::<u64>)).take(6);
            table.push(
                [Cell::from(node.node), Cell::toned("unknown", Tone::Fair)]
                    .into_iter()
                    .chain(unknown)
                    .collect(),
            );
        }
        for disk in &node.file_systems {
            table.push(vec![
                Cell::from(node.node),
                if disk.nearly_full {
                    Cell::toned("nearly full", Tone::Bad)
                } else {
                    Cell::toned("ok", Tone::Good)
                },
                Cell::from(size(disk.free_bytes)),
                Cell::from(size(disk.total_bytes)),
                Cell::from(size(disk.reserve_bytes)),
                Cell::maybe(disk.free_inodes),
                Cell::from(if disk.kernel_quotas { "kernel" } else { "polling" }),
                Cell::from(&disk.directory),
            ]);
        }
    }
    table
}
