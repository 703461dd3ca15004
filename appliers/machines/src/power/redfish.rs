//! Redfish (DSP0266): the one system of a controller, or that with the machine's serial among several.

use super::controllers::{Controller, PowerError};
use super::hardware::{self, text};
use super::{is_done, until};
use onward_node::Hardware;
use onward_statemachine::machines::power::{Action, Device};
use onward_statemachine::machines::registry::Serial;
use reqwest::{Client, Method, Response, StatusCode};
use serde_json::{Value, json};
use std::error::Error;
use std::net::IpAddr;
use std::time::Duration;

/// How long a controller may take to answer; some take a minute when they are busy.
const ANSWER: Duration = Duration::from_secs(60);
const CONNECT: Duration = Duration::from_secs(10);
/// The most parts whose firmware is asked for.
const FIRMWARE_MAX: usize = 50;
/// The most characters of an answer that are shown to people.
const TOLD_CHARS: usize = 300;

/// Controllers have self-signed certificates, if any, so they are identified by address. The program has chosen its TLS
/// crypto provider by then.
pub(super) fn client() -> Client {
    Client::builder()
        .tls_danger_accept_invalid_certs(true)
        .redirect(reqwest::redirect::Policy::none())
        .no_proxy()
        .timeout(ANSWER)
        .connect_timeout(CONNECT)
        .build()
        .expect("these settings are sound")
}

/// Carries out an order, and returns whether the machine is on afterwards.
pub(super) async fn carry_out(
    http: &Client,
    controller: &Controller,
    action: Action,
    device: Option<Device>,
) -> Result<Option<bool>, PowerError> {
    let service = Service { http, controller };
    let path = service.system().await?;
    let system = service.get(&path).await?;
    if let Some(device) = device {
        let target = match device {
            Device::Pxe => "Pxe",
            Device::Http => "UefiHttp",
            Device::Disk => "Hdd",
            Device::Cd => "Cd",
            Device::Setup => "BiosSetup",
        };
        let once = json!({"Boot": {"BootSourceOverrideEnabled": "Once", "BootSourceOverrideTarget": target}});
        service.call(Method::PATCH, &path, Some(&once)).await?;
    }
    let on = is_on(&system)?;
    if is_done(action, on) {
        return Ok(Some(on));
    }
    let (kinds, wanted): (&[&str], bool) = match action {
        Action::On => (&["On", "ForceOn", "PushPowerButton"], true),
        Action::Off => (&["ForceOff", "PushPowerButton"], false),
        Action::Shutdown => (&["GracefulShutdown", "PushPowerButton"], false),
        Action::Cycle if on => (&["ForceRestart", "PowerCycle", "GracefulRestart"], true),
        Action::Cycle | Action::Keep => (&["On", "ForceOn", "PushPowerButton"], true),
    };
    let reset = &system["Actions"]["#ComputerSystem.Reset"];
    let allowed = reset["ResetType@Redfish.AllowableValues"].as_array();
    let is_allowed = |kind: &&&str| allowed.is_none_or(|all| all.iter().any(|one| one == **kind));
    let kind = kinds.iter().find(is_allowed).ok_or_else(|| {
        let what = format!("the controller knows none of {} for `{action}`", kinds.join(", "));
        PowerError::Refused(what)
    })?;
    let target = reset["target"].as_str().map(str::to_owned);
    let target = target.unwrap_or_else(|| format!("{path}/Actions/ComputerSystem.Reset"));
    let _slot = controller.slot().await;
    service
        .call(Method::POST, &target, Some(&json!({"ResetType": kind})))
        .await?;
    Ok(until(wanted, || async { is_on(&service.get(&path).await?) }).await)
}

/// The controller's report on its machine. Not every controller reports everything.
pub(super) async fn look(http: &Client, controller: &Controller) -> Result<Hardware, PowerError> {
    let service = Service { http, controller };
    let system = service.get(&service.system().await?).await?;
    let mut found = Hardware {
        on: is_on(&system).ok(),
        health: text(&system["Status"]["Health"]),
        identity: hardware::identity(&system),
        ..Hardware::default()
    };
    found
        .firmware
        .extend(text(&system["BiosVersion"]).map(|version| ("BIOS".to_owned(), version)));
    for manager in links(&system["Links"]["ManagedBy"]) {
        let manager = service.get(&manager).await.unwrap_or_default();
        found
            .firmware
            .extend(text(&manager["FirmwareVersion"]).map(|version| ("BMC".to_owned(), version)));
    }
    for chassis in links(&system["Links"]["Chassis"]) {
        let chassis = service.get(&chassis).await.unwrap_or_default();
        for part in ["Thermal", "Power"] {
            if let Some(path) = chassis[part]["@odata.id"].as_str() {
                let part = service.get(path).await.unwrap_or_default();
                found.sensors.extend(hardware::sensors(&part));
            }
        }
    }
    let inventory = service.get("/redfish/v1/UpdateService/FirmwareInventory").await;
    for path in links(&inventory.unwrap_or_default()["Members"])
        .into_iter()
        .take(FIRMWARE_MAX)
    {
        let part = service.get(&path).await.unwrap_or_default();
        found
            .firmware
            .extend(text(&part["Name"]).zip(text(&part["Version"])));
    }
    Ok(found)
}

/// The links to the members of a list.
fn links(list: &Value) -> Vec<String> {
    let members = list.as_array().into_iter().flatten();
    let paths = members.filter_map(|member| member["@odata.id"].as_str());
    paths.map(str::to_owned).collect()
}

fn is_on(system: &Value) -> Result<bool, PowerError> {
    match system["PowerState"].as_str() {
        Some("On" | "PoweringOff") => Ok(true),
        Some("Off" | "PoweringOn") => Ok(false),
        other => {
            let what = format!(
                "the controller says `{}` of the power",
                other.unwrap_or("nothing")
            );
            Err(PowerError::Failed(what))
        }
    }
}

struct Service<'a> {
    http: &'a Client,
    controller: &'a Controller,
}

impl Service<'_> {
    /// The path of the machine's system.
    async fn system(&self) -> Result<String, PowerError> {
        let systems = self.get("/redfish/v1/Systems").await?;
        let paths = links(&systems["Members"]);
        if let [one] = paths.as_slice() {
            return Ok(one.clone());
        }
        for path in &paths {
            let found = self.get(path).await?;
            let serial = found["SerialNumber"].as_str().map(Serial::new);
            if serial.is_some_and(|serial| serial.folded() == self.controller.serial.folded()) {
                return Ok(path.clone());
            }
        }
        let what = format!(
            "none of the {} systems of the controller has the serial of the machine",
            paths.len()
        );
        Err(PowerError::Refused(what))
    }

    async fn get(&self, path: &str) -> Result<Value, PowerError> {
        let answer = self.call(Method::GET, path, None).await?;
        let read = answer.json().await;
        read.map_err(|error| PowerError::Failed(format!("GET {path}: {}", whole(&error))))
    }

    async fn call(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Response, PowerError> {
        let (address, account) = (self.controller.address, &self.controller.account);
        let host = match address {
            IpAddr::V4(address) => address.to_string(),
            IpAddr::V6(address) => format!("[{address}]"),
        };
        let request = self
            .http
            .request(method.clone(), format!("https://{host}{path}"))
            .basic_auth(&account.user, Some(&account.password));
        let request = match body {
            Some(body) => request.json(body),
            None => request,
        };
        let what = format!("{method} {path}");
        let answer = request.send().await;
        let answer = answer.map_err(|error| PowerError::Failed(format!("{what}: {}", whole(&error))))?;
        let status = answer.status();
        if status.is_success() {
            return Ok(answer);
        }
        let text = answer.text().await.unwrap_or_default();
        let told: String = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let told: String = told.chars().take(TOLD_CHARS).collect();
        let what = format!("{what}: {status} {told}").trim_end().to_owned();
        // A controller that starts or is busy answers otherwise later.
        Err(match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::BAD_REQUEST => {
                PowerError::Refused(what)
            }
            _ => PowerError::Failed(what),
        })
    }
}

/// An error with its causes, and without the URL.
fn whole(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return "no answer in time".to_owned();
    }
    let mut text = String::new();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = error.to_string();
        cause = error.source();
    }
    match text.is_empty() {
        true => "no answer".to_owned(),
        false => text,
    }
}
