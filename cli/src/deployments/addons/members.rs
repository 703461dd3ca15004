//! `onward addon members`, `switchover` and `promote`.

use super::{POLL_INTERVAL, START_TIMEOUT, Target, copies};
use crate::shell::{Cell, Failure, Result, Session, Table, Tone, exact, printable, size};
use clap::Args;
use onward_api_client::client::Consistency;
use onward_api_client::wire::addons::{self as wire, Addon, AddonMember, SwitchOver};
use std::time::Instant;

/// Arguments of `addon switchover`.
#[derive(Debug, Args)]
pub struct Switchover {
    #[command(flatten)]
    target: Target,
    /// The member that is to become the primary [default: a synchronous standby]
    #[arg(long, value_name = "MEMBER")]
    to: Option<String>,
}

/// Arguments of `addon promote`.
#[derive(Debug, Args)]
pub struct Promote {
    #[command(flatten)]
    target: Target,
    /// The member that is to become the primary [default: the only one that runs]
    member: Option<String>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

pub(super) fn primary(addon: &Addon) -> Option<&AddonMember> {
    addon.members.iter().find(|member| member.role == "primary")
}

pub(super) fn is_replicated(addon: &Addon) -> bool {
    addon.members.iter().any(|member| member.role != "retired")
}

/// The add-on of which an app is a member. This is only for messages, so errors are ignored.
async fn addon_of(session: &Session<'_>, app: &str) -> Option<Addon> {
    let stored = session.client.app_get(app).await.ok()?.value.name;
    let addons = session.client.addon_list(None).await.ok()?.value.addons;
    addons.into_iter().find(|addon| super::is_part_of(addon, &stored))
}

pub(crate) async fn has_member(session: &Session<'_>, app: &str) -> bool {
    addon_of(session, app)
        .await
        .is_some_and(|addon| is_replicated(&addon))
}

/// Says what a restore of a service app may lack.
pub(crate) async fn warn_of_members(session: &mut Session<'_>, app: &str) {
    // A member that has only just failed still looks healthy.
    if has_member(session, app).await {
        session.output.message(
            "warning: the members may have commits that the backups and the archive lack; to recover from a failed machine, start \
             it, rebuild its member or use `onward addon promote` instead of restoring",
        );
    }
}

pub(super) async fn list(session: &mut Session<'_>, target: Target) -> Result {
    target.get(&session.client).await?;
    let mut listed = session.client.addon_list_with_usage(&target.app).await?;
    listed.value.addons.retain(|addon| addon.addon == target.kind);
    let members = Vec::from_iter(listed.value.addons.iter().flat_map(|addon| &addon.members));
    if members.iter().all(|member| member.role == "retired") {
        let is_wanted = listed
            .value
            .addons
            .iter()
            .any(|addon| addon.options.replicas > Some(1));
        session.output.message(&if is_wanted {
            format!("{target} has no standbys yet; see `onward addon list -o wide`")
        } else {
            format!("{target} is not replicated; see `onward addon set --help` for --replicas")
        });
    }
    session.output.show_list(&listed, &members, |_| {
        let mut table = Table::new(&["MEMBER", "NODE", "ROLE", "LAG", "SIZE"], &[]);
        for member in &members {
            let tone = match member.role.as_str() {
                "primary" | "synchronous" => Tone::Good,
                "unknown" => Tone::Bad,
                _ => Tone::Fair,
            };
            table.push(vec![
                Cell::from(&member.name),
                Cell::maybe(member.node),
                Cell::toned(&member.role, tone),
                Cell::maybe(member.lag_bytes.map(size)),
                Cell::maybe(member.size_bytes.map(size)),
            ]);
        }
        table
    })
}

pub(super) async fn switch_over(session: &mut Session<'_>, Switchover { target, to }: Switchover) -> Result {
    let Target { app, kind } = &target;
    let before = target.find(&session.client).await?;
    let former = before
        .as_ref()
        .and_then(|it| primary(&it.value))
        .map(|it| it.name.clone());
    let is_member = |name: &String| {
        before
            .iter()
            .flat_map(|it| &it.value.members)
            .any(|it| it.name == *name)
    };
    if let Some(name) = to.as_ref().filter(|name| former.is_some() && !is_member(name)) {
        return Err(Failure::Refused(format!(
            "{target} has no member `{}`; see `onward addon members {app} {kind}`",
            printable(name)
        )));
    }
    if let Some(addon) = before.filter(|_| to.is_some() && to == former) {
        return session
            .output
            .done(&addon, |_| "that member is already the primary".to_owned());
    }
    let mut request = SwitchOver::default();
    request.to.clone_from(&to);
    let requested = session.client.addon_switch_over(app, kind, &request).await?;
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(requested.revision));
    let started = Instant::now();
    while started.elapsed() < START_TIMEOUT {
        // Commits resume once the new primary has a standby.
        if let Some(addon) = target.find(&client).await?
            && let Some(new) = primary(&addon.value).filter(|it| Some(&it.name) != former.as_ref())
            && addon
                .value
                .members
                .iter()
                .any(|member| member.role == "synchronous")
        {
            let message = format!("member {} is the primary of {target}", printable(&new.name));
            if to.is_some_and(|to| to != new.name) {
                return Err(Failure::Refused(format!("another member took over: {message}")));
            }
            return session.output.done(&addon, |_| message.clone());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(Failure::Unknown(format!(
        "no standby has taken over after {} s; see `onward addon members {app} {kind}`",
        START_TIMEOUT.as_secs()
    )))
}

pub(super) async fn promote(session: &mut Session<'_>, Promote { target, member, yes }: Promote) -> Result {
    let Target { app, kind } = &target;
    let addon = target.get(&session.client).await?;
    let running = addon
        .members
        .iter()
        .find(|it| ["primary", "detached"].contains(&it.role.as_str()));
    let Some(member) = member.or(running.map(|it| it.name.clone())) else {
        return Err(Failure::Refused(format!(
            "no member of {target} runs; see `onward addon copies {app} {kind}`"
        )));
    };
    let name = printable(&member);
    let refusal = match primary(&addon) {
        _ if addon.members.iter().all(|it| it.name != member) => Some(format!("has no member `{name}`")),
        Some(primary) => Some(format!("already has the primary {}", printable(&primary.name))),
        None => None,
    };
    if let Some(refusal) = refusal {
        return Err(Failure::Refused(format!(
            "{target} {refusal}; see `onward addon members {app} {kind}`"
        )));
    }
    report_last_commit(session, &target, &addon, &member).await;
    session.output.confirm(
        &format!("continue {target} with the data of {name}, and permanently discard any later commits of the other members"),
        yes,
    )?;
    let mut request = wire::Promote::default();
    request.member.clone_from(&member);
    let requested = session.client.addon_promote(app, kind, &request).await?;
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(requested.revision));
    let started = Instant::now();
    while started.elapsed() < START_TIMEOUT {
        if let Some(addon) = target.find(&client).await?
            && primary(&addon.value).is_some_and(|it| it.name == member)
        {
            return session.output.done(&addon, |_| {
                format!(
                    "member {name} is the primary of {target}. Writes wait until another member is cloned, which requires a second \
                     node; see `onward addon members {app} {kind}`"
                )
            });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(Failure::Unknown(format!(
        "member {name} has not taken over after {} s; see `onward logs {name}`",
        START_TIMEOUT.as_secs()
    )))
}

/// Says how far behind a member is. Servers of earlier releases do not know that.
async fn report_last_commit(session: &mut Session<'_>, target: &Target, addon: &Addon, member: &str) {
    let mut copies = copies::list(session, target)
        .await
        .unwrap_or_default()
        .into_iter();
    let own = copies.find(|it| it.member == member && it.role != "superseded");
    let Some(last_commit) = own.as_ref().and_then(copies::last_commit) else {
        return;
    };
    let archived = addon.recoverable.as_ref().map(|it| exact(it.until));
    let archived = archived.map(|it| format!(", and the WAL archive reaches {it}"));
    session.output.message(&format!(
        "the last commit of this member is from {last_commit}{}",
        archived.unwrap_or_default()
    ));
}
