//! etcd's users as tokens.

use super::roles::{etcd_name, onward_name};
use super::{execute, hashing};
use crate::call::Call;
use crate::errors::*;
use crate::protocol::Code;
use crate::protocol::auth::*;
use crate::protocol::kv::{Empty, HeaderOnly};
use onward_access::{hash, hash_password, new_secret};
use onward_statemachine::access::{self, Command, Kind, Objects, TOKENS_MAX, Verb};

async fn set_password(call: &Call, name: String, text: String) -> Result<Command> {
    if call.token().is_none() {
        return Err(Error::new(Code::FailedPrecondition, NOT_SECURED));
    }
    if text.is_empty() {
        return Err(Error::new(
            Code::InvalidArgument,
            "the password must not be empty; hashed passwords are not supported",
        ));
    }
    let password = hashing(&call.server, move || hash_password(&text)).await?;
    Ok(Command::SetPassword { name, password })
}

pub(crate) async fn add(call: Call, request: UserAddRequest) -> Result<HeaderOnly> {
    let name = request.name;
    if name.is_empty() {
        return Err(USER_EMPTY.into());
    }
    // Nobody learns the secret, so the user has only the password and client certificates.
    let mut commands = vec![Command::CreateToken {
        name: name.clone(),
        hash: hash(&new_secret()),
        roles: Vec::new(),
        expires: None,
    }];
    if !request.options.is_some_and(|options| options.no_password) {
        commands.push(set_password(&call, name, request.password).await?);
    }
    execute(&call, commands).await
}

pub(crate) async fn change_password(call: Call, request: Credentials) -> Result<HeaderOnly> {
    execute(
        &call,
        vec![set_password(&call, request.name, request.password).await?],
    )
    .await
}

pub(crate) async fn delete(call: Call, NameRequest { name }: NameRequest) -> Result<HeaderOnly> {
    execute(&call, vec![Command::RevokeToken { name }]).await
}

pub(super) async fn roles_of(call: &Call, name: &str) -> Result<Vec<String>> {
    if call.token() != Some(name) {
        call.require(Verb::Read, Kind::Token, Objects::named(name))?;
    }
    Ok(call
        .read(false, |view| access::token(view, name))
        .await?
        .ok_or(USER_NOT_FOUND)?
        .roles)
}

pub(crate) async fn get(call: Call, request: NameRequest) -> Result<RolesResponse> {
    let mut roles = Vec::from_iter(roles_of(&call, &request.name).await?.into_iter().map(etcd_name));
    roles.sort();
    Ok(RolesResponse {
        header: call.header(),
        roles,
    })
}

pub(crate) async fn list(call: Call, _: Empty) -> Result<UserListResponse> {
    call.require(Verb::Read, Kind::Token, Objects::Some)?;
    let users = call.read(false, |view| {
        let names = access::tokens(view, None, TOKENS_MAX)?
            .items
            .into_iter()
            .map(|(name, _)| name);
        Ok(names
            .filter(|name| view.may_read(Kind::Token, name.as_bytes()))
            .collect())
    });
    let users = users.await?;
    Ok(UserListResponse {
        header: call.header(),
        users,
    })
}

pub(crate) async fn grant_role(call: Call, request: UserGrantRoleRequest) -> Result<HeaderOnly> {
    execute(
        &call,
        vec![Command::GrantRole {
            name: request.user,
            role: onward_name(request.role),
        }],
    )
    .await
}

pub(crate) async fn revoke_role(
    call: Call,
    UserRevokeRoleRequest { name, role }: UserRevokeRoleRequest,
) -> Result<HeaderOnly> {
    let role = onward_name(role);
    if !roles_of(&call, &name).await?.contains(&role) {
        return Err(ROLE_NOT_GRANTED.into());
    }
    execute(&call, vec![Command::RevokeRole { name, role }]).await
}
