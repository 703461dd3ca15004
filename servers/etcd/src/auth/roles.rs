//! etcd's roles as roles, and their permissions as rules on `kv/`.

use super::{execute, users};
use crate::call::Call;
use crate::errors::*;
use crate::protocol::Code;
use crate::protocol::auth::*;
use crate::protocol::kv::{Empty, HeaderOnly, OPEN_END, prefix_range};
use onward_statemachine::Revision;
use onward_statemachine::access::{
    self, BUILT_IN, Command, Kind, Objects, ROLES_MAX, Rule, TOKENS_MAX, Verb,
};

const ROOT: &str = "root";
const ADMIN: &str = "admin";
/// The verbs of etcd's permission types.
const VERBS: [&[Verb]; 3] = [&[Verb::Read], &[Verb::Write], &[Verb::Read, Verb::Write]];

pub(super) fn onward_name(role: String) -> String {
    if role == ROOT { ADMIN.to_owned() } else { role }
}

pub(super) fn etcd_name(role: String) -> String {
    if role == ADMIN { ROOT.to_owned() } else { role }
}

/// The name in the rule for these keys.
fn rule_name(key: &[u8], end: &[u8]) -> Result<String> {
    let name = match str::from_utf8(key) {
        _ if end == OPEN_END && (key.is_empty() || key == OPEN_END) => Some("*".to_owned()),
        Ok(key) if end.is_empty() && !key.is_empty() && !key.ends_with('*') => Some(key.to_owned()),
        Ok(prefix) if prefix_range(key).1 == end => Some(format!("{prefix}*")),
        _ => None,
    };
    name.ok_or_else(|| {
        Error::new(Code::InvalidArgument, "a permission must cover one key or one prefix (--prefix), in UTF-8; other ranges are not supported")
    })
}

/// `None` for a rule that does not concern keys.
fn permission(rule: &Rule) -> Option<Permission> {
    let position = VERBS.iter().position(|verbs| rule.verbs.iter().eq(*verbs))?;
    let (key, range_end) = match rule.name.strip_suffix('*') {
        Some(prefix) => prefix_range(prefix.as_bytes()),
        None => (rule.name.clone().into_bytes(), Vec::new()),
    };
    rule.kind
        .is_none_or(|kind| kind == Kind::Kv)
        .then_some(Permission {
            perm_type: position as i32,
            key,
            range_end,
        })
}

/// The rules of a role with their revision, if the role exists.
async fn read(call: &Call, name: &str) -> Result<Option<(Vec<Rule>, Revision)>> {
    let is_own = match call.token() {
        Some(token) => users::roles_of(call, token)
            .await?
            .iter()
            .any(|role| role == name),
        None => false,
    };
    if !is_own {
        call.require(Verb::Read, Kind::Role, Objects::named(name))?;
    }
    let stored = call.read(false, |view| access::role(view, name)).await?;
    Ok(stored
        .map(|role| (role.rules, role.modified))
        .or_else(|| Some((access::built_in(name)?, Revision(0)))))
}

pub(crate) async fn add(call: Call, NameRequest { name }: NameRequest) -> Result<HeaderOnly> {
    if name.is_empty() {
        return Err(ROLE_EMPTY.into());
    }
    // etcd's set-up instructions create this role, which always exists here.
    if name == ROOT && call.token().is_some() {
        call.require(Verb::Write, Kind::Role, Objects::named(ADMIN))?;
        return Ok(HeaderOnly {
            header: call.header(),
        });
    }
    if read(&call, &name).await?.is_some() {
        return Err(ROLE_EXISTS.into());
    }
    execute(
        &call,
        vec![Command::SetRole {
            name,
            rules: Vec::new(),
            expect: Some(Revision(0)),
        }],
    )
    .await
}

pub(crate) async fn get(call: Call, request: RoleRequest) -> Result<RoleGetResponse> {
    let (rules, _) = read(&call, &onward_name(request.role))
        .await?
        .ok_or(ROLE_NOT_FOUND)?;
    let mut perm = Vec::from_iter(rules.iter().filter_map(permission));
    perm.sort_by(|a, b| a.key.cmp(&b.key));
    Ok(RoleGetResponse {
        header: call.header(),
        perm,
    })
}

pub(crate) async fn list(call: Call, _: Empty) -> Result<RolesResponse> {
    call.require(Verb::Read, Kind::Role, Objects::Some)?;
    let roles = call.read(false, |view| {
        let stored = access::roles(view, None, ROLES_MAX)?
            .items
            .into_iter()
            .map(|(name, _)| name);
        let names = stored.chain(BUILT_IN.map(str::to_owned));
        Ok(Vec::from_iter(
            names
                .filter(|name| view.may_read(Kind::Role, name.as_bytes()))
                .map(etcd_name),
        ))
    });
    let mut roles = roles.await?;
    roles.sort();
    Ok(RolesResponse {
        header: call.header(),
        roles,
    })
}

/// Also takes the role from its users, as etcd does.
pub(crate) async fn delete(call: Call, request: RoleRequest) -> Result<HeaderOnly> {
    let role = onward_name(request.role);
    let tokens = call
        .read(false, |view| access::tokens(view, None, TOKENS_MAX))
        .await?
        .items;
    let users = tokens
        .into_iter()
        .filter(|(_, token)| token.roles.contains(&role));
    let mut commands = Vec::from_iter(users.map(|(name, _)| Command::RevokeRole {
        name,
        role: role.clone(),
    }));
    commands.push(Command::DeleteRole {
        name: role,
        expect: None,
    });
    execute(&call, commands).await
}

/// Replaces a role's rule for some keys. Without verbs, it removes the rule.
async fn set_rule(call: &Call, role: String, keys: String, verbs: &[Verb]) -> Result<HeaderOnly> {
    let name = onward_name(role);
    let (mut rules, modified) = read(call, &name).await?.ok_or(ROLE_NOT_FOUND)?;
    let count = rules.len();
    rules.retain(|rule| rule.kind != Some(Kind::Kv) || rule.name != keys);
    if !verbs.is_empty() {
        rules.push(Rule {
            verbs: verbs.iter().copied().collect(),
            kind: Some(Kind::Kv),
            name: keys,
        });
    } else if rules.len() == count {
        return Err(PERMISSION_NOT_GRANTED.into());
    }
    execute(
        call,
        vec![Command::SetRole {
            name,
            rules,
            expect: Some(modified),
        }],
    )
    .await
}

pub(crate) async fn grant_permission(call: Call, request: RoleGrantPermissionRequest) -> Result<HeaderOnly> {
    let permission = request.perm.ok_or(PERMISSION_NOT_GIVEN)?;
    let verbs = VERBS
        .get(permission.perm_type as usize)
        .ok_or(PERMISSION_NOT_GIVEN)?;
    set_rule(
        &call,
        request.name,
        rule_name(&permission.key, &permission.range_end)?,
        verbs,
    )
    .await
}

pub(crate) async fn revoke_permission(
    call: Call,
    request: RoleRevokePermissionRequest,
) -> Result<HeaderOnly> {
    set_rule(
        &call,
        request.role,
        rule_name(&request.key, &request.range_end)?,
        &[],
    )
    .await
}
