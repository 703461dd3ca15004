//! The people who own tokens and sessions.

use super::routes::issued_by;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::request::{Call, Fresh, Json, Path};
use crate::wire::access::Dependents;
use crate::wire::credentials::TokenOwner;
use onward_statemachine::Command as AnyCommand;
use onward_statemachine::access::{Command, Holdings, parse_person};

endpoints! {
    tag "access";

    /// Assign a token to a person
    TOKEN_ASSIGN => assign,
        All(Write, Token), writes, body<TokenOwner>, done;

    /// Revoke all tokens and sessions of the person with this email address, and end the person's sign-ins to apps
    PERSON_REVOKE => revoke,
        All(Write, Token), writes, answer<Dependents>;
}

async fn assign(
    app: App,
    Path(name): Path<String>,
    call: Call,
    Json(TokenOwner { person }): Json<TokenOwner>,
) -> Answer {
    app.propose(call, AnyCommand::Access(Command::AssignPerson { name, person }))
        .await?
        .answer()
}

async fn revoke(app: App, Path(person): Path<String>, call: Call) -> Answer {
    let now = app.dependencies.proposer.now();
    // The log refuses an invalid address.
    let address = parse_person(&person).unwrap_or_default();
    let found = app.read(Fresh::default(), |view| {
        let tokens = Holdings::of_person(view, &address)?.tokens;
        issued_by(view, now, None, Vec::from_iter(tokens), true)
    });
    let found = found.await?.value;
    app.propose(call, AnyCommand::Access(Command::RevokeAllOf { person }))
        .await?
        .answer_with(&found)
}
