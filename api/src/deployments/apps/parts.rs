//! Converts the processes, backups and route options of an app.

use crate::convert::ConvertFrom;
use crate::wire::Invalid;
use crate::wire::latest::apps::{
    Auth, AuthMode, Backup, Instruction, Process, Reserve, Resources, RouteOptions, Scale,
};
use ipnet::IpNet;
use onward_statemachine::deployments::apps;
use std::net::IpAddr;

impl ConvertFrom<Process> for apps::Process {
    fn convert_from(process: Process) -> Self {
        apps::Process {
            run: process.run.unwrap_or_default(),
            replicas: process.replicas.unwrap_or(1),
            every_node: process.every_node,
            single: process.single,
            memory_mib: process.resources.memory_mib,
            cpu_milli: process.resources.cpu_milli,
        }
    }
}

impl ConvertFrom<apps::Process> for Process {
    fn convert_from(process: apps::Process) -> Self {
        Process {
            run: Some(process.run).filter(|run| !run.is_empty()),
            replicas: Some(process.replicas).filter(|replicas| *replicas != 1),
            every_node: process.every_node,
            single: process.single,
            resources: Resources {
                memory_mib: process.memory_mib,
                cpu_milli: process.cpu_milli,
            },
            reserve: Reserve::default(),
        }
    }
}

const CONCURRENCY_DEFAULT: u32 = 20;
const IDLE_S_DEFAULT: u32 = 300;

/// Turning autoscaling on must not take replicas away from an app by default.
pub(super) fn scale_of(scale: Scale, replicas: u32) -> apps::Scale {
    let min = scale.min.unwrap_or(1);
    apps::Scale {
        min,
        max: scale.max.unwrap_or(min.max(replicas).max(1)),
        concurrency: scale.concurrency.unwrap_or(CONCURRENCY_DEFAULT),
        idle_s: scale.idle_s.unwrap_or(IDLE_S_DEFAULT),
    }
}

impl ConvertFrom<apps::Scale> for Scale {
    fn convert_from(scale: apps::Scale) -> Self {
        Scale {
            min: Some(scale.min),
            max: Some(scale.max),
            concurrency: Some(scale.concurrency),
            idle_s: Some(scale.idle_s),
        }
    }
}

impl ConvertFrom<Reserve> for apps::Reserve {
    fn convert_from(reserve: Reserve) -> Self {
        apps::Reserve {
            memory_mib: reserve.memory_mib.unwrap_or(0),
            cpu_milli: reserve.cpu_milli.unwrap_or(0),
            gpus: reserve.gpus.unwrap_or(0),
        }
    }
}

impl ConvertFrom<apps::Reserve> for Reserve {
    fn convert_from(reserve: apps::Reserve) -> Self {
        let set = |amount: u32| (amount > 0).then_some(amount);
        Reserve {
            memory_mib: set(reserve.memory_mib),
            cpu_milli: set(reserve.cpu_milli),
            gpus: set(reserve.gpus),
        }
    }
}

impl ConvertFrom<Backup> for apps::Backup {
    fn convert_from(backup: Backup) -> Self {
        apps::Backup {
            scheduled: backup.scheduled.unwrap_or(true),
            every_s: backup.every_s,
            run: backup.run,
            restore: backup.restore,
            keep: backup.keep.unwrap_or(apps::BACKUPS_KEPT_DEFAULT),
            keep_daily: backup.keep_daily.unwrap_or_default(),
            keep_weekly: backup.keep_weekly.unwrap_or_default(),
            failover: backup.failover,
        }
    }
}

impl ConvertFrom<apps::Backup> for Backup {
    fn convert_from(backup: apps::Backup) -> Self {
        Backup {
            scheduled: (!backup.scheduled).then_some(false),
            every_s: backup.every_s,
            run: backup.run,
            restore: backup.restore,
            keep: Some(backup.keep).filter(|keep| *keep != apps::BACKUPS_KEPT_DEFAULT),
            keep_daily: Some(backup.keep_daily).filter(|days| *days > 0),
            keep_weekly: Some(backup.keep_weekly).filter(|weeks| *weeks > 0),
            failover: backup.failover,
        }
    }
}

/// A network, or one address.
pub(super) fn network(text: &str) -> Result<IpNet, Invalid> {
    let network = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    match network {
        Ok(network) if network.addr().is_unspecified() && network.prefix_len() > 0 => Err(Invalid::new(
            "publish_at",
            "use `0.0.0.0/0` to publish on all addresses",
        )),
        Ok(network) => Ok(network.trunc()),
        Err(_) => Err(Invalid::new(
            "publish_at",
            "expected an IP address or a network such as 10.0.0.0/8",
        )),
    }
}

/// The route of a key `HOST`, `HOST/PATH` or `/PATH`.
pub(super) fn route_of(place: &str) -> apps::Route {
    let (host, path) = place
        .find('/')
        .map_or((place, "/"), |slash| place.split_at(slash));
    apps::Route {
        host: host.to_owned(),
        path: path.to_owned(),
    }
}

pub(super) fn auth_to_log((place, Auth { mode, allow }): (String, Auth)) -> (apps::Route, apps::Auth) {
    let mode = match mode {
        AuthMode::Off => apps::AuthMode::Off,
        AuthMode::Soft => apps::AuthMode::Soft,
        AuthMode::Hard => apps::AuthMode::Hard,
    };
    (route_of(&place), apps::Auth { mode, allow })
}

pub(super) fn auth_from_log(
    (route, apps::Auth { mode, allow }): (apps::Route, apps::Auth),
) -> (String, Auth) {
    let mode = match mode {
        apps::AuthMode::Off => AuthMode::Off,
        apps::AuthMode::Soft => AuthMode::Soft,
        apps::AuthMode::Hard => AuthMode::Hard,
    };
    (route.to_string(), Auth { mode, allow })
}

pub(super) fn options_to_log((place, it): (String, RouteOptions)) -> (apps::Route, apps::RouteOptions) {
    let route = route_of(&place);
    let RouteOptions {
        sticky,
        http2,
        body_mib,
        requests_per_s,
        https_only,
        hsts_s,
    } = it;
    (
        route,
        apps::RouteOptions {
            sticky,
            http2,
            body_mib,
            requests_per_s,
            https: apps::HttpsOptions {
                redirect: https_only,
                hsts_s,
            },
        },
    )
}

pub(super) fn options_from_log((route, it): (apps::Route, apps::RouteOptions)) -> (String, RouteOptions) {
    let options = RouteOptions {
        sticky: it.sticky,
        http2: it.http2,
        body_mib: it.body_mib,
        requests_per_s: it.requests_per_s,
        https_only: it.https.redirect,
        hsts_s: it.https.hsts_s,
    };
    (route.host + &route.path, options)
}

impl ConvertFrom<Instruction> for apps::Instruction {
    fn convert_from(instruction: Instruction) -> Self {
        match instruction {
            Instruction::Entrypoint => apps::Instruction::Entrypoint,
            Instruction::Healthcheck => apps::Instruction::Healthcheck,
            Instruction::Init => apps::Instruction::Init,
        }
    }
}

impl ConvertFrom<apps::Instruction> for Instruction {
    fn convert_from(instruction: apps::Instruction) -> Self {
        match instruction {
            apps::Instruction::Entrypoint => Instruction::Entrypoint,
            apps::Instruction::Healthcheck => Instruction::Healthcheck,
            apps::Instruction::Init => Instruction::Init,
        }
    }
}
