//! `onward machine list -o ansible`, read by Ansible.

use super::shell;
use crate::running::told;
use crate::support::{Cluster, ONWARD};
use serde_json::{Value, json};

#[test]
fn ansible_reads_the_machines_as_a_dynamic_inventory() {
    let cluster = Cluster::start(1);
    told(&cluster, "network set lab 10.20.0.0/24");
    told(
        &cluster,
        "machine register S1 --name hpc-1 --rack 1 --role gpu-node -l zone=east --interface eno1=10.20.0.7",
    );
    cluster.ok(&["machine", "register", "VM 2", "--rack", "2", "--role", "worker"]);
    cluster.ok(&["machine", "note", "S1", "remark={{ 6 * 7 }}"]);
    let script = format!(
        "#!/bin/sh\nexec {ONWARD} --server {} machine list -o ansible\n",
        cluster.servers()
    );
    cluster.file("onward.sh", &script);
    let ansible = |line: &str| {
        let environment = "export LC_ALL=C.UTF-8 ANSIBLE_HOME=$PWD ANSIBLE_INVENTORY_UNPARSED_FAILED=1";
        shell(
            cluster.dir.path(),
            &format!("chmod +x onward.sh; {environment}; {line}"),
        )
    };

    let inventory: Value =
        serde_json::from_str(&ansible("ansible-inventory -i onward.sh --list")).expect("JSON");
    assert_eq!(
        inventory["_meta"]["hostvars"]["hpc-1"]["ansible_host"],
        "10.20.0.7"
    );
    for group in ["role_gpu_node", "rack_1", "label_zone_east", "network_lab"] {
        assert_eq!(inventory[group]["hosts"], json!(["hpc-1"]), "{group}");
    }
    assert_eq!(inventory["rack_2"]["hosts"], json!(["VM_2"]));
    let note = ansible("ansible -i onward.sh hpc-1 -m debug -a 'msg={{ onward_notes.remark }}'");
    assert!(note.contains("{{ 6 * 7 }}"), "{note}");
}
