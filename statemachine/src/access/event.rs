use super::invitations::ISSUERS;
use super::issuers::{Issuer, KEY_RENEWAL, KeyRenewal};
use super::people::{self, OWNERS, Owner};
use super::rules::Rule;
use super::team_tokens::{self, PERSONS, TEAM_TOKENS, VISITORS_SIGNED_OUT};
use super::types::*;
use super::{DataAccess, lineage};
use crate::core::{Context, Fault, Millis, Txn};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use uuid::Uuid;

/// Events of access control.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// Every request needs a token from here on.
    Required,
    RoleSet {
        name: String,
        rules: Vec<Rule>,
    },
    RoleDeleted {
        name: String,
    },
    TokenCreated {
        name: String,
        /// The hash of the token's secret.
        hash: Hash,
        roles: Vec<String>,
        expires: Option<Millis>,
    },
    TokenRevoked {
        name: String,
    },
    /// A server may join with the secret that has this hash.
    Invited {
        hash: Hash,
        expires: Millis,
    },
    /// A server joined with the invitation.
    InvitationUsed {
        hash: Hash,
        by: Uuid,
    },
    /// The invitation can no longer be used.
    InvitationEnded {
        hash: Hash,
    },
    /// These tokens were used for the first time in this hour.
    TokensUsed {
        names: BTreeSet<String>,
    },
    /// A person has signed in through the identity provider.
    SignedIn {
        /// The name of the session's token.
        name: String,
        hash: Hash,
        identity: Identity,
        /// The person's roles at this time.
        roles: Vec<String>,
        expires: Millis,
    },
    PasswordSet {
        name: String,
        password: Password,
    },
    TokenRolesSet {
        name: String,
        roles: Vec<String>,
    },
    /// The cluster's keys were renewed.
    KeysRenewed,
    /// The members of a team control this token.
    TokenGivenToTeam {
        name: String,
        team: String,
    },
    /// The token that set this token's password was revoked.
    PasswordRemoved {
        name: String,
    },
    /// All sign-ins to apps have ended.
    VisitorsSignedOut,
    PersonAssigned {
        name: String,
        person: String,
    },
    /// The sign-ins to apps of the person with these names have ended.
    PersonSignedOut {
        visitors: BTreeSet<String>,
    },
    DataAccessed(DataAccess),
}

fn remove_password(txn: &mut Txn<'_>, name: &String) -> Result<(), Fault> {
    if PASSWORDS.contains(txn, name)? {
        PASSWORDS.delete(txn, name);
    }
    lineage::set_password_setter(txn, name, None)
}

fn put_token(
    txn: &mut Txn<'_>,
    ctx: &Context,
    name: &String,
    hash: &Hash,
    roles: Vec<String>,
    expires: Option<Millis>,
) {
    let token = Token {
        hash: *hash,
        roles,
        expires,
        created: ctx.revision,
    };
    TOKENS.put(txn, name, &token);
    TOKEN_HASHES.put(txn, &hash.to_vec(), name);
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    match event {
        Event::Required => SETTINGS.put(txn, &(), &Settings { required: true }),
        Event::RoleSet { name, rules } => {
            let before = ROLES.get(txn, name)?;
            let role = Role {
                rules: rules.clone(),
                created: before.map_or(ctx.revision, |role| role.created),
                modified: ctx.revision,
            };
            ROLES.put(txn, name, &role);
        }
        Event::RoleDeleted { name } => ROLES.delete(txn, name),
        Event::TokenCreated {
            name,
            hash,
            roles,
            expires,
        } => {
            put_token(txn, ctx, name, hash, roles.clone(), *expires);
            lineage::record(txn, ctx, name)?;
            team_tokens::record(txn, ctx, name)?;
            people::inherit(txn, ctx, name)?;
        }
        Event::PersonAssigned { name, person } => {
            let owner = Owner {
                person: person.clone(),
                is_inherited: false,
            };
            OWNERS.put(txn, name, &owner);
        }
        Event::PersonSignedOut { visitors } => people::sign_out(txn, ctx, visitors)?,
        Event::DataAccessed(_) => {}
        Event::TokenGivenToTeam { name, team } => TEAM_TOKENS.put(txn, &(team.clone(), name.clone()), &()),
        Event::SignedIn {
            name,
            hash,
            identity,
            expires,
            ..
        } => {
            put_token(txn, ctx, name, hash, Vec::new(), Some(*expires));
            IDENTITIES.put(txn, name, identity);
        }
        Event::TokenRevoked { name } => {
            let token = TOKENS.expect(txn, name)?;
            TOKENS.delete(txn, name);
            TOKEN_HASHES.delete(txn, &token.hash.to_vec());
            TOKEN_USES.delete(txn, name);
            // Below the level of this table, a deletion would change the hash that replicas compare.
            if IDENTITIES.get(txn, name)?.is_some() {
                IDENTITIES.delete(txn, name);
            } else if lineage::is_recorded(txn)? {
                lineage::REVOCATIONS.put(txn, name, &ctx.now);
            }
            remove_password(txn, name)?;
            if PERSONS.contains(txn, name)? {
                PERSONS.delete(txn, name);
            }
            if OWNERS.contains(txn, name)? {
                OWNERS.delete(txn, name);
            }
            team_tokens::release(txn, name, &token)?;
            lineage::forget(txn, name)?;
        }
        Event::PasswordSet { name, password } => {
            PASSWORDS.put(txn, name, password);
            let setter = lineage::creator(txn, ctx)?;
            lineage::set_password_setter(txn, name, setter)?;
        }
        Event::PasswordRemoved { name } => remove_password(txn, name)?,
        Event::VisitorsSignedOut => VISITORS_SIGNED_OUT.put(txn, &(), &ctx.now),
        Event::TokenRolesSet { name, roles } => {
            let mut token = TOKENS.expect(txn, name)?;
            team_tokens::release(txn, name, &token)?;
            token.roles.clone_from(roles);
            TOKENS.put(txn, name, &token);
        }
        Event::Invited { hash, expires } => {
            let invitation = Invitation {
                expires: *expires,
                used_by: None,
            };
            INVITATIONS.put(txn, &hash.to_vec(), &invitation);
            if let Some(issuer) = Issuer::of(txn, ctx)? {
                ISSUERS.put(txn, &hash.to_vec(), &issuer);
            }
        }
        Event::InvitationUsed { hash, by } => {
            let hash = hash.to_vec();
            let invitation = Invitation {
                used_by: Some(*by),
                ..INVITATIONS.expect(txn, &hash)?
            };
            INVITATIONS.put(txn, &hash, &invitation);
        }
        Event::InvitationEnded { hash } => {
            let hash = hash.to_vec();
            INVITATIONS.delete(txn, &hash);
            if ISSUERS.contains(txn, &hash)? {
                ISSUERS.delete(txn, &hash);
            }
        }
        Event::KeysRenewed => {
            let renewal = KeyRenewal {
                revision: ctx.revision,
                at: ctx.now,
            };
            KEY_RENEWAL.put(txn, &(), &renewal);
        }
        Event::TokensUsed { names } => {
            for name in names {
                TOKEN_USES.put(txn, name, &hour_of(ctx.now));
            }
        }
    }
    Ok(())
}
