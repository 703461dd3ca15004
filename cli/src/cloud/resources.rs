//! Finds or creates the EC2 resources of a site.

use super::state::{Directory, State};
use super::{Attempt, SITE_FILTER, SITE_TAG, eventually, poll, ssh};
use crate::shell::{Failure, Output, Result};
use onward_cloud::ec2::{Address, Ec2, Instance, Launch, Rule, SecurityGroup, Source, Template};
use onward_cloud::install::sha256;
use std::collections::BTreeSet;

/// The ports that only `--allow` may reach: SSH and the API.
const ADMIN_PORTS: [i32; 2] = [22, 7400];
const WEB_PORTS: [i32; 2] = [80, 443];
/// The API, Raft and agents.
const CLUSTER_PORTS: (i32, i32) = (7400, 7402);

/// Everything that has a site's tag.
pub(super) struct Resources {
    pub(super) key_pairs: Vec<String>,
    pub(super) groups: Vec<SecurityGroup>,
    pub(super) addresses: Vec<Address>,
    pub(super) instances: Vec<Instance>,
}

impl Resources {
    pub(super) async fn find(ec2: &Ec2, site: &str) -> Result<Self> {
        let filters = [(SITE_FILTER, site)];
        Ok(Resources {
            key_pairs: ec2.key_pairs(&filters).await?,
            groups: ec2.security_groups(&filters).await?,
            addresses: ec2.addresses(&filters).await?,
            instances: ec2.instances(&filters).await?,
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.key_pairs.is_empty()
            && self.groups.is_empty()
            && self.addresses.is_empty()
            && self.instances.is_empty()
    }
}

/// The name of a site's key pair and security group.
pub(super) fn resource_name(site: &str) -> String {
    format!("onward-{site}")
}

pub(super) fn not_in_account(site: &str, state: &State, directory: &Directory) -> Failure {
    Failure::Refused(format!(
        "site `{site}` was created from this computer, but this AWS account has nothing of it in {}; check that the credentials are for the same account. If you have removed the site in another way, delete {}",
        state.location.region,
        directory.path().display()
    ))
}

pub(super) struct Provisioner<'a> {
    pub(super) ec2: &'a Ec2,
    pub(super) site: &'a str,
    pub(super) directory: &'a Directory,
    pub(super) state: &'a mut State,
    pub(super) output: &'a mut Output,
    /// The time limit of each step, in seconds.
    pub(super) wait: u32,
}

/// A running server.
pub(super) struct Server {
    pub(super) id: String,
    pub(super) public_address: String,
    pub(super) private_address: String,
}

impl Provisioner<'_> {
    pub(super) async fn run(mut self, existing: Resources) -> Result<Server> {
        let name = resource_name(self.site);
        let tags = [("Name", name.as_str()), (SITE_TAG, self.site)];
        if existing.key_pairs.is_empty() {
            self.ec2
                .import_key_pair(&name, &ssh::public_key(self.directory).await?, &tags)
                .await?;
            self.output.message(&format!("created key pair {name}"));
        }
        let group = match existing.groups.into_iter().next() {
            Some(group) => group,
            None => {
                let group = self
                    .ec2
                    .create_security_group(&name, &self.state.server.vpc, &tags)
                    .await?;
                self.output
                    .message(&format!("created security group {}", group.id));
                group
            }
        };
        self.state.security_group = Some(group.id.clone());
        self.directory.save(self.state)?;
        self.set_rules(&group).await?;
        let listed = existing.instances.into_iter().next().map(|instance| instance.id);
        let id = match self.state.instance.clone().or(listed) {
            Some(id) => id,
            None => self.launch(&group, &tags).await?,
        };
        self.state.instance = Some(id.clone());
        self.directory.save(self.state)?;
        let private_address = self.wait_until_running(&id).await?;
        let address = match existing.addresses.into_iter().next() {
            Some(address) => address,
            None => self.ec2.allocate_address(&tags).await?,
        };
        if address.instance_id.as_ref() != Some(&id) {
            eventually(self.wait, async || {
                self.ec2.associate_address(&address, &id).await
            })
            .await?;
            self.output
                .message(&format!("assigned the address {}", address.public_ip));
        }
        Ok(Server {
            id,
            public_address: address.public_ip,
            private_address,
        })
    }

    /// Leaves the rules for other ports alone, which a user may have added.
    async fn set_rules(&mut self, group: &SecurityGroup) -> Result {
        let rule = |port: i32, network: &str| Rule {
            ports: (port, port),
            source: Source::Network(network.to_owned()),
        };
        let mut rules = BTreeSet::from_iter(
            self.state
                .allow
                .iter()
                .flat_map(|network| ADMIN_PORTS.map(|port| rule(port, network))),
        );
        rules.insert(Rule {
            ports: CLUSTER_PORTS,
            source: Source::Group(group.id.clone()),
        });
        // A user may restrict these once the site runs.
        if !self.state.is_started {
            rules.extend(WEB_PORTS.map(|port| rule(port, "0.0.0.0/0")));
        }
        let current = group.rules();
        for rule in rules.difference(&current) {
            let authorize = async || match self.ec2.authorize(&group.id, rule).await {
                Err(error) if error.code == "InvalidPermission.Duplicate" => Ok(()),
                result => result,
            };
            eventually(self.wait, authorize).await?;
            if let Source::Network(network) = &rule.source {
                self.output
                    .message(&format!("opened port {} for {network}", rule.ports.0));
            }
        }
        for rule in current.difference(&rules) {
            if let Source::Network(network) = &rule.source
                && ADMIN_PORTS.iter().any(|port| rule.ports == (*port, *port))
            {
                self.ec2.revoke(&group.id, rule).await?;
                self.output.message(&format!(
                    "closed port {} for {network}, which is not in --allow",
                    rule.ports.0
                ));
            }
        }
        Ok(())
    }

    async fn launch(&mut self, group: &SecurityGroup, tags: &[(&str, &str)]) -> Result<String> {
        let options = &self.state.server;
        let template = Template {
            image: Some(options.image.clone()),
            instance_type: Some(options.instance_type.clone()),
            subnet: options.subnet.clone(),
            security_groups: vec![group.id.clone()],
            key_name: Some(resource_name(self.site)),
            disk_gib: Some(options.disk_gib),
            ..Template::default()
        };
        let user_data = ssh::user_data(&self.state.nonce);
        // The same token makes EC2 return the instance of an interrupted run, even if that is not listed yet.
        let client_token = sha256(format!("client token {user_data}").as_bytes())?;
        let launch = Launch {
            template: &template,
            client_token: &client_token,
            user_data: &user_data,
            tags,
        };
        let instance = eventually(self.wait, async || self.ec2.run_instance(&launch).await).await?;
        self.output.message(&format!("launched instance {}", instance.id));
        Ok(instance.id)
    }

    /// Returns the private address.
    async fn wait_until_running(&self, id: &str) -> Result<String> {
        let is_new = self.state.fingerprint.is_none();
        let site = self.site;
        poll(self.wait, async || {
            let instance = self.ec2.instances(&[("instance-id", id)]).await?.pop();
            let state = instance.as_ref().map_or("terminated", Instance::state);
            match (state, instance.as_ref().and_then(|it| it.private_ip_address.clone())) {
                ("running", Some(address)) => Ok(Attempt::Done(address)),
                ("running" | "pending", _) => Ok(Attempt::NotYet(format!("instance {id} is still starting"))),
                ("terminated", _) if is_new => Ok(Attempt::NotYet(format!(
                    "instance {id} is not listed; if it was terminated, start over with `onward cloud destroy {site}`"
                ))),
                ("stopping" | "stopped", _) => Err(Failure::Refused(format!("instance {id} is stopped; start it in the EC2 console"))),
                _ => Err(Failure::Refused(format!("instance {id} was terminated; start over with `onward cloud destroy {site}`"))),
            }
        })
        .await
    }
}
