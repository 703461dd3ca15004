//! Power of machines: `/v1/machines/{serial}/power`.

pub mod wire;

use crate::areas::Subject;
use crate::client::path::segment;
use crate::client::{Answer as Answered, Call as Ask, Client, Done, Error};
use crate::server::access::{Allow, Kind, Verb};
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::history::Happened;
use crate::server::params::Read;
use crate::server::problem::{CONTROLLER_SILENT, NOT_FOUND, NOT_READY, codes};
use crate::server::request::{Call, Fresh, Json, Params, Path};
use crate::server::routes::{Routes, op};
use http::Method;
use onward_statemachine::Command;
use onward_statemachine::machines::power;
use onward_statemachine::machines::registry::{self, Serial};
use std::collections::BTreeSet;
pub(crate) use wire::Event;
use wire::{Hardware, Order, OrderOf, Power};

codes!(power::Refusal {
    NotFound => 404 "power_machine_not_found",
    NoController => 409 "power_no_controller",
    Stale => 409 "power_stale",
    Nothing => 400 "power_nothing",
});

impl Happened for power::Event {
    fn touched(&self, found: &mut BTreeSet<Subject>) {
        found.insert(Subject::Machine(self.serial().clone()));
    }
}

pub(crate) fn routes(routes: Routes) -> Routes {
    let path = "/v1/machines/{serial}/power";
    routes
        .tag("machines")
        .get(
            "/v1/machines/{serial}/hardware",
            hardware,
            op(
                "machine_hardware",
                "Asks the management controller of a machine what it is, and what is measured in it",
                Allow::Named(Verb::Read, Kind::Machine),
            )
            .answer::<Hardware>(),
        )
        .get(
            path,
            get,
            op(
                "power_get",
                "Tells what was last asked for of the power of a machine, and how it is",
                Allow::Named(Verb::Read, Kind::Machine),
            )
            .query::<Read>()
            .answer::<Power>(),
        )
        .post(
            path,
            order,
            op(
                "power_order",
                "Has a machine switched on or off by its management controller",
                Allow::Named(Verb::Write, Kind::Machine),
            )
            .writes()
            .body::<Order>()
            .done(),
        )
}

async fn hardware(app: App, Path(serial): Path<String>) -> Answer {
    let wanted = Serial::unpadded(&serial);
    let found = app
        .read(Fresh::default(), |view| registry::by_serial(view, &wanted))
        .await?;
    let found = found.or_else(|| NOT_FOUND.because(format!("there is no machine `{serial}`")))?;
    let controllers = app.dependencies.controllers.clone();
    let controllers =
        controllers.ok_or_else(|| NOT_READY.because("this node asks no management controllers"))?;
    match controllers.look(&found.value.serial).await {
        Ok(hardware) => found.map(|_| Hardware::from(hardware)).answer(),
        Err(why) => Err(CONTROLLER_SILENT.because(format!("the management controller of `{serial}`: {why}"))),
    }
}

async fn get(app: App, Path(serial): Path<String>, Params(read): Params<Read>) -> Answer {
    let wanted = Serial::unpadded(&serial);
    let found = app
        .read(read.fresh, |view| {
            let Some(machine) = registry::by_serial(view, &wanted)? else {
                return Ok(None);
            };
            let power = power::get(view, &machine.serial)?;
            Ok(power.filter(|power| power.order.at >= machine.registered_at))
        })
        .await?;
    let what = || format!("nobody asked for anything of the power of machine `{serial}` yet");
    found
        .or_else(|| NOT_FOUND.because(what()))?
        .map(Power::from)
        .answer()
}

async fn order(app: App, Path(serial): Path<String>, call: Call, Json(order): Json<Order>) -> Answer {
    let Order { action, boot, reason } = order;
    let order = OrderOf {
        serial,
        action,
        boot,
        reason,
    };
    app.propose(call, Command::Power(order.try_into()?))
        .await?
        .answer()
}

fn path(serial: &str) -> Result<String, Error> {
    Ok(format!("/v1/machines/{}/power", segment("a serial", serial)?))
}

/// Power of machines.
impl Client {
    /// Tells what was last asked for of the power of a machine, and how it is.
    pub async fn power_get(&self, serial: &str) -> Answered<Power> {
        self.read(Ask::get(path(serial)?)).await
    }

    /// Asks the management controller of a machine what it is, and what is measured in it.
    pub async fn machine_hardware(&self, serial: &str) -> Answered<Hardware> {
        let path = format!("/v1/machines/{}/hardware", segment("a serial", serial)?);
        self.read(Ask::get(path).long()).await
    }

    /// Has a machine switched on or off by its management controller.
    pub async fn power_order(&self, serial: &str, order: &Order) -> Done {
        self.call(Ask::write(Method::POST, path(serial)?).json(order))
            .await
    }
}
