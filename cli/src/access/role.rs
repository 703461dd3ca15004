//! `onward role`: the permissions of tokens.

use crate::shell::{Cell, Details, Kind, Result, Session, Table, check_name, commands, examples};
use clap::Args;
use onward_api_client::wire::access::Rules;

commands! {
    /// Commands on roles.
    Command by run {
        /// List roles, including the built-in `admin`, `operator`, `developer` and `reader`
        #[command(visible_alias = "ls", after_help = examples!["role list"])]
        List(()) => list,
        /// Show a role's permissions
        #[command(after_help = examples!["role get developer"])]
        Get(Get) => get,
        /// Create or replace a role; the change applies to existing tokens immediately
        #[command(aliases = ["create", "add"], after_help = examples![
            "role set site-writer --allow 'read,write kv/site/*'",
            "role set builder --allow 'write app/web' --allow 'read machine'",
        ])]
        Set(Set) => set,
        /// Delete a role that is not assigned to any token
        #[command(visible_alias = "rm", alias = "remove", after_help = examples!["role delete site-writer"])]
        Delete(Delete) => delete,
    }
}

/// Arguments of `role get`.
#[derive(Debug, Args)]
pub struct Get {
    /// The name of the role
    name: String,
}

/// Arguments of `role set`.
#[derive(Debug, Args)]
pub struct Set {
    /// The name of the role
    name: String,
    /// A permission to grant, as `VERBS KIND/NAME`; may be repeated
    ///
    /// The verbs are `read` and `write`. Objects are named as in `onward why`. Use `*` to match all objects, or end a
    /// name with `*` to match a prefix.
    #[arg(long, value_name = "RULE", required = true)]
    allow: Vec<String>,
    /// Fail unless the role was last modified at this revision; 0 means that the role must not exist
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
}

/// Arguments of `role delete`.
#[derive(Debug, Args)]
pub struct Delete {
    /// The name of the role
    name: String,
    /// Fail unless the role was last modified at this revision
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let roles = session
        .list(None, async |client, page| client.role_list(page).await)
        .await?;
    session.output.show(&roles, |roles| {
        let mut table = Table::new(&["NAME", "ALLOWS"], &["MODIFIED"]);
        for role in &roles.items {
            let modified = (!role.built_in).then_some(role.modified);
            table.push(vec![
                Cell::from(&role.name),
                Cell::from(role.rules.join("; ")),
                Cell::maybe(modified),
            ]);
        }
        table
    })
}

async fn get(session: &mut Session<'_>, Get { name }: Get) -> Result {
    let role = session.client.role_get(&name).await?;
    session.output.show(&role, |role| {
        let role = &role.value;
        let shown = Details::default().field("name", &role.name);
        role.rules
            .iter()
            .fold(shown, |shown, rule| shown.field("allows", rule))
    })
}

async fn set(session: &mut Session<'_>, Set { name, allow, expect }: Set) -> Result {
    check_name(session, Kind::Role, &name).await?;
    let rules = Rules { rules: allow };
    let done = session.client.role_set(&name, &rules, expect).await?;
    session.output.done(&done, |done| {
        format!("saved role `{name}` at revision {}", done.revision)
    })
}

async fn delete(session: &mut Session<'_>, Delete { name, expect }: Delete) -> Result {
    let done = session.client.role_delete(&name, expect).await?;
    session.output.done(&done, |done| {
        format!("deleted role `{name}` at revision {}", done.revision)
    })
}
