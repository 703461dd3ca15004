//! `onward cloud create`.

use super::account::Account;
use super::resources::{Provisioner, Resources, not_in_account, resource_name};
use super::server::{self, Executable, Installer, RECOVERY_KEY_FILE};
use super::ssh::Ssh;
use super::state::{Directory, ServerOptions, State};
use crate::shell::MORE;
use crate::shell::units::gib;
use crate::shell::{Details, Environment, Failure, Output, Result, read_text};
use clap::Args;
use ipnet::Ipv4Net;
use onward_api_client::client::new_secret;
use onward_cloud::ec2::Ec2;
use serde::Serialize;
use std::net::Ipv4Addr;
use std::path::PathBuf;

/// The AWS account that publishes Debian's official images.
const DEBIAN_OWNER: &str = "136693071363";
const DEFAULT_SETUP: &str = "apt-get -qq -o DPkg::Lock::Timeout=300 update\napt-get -qq -o DPkg::Lock::Timeout=300 install git docker.io\n";

/// Arguments of `cloud create`.
#[derive(Debug, Args)]
pub struct Create {
    #[command(flatten)]
    account: Account,
    /// The public IPv4 addresses or networks that may reach SSH and the API; required for a new site. Replaces the
    /// earlier list
    #[arg(long, value_name = "CIDR", value_delimiter = ',', value_parser = network)]
    allow: Vec<String>,
    /// The EC2 instance type [default: t3.medium, or t4g.medium for ARM]
    #[arg(long, value_name = "TYPE")]
    instance_type: Option<String>,
    /// The size of the disk [default: 40G]
    #[arg(long, value_name = "SIZE", value_parser = disk_size)]
    disk: Option<u32>,
    /// An image with systemd and cloud-init [default: the newest Debian 13]
    #[arg(long, value_name = "AMI", help_heading = MORE)]
    image: Option<String>,
    /// The image's default user [default: admin]
    #[arg(long, value_name = "USER", value_parser = user, help_heading = MORE)]
    ssh_user: Option<String>,
    /// A subnet with a route to the internet [default: a subnet of the default VPC]
    #[arg(long, value_name = "ID", help_heading = MORE)]
    subnet: Option<String>,
    /// A shell script that runs as root before Onward starts [default: installs Git and Docker with apt-get]
    #[arg(long, value_name = "FILE", help_heading = MORE)]
    setup: Option<PathBuf>,
    /// The Onward executable to install [default: this one]
    #[arg(long, value_name = "FILE")]
    executable: Option<PathBuf>,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

fn disk_size(text: &str) -> std::result::Result<u32, String> {
    let size = Some(gib(text)?).filter(|size| (8..=16384).contains(size));
    size.ok_or_else(|| "expected a size from 8G to 16T".to_owned())
}

fn network(text: &str) -> std::result::Result<String, String> {
    let text = text.trim();
    let network = text
        .parse::<Ipv4Net>()
        .or_else(|_| text.parse::<Ipv4Addr>().map(Ipv4Net::from));
    network
        .map(|network| network.trunc().to_string())
        .map_err(|_| "expected an IPv4 address or network, such as 203.0.113.0/24".to_owned())
}

fn user(text: &str) -> std::result::Result<String, String> {
    let is_plain = !text.is_empty()
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b));
    is_plain
        .then(|| text.to_owned())
        .ok_or_else(|| "expected a user name".to_owned())
}

#[derive(Serialize)]
struct Created {
    site: String,
    server: String,
    ca_fingerprint: Option<String>,
    recovery_key_file: PathBuf,
    ssh: String,
    region: String,
    endpoint: Option<String>,
    instance: String,
    image: String,
    subnet: Option<String>,
    security_group: Option<String>,
    key_name: String,
}

impl Create {
    /// The flags override the options of an earlier run until the server exists.
    async fn options(&self, ec2: &Ec2, is_arm: bool, saved: Option<&State>) -> Result<ServerOptions> {
        let earlier = saved.map(|state| &state.server);
        let (debian_name, architecture, default_type) = if is_arm {
            ("debian-13-arm64-*", "arm64", "t4g.medium")
        } else {
            ("debian-13-amd64-*", "x86_64", "t3.medium")
        };
        let image = match (&self.image, earlier) {
            (None, Some(earlier)) => earlier.image.clone(),
            (Some(id), _) => {
                let image = ec2.image(id).await?;
                if image.architecture != architecture {
                    return Err(Failure::usage(format!(
                        "image {id} is for {}, but the executable is for {architecture}; choose another with --executable",
                        image.architecture
                    )));
                }
                image.id
            }
            (None, None) => {
                let missing = || {
                    Failure::usage("this region has no official Debian 13 image; specify one with --image")
                };
                ec2.newest_image(DEBIAN_OWNER, debian_name)
                    .await?
                    .ok_or_else(missing)?
                    .id
            }
        };
        let subnet = self.subnet.clone().or_else(|| earlier?.subnet.clone());
        let filter = subnet
            .as_deref()
            .map_or(("default-for-az", "true"), |id| ("subnet-id", id));
        let vpc = ec2
            .subnets(&[filter])
            .await?
            .pop()
            .map(|subnet| subnet.vpc_id)
            .ok_or_else(|| match &subnet {
                Some(id) => Failure::usage(format!("subnet {id} not found in this region")),
                None => Failure::usage("this region has no default VPC; specify a subnet with --subnet"),
            })?;
        let text = |flag: &Option<String>, earlier: Option<&String>, default: &str| {
            flag.as_ref()
                .or(earlier)
                .map_or(default, String::as_str)
                .to_owned()
        };
        let setup = self.setup.as_deref().map(read_text).transpose()?;
        Ok(ServerOptions {
            image,
            instance_type: text(
                &self.instance_type,
                earlier.map(|it| &it.instance_type),
                default_type,
            ),
            disk_gib: self.disk.or(earlier.map(|it| it.disk_gib)).unwrap_or(40),
            subnet,
            vpc,
            ssh_user: text(&self.ssh_user, earlier.map(|it| &it.ssh_user), "admin"),
            setup: text(&setup, earlier.map(|it| &it.setup), DEFAULT_SETUP),
        })
    }
}

/// The flag that asks for a change to something that already exists.
fn unchangeable(state: &State, after: &ServerOptions, has_instance: bool) -> Option<&'static str> {
    let before = &state.server;
    let changes = [
        (
            "--subnet",
            before.vpc != after.vpc && state.security_group.is_some(),
        ),
        ("--subnet", before.subnet != after.subnet && has_instance),
        ("--image", before.image != after.image && has_instance),
        (
            "--instance-type",
            before.instance_type != after.instance_type && has_instance,
        ),
        ("--disk", before.disk_gib != after.disk_gib && has_instance),
        (
            "--setup",
            before.setup != after.setup && state.fingerprint.is_some(),
        ),
    ];
    changes
        .into_iter()
        .find(|(_, is_changed)| *is_changed)
        .map(|(flag, _)| flag)
}

/// Checks everything that can be checked before the first change, and saves the choices.
async fn prepare(
    arguments: &Create,
    directory: &Directory,
    executable: &Executable,
    output: &mut Output,
) -> Result<(Ec2, State, Resources)> {
    let site = &arguments.account.name;
    let saved = directory.load()?;
    let location = arguments
        .account
        .location(saved.as_ref().map(|state| &state.location))?;
    let refuse = |text: String| Err(Failure::Refused(text));
    if saved.is_none() && arguments.allow.is_empty() {
        return Err(Failure::usage(
            "a new site requires --allow with this computer's public address or network",
        ));
    }
    for network in &arguments.allow {
        if network.parse::<Ipv4Net>().is_ok_and(|it| it.addr().is_private()) {
            output.message(&format!(
                "warning: {network} is a private network, but AWS sees this computer's public address"
            ));
        }
    }
    let ec2 = arguments.account.client(&location)?;
    let existing = Resources::find(&ec2, site).await?;
    match &saved {
        Some(state) if state.is_being_destroyed => {
            return refuse(format!(
                "site `{site}` is partly removed; finish with `onward cloud destroy {site}`"
            ));
        }
        Some(state) if state.security_group.is_some() && existing.is_empty() => {
            return Err(not_in_account(site, state, directory));
        }
        None if !existing.is_empty() => {
            return refuse(format!(
                "site `{site}` already exists in {}, but this computer does not have its keys; choose another name, or copy {} from the computer that created it",
                location.region,
                directory.path().display()
            ));
        }
        // The key of a destroyed site may still be needed for its backups.
        None if directory.path().join(RECOVERY_KEY_FILE).exists() => {
            let file = directory.path().join(RECOVERY_KEY_FILE);
            return refuse(format!(
                "{} belongs to an earlier site with this name; move or delete it first",
                file.display()
            ));
        }
        _ => {}
    }
    let server = arguments.options(&ec2, executable.is_arm, saved.as_ref()).await?;
    let state = match saved {
        Some(state) => {
            let has_instance = state.instance.is_some() || !existing.instances.is_empty();
            if let Some(flag) = unchangeable(&state, &server, has_instance) {
                return refuse(format!(
                    "cannot change {flag} of the existing site `{site}`; omit the option, or destroy the site first"
                ));
            }
            let allow = if arguments.allow.is_empty() {
                state.allow
            } else {
                arguments.allow.clone()
            };
            State {
                allow,
                server,
                ..state
            }
        }
        None => {
            let action = format!(
                "create site {site} in {}: a {} instance with a {} GiB disk and a public address, all billed by AWS, with ports 80 and 443 open to everyone, and SSH and the API open to {}",
                location.region,
                server.instance_type,
                server.disk_gib,
                arguments.allow.join(", ")
            );
            output.confirm(&action, arguments.yes)?;
            State {
                location,
                nonce: new_secret(),
                allow: arguments.allow.clone(),
                server,
                security_group: None,
                instance: None,
                fingerprint: None,
                is_started: false,
                is_being_destroyed: false,
            }
        }
    };
    directory.save(&state)?;
    Ok((ec2, state, existing))
}

pub(super) async fn run(environment: &Environment, output: &mut Output, arguments: Create) -> Result {
    let (site, wait) = (arguments.account.name.as_str(), arguments.account.wait);
    let executable = Executable::open(arguments.executable.clone())?;
    let directory = &Directory::open(environment, site)?;
    let (ec2, mut state, existing) = prepare(&arguments, directory, &executable, output).await?;
    let steps = async {
        let server = Provisioner {
            ec2: &ec2,
            site,
            directory,
            state: &mut state,
            output,
            wait,
        }
        .run(existing)
        .await?;
        let ssh = Ssh::configure(directory, &server.public_address, &state.server.ssh_user)?;
        Installer {
            site,
            server: &server,
            ssh: &ssh,
            directory,
            state: &mut state,
            output,
            wait,
        }
        .run(environment, &executable)
        .await?;
        Result::Ok((server, ssh.command_line()))
    };
    let (server, ssh) = Box::pin(steps).await.map_err(|failure| {
        failure.and(&format!(
            "\nContinue with `onward cloud create {site}`, or remove what was created with `onward cloud destroy {site}`."
        ))
    })?;
    let created = Created {
        site: site.to_owned(),
        server: server::url(&server.public_address),
        ca_fingerprint: state.fingerprint,
        recovery_key_file: directory.path().join(RECOVERY_KEY_FILE),
        ssh,
        region: state.location.region,
        endpoint: state.location.endpoint,
        instance: server.id,
        image: state.server.image,
        subnet: state.server.subnet,
        security_group: state.security_group,
        key_name: resource_name(site),
    };
    let color = output.color();
    output.show(&created, |created| summary(created, color))
}

fn summary(created: &Created, color: bool) -> String {
    let options = [
        ("region", Some(&created.region)),
        ("endpoint", created.endpoint.as_ref()),
        ("image", Some(&created.image)),
        ("subnet", created.subnet.as_ref()),
        ("security_groups", created.security_group.as_ref()),
        ("key_name", Some(&created.key_name)),
    ];
    let options = options
        .iter()
        .filter_map(|(name, value)| Some(format!("-t {name}={}", (*value)?)));
    let details = Details::default()
        .field("server", &created.server)
        .field(
            "CA fingerprint",
            created.ca_fingerprint.clone().unwrap_or_default(),
        )
        .field("instance", &created.instance)
        .field("shell", &created.ssh)
        .field("pool template", Vec::from_iter(options).join(" "));
    format!(
        "Site `{}` is running, and you are signed in.\n\n{}\nCopy {} to a safe place. You need it to restore a backup.\nRun `onward status` for the next steps.\n",
        created.site,
        details.render(color),
        created.recovery_key_file.display()
    )
}
