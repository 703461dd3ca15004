//! `onward service`: instances of services.

use crate::shell::{
    Cell, Result, Session, Table, Tone, commands, duration, exact, examples, joined, pair, unique,
};
use clap::{Args, ValueEnum};
use onward_api_client::wire::catalog::{self as wire, Health, Service, Spec};
use std::net::IpAddr;
use std::time::Duration;

commands! {
    /// Commands on services.
    Command by run {
        /// List services
        #[command(visible_alias = "ls", after_help = examples!["service list", "service list -o json"])]
        List(()) => list,
        /// List the instances of a service
        #[command(after_help = examples!["service get web", "service get web --healthy -o wide"])]
        Get(Get) => get,
        /// Register or update an instance
        #[command(after_help = examples![
            "service register web web-1 --address 10.0.0.7 --port 8080",
            "service register web web-1 --address 10.0.0.7 --port 8080 --port-name http --tag canary --ttl 30s",
        ])]
        Register(Register) => register,
        /// Renew the registration of an instance before its TTL expires
        #[command(after_help = examples!["service renew web web-1"])]
        Renew(Instance) => renew,
        /// Set or remove the health check of an instance
        #[command(after_help = examples!["service check web web-1 --http /health", "service check db db-1 --tcp --interval 2s", "service check web web-1 --remove"])]
        Check(SetCheck) => set_check,
        /// Set the health of an instance
        #[command(after_help = examples!["service health web web-1 critical", "service health web web-1 passing"])]
        Health(SetHealth) => set_health,
        /// Turn the maintenance mode of an instance on or off
        #[command(after_help = examples!["service maintenance web web-1 on", "service maintenance web web-1 off"])]
        Maintenance(SetMaintenance) => set_maintenance,
        /// Deregister an instance
        #[command(visible_alias = "rm", after_help = examples!["service deregister web web-1"])]
        Deregister(Deregister) => deregister,
    }
}

/// Arguments of `service get`.
#[derive(Debug, Args)]
pub struct Get {
    /// The name of the service
    service: String,
    /// Show only instances that are healthy and not in maintenance
    #[arg(long)]
    healthy: bool,
}

/// Which instance.
#[derive(Debug, Args)]
pub struct Instance {
    /// The name of the service
    service: String,
    /// The name of the instance
    instance: String,
}

/// Arguments of `service register`.
#[derive(Debug, Args)]
pub struct Register {
    #[command(flatten)]
    id: Instance,
    /// The IP address of the instance
    #[arg(long)]
    address: IpAddr,
    /// The port of the instance
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    port: u16,
    /// The port name for SRV records, such as `http`
    #[arg(long, value_name = "NAME")]
    port_name: Option<String>,
    /// Add a tag to the instance; may be repeated
    #[arg(long)]
    tag: Vec<String>,
    /// The load-balancing weight, relative to other instances with the same priority
    #[arg(long, default_value_t = 1)]
    weight: u16,
    /// The priority of the instance; clients prefer lower values
    #[arg(long, default_value_t = 0)]
    priority: u16,
    /// A metadata entry; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    meta: Vec<(String, String)>,
    /// Mark the instance critical if it is not renewed within this time, such as 30s
    #[arg(long, value_name = "TIME", value_parser = duration)]
    ttl: Option<Duration>,
    /// Deregister the instance after it has been critical for this long, such as 10m
    #[arg(long, value_name = "TIME", value_parser = duration)]
    deregister_after: Option<Duration>,
    /// Fail unless the instance was last modified at this revision; 0 means it must not exist
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
}

/// Arguments of `service check`.
#[derive(Debug, Args)]
#[command(group(clap::ArgGroup::new("kind").required(true).args(["http", "tcp", "remove"])))]
pub struct SetCheck {
    #[command(flatten)]
    id: Instance,
    /// Send a GET request for this path, and expect a status from 200 to 399
    #[arg(long, value_name = "PATH")]
    http: Option<String>,
    /// Open a TCP connection
    #[arg(long)]
    tcp: bool,
    /// Remove the check; the instance then passes
    #[arg(long)]
    remove: bool,
    /// The time between two checks
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "10s")]
    interval: Duration,
    /// How long a check may take
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "2s")]
    check_timeout: Duration,
}

/// Arguments of `service health`.
#[derive(Debug, Args)]
pub struct SetHealth {
    #[command(flatten)]
    id: Instance,
    /// The health of the instance
    health: Wellness,
}

/// Whether an instance is well.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Wellness {
    /// Clients are sent to the instance
    Passing,
    /// Clients are not sent to the instance
    Critical,
}

/// Arguments of `service maintenance`.
#[derive(Debug, Args)]
pub struct SetMaintenance {
    #[command(flatten)]
    id: Instance,
    /// Whether the instance is in maintenance
    state: Switch,
}

/// On or off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Switch {
    /// Clients are not sent to the instance
    On,
    /// Clients are sent to the instance if it is healthy
    Off,
}

/// Arguments of `service deregister`.
#[derive(Debug, Args)]
pub struct Deregister {
    #[command(flatten)]
    id: Instance,
    /// Fail unless the instance was last modified at this revision
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let services = session
        .list(None, async |client, page| client.service_list(page).await)
        .await?;
    session
        .output
        .show(&services, |services| self::services(&services.items))
}

async fn get(session: &mut Session<'_>, Get { service, healthy }: Get) -> Result {
    let instances = session
        .list(None, async |client, page| {
            client.service_instances(&service, healthy, page).await
        })
        .await?;
    session
        .output
        .show(&instances, |instances| self::instances(&instances.items))
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

async fn set_check(session: &mut Session<'_>, arguments: SetCheck) -> Result {
    let Instance { service, instance } = arguments.id;
    let check = wire::Check {
        http_path: arguments.http,
        interval_ms: ms(arguments.interval),
        timeout_ms: ms(arguments.check_timeout),
    };
    let (check, what) = if arguments.remove {
        (None, "removed")
    } else {
        (Some(&check), "set")
    };
    let done = session
        .client
        .service_set_check(&service, &instance, check)
        .await?;
    session.output.done(&done, |done| {
        format!(
            "{service}/{instance}: health check {what} at revision {}",
            done.revision
        )
    })
}

async fn renew(session: &mut Session<'_>, id: Instance) -> Result {
    let Instance { service, instance } = id;
    let done = session.client.service_renew(&service, &instance).await?;
    session.output.done(&done, |done| {
        format!("{service}/{instance} renewed at revision {}", done.revision)
    })
}

async fn set_health(session: &mut Session<'_>, arguments: SetHealth) -> Result {
    let Instance { service, instance } = arguments.id;
    let (health, word) = match arguments.health {
        Wellness::Passing => (Health::Passing, "passing"),
        Wellness::Critical => (Health::Critical, "critical"),
    };
    let done = session
        .client
        .service_set_health(&service, &instance, health)
        .await?;
    session.output.done(&done, |done| {
        format!("{service}/{instance} is {word} at revision {}", done.revision)
    })
}

async fn set_maintenance(session: &mut Session<'_>, arguments: SetMaintenance) -> Result {
    let Instance { service, instance } = arguments.id;
    let on = arguments.state == Switch::On;
    let done = session
        .client
        .service_set_maintenance(&service, &instance, on)
        .await?;
    let word = if on { "out of service" } else { "back in service" };
    session.output.done(&done, |done| {
        format!("{service}/{instance} is {word} at revision {}", done.revision)
    })
}

async fn deregister(session: &mut Session<'_>, arguments: Deregister) -> Result {
    let Instance { service, instance } = arguments.id;
    let done = session
        .client
        .service_deregister(&service, &instance, arguments.expect)
        .await?;
    session.output.done(&done, |done| {
        format!("{service}/{instance} deregistered at revision {}", done.revision)
    })
}

async fn register(session: &mut Session<'_>, arguments: Register) -> Result {
    let Instance { service, instance } = arguments.id;

    let spec = Spec {
        address: arguments.address,
        port: arguments.port,
        port_name: arguments.port_name,
        tags: arguments.tag.into_iter().collect(),
        weight: arguments.weight,
        priority: arguments.priority,
        metadata: unique("metadata", arguments.meta)?,
        ttl_ms: arguments.ttl.map(ms),
        deregister_after_ms: arguments.deregister_after.map(ms),
    };
    let done = session
        .client
        .service_register(&service, &instance, &spec, arguments.expect)
        .await?;
    session.output.done(&done, |done| {
        format!("{service}/{instance} registered at revision {}", done.revision)
    })
}

fn services(services: &[Service]) -> Table {
    let mut table = Table::new(&["SERVICE", "SERVING", "INSTANCES"], &["CREATED", "MODIFIED"]);
    for service in services {
        let tone = match service.serving {
            0 => Tone::Bad,
            serving if serving < service.instances => Tone::Fair,
            _ => Tone::Good,
        };
        table.push(vec![
            Cell::from(&service.name),
            Cell::toned(service.serving, tone),
            Cell::from(service.instances),
            Cell::from(service.created),
            Cell::from(service.modified),
        ]);
    }
    table
}

fn instances(instances: &[wire::Instance]) -> Table {
    let mut table = Table::new(
        &[
            "INSTANCE", "ADDRESS", "PORT", "HEALTH", "TAGS", "DEADLINE", "CHECK",
        ],
        &["PORTNAME", "PRIORITY", "WEIGHT", "METADATA", "MODIFIED"],
    );
    for instance in instances {
        let spec = &instance.spec;
        let health = match (instance.maintenance, instance.health) {
            (true, _) => Cell::toned("maintenance", Tone::Fair),
            (false, Health::Passing) => Cell::toned("passing", Tone::Good),
            (false, Health::Critical) => Cell::toned("critical", Tone::Bad),
        };
        let tags: Vec<&str> = spec.tags.iter().map(String::as_str).collect();
        table.push(vec![
            Cell::from(&instance.instance),
            Cell::from(spec.address),
            Cell::from(spec.port),
            health,
            Cell::from(tags.join(",")),
            Cell::maybe(instance.deadline.map(exact)),
            Cell::maybe(instance.check.as_ref().map(|check| {
                match (&instance.check_failure, &check.http_path) {
                    (Some(failure), _) => failure.clone(),
                    (None, Some(path)) => format!("GET {path}"),
                    (None, None) => "tcp".to_owned(),
                }
            })),
            Cell::maybe(spec.port_name.as_ref()),
            Cell::from(spec.priority),
            Cell::from(spec.weight),
            Cell::from(joined(&spec.metadata)),
            Cell::from(instance.modified),
        ]);
    }
    table
}
