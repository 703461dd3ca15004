//! Runs all scripts, and so every command, in a small and in a large site, and compares the rows that they read.

use crate::run::Run;
use onward_statemachine::{MemoryStore, system};
use std::collections::BTreeSet;

/// The commands whose subject is the whole site. A script's transaction reads the range of all keys, and a team's
/// deletion checks that no other app uses its secrets and files.
const SCANS: &[&str] = &[
    "Ipam.SetPlan",
    "Kv.Txn",
    // An evacuation looks for its node among the data of all apps, when it begins and when it ends.
    "Nodes.Resume",
    "Operations.Cancel",
    "Operations.Evacuate",
    "Operations.Finish",
    "Operations.LeaveSite",
    "Recovery.Begin",
    "Recovery.EndDrill",
    "Teams.Purge",
];

/// Each object has `zz` in its name.
const OBJECTS: &str = r"
> Ipam.SetPlan {plan: {index_offset: 1, machines_per_rack_max: 20, addresses_per_machine: 1,
>   machines: {cidr: 10.200.0.0/16, offset: 0, range_bits: 6, mask_bits: 26, gateway_offset: 62}}}
> Registry.Register {machines: [{serial: zz@, rack: @, role: worker, labels: {}, macs: []}]}
> Apps.Set {name: zz@, spec: {source: {repository: /srv/app, reference: main}, build_env: {}, run: ./web, protocol: Http,
>   env: {}, routes: [{host: zz@.example, path: /}], stop_grace_ms: 10000, drain_ms: 30000,
>   health: {probe: Tcp, interval_ms: 250, timeout_ms: 2000, deadline_ms: 30000}}}
> Instances.Deploy {app: zz@}
> AppData.Found {app: zz@, store: 00000000-0000-0000-0000-000000000099, node: 99, path: /data}
> Catalog.Register {registrations: [{id: {service: zz@, instance: a},
>   spec: {address: 10.0.0.1, port: 80, tags: [], weight: 1, priority: 0, metadata: {}}}]}
> Kv.Put {key: zz@, value: a}
";

/// Only the rows of the objects themselves, so that a script still finds no address plan, and starts at revision 1.
fn site(size: usize) -> MemoryStore {
    let rows = |script: &str| {
        Run::counting(MemoryStore::default(), script)
            .expect("a valid script")
            .1
    };
    let mut script = format!(
        "> System.RaiseFeatureLevel {{level: {}}}",
        system::FEATURE_LEVEL_MAX
    );
    let mut all = rows(&script);
    script.extend((0..size).map(|number| OBJECTS.replace('@', &number.to_string())));
    all.extend(
        rows(&script)
            .into_iter()
            .filter(|(key, _)| key.windows(2).any(|pair| pair == b"zz")),
    );
    assert!(all.len() > 8 * size);
    let mut store = MemoryStore::default();
    store.write(all.into_iter().map(|(key, value)| (key, Some(value))).collect());
    store
}

#[test]
fn commands_read_no_more_rows_in_a_site_ten_times_as_large() {
    let sites = [site(3), site(30)];
    let mut growing = BTreeSet::new();
    for path in crate::scripts() {
        let script = std::fs::read_to_string(&path).expect("a script is readable");
        let [small, large] = sites.clone().map(|site| {
            let run = Run::counting(site, &script);
            run.unwrap_or_else(|error| panic!("{}: {error}", path.display()))
                .0
                .rows_read
        });
        for ((name, few), (_, many)) in small.into_iter().zip(large) {
            if many > few {
                eprintln!("{}: {name} reads {few} and {many} rows", path.display());
                growing.insert(name);
            }
        }
    }
    assert_eq!(growing, SCANS.iter().map(ToString::to_string).collect());
}
