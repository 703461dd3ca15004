//! `APP/ADDON` stands for an add-on's service app, whose generated name users should not need.

use onward_node::alarms::{Description, ObjectKind};
use onward_statemachine::deployments::addons::{self, Id, replication};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::SAFEGUARDS_FEATURE_LEVEL;
use onward_statemachine::{Fault, View, system};

/// The alarms that a service app has on behalf of all members of its database.
const ABOUT_DATABASE: [&str; 3] = ["backup", "recovery", "wal_gap"];

/// `APP/ADDON` for a service app, once all servers accept that name.
pub(crate) fn of(view: &dyn View, app: &Name) -> Result<Option<String>, Fault> {
    let Some(id) = addons::served_by(view, app)? else {
        return Ok(None);
    };
    let service = addons::get(view, &id)?.and_then(|it| it.service);
    let is_usable = service.is_some_and(|it| it.app == *app)
        && system::gate(view)?.feature_level >= SAFEGUARDS_FEATURE_LEVEL;
    Ok(is_usable.then(|| format!("{}/{}", id.app, id.kind)))
}

/// A text about a service app, with the name of its add-on instead.
pub(crate) fn reword(view: &dyn View, app: &Name, text: &str) -> Result<String, Fault> {
    let (Some(id), Some(name)) = (addons::served_by(view, app)?, of(view, app)?) else {
        return Ok(text.to_owned());
    };
    // The generated name occurs in no other word. In a path, it does not follow a space.
    Ok(text
        .replace(&format!("app `{app}`"), &title(&id))
        .replace(&format!(" {app}"), &format!(" {name}")))
}

/// Makes an alarm about an add-on's server name the add-on. Its ID and object stay, because silences match them.
pub(crate) fn reword_alarm(view: &dyn View, alarm: &mut Description) -> Result<(), Fault> {
    let Some(app) = alarm.object_of(ObjectKind::App).map(|it| Name(it.to_owned())) else {
        return Ok(());
    };
    if let Some((id, group)) = replication::group_of(view, &app)?
        && !(*group.service() == app && ABOUT_DATABASE.contains(&alarm.kind.id))
    {
        let member = format!("member `{app}` of {}", title(&id));
        alarm.text = alarm.text.replacen(&format!("app `{app}`"), &member, 1);
        return Ok(());
    }
    for text in [&mut alarm.text].into_iter().chain(&mut alarm.command) {
        *text = reword(view, &app, text)?;
    }
    Ok(())
}

fn title(id: &Id) -> String {
    format!("add-on `{}` of app `{}`", id.kind, id.app)
}
