//! `/v1/silences`.

use super::convert;
use crate::convert::ConvertFrom;
use crate::server::alarm_access::shows_silence;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::List;
use crate::server::request::{Call, Json, Params, Path};
use crate::wire::Invalid;
use crate::wire::alarms::{NewSilence, Silence};
use crate::wire::summary::TOPICS;
use onward_node::alarms::ObjectKind;
use onward_statemachine::alarms::{self, Command};
use onward_statemachine::{Command as AnyCommand, system};

endpoints! {
    tag "alarms";

    /// List the silences that have not expired
    SILENCE_LIST => list,
        Any(Read), query<List>, list<Silence>;

    /// Hold back the notifications of a topic, an object, or all objects with a prefix (`machine/S1*`, or `*` for everything)
    SILENCE_SET => set,
        Any(Write), writes, body<NewSilence>, done;

    /// End a silence
    SILENCE_DELETE => delete,
        Any(Write), writes, done;
}

/// There are few silences, so one page has all of them.
async fn list(app: App, Params(List { fresh, .. }): Params<List>) -> Answer {
    let present = app.dependencies.proposer.now();
    let found = app.read(fresh, |view| {
        let now = if fresh.at.is_some() {
            system::clock(view)?.now
        } else {
            present
        };
        let mut silences = alarms::silences(view, now)?;
        silences.retain(|(target, _)| shows_silence(view, target));
        Ok(page(silences, None, Silence::convert_from))
    });
    found.await?.answer()
}

/// A mistyped target would silence nothing.
fn check_target(target: &str) -> Result<(), Invalid> {
    let kinds = ObjectKind::NAMES;
    let is_object = |(kind, name): (&str, &str)| {
        kinds.contains(&kind) && !name.is_empty() && !name.trim_end_matches('*').contains('*')
    };
    if target == "*" || TOPICS.contains(&target) || target.split_once('/').is_some_and(is_object) {
        return Ok(());
    }
    let reason = format!(
        "`{}` is not `*`, a topic ({}) or an object of the form KIND/NAME or KIND/PREFIX* (kinds: {})",
        target.escape_debug(),
        convert::topics(),
        kinds.join(", ")
    );
    Err(Invalid::new("target", reason))
}

fn stored(app: &App, target: &str) -> String {
    if target.ends_with('*') {
        return target.to_owned();
    }
    String::from_utf8_lossy(&app.stored_object(target.as_bytes())).into_owned()
}

async fn set(app: App, Path(target): Path<String>, call: Call, Json(silence): Json<NewSilence>) -> Answer {
    check_target(&target)?;
    let target = stored(&app, &target);
    let NewSilence { duration_ms, reason } = silence;
    app.propose(
        call,
        AnyCommand::Alarms(Command::Silence {
            target,
            duration_ms,
            reason,
        }),
    )
    .await?
    .answer()
}

async fn delete(app: App, Path(target): Path<String>, call: Call) -> Answer {
    let target = stored(&app, &target);
    app.propose(call, AnyCommand::Alarms(Command::Unsilence { target }))
        .await?
        .answer()
}
