//! Conversions to and from [`wire::access`](crate::wire::access).

use crate::convert::{ConvertFrom, TryConvertFrom, time};
use crate::wire::Invalid;
use crate::wire::access::{CreateToken, DeleteRole, Event, Role, SetRole, Token, TokenName};
use onward_statemachine::access::{self, Hash, Rule, RuleError};
use onward_statemachine::{Fault, Millis, Revision, View, journal};

impl ConvertFrom<(String, access::Role)> for Role {
    fn convert_from((name, row): (String, access::Role)) -> Self {
        Role {
            name,
            rules: row.rules.iter().map(Rule::to_string).collect(),
            built_in: false,
            modified: row.modified.0,
        }
    }
}

/// The built-in role of this name.
pub(crate) fn built_in_role(name: &str) -> Option<Role> {
    let rules = access::built_in(name)?;
    Some(Role {
        name: name.to_owned(),
        rules: rules.iter().map(Rule::to_string).collect(),
        built_in: true,
        modified: 0,
    })
}

impl TryConvertFrom<SetRole> for access::Command {
    fn try_convert_from(set: SetRole) -> Result<Self, Invalid> {
        let rules = set.rules.iter().enumerate().map(|(place, rule)| {
            rule.parse()
                .map_err(|error: RuleError| Invalid::new(format!("rules[{place}]"), error.to_string()))
        });
        Ok(access::Command::SetRole {
            name: set.name,
            rules: rules.collect::<Result<_, _>>()?,
            expect: set.expect_revision.map(Revision),
        })
    }
}

impl ConvertFrom<DeleteRole> for access::Command {
    fn convert_from(delete: DeleteRole) -> Self {
        access::Command::DeleteRole {
            name: delete.name,
            expect: delete.expect_revision.map(Revision),
        }
    }
}

impl TryConvertFrom<CreateToken> for access::Command {
    fn try_convert_from(create: CreateToken) -> Result<Self, Invalid> {
        Ok(access::Command::CreateToken {
            name: create.name,
            hash: hash("hash", &create.hash)?,
            roles: create.roles,
            expires: create
                .expires
                .map(|time| Millis(time.0.timestamp_millis().max(0) as u64)),
        })
    }
}

impl ConvertFrom<TokenName> for access::Command {
    fn convert_from(TokenName { name }: TokenName) -> Self {
        access::Command::RevokeToken { name }
    }
}

impl ConvertFrom<(String, access::Token)> for Token {
    /// The token as created, without its later use or expiry.
    fn convert_from((name, row): (String, access::Token)) -> Self {
        Token {
            name,
            roles: row.roles,
            expires: row.expires.map(time),
            expired: false,
            created: row.created.0,
            last_used: None,
            created_by: None,
        }
    }
}

/// The token's state at `now`.
pub(crate) fn token_at(
    now: Millis,
    view: &dyn View,
    (name, row): (String, access::Token),
) -> Result<Token, Fault> {
    let created_by = match access::lineage(view, &name)? {
        Some(lineage) => Some(lineage.creator),
        // For a token that is older than the record of its lineage, the event log may still tell.
        None => journal::at(view, row.created)?.and_then(|record| record.actor.token().map(str::to_owned)),
    };
    Ok(Token {
        created_by,
        expired: row.expires.is_some_and(|expires| expires <= now),
        last_used: access::last_used(view, &name)?.map(time),
        roles: access::roles_of(view, &name, &row)?,
        ..Token::convert_from((name, row))
    })
}

pub(crate) fn hash(field: &str, text: &str) -> Result<Hash, Invalid> {
    let digits = text.as_bytes().as_chunks::<2>();
    let byte = |pair: &[u8; 2]| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    let bytes: Option<Vec<u8>> = digits.0.iter().map(byte).collect();
    let hash = bytes.and_then(|bytes| Hash::try_from(bytes).ok());
    hash.filter(|_| digits.1.is_empty()).ok_or_else(|| {
        Invalid::new(
            field,
            "expected the SHA-256 hash of a secret (64 hexadecimal digits)",
        )
    })
}

impl ConvertFrom<access::Event> for Event {
    fn convert_from(event: access::Event) -> Self {
        match event {
            access::Event::Required => Event::Required {},
            access::Event::RoleSet { name, rules } => Event::RoleSet {
                name,
                rules: rules.iter().map(Rule::to_string).collect(),
            },
            access::Event::RoleDeleted { name } => Event::RoleDeleted { name },
            access::Event::TokenCreated {
                name, roles, expires, ..
            } => Event::TokenCreated {
                name,
                roles,
                expires: expires.map(time),
            },
            access::Event::SignedIn {
                name, roles, expires, ..
            } => Event::TokenCreated {
                name,
                roles,
                expires: Some(time(expires)),
            },
            access::Event::TokenRevoked { name } => Event::TokenRevoked { name },
            access::Event::PasswordSet { name, .. } => Event::PasswordSet { name },
            access::Event::PasswordRemoved { name } => Event::PasswordRemoved { name },
            access::Event::TokenGivenToTeam { name, team } => Event::TokenGivenToTeam { name, team },
            access::Event::TokenRolesSet { name, roles } => Event::TokenRolesSet { name, roles },
            access::Event::Invited { expires, .. } => Event::Invited {
                expires: time(expires),
            },
            access::Event::InvitationUsed { by, .. } => Event::InvitationUsed { by },
            access::Event::InvitationEnded { .. } => Event::InvitationEnded {},
            access::Event::KeysRenewed => Event::KeysRenewed {},
            access::Event::VisitorsSignedOut => Event::VisitorsSignedOut {},
            access::Event::PersonAssigned { name, person } => Event::PersonAssigned { name, person },
            access::Event::PersonSignedOut { visitors } => Event::PersonSignedOut {
                visitors: Vec::from_iter(visitors),
            },
            access::Event::DataAccessed(access) => Event::DataAccessed {
                action: access.action.name().to_owned(),
                name: Some(access.object).filter(|name| !name.is_empty()),
                granted_at: access.granted_at.map(time),
            },
            access::Event::TokensUsed { names } => Event::TokensUsed {
                names: names.into_iter().collect(),
            },
        }
    }
}
