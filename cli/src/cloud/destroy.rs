//! `onward cloud destroy`.

use super::account::Account;
use super::resources::{Resources, not_in_account};
use super::server::{RECOVERY_KEY_FILE, saved_client};
use super::state::Directory;
use super::{Attempt, SITE_FILTER, SITE_TAG, eventually, poll};
use crate::shell::{Environment, Failure, Output, Result, count};
use clap::Args;
use onward_api_client::client::{Client, Paging};
use onward_cloud::ec2::{self, Ec2, Instance, POOL_TAG, Pair};
use serde_json::json;

/// Arguments of `cloud destroy`.
#[derive(Debug, Args)]
pub struct Destroy {
    #[command(flatten)]
    account: Account,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

const GROUP_FILTER: &str = "instance.group-id";

/// The machines of node pools in the site's security group. Any other instance would keep the group from being deleted.
async fn pool_machines(ec2: &Ec2, site: &str, resources: &Resources) -> Result<Vec<Instance>> {
    let mut machines = Vec::new();
    for group in &resources.groups {
        machines.extend(ec2.instances(&[(GROUP_FILTER, &group.id)]).await?);
    }
    machines.retain(|it| it.tag(SITE_TAG) != Some(site) && !it.is_shutting_down());
    match machines.iter().find(|it| it.tag(POOL_TAG).is_none()) {
        None => Ok(machines),
        Some(other) => Err(Failure::Refused(format!(
            "instance {} uses the security group of site `{site}`, but Onward did not create it; terminate it or change its security groups first",
            other.id
        ))),
    }
}

/// Refuses to remove the only server that knows of machines elsewhere. Returns whether the server responded.
async fn check_other_machines(client: Option<&Client>, terminated: &[Instance]) -> Result<bool> {
    let Some(client) = client else { return Ok(false) };
    let Ok(pools) = client.node_pool_list(Paging::default()).await else {
        return Ok(false);
    };
    for pool in pools.value.items {
        let mut ids = pool
            .machines
            .iter()
            .filter(|it| it.state != "terminating")
            .filter_map(|it| it.id.as_ref());
        if ids.any(|id| terminated.iter().all(|it| it.id != *id)) {
            return Err(Failure::Refused(format!(
                "node pool `{0}` has machines outside the site's security group, which would keep running; run `onward node pool delete {0}` first",
                pool.spec.name
            )));
        }
    }
    Ok(true)
}

fn unless_gone(result: std::result::Result<(), ec2::Error>) -> std::result::Result<(), ec2::Error> {
    result.or_else(|error| if error.is_not_found() { Ok(()) } else { Err(error) })
}

/// Terminates the matching instances, and waits until they are gone.
async fn terminate(ec2: &Ec2, output: &mut Output, filters: &[Pair<'_>], wait: u32) -> Result {
    let mut requested = Vec::new();
    poll(wait, async || {
        let instances = ec2.instances(filters).await?;
        for instance in instances.iter().filter(|it| !it.is_shutting_down()) {
            unless_gone(ec2.terminate(&instance.id).await)?;
            if !requested.contains(&instance.id) {
                output.message(&format!("terminating instance {}", instance.id));
                requested.push(instance.id.clone());
            }
        }
        Ok(match instances.first() {
            None => Attempt::Done(()),
            Some(instance) => Attempt::NotYet(format!("instance {} is still shutting down", instance.id)),
        })
    })
    .await
}

async fn remove(ec2: &Ec2, output: &mut Output, site: &str, resources: &Resources, wait: u32) -> Result {
    // The server goes first, because it would replace the machines of its pools.
    terminate(ec2, output, &[(SITE_FILTER, site)], wait).await?;
    for group in &resources.groups {
        terminate(
            ec2,
            output,
            &[(GROUP_FILTER, &group.id), ("tag-key", POOL_TAG)],
            wait,
        )
        .await?;
    }
    for address in &resources.addresses {
        eventually(wait, async || unless_gone(ec2.release_address(address).await)).await?;
        output.message(&format!("released the address {}", address.public_ip));
    }
    for group in &resources.groups {
        eventually(wait, async || {
            unless_gone(ec2.delete_security_group(&group.id).await)
        })
        .await?;
        output.message(&format!("deleted security group {}", group.id));
    }
    for name in &resources.key_pairs {
        ec2.delete_key_pair(name).await?;
        output.message(&format!("deleted key pair {name}"));
    }
    Ok(())
}

pub(super) async fn run(
    environment: &Environment,
    output: &mut Output,
    Destroy { account, yes }: Destroy,
) -> Result {
    let site = account.name.as_str();
    let directory = Directory::open(environment, site)?;
    let mut saved = directory.load()?;
    let location = account.location(saved.as_ref().map(|state| &state.location))?;
    let ec2 = account.client(&location)?;
    let resources = Resources::find(&ec2, site).await?;
    match &saved {
        None if resources.is_empty() => {
            return Err(Failure::Refused(format!(
                "site `{site}` not found in {}",
                location.region
            )));
        }
        Some(state)
            if resources.is_empty() && state.security_group.is_some() && !state.is_being_destroyed =>
        {
            return Err(not_in_account(site, state, &directory));
        }
        _ => {}
    }
    let machines = pool_machines(&ec2, site, &resources).await?;
    let client = resources
        .addresses
        .iter()
        .find_map(|address| saved_client(environment, &address.public_ip));
    let may_have_pools = saved
        .as_ref()
        .is_none_or(|state| state.is_started && !state.is_being_destroyed);
    if may_have_pools && !check_other_machines(client.as_ref(), &machines).await? {
        output.message("warning: cannot ask the server for its node pools; machines outside the site's security group would keep running");
    }
    let servers = count(resources.instances.len() as u64, "server");
    let machines = count(machines.len() as u64, "pool machine");
    output.confirm(
        &format!(
            "destroy site {site} in {}, with {servers}, {machines} and all their data",
            location.region
        ),
        yes,
    )?;
    if let Some(state) = &mut saved {
        state.is_being_destroyed = true;
        directory.save(state)?;
    }
    if client.is_some() {
        environment.forget()?;
    }
    let removed = remove(&ec2, output, site, &resources, account.wait).await;
    removed.map_err(|failure| failure.and(&format!("\nContinue with `onward cloud destroy {site}`.")))?;
    directory.clear(RECOVERY_KEY_FILE)?;
    let recovery_key = Some(directory.path().join(RECOVERY_KEY_FILE)).filter(|file| file.exists());
    output.done(
        &json!({ "site": site, "recovery_key_file": recovery_key }),
        |_| match &recovery_key {
            Some(file) => format!(
                "site {site} destroyed; its recovery key is still in {}, in case you have backups",
                file.display()
            ),
            None => format!("site {site} destroyed"),
        },
    )
}
