//! Power of machines: `/v1/machines/{serial}/power`.

mod convert;

use crate::convert::{Convert, ConvertFrom};
use crate::machines::names;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::problem::{CONTROLLER_SILENT, NOT_FOUND, NOT_READY, codes};
use crate::server::request::{Call, Fresh, Json, Params, Path};
use crate::subjects::{AffectedObjects, Subject};
use crate::wire::power::{Hardware, Order, OrderOf, Power};
use onward_statemachine::Command;
use onward_statemachine::machines::power;
use std::collections::BTreeSet;

codes!(power::Refusal {
    /// The machine does not exist.
    NotFound => 404 "power_machine_not_found",
    /// The machine has no BMC address.
    NoController => 409 "power_no_controller",
    /// The power request changed before its result was recorded.
    Stale => 409 "power_stale",
    /// The power action `keep` requires a boot device.
    Nothing => 400 "power_nothing",
});

impl AffectedObjects for power::Event {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        found.insert(Subject::Machine(self.serial().clone()));
    }
}

endpoints! {
    tag "machines";

    /// Get a machine's identity, firmware and sensor readings from its BMC
    MACHINE_HARDWARE => hardware,
        Named(Read, Machine), answer<Hardware>;

    /// Get a machine's power state and last power action
    POWER_GET => get,
        Named(Read, Machine), query<PowerQuery>, answer<Power>;

    /// Power a machine on or off through its BMC
    POWER_ORDER => order,
        Named(Write, Machine), writes, body<Order>, done;
}

async fn hardware(app: App, Path(serial): Path<String>) -> Answer {
    let found = app
        .read(Fresh::default(), |view| names::find(view, &serial))
        .await?;
    let found = found.or_else(|| NOT_FOUND.because(format!("machine `{serial}` not found")))?;
    let controllers = app.dependencies.controllers.clone();
    let controllers =
        controllers.ok_or_else(|| NOT_READY.because("BMC access is not available on this node"))?;
    match controllers.look(&found.value.serial).await {
        Ok(hardware) => found.map(|_| Hardware::convert_from(hardware)).answer(),
        Err(why) => Err(CONTROLLER_SILENT.because(format!("cannot query the BMC of `{serial}`: {why}"))),
    }
}

query! {
    PowerQuery {
        /// If no power action has been requested yet, return only the revision instead of a 404 error.
        optional: Option<bool>,
        fresh: Fresh,
    }
}

async fn get(app: App, Path(serial): Path<String>, Params(read): Params<PowerQuery>) -> Answer {
    let found = app
        .read(read.fresh, |view| {
            let Some(machine) = names::find(view, &serial)? else {
                return Ok(None);
            };
            let power = power::get(view, &machine.serial)?;
            Ok(power.filter(|power| power.order.at >= machine.registered_at))
        })
        .await?;
    if read.optional == Some(true) {
        return found.map(|power| power.map(Power::convert_from)).answer();
    }
    let what = || format!("no power action has been requested for machine `{serial}` yet");
    found
        .or_else(|| NOT_FOUND.because(what()))?
        .map(Power::convert_from)
        .answer()
}

async fn order(app: App, Path(serial): Path<String>, call: Call, Json(order): Json<Order>) -> Answer {
    let Order { action, boot, reason } = order;
    let order = OrderOf {
        serial: names::serial(&app, &serial).await?.0,
        action,
        boot,
        reason,
    };
    app.propose(call, Command::Power(order.try_convert()?))
        .await?
        .answer()
}
