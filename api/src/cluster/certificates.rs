//! The expiry of the certificates that this node's settings name.

use crate::server::app::App;
use onward_node::alarms::ServerAlarm;
use onward_node::{Metric, Reading};

pub(crate) fn alarms(app: &App) -> impl Iterator<Item = ServerAlarm> {
    let certificates = app.dependencies.certificates.iter();
    certificates.filter_map(|(setting, files)| {
        let status = files.status();
        Some(ServerAlarm::CertificateFile {
            problem: status.alarm?,
            file: status.file.display().to_string(),
            setting: (*setting).to_owned(),
            is_expired: status.left.is_some_and(|left| left.is_zero()),
        })
    })
}

pub(super) fn metrics(app: &App) -> Vec<Metric> {
    let certificates = app.dependencies.certificates.iter();
    let each = certificates.map(|(setting, files)| (setting, files.status()));
    let each: Vec<_> = each.collect();
    let left = each.iter().filter_map(|(setting, status)| {
        let name = "onward_certificate_left_seconds";
        let help = "Time until a certificate configured in the settings expires.";
        let left = Reading::Gauge(status.left?.as_secs());
        Some(Metric::new(name, help, left).labelled("setting", setting))
    });
    let alarm = each.iter().map(|(setting, status)| {
        let name = "onward_certificate_alarm";
        let help = "1 if a certificate configured in the settings expires soon, has expired, or could not be \
             reloaded.";
        let alarm = Reading::Gauge(u64::from(status.alarm.is_some()));
        Metric::new(name, help, alarm).labelled("setting", setting)
    });
    left.chain(alarm).collect()
}
