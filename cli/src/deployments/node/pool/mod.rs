//! `onward node pool`: pools of cloud machines.

mod set;
mod tables;
mod wait;

pub(crate) use tables::cost_range;

use crate::shell::{Result, Session, commands, count, examples};
use clap::Args;
use wait::Wait;

commands! {
    /// Commands on node pools.
    Command by run {
        /// List node pools with their sizes and costs
        #[command(visible_alias = "ls", after_help = examples!["node pool list"])]
        List(()) => list,
        /// Show a node pool and its machines
        #[command(after_help = examples!["node pool get burst"])]
        Get(Get) => get,
        /// Create a node pool, or change the given fields of one
        ///
        /// Changes to the template, the setup script, the labels and the roles apply only to new machines.
        #[command(aliases = ["create", "add"], after_help = examples![
            "node pool set burst --provider ec2 --credentials-secret aws --max 5 --autoscale --hourly-price 0.096 -t region=eu-central-1 -t image=ami-0abc -t instance_type=m6i.large",
            "node pool set burst --max 10",
            "node pool set burst -t spot=true --setup install-docker.sh",
        ])]
        Set(Box<set::Set>) => set::set,
        /// Set the number of machines in a node pool
        #[command(after_help = examples!["node pool scale burst 3", "node pool scale burst 0 --wait 0"])]
        Scale(Scale) => scale,
        /// Drain and terminate the machines of a node pool, and delete it
        #[command(visible_alias = "rm", after_help = examples!["node pool delete burst", "node pool delete burst --keep-machines --yes"])]
        Delete(Delete) => delete,
    }
}

/// Arguments of `node pool get`.
#[derive(Debug, Args)]
pub struct Get {
    /// The pool's name
    name: String,
}

/// Arguments of `node pool scale`.
#[derive(Debug, Args)]
pub struct Scale {
    /// The pool's name
    name: String,
    /// The number of machines, between the pool's minimum and maximum
    size: u32,
    #[command(flatten)]
    wait: Wait,
}

/// Arguments of `node pool delete`.
#[derive(Debug, Args)]
pub struct Delete {
    /// The pool's name
    name: String,
    /// Delete the pool without calling the provider. Its machines keep running as ordinary agents, and keep costing money
    #[arg(long)]
    keep_machines: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    wait: Wait,
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let pools = session
        .list(None, async |client, page| client.node_pool_list(page).await)
        .await?;
    session.output.show(&pools, |pools| tables::pools(&pools.items))?;
    for pool in &pools.items {
        if let Some(error) = &pool.error {
            session
                .output
                .message(&format!("node pool `{}`: {error}", pool.spec.name));
        }
    }
    Ok(())
}

async fn get(session: &mut Session<'_>, Get { name }: Get) -> Result {
    let pool = session.client.node_pool_get(&name).await?;
    let (now, color) = (session.now, session.output.color());
    session
        .output
        .show(&pool, |pool| tables::pool(&pool.value, now, color))
}

async fn scale(session: &mut Session<'_>, Scale { name, size, wait }: Scale) -> Result {
    let done = session.client.node_pool_scale(&name, size).await?;
    session.output.done(&done, |done| {
        format!(
            "node pool {name}: size set to {size} at revision {}",
            done.revision
        )
    })?;
    let spec = session.client.node_pool_get(&name).await?.value.spec;
    if spec.autoscale {
        session.output.message(&format!(
            "autoscaling may change the size again; to keep machines that are idle, run `onward node pool set {name} --min N`"
        ));
    }
    wait.until_settled(session, &name).await
}

async fn delete(
    session: &mut Session<'_>,
    Delete {
        name,
        keep_machines,
        yes,
        wait,
    }: Delete,
) -> Result {
    let pool = session.client.node_pool_get(&name).await?.value;
    let machines = count(pool.machines.len() as u64, "machine");
    if keep_machines {
        session.output.confirm(
            &format!("delete node pool {name} and leave {machines} running"),
            yes,
        )?;
        let done = session.client.node_pool_forget(&name).await?;
        return session.output.done(&done, |done| {
            format!(
                "node pool {name} deleted at revision {}; Onward no longer manages the machines with the tag {}",
                done.revision, pool.tag
            )
        });
    }
    session
        .output
        .confirm(&format!("delete node pool {name} and terminate {machines}"), yes)?;
    let done = session.client.node_pool_delete(&name).await?;
    session.output.done(&done, |done| {
        format!("node pool {name}: deletion started at revision {}", done.revision)
    })?;
    wait.until_deleted(session, &name).await
}
