//! `onward cluster`: the cluster itself.

pub(crate) mod backup;
pub(crate) mod invite;
pub(crate) mod keys;
mod lagging;
mod member;
pub(crate) mod recovery;
pub(crate) mod standby;
mod status;
mod upgrade;
mod wait;

use crate::shell::{commands, examples};
pub(crate) use lagging::lagging_servers;

commands! {
    /// Commands on the cluster.
    Command by run {
        /// Show the cluster's health, members, leader and replication lag
        ///
        /// The status comes from the leader. With `--consistency local`, it comes from the node that you connect to.
        #[command(after_help = concat!(examples![
            "cluster status",
            "cluster status -o wide",
            "cluster status --consistency local",
            "cluster status --wait --timeout 5m   wait for a restarted member",
        ], "

Exit codes:
  0  the cluster is healthy; with --wait, all members are ready
  1  the cluster has no quorum; with --wait, a member is not ready
  3  no server is reachable
  5  the cluster is available, but an alarm needs attention"))]
        Status(status::Look) => status::status,
        /// Add a node; it joins as a learner and becomes a voter after it catches up
        #[command(after_help = examples!["cluster add 10.0.0.4:7401", "cluster add 10.0.0.4:7401 --no-wait -o json"])]
        Add(member::Add) => member::add,
        /// Invite a server to a secured cluster and print the command to run on that server
        #[command(after_help = examples!["cluster invite", "cluster invite --replaces 2", "cluster invite --observer", "cluster invite --expires 10m -o json"])]
        Invite(invite::Invite) => invite::invite,
        /// Replace a member with a new node in one step
        #[command(after_help = examples!["cluster replace 3 10.0.0.4:7401", "cluster replace 3", "cluster replace 3 --stolen"])]
        Replace(member::Replace) => member::replace,
        /// Replace the cluster's CA and keys without downtime, after a backup or a disk was stolen
        ///
        /// All servers must be running. Client certificates and invitations stop working; tokens stay valid. If the thief
        /// has a server that is still a member, use `onward cluster replace --stolen` instead.
        #[command(after_help = examples!["cluster rotate-keys"])]
        RotateKeys(keys::Rotate) => keys::rotate,
        /// Permanently remove a member, unless the cluster would lose quorum
        #[command(visible_alias = "rm", after_help = examples!["cluster remove 3", "cluster remove 3 --yes"])]
        Remove(member::Remove) => member::remove,
        /// Transfer leadership to another voter; clients retry, so no requests are lost
        #[command(after_help = examples!["cluster transfer", "cluster transfer --to 2"])]
        Transfer(member::Transfer) => member::transfer,
        /// Upgrade all servers and agents to a signed release, without downtime
        ///
        /// Restarts one follower, waits, and then restarts the other servers, the leader, and the agents rack by rack.
        /// Stops at the first failure. You can roll back until you confirm the upgrade.
        #[command(after_help = examples![
            "cluster upgrade ./release",
            "cluster upgrade https://releases.example/onward/ --canary 10m",
            "cluster upgrade status",
            "cluster upgrade confirm",
            "cluster upgrade rollback",
        ])]
        Upgrade(upgrade::Arguments) => upgrade::run,
        /// Write a consistent backup of the cluster's state to a file, without downtime
        #[command(after_help = examples![
            "cluster backup north.backup",
            "cluster backup - > north.backup",
            "cluster backup north.backup --consistency local   back up one node's state after losing quorum",
        ])]
        Backup(backup::Backup) => backup::run,
        /// Show the status of scheduled backups
        ///
        /// The status comes from the leader, which runs the backups. With `--consistency local`, it comes from the node
        /// that you connect to.
        #[command(after_help = examples!["cluster backups", "cluster backups -o json"])]
        Backups(()) => backup::show,
        /// Show a hash of one node's state
        ///
        /// Use this command to compare nodes: all nodes must report the same hash at the same revision.
        #[command(after_help = examples![
            "cluster hash",
            "cluster hash --server 10.0.0.2:7400 -o json   query a specific node",
        ])]
        Hash(()) => status::hash,
    }
}
