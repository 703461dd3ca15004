//! `/v1/machines`.

use super::wire::{Labels, Machine, Placement, Placements, Reason, Register, Spec, StateChange};
use crate::endpoint::endpoints;
use crate::machines::same_name;
use crate::server::access::Kind;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::{CursorKey, List as Cursors, visible};
use crate::server::params::{Page, Read, query};
use crate::server::problem::{NOT_FOUND, QUERY_INVALID};
use crate::server::request::{Call, Conditional, Fresh, Json, LargeJson, MaybeJson, Params, Path};
use crate::wire::Invalid;
use onward_access::AuthorizedView;
use onward_statemachine::machines::progress;
use onward_statemachine::machines::registry::{self, Command, Selector, SelectorError, Serial};
use onward_statemachine::{Command as AnyCommand, Reply};
use std::borrow::Cow;

const MACHINES: Cursors = Cursors("machines");

endpoints! {
    tag "machines";

    /// Lists machines
    MACHINE_LIST = GET "/v1/machines" => list,
        Some(Read, Machine), query<Which>, list<Machine>;

    /// Registers machines: all of them or none
    MACHINE_REGISTER = POST "/v1/machines" => register,
        Some(Write, Machine), writes, body<Register>, answer<Placements>;

    /// Reads a machine
    MACHINE_GET = GET "/v1/machines/{serial}" => get,
        Named(Read, Machine), query<Read>, answer<Machine>;

    /// Creates or updates a machine
    MACHINE_DECLARE = PUT "/v1/machines/{serial}" => declare,
        Named(Write, Machine), writes_if_match, body<Spec>, done;

    /// Deletes a retired machine
    MACHINE_DELETE = DELETE "/v1/machines/{serial}" => delete,
        Named(Write, Machine), writes_if_match, done;

    /// Sets and removes labels of a machine
    MACHINE_SET_LABELS = POST "/v1/machines/{serial}/labels" => set_labels,
        Named(Write, Machine), writes_if_match, body<Labels>, done;

    /// Sets the lifecycle state of a machine
    MACHINE_SET_STATE = POST "/v1/machines/{serial}/state" => set_state,
        Named(Write, Machine), writes_if_match, body<StateChange>, done;

    /// Takes a machine out of service
    MACHINE_RETIRE = POST "/v1/machines/{serial}/retire" => retire,
        Named(Write, Machine), writes_if_match, body<Reason>, done;
}

query! {
    Which {
        /// over labels and fields, as `role=worker,zone in (a, b),!broken`
        selector: Option<String>,
        /// over `index`, `rack`, `role`, `serial` and `state` alone, as `state!=retired`
        fields: Option<String>,
        /// the machine with this hardware address
        mac: Option<String>,
        /// the machine with this address, its own or its BMC's
        address: Option<String>,
        fresh: Fresh,
        page: Page,
    }
}

async fn list(app: App, Params(which): Params<Which>) -> Answer {
    let bad = |name: &str, error: SelectorError| {
        QUERY_INVALID.because(format!("query parameter `{name}`: {error}"))
    };
    let selector = Selector::parse(which.selector.as_deref().unwrap_or_default());
    let fields = Selector::parse_fields(which.fields.as_deref().unwrap_or_default());
    let selector = selector
        .map_err(|error| bad("selector", error))?
        .and(fields.map_err(|error| bad("fields", error))?);
    let mac = which.mac.map(|mac| mac.parse()).transpose();
    let mac = mac.map_err(|error: registry::MacAddressError| {
        QUERY_INVALID.because(format!("query parameter `mac`: {error}"))
    })?;
    let address = which.address.map(|address| {
        address.parse().map_err(|_| {
            QUERY_INVALID.because(format!(
                "query parameter `address` is `{address}`; it takes an IP address"
            ))
        })
    });
    let address = address.transpose()?;
    let after = MACHINES.text(which.page.cursor.as_deref())?.map(Serial);
    let limit = which.page.limit;
    let with_notes =
        |view: &AuthorizedView<'_>, mut listing: onward_statemachine::Page<registry::Machine, Serial>| {
            listing
                .items
                .retain(|machine| view.may_read(Kind::Machine, machine.serial.0.as_bytes()));
            let notes = registry::notes_of(view, &listing.items)?;
            let steps = listing.items.iter().map(|machine| progress::get(view, machine));
            let steps = steps.collect::<Result<Vec<_>, _>>()?;
            Ok((listing, notes, steps))
        };
    let seen = app
        .read(which.fresh, |view| {
            let one = match (mac, address) {
                (None, None) => {
                    let read = |after: Option<&Serial>| registry::list(view, &selector, after, limit);
                    let place = |machine: &registry::Machine| machine.serial.clone();
                    return with_notes(view, visible(view, Kind::Machine, after, read, place)?);
                }
                (Some(mac), None) => registry::by_mac(view, mac)?,
                (None, Some(address)) => registry::by_address(view, address)?,
                (Some(mac), Some(address)) => {
                    registry::by_mac(view, mac)?.filter(|machine| has_address(machine, address))
                }
            };
            let items = one
                .filter(|machine| selector.matches(machine))
                .into_iter()
                .collect();
            with_notes(view, onward_statemachine::Page { items, next: None })
        })
        .await?;
    seen.map(|(listing, mut notes, steps)| {
        let mut steps = steps.into_iter();
        let next = listing.next.map(|serial| MACHINES.cursor(serial.0.as_bytes()));
        page(listing.items, next, |machine| {
            let notes = notes.remove(&machine.serial).unwrap_or_default();
            Machine::from((machine, notes)).with_progress(steps.next().flatten())
        })
    })
    .answer()
}

impl CursorKey for Serial {
    fn name(&self) -> Cow<'_, [u8]> {
        self.0.as_bytes().into()
    }
}

fn has_address(machine: &registry::Machine, address: std::net::IpAddr) -> bool {
    let bmc = machine.bmc.as_ref().and_then(|bmc| bmc.address);
    bmc == Some(address) || machine.addresses.iter().any(|own| address == own.ip)
}

async fn get(app: App, Path(serial): Path<String>, Params(read): Params<Read>) -> Answer {
    let serial = Serial::unpadded(&serial);
    let found = app
        .read(read.fresh, |view| match registry::by_serial(view, &serial)? {
            Some(machine) => {
                let notes = registry::notes(view, &machine.serial)?;
                let step = progress::get(view, &machine)?;
                Ok(Some(Machine::from((machine, notes)).with_progress(step)))
            }
            None => Ok(None),
        })
        .await?;
    let found = found.or_else(|| NOT_FOUND.because(format!("there is no machine `{serial}`")))?;
    found.answer()
}

async fn register(app: App, call: Call, LargeJson(register): LargeJson<Register>) -> Answer {
    let done = app
        .propose(call, AnyCommand::Registry(register.try_into()?))
        .await?;
    match &done.reply {
        Reply::Registry(registry::Reply::Registered(placements)) => {
            let placements = placements.iter().cloned().map(Placement::from).collect();
            done.answer_with(&Placements { placements })
        }
        _ => done.answer(),
    }
}

async fn declare(
    app: App,
    Path(serial): Path<String>,
    Conditional { call, expect }: Conditional,
    Json(spec): Json<Spec>,
) -> Answer {
    same_name("serial", &serial, &spec.serial)?;
    let command = registry::Command::declare(spec.parts()?, expect);
    app.propose(call, AnyCommand::Registry(command)).await?.answer()
}

async fn delete(app: App, Path(serial): Path<String>, Conditional { call, expect }: Conditional) -> Answer {
    let serial = Serial::unpadded(&serial);
    app.propose(call, AnyCommand::Registry(Command::Delete { serial, expect }))
        .await?
        .answer()
}

async fn set_labels(
    app: App,
    Path(serial): Path<String>,
    Conditional { call, expect }: Conditional,
    Json(Labels { set, remove }): Json<Labels>,
) -> Answer {
    let command = Command::SetLabels {
        serial: Serial::unpadded(&serial),
        set,
        remove,
        expect,
    };
    app.propose(call, AnyCommand::Registry(command)).await?.answer()
}

async fn set_state(
    app: App,
    Path(serial): Path<String>,
    Conditional { call, expect }: Conditional,
    Json(StateChange { state, reason }): Json<StateChange>,
) -> Answer {
    let state = state.parse();
    let command = Command::SetState {
        serial: Serial::unpadded(&serial),
        state: state.map_err(|error: registry::StateError| Invalid::new("state", error.to_string()))?,
        reason,
        expect,
    };
    app.propose(call, AnyCommand::Registry(command)).await?.answer()
}

async fn retire(
    app: App,
    Path(serial): Path<String>,
    Conditional { call, expect }: Conditional,
    MaybeJson(Reason { reason }): MaybeJson<Reason>,
) -> Answer {
    let command = Command::Retire {
        serial: Serial::unpadded(&serial),
        reason,
        expect,
    };
    app.propose(call, AnyCommand::Registry(command)).await?.answer()
}
