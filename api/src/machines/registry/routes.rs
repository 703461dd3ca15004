//! `/v1/machines`.

use super::columns::Columns;
use super::convert::placing::declarations;
use super::convert::{read_with_progress, to_declaration};
use crate::convert::{Convert, ConvertFrom};
use crate::machines::{names, same_name};
use crate::manifest::tried;
use crate::server::access::Kind;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::{CursorKey, List as Cursors, visible};
use crate::server::endpoints::endpoints;
use crate::server::params::{Page, Read, query};
use crate::server::problem::{self, NOT_FOUND, QUERY_INVALID};
use crate::server::request::{Call, Conditional, Fresh, Json, LargeJson, MaybeJson, Params, Path};
use crate::wire::Invalid;
use crate::wire::latest::machines::{
    FullRehearsal, Labels, Machine, Placement, Placements, Reason, Register, Spec, StateChange,
};
use onward_access::AuthorizedView;
use onward_statemachine::machines::registry::{
    self, Alias, Command, REGISTER_MAX, Selector, SelectorError, Serial,
};
use onward_statemachine::{Command as AnyCommand, Outcome, Reply};
use std::borrow::Cow;

const MACHINES: Cursors = Cursors("machines");

endpoints! {
    tag "machines";

    /// List machines
    MACHINE_LIST => list,
        Some(Read, Machine), query<Which>, list<Machine>;

    /// Register machines atomically
    MACHINE_REGISTER => register,
        Some(Write, Machine), writes, body<Register>, answer<Placements>;

    /// Preview the placement of machines without registering them
    MACHINE_REHEARSE => rehearse,
        All(Read, Machine), query<Read>, body<FullRehearsal>, answer<Placements>;

    /// Get a machine by serial number or host name
    MACHINE_GET => get,
        Named(Read, Machine), query<Read>, answer<Machine>;

    /// Create or update a machine
    MACHINE_DECLARE => declare,
        Named(Write, Machine), writes_if_match, body<Spec>, done;

    /// Delete a retired machine
    MACHINE_DELETE => delete,
        Named(Write, Machine), writes_if_match, done;

    /// Set or remove machine labels
    MACHINE_SET_LABELS => set_labels,
        Named(Write, Machine), writes_if_match, body<Labels>, done;

    /// Set the lifecycle state of a machine
    MACHINE_SET_STATE => set_state,
        Named(Write, Machine), writes_if_match, body<StateChange>, done;

    /// Retire a machine
    MACHINE_RETIRE => retire,
        Named(Write, Machine), writes_if_match, body<Reason>, done;
}

query! {
    Which {
        /// Selector on labels and fields, such as `role=worker,zone in (a, b),!broken`.
        selector: Option<String>,
        /// Selector on the fields `index`, `rack`, `role`, `serial` and `state` only, such as `state!=retired`.
        fields: Option<String>,
        /// Filter by MAC address.
        mac: Option<String>,
        /// Filter by the IP address of the machine or its BMC.
        address: Option<String>,
        /// Filter by host name.
        name: Option<String>,
        /// Fields to return for each machine, such as `serial,rack,index,state`.
        show: Option<String>,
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
                "invalid value `{address}` for query parameter `address`: expected an IP address"
            ))
        })
    });
    let address = address.transpose()?;
    let after = MACHINES.text(which.page.cursor.as_deref())?.map(Serial);
    let limit = which.page.limit;
    let name = which.name.map(|name| Alias::Name.spelled(&name));
    let find = |view: &AuthorizedView<'_>| {
        let found = [
            mac.map(|mac| registry::by_mac(view, mac)),
            address.map(|address| registry::by_address(view, address)),
            name.as_ref()
                .map(|name| registry::by_alias(view, Alias::Name, name)),
        ];
        let mut found = found.into_iter().flatten().collect::<Result<Vec<_>, _>>()?;
        let Some(one) = found.pop() else {
            let read = |after: Option<&Serial>| registry::list(view, &selector, after, limit);
            return visible(view, Kind::Machine, after, read, |machine| machine.serial.clone());
        };
        let is_same = found.iter().all(|other| *other == one);
        let one = one.filter(|machine| is_same && selector.matches(machine) && may_read(view, machine));
        Ok(onward_statemachine::Page {
            items: Vec::from_iter(one),
            next: None,
        })
    };
    let cursor = |serial: Serial| MACHINES.cursor(serial.0.as_bytes());
    if let Some(show) = &which.show {
        let columns = Columns::named(show)?;
        let read = |view: &AuthorizedView<'_>| {
            let listing = find(view)?;
            let rows = listing.items.iter().map(|machine| columns.of(view, machine));
            Ok(page(
                rows.collect::<Result<_, _>>()?,
                listing.next.map(cursor),
                |row| row,
            ))
        };
        return app.read(which.fresh, read).await?.answer();
    }
    let read = |view: &AuthorizedView<'_>| {
        let listing = find(view)?;
        let machines = listing
            .items
            .into_iter()
            .map(|machine| read_with_progress(view, machine));
        let next = listing.next.map(cursor);
        Ok(page(machines.collect::<Result<_, _>>()?, next, |machine| machine))
    };
    app.read(which.fresh, read).await?.answer()
}

impl CursorKey for Serial {
    fn name(&self) -> Cow<'_, [u8]> {
        self.0.as_bytes().into()
    }
}

fn may_read(view: &AuthorizedView<'_>, machine: &registry::Machine) -> bool {
    view.may_read(Kind::Machine, machine.serial.0.as_bytes())
}

async fn get(app: App, Path(serial): Path<String>, Params(read): Params<Read>) -> Answer {
    let serial = Serial::unpadded(&serial);
    let found = app
        .read(read.fresh, |view| {
            names::find(view, &serial.0)?
                .map(|machine| read_with_progress(view, machine))
                .transpose()
        })
        .await?;
    let found = found.or_else(|| NOT_FOUND.because(format!("machine `{serial}` not found")))?;
    found.answer()
}

async fn register(app: App, call: Call, LargeJson(register): LargeJson<Register>) -> Answer {
    let done = app
        .propose(call, AnyCommand::Registry(register.try_convert()?))
        .await?;
    match placements(&done.reply) {
        placements if placements.is_empty() => done.answer(),
        placements => done.answer_with(&Placements { placements }),
    }
}

async fn rehearse(
    app: App,
    Params(read): Params<Read>,
    LargeJson(asked): LargeJson<FullRehearsal>,
) -> Answer {
    let machines = declarations(asked.machines.into_iter().map(|spec| (spec, None)))?;
    let commands = match asked.update {
        true => super::arrange(&machines),
        false => machines
            .chunks(REGISTER_MAX)
            .map(|some| Command::register(some.to_vec()))
            .collect(),
    };
    let create = |network| {
        let set = crate::wire::networks::Set {
            network,
            expect_revision: Some(0),
        };
        set.try_convert().map(AnyCommand::Networks)
    };
    let mut batch = asked
        .networks
        .into_iter()
        .map(create)
        .collect::<Result<Vec<_>, Invalid>>()?;
    batch.extend(commands.into_iter().map(AnyCommand::Registry));
    let batch = AnyCommand::Batch(batch);
    app.check(&batch)?;
    let seen = app.read(read.fresh, |view| Ok(tried(view, batch)?.1)).await?;
    let replies = match &seen.value {
        Outcome::Refused { refusal, .. } => return Err(problem::refused(seen.revision, refusal)),
        Outcome::Accepted {
            reply: Reply::Batch(replies),
            ..
        } => &replies[..],
        Outcome::Accepted { .. } => &[],
    };
    let placements = replies.iter().flat_map(placements).collect();
    seen.map(|_| Placements { placements }).answer()
}

fn placements(reply: &Reply) -> Vec<Placement> {
    match reply {
        Reply::Registry(registry::Reply::Registered(all)) => {
            all.iter().cloned().map(Placement::convert_from).collect()
        }
        _ => Vec::new(),
    }
}

async fn declare(
    app: App,
    Path(serial): Path<String>,
    Conditional { call, expect }: Conditional,
    Json(spec): Json<Spec>,
) -> Answer {
    same_name("serial", &serial, &spec.serial)?;
    let command = registry::Command::declare(to_declaration(spec, expect)?);
    app.propose(call, AnyCommand::Registry(command)).await?.answer()
}

async fn delete(app: App, Path(serial): Path<String>, Conditional { call, expect }: Conditional) -> Answer {
    let serial = names::serial(&app, &serial).await?;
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
        serial: names::serial(&app, &serial).await?,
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
        serial: names::serial(&app, &serial).await?,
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
        serial: names::serial(&app, &serial).await?,
        reason,
        expect,
    };
    app.propose(call, AnyCommand::Registry(command)).await?.answer()
}
