//! A machine's components and sensor readings, from the resources of Redfish (DSP0268).

use onward_node::Sensor;
use serde_json::Value;

/// Text, or a number as text; nothing where there is none.
pub(super) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.trim().to_owned()).filter(|text| !text.is_empty()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

/// The identity of a `ComputerSystem`.
pub(super) fn identity(system: &Value) -> Vec<(String, String)> {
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
pub(super) fn sensors(part: &Value) -> Vec<Sensor> {
    let kinds = [
        ("Temperatures", "ReadingCelsius", "C"),
        ("Fans", "Reading", "RPM"),
        ("PowerControl", "PowerConsumedWatts", "W"),
        ("PowerSupplies", "LastPowerOutputWatts", "W"),
        ("Voltages", "ReadingVolts", "V"),
    ];
    let mut found = Vec::new();
    for (list, reading, unit) in kinds {
        for sensor in part[list].as_array().into_iter().flatten() {
            let name = text(&sensor["Name"]).or_else(|| text(&sensor["FanName"]));
            let health = text(&sensor["Status"]["Health"]);
            let unit = text(&sensor["ReadingUnits"]).unwrap_or_else(|| unit.to_owned());
            let reading = text(&sensor[reading]).map(|reading| format!("{reading} {unit}"));
            if let Some(name) = name.filter(|_| reading.is_some() || health.is_some()) {
                found.push(Sensor {
                    name,
                    reading: reading.unwrap_or_default(),
                    health,
                });
            }
        }
    }
    found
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
