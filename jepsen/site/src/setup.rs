//! Builds the site, with the commands of the manual.

use crate::clients::Store;
use crate::host::{Host, Kind};
use crate::members::server_flags;
use crate::operations;
use crate::operator::{items, text};
use crate::outside::{Receiver, ZONE};
use crate::site::{AGENTS, App, Database, OUTSIDE, SERVERS, Site};
use crate::timeline::Timeline;
use anyhow::ensure;
use onward_jepsen::net::Network;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

pub const USE_EXTERNAL_SERVER: &str = r#"settings set apps.addon_servers={postgres="postgres-admin"}"#;

/// Each app allows only an address that no client has at this path.
pub const RESTRICTED_PATH: &str = "restricted";

pub struct Programs<'a> {
    pub tested: &'a Path,
    /// The binary with which the site starts.
    pub first: &'a Path,
    pub python: &'a Path,
}

impl<'a> Site<'a> {
    /// Hosts on which nothing runs yet.
    pub async fn new(
        network: &'a Network,
        timeline: &'a Timeline,
        programs: Programs<'_>,
        disks: &Path,
        logs: &Path,
    ) -> anyhow::Result<Self> {
        let mut hosts = Vec::new();
        for number in 1..=OUTSIDE {
            let kind = if AGENTS.contains(&number) {
                Kind::Agent
            } else {
                Kind::Server
            };
            hosts.push(Host::new(network, number, kind, programs.first, disks, logs)?);
        }
        let servers = SERVERS.map(|number| network.addresses(number).http.ip());
        let home = disks.join("operator");
        fs::create_dir(&home)?;
        Ok(Site {
            network,
            hosts,
            binary: programs.tested.to_owned(),
            home,
            timeline,
            apps: [
                App::new("notes", "red", Database::Sqlite),
                App::new("shop", "blue", Database::Managed),
                App::new("wiki", "blue", Database::External),
            ],
            replicated: [
                Store::keys(),
                Store::zone(),
                Store::zodb(programs.python, &servers, &logs.join("zodb.log"))?,
            ],
            receiver: Receiver::start(network.harness_address()).await?,
            voters: RefCell::new(BTreeSet::from([1, 2, 3])),
            tokens: RefCell::default(),
            recovery_key: RefCell::default(),
            cluster_backup: RefCell::default(),
            has_ingress_rules: programs.first == programs.tested,
            has_fault: Cell::new(false),
            was_clock_ahead: Cell::new(false),
        })
    }

    pub async fn set_up(&self, logs: &Path) -> anyhow::Result<()> {
        tokio::try_join!(self.start_postgres(logs), self.create_cluster())?;
        self.create_zone().await?;
        self.start_secondary(logs).await?;
        self.insist(&format!(
            "channel set hook --type webhook --url http://{}/",
            self.receiver.address
        ))
        .await?;
        for team in ["red", "blue"] {
            self.insist(&format!("team create {team}")).await?;
            let token = self
                .insist(&format!("token create {team}-member --team {team} -o json"))
                .await?;
            self.tokens
                .borrow_mut()
                .insert(team, text(&token.json()["token"]));
        }
        fs::write(self.home.join("url"), self.postgres_url())?;
        self.insist("secret put postgres-admin --file url").await?;
        for app in &self.apps {
            self.create_app(app).await?;
        }
        futures::future::try_join_all(self.apps.iter().map(|app| operations::push::first(self, app))).await?;
        for app in self.apps.iter().filter(|_| self.has_ingress_rules) {
            self.insist(&format!(
                "app set {} --for /{RESTRICTED_PATH} --allow-from 192.0.2.1",
                app.name
            ))
            .await?;
        }
        Ok(())
    }

    async fn create_cluster(&self) -> anyhow::Result<()> {
        let first = self.host(SERVERS[0]);
        let created = self
            .run_on(first, &format!("init {} -o json", server_flags(first)), "")
            .await;
        ensure!(created.is_ok(), "`onward init` failed: {}", created.stderr);
        self.recovery_key.replace(text(&created.json()["recovery_key"]));
        first.enable();
        let outside = self.host(OUTSIDE).ip;
        let mut clients = self.network.harness_address().to_string();
        clients += "/32";
        self.insist(&format!(
            "settings set apps.lost_after_s=5 alarms.delay_s=0 alarms.group_s=0 zeo.port=7490 zeo.networks={clients} \
             dns.transfers={outside} dns.notify={outside}"
        ))
        .await?;
        self.join_others(first, false).await
    }

    /// Adds all other nodes to a cluster of one server. Agents that it already lists keep their IDs.
    pub async fn join_others(&self, first: &Host<'_>, has_agents: bool) -> anyhow::Result<()> {
        for host in self
            .nodes()
            .into_iter()
            .filter(|host| host.number != first.number)
        {
            let replaces = if has_agents && host.kind == Kind::Agent {
                self.node_id(host).await?
            } else {
                None
            };
            self.join(host, replaces).await?;
        }
        Ok(())
    }

    async fn create_zone(&self) -> anyhow::Result<()> {
        let records = "$TTL 1h\n@ SOA ns root 1 1h 15m 2w 5m\n@ NS ns\nns A 192.0.2.53\n";
        fs::write(self.home.join("zone"), records)?;
        self.insist(&format!("dns zone import {ZONE} zone")).await?;
        self.insist(&format!("dns zone sign {ZONE}")).await.map(drop)
    }

    async fn create_app(&self, app: &App) -> anyhow::Result<()> {
        self.insist(&format!("team assign {} app/{}", app.team, app.name))
            .await?;
        match app.database {
            Database::Sqlite => return Ok(()),
            Database::Managed => {}
            Database::External => drop(self.insist(USE_EXTERNAL_SERVER).await?),
        }
        self.insist(&format!("addon add {} postgres", app.name)).await?;
        let service_app = async || {
            let listed = self.query(&format!("addons?app={}", app.name)).await.ok()?;
            Some(
                items(&listed["addons"]).first()?["service_app"]
                    .as_str()?
                    .to_owned(),
            )
        };
        app.holder
            .replace(self.wait_for("the add-on has a service app", service_app).await?);
        Ok(())
    }
}
