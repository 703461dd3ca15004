//! A machine's components and sensor readings, from the resources of Redfish (DSP0268).

use super::service::Service;
use super::{is_on, links, system};
use crate::power::controllers::{Controller, PowerError};
use onward_node::{Hardware, Sensor};
use reqwest::Client;
use serde_json::Value;

/// The most parts whose firmware is asked for, and the most sensors that are asked for one by one.
const FIRMWARE_MAX: usize = 50;
const SENSORS_MAX: usize = 200;

/// The controller's report on its machine. Not every controller reports everything.
pub(in crate::power) async fn look(http: &Client, controller: &Controller) -> Result<Hardware, PowerError> {
    let service = Service::new(http, controller);
    let system = service.get(&system(&service).await?).await?;
    let mut found = Hardware {
        on: is_on(&system).ok(),
        health: text(&system["Status"]["Health"]),
        identity: identity(&system),
        ..Hardware::default()
    };
    let firmware = &mut found.firmware;
    firmware.extend(text(&system["BiosVersion"]).map(|version| ("BIOS".to_owned(), version)));
    for manager in links(&system["Links"]["ManagedBy"]) {
        let manager = service.get(&manager).await.unwrap_or_default();
        firmware.extend(text(&manager["FirmwareVersion"]).map(|version| ("BMC".to_owned(), version)));
    }
    let parts = service
        .members("/redfish/v1/UpdateService/FirmwareInventory")
        .await;
    for path in parts.unwrap_or_default().iter().take(FIRMWARE_MAX) {
        let part = service.get(path).await.unwrap_or_default();
        firmware.extend(text(&part["Name"]).zip(text(&part["Version"])));
    }
    for chassis in links(&system["Links"]["Chassis"]) {
        let chassis = service.get(&chassis).await.unwrap_or_default();
        found.sensors.extend(sensors_of(&service, &chassis).await);
    }
    Ok(found)
}

/// The sensors of a chassis: from `Thermal` and `Power`, which are few requests, or else from `Sensors`, which replaces both.
async fn sensors_of(service: &Service<'_>, chassis: &Value) -> Vec<Sensor> {
    let mut found = Vec::new();
    for path in ["Thermal", "Power"]
        .iter()
        .filter_map(|part| chassis[part]["@odata.id"].as_str())
    {
        found.extend(sensors(&service.get(path).await.unwrap_or_default()));
    }
    if let Some(list) = chassis["Sensors"]["@odata.id"]
        .as_str()
        .filter(|_| found.is_empty())
    {
        for path in service
            .members(list)
            .await
            .unwrap_or_default()
            .iter()
            .take(SENSORS_MAX)
        {
            found.extend(sensor(
                &service.get(path).await.unwrap_or_default(),
                "Reading",
                "",
            ));
        }
    }
    found
}

/// Text, or a number as text; nothing where there is none.
fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.trim().to_owned()).filter(|text| !text.is_empty()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

/// The identity of a `ComputerSystem`.
fn identity(system: &Value) -> Vec<(String, String)> {
    let fields = [
        ("manufacturer", &system["Manufacturer"]),
        ("model", &system["Model"]),
        ("serial", &system["SerialNumber"]),
        ("SKU", &system["SKU"]),
        ("UUID", &system["UUID"]),
        ("asset tag", &system["AssetTag"]),
        ("host name", &system["HostName"]),
        ("processors", &system["ProcessorSummary"]["Count"]),
        ("processor", &system["ProcessorSummary"]["Model"]),
        ("memory in GiB", &system["MemorySummary"]["TotalSystemMemoryGiB"]),
    ];
    let told = fields
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), text(value)?)));
    told.collect()
}

/// The sensors of a `Thermal` or `Power` resource.
fn sensors(part: &Value) -> Vec<Sensor> {
    let kinds = [
        ("Temperatures", "ReadingCelsius", "C"),
        ("Fans", "Reading", "RPM"),
        ("PowerControl", "PowerConsumedWatts", "W"),
        ("PowerSupplies", "LastPowerOutputWatts", "W"),
        ("Voltages", "ReadingVolts", "V"),
    ];
    let of_kind = |(list, reading, unit)| {
        let all = part[list].as_array().into_iter().flatten();
        all.filter_map(move |one| sensor(one, reading, unit))
    };
    kinds.into_iter().flat_map(of_kind).collect()
}

/// A sensor whose value is in the field `reading`, in `unit` unless it names one; none where nothing is read.
fn sensor(sensor: &Value, reading: &str, unit: &str) -> Option<Sensor> {
    let name = text(&sensor["Name"]).or_else(|| text(&sensor["FanName"]))?;
    let health = text(&sensor["Status"]["Health"]);
    let unit = text(&sensor["ReadingUnits"]).unwrap_or_else(|| unit.to_owned());
    let unit = if unit == "Cel" { "C" } else { &unit };
    let reading = text(&sensor[reading]).map(|reading| format!("{reading} {unit}"));
    (reading.is_some() || health.is_some()).then(|| Sensor {
        name,
        reading: reading.unwrap_or_default(),
        health,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_is_not_there_is_left_out() {
        let thermal = json!({
            "Temperatures": [
                {"Name": "CPU1 Temp", "ReadingCelsius": 41, "Status": {"Health": "OK"}},
                {"Name": "Empty slot", "ReadingCelsius": null, "Status": {"State": "Absent"}}
            ],
            "Fans": [{"FanName": "Fan 1", "Reading": 55, "ReadingUnits": "Percent", "Status": {"Health": "Warning"}}]
        });
        let found = sensors(&thermal);
        let told: Vec<_> = found
            .iter()
            .map(|sensor| (sensor.name.as_str(), sensor.reading.as_str()))
            .collect();
        assert_eq!(told, [("CPU1 Temp", "41 C"), ("Fan 1", "55 Percent")]);
        assert_eq!(found[1].health.as_deref(), Some("Warning"));
        let system = json!({"Manufacturer": " Dell Inc. ", "Model": "", "ProcessorSummary": {"Count": 2}});
        let told = identity(&system);
        assert_eq!(
            told,
            [
                ("manufacturer".into(), "Dell Inc.".into()),
                ("processors".into(), "2".into())
            ]
        );
    }
}
