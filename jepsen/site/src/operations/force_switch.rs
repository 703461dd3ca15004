//! Loses the active site, activates the standby site by force, and returns the old servers as observers.

use super::Random;
use super::switch::activate;
use crate::checks::alarms;
use crate::operator::pause;
use crate::site::Site;

pub async fn run(site: &Site<'_>, _: Random) -> anyhow::Result<()> {
    let (old, new) = (site.voters(), site.observers());
    let mut stranded = Vec::new();
    for app in &site.apps {
        let members = site.members(app, "").await?;
        let survives = members
            .iter()
            .filter_map(|it| it.host)
            .any(|host| !site.is_voter(site.host(host)));
        if site.is_voter(site.home_of(app).await?) && !survives {
            stranded.push(app);
        }
    }
    // The standby site had caught up before this step. The command warns that it may lack anything later.
    let replicated = site
        .replicated
        .each_ref()
        .map(|store| store.ledger.borrow().required());
    pause(1000).await;
    for host in &old {
        host.shut_down();
    }
    for (store, kept) in site.replicated.iter().zip(&replicated) {
        store.ledger.borrow_mut().may_lose_all_but(kept);
    }
    for app in stranded {
        app.is_lost.set(true);
    }
    activate(site, &new, " --force").await?;
    super::restore_cluster::accept_tokens(site, new[0]).await?;
    for store in &site.replicated {
        store.restart().await?;
    }
    alarms::repair(site).await?;
    for host in old {
        host.clear_data_dir()?;
        site.join(host, None).await?;
    }
    Ok(())
}
