//! What the operator does. To add an operation, write a file with a `run` function, and list it below.
//!
//! An operation checks the effects that are its own. It must work in any state that another operation leaves, and while a
//! fault strikes. If it knowingly gives up records, it tells their [ledger](crate::ledger).

use crate::site::Site;
use futures::future::LocalBoxFuture;
use rand::rngs::ChaCha8Rng;
use rand::seq::IndexedRandom;

pub const UPGRADE: &str = "upgrade";

pub type Random = ChaCha8Rng;

pub struct Operation {
    pub name: &'static str,
    pub run: for<'a> fn(&'a Site<'a>, Random) -> LocalBoxFuture<'a, anyhow::Result<()>>,
}

macro_rules! operations {
    ($($module:ident),* $(,)?) => {
        pub static ALL: &[Operation] = &[$(Operation {
            name: stringify!($module),
            run: |site, random| Box::pin($module::run(site, random)),
        }),*];
    };
}

mod back_up;
mod back_up_cluster;
mod careless_team;
mod compare;
mod compose;
mod drain;
mod drill;
mod end_drill;
mod fail_over;
mod failed_restore;
mod force_switch;
mod hang_database;
mod import;
mod lose_node;
mod member_down;
mod move_data;
pub mod push;
mod recover;
mod recover_after_failover;
mod remove_node;
mod replace_node;
mod replicate;
mod restore;
mod restore_cluster;
mod roll_back;
mod rotate_keys;
mod rotate_password;
mod scale;
mod send_logs;
mod switch;
mod upgrade;
mod verify;
mod volumes;
mod wipe_machine;

operations![
    back_up,
    back_up_cluster,
    careless_team,
    compare,
    compose,
    drain,
    drill,
    end_drill,
    fail_over,
    failed_restore,
    force_switch,
    hang_database,
    import,
    lose_node,
    member_down,
    move_data,
    push,
    recover,
    recover_after_failover,
    remove_node,
    replace_node,
    replicate,
    restore,
    restore_cluster,
    roll_back,
    rotate_keys,
    rotate_password,
    scale,
    send_logs,
    switch,
    upgrade,
    verify,
    volumes,
    wipe_machine,
];

pub fn find(name: &str) -> Option<&'static Operation> {
    ALL.iter().find(|operation| operation.name == name)
}

/// Operations that restore or lose something need a backup to exist.
pub async fn take_first_backups(site: &Site<'_>) -> anyhow::Result<()> {
    for app in &site.apps {
        site.home_of(app).await?;
        back_up::insist(site, app).await?;
        // An add-on's first backup is from before the app has created its table.
        crate::checks::backups::ignore_new(site, app).await?;
    }
    back_up_cluster::insist(site).await
}

fn pick<'a, T>(choices: &'a [T], random: &mut Random) -> &'a T {
    choices.choose(random).expect("there is a choice")
}
