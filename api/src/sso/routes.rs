//! `/v1/sso`.

use super::Person;
use super::config::SsoConfig;
use super::flow::Flow;
use super::http::quoted;
use super::provider::PROVIDERS;
use super::visit::Destination;
use crate::access::convert::hash;
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Nothing;
use crate::server::problem::{Problem, SECRET_UNREADABLE, SSO_DISABLED, SSO_NO_ROLE, SSO_REJECTED};
use crate::server::request::{Call, Json, Params};
use crate::server::sessions::is_resumed;
use crate::wire::sso::{
    Finish, Finished, Poll, Polled, Start, Started, Status, Visit, Visited, confirmation_code,
};
use http::HeaderMap;
use onward_access::{Vault, VaultError, hash_digits, new_secret};
use onward_statemachine::access::{self, Command, Hash, Identity};
use onward_statemachine::{Actor, Command as AnyCommand, Revision, settings};
use serde::Serialize;

/// The most characters of a person's name in the name of a session.
const NAME_CHARS_MAX: usize = 80;

endpoints! {
    tag "access";

    /// Check whether single sign-on is enabled
    SSO_GET => status,
        Anybody, answer<Status>;

    /// Start a sign-in at the identity provider
    SSO_START => start,
        Anybody, body<Start>, answer<Started>;

    /// Exchange the identity provider's response for a session
    SSO_FINISH => finish,
        Anybody, body<Finish>, answer<Finished>;

    /// Exchange the identity provider's response for access to an app
    SSO_VISIT => visit,
        Anybody, body<Visit>, answer<Visited>;

    /// Check whether a person has approved a client's sign-in
    SSO_POLL => poll,
        Anybody, body<Poll>, answer<Polled>;

    /// End the caller's single sign-on session
    SSO_SIGN_OUT => sign_out,
        Any(Read), writes, done;
}

/// Unauthenticated clients do not learn the revision.
fn answer<T: Serialize>(value: T) -> Answer {
    let result = ReadResult {
        value,
        revision: Revision(0),
        age_ms: None,
    };
    result.answer()
}

fn enabled(app: &App) -> Result<(SsoConfig, Vault), Problem> {
    let dependencies = &app.dependencies;
    let keys = dependencies.keys.as_ref().filter(|_| dependencies.required.get());
    let config = SsoConfig::of(&dependencies.reader.read(settings::site).values);
    match (config, keys) {
        (Some(config), Some(keys)) => Ok((config, keys.vault())),
        _ => Err(SSO_DISABLED
            .because("single sign-on is disabled; it requires access control and the setting `sso.issuer`")),
    }
}

async fn status(app: App, Params(Nothing): Params<Nothing>) -> Answer {
    let console_url = enabled(&app).ok().map(|(config, _)| config.console_url());
    answer(Status { console_url })
}

async fn start(app: App, Json(start): Json<Start>) -> Answer {
    let (config, vault) = enabled(&app)?;
    if let Some(digits) = &start.hash {
        let hash = hash("hash", digits)?;
        if app
            .dependencies
            .reader
            .read(|view| access::token_of(view, &hash))
            .is_some()
        {
            return Err(SSO_REJECTED.because("this link was already used; run `onward login --sso` again"));
        }
        let normalized = |code: &str| code.replace([' ', '-'], "").to_uppercase();
        if normalized(&start.code.unwrap_or_default()) != normalized(&confirmation_code(digits)) {
            return Err(SSO_REJECTED.because("wrong code; enter the code that `onward login --sso` shows"));
        }
    }
    let (provider, _permit) = PROVIDERS.get(config).await?;
    let flow = Flow::new(&vault, app.dependencies.proposer.now(), start.hash);
    answer(Started {
        url: provider.sign_in_url(&flow).into(),
        flow: flow.secret().to_owned(),
    })
}

fn client_secret(app: &App, vault: &Vault, name: &str) -> Result<String, Problem> {
    let opened = app.dependencies.reader.read(|view| match vault.open(view, name) {
        Err(VaultError::Fault(fault)) => Err(fault),
        other => Ok(other),
    });
    let secret =
        opened.map_err(|error| SECRET_UNREADABLE.because(format!("sso.credentials_secret: {error}")))?;
    Ok(String::from_utf8_lossy(&secret).trim().to_owned())
}

/// Asks the provider who has signed in.
async fn confirm(app: &App, response: &Finish) -> Result<(Person, Flow), Problem> {
    let (config, vault) = enabled(app)?;
    let now = app.dependencies.proposer.now();
    let flow = Flow::resume(&vault, now, &response.flow)
        .filter(|flow| flow.state() == response.state)
        .ok_or_else(|| {
            SSO_REJECTED.because(
                "the sign-in took more than ten minutes or was started in another browser tab; sign in again",
            )
        })?;
    let redeem = async {
        let secret_name = config.credentials_secret.as_deref();
        let client_secret = secret_name
            .map(|name| client_secret(app, &vault, name))
            .transpose()?;
        let (provider, _permit) = PROVIDERS.get(config).await?;
        provider
            .redeem(&flow, &response.code, client_secret.as_deref(), now)
            .await
    };
    Ok((redeem.await.inspect_err(log_failure)?, flow))
}

fn log_failure(problem: &Problem) {
    tracing::info!(reason = problem.0.detail, "single sign-on failed");
}

async fn finish(app: App, Json(response): Json<Finish>) -> Answer {
    let (config, _) = enabled(&app)?;
    let (person, flow) = confirm(&app, &response).await?;
    let (digits, secret) = match flow.client_hash {
        Some(digits) => (digits, None),
        None => {
            let secret = new_secret();
            (hash_digits(&secret), Some(secret))
        }
    };
    let name = sign_in(app, &config, &person, hash("hash", &digits)?).await;
    answer(Finished {
        name: name.inspect_err(log_failure)?,
        secret,
    })
}

async fn visit(app: App, Json(visit): Json<Visit>) -> Answer {
    let (config, vault) = enabled(&app)?;
    hash("browser", &visit.browser)?;
    // Only a person whom the provider knows may learn which hosts use sign-in.
    let (person, _) = confirm(&app, &visit.response).await?;
    let url = Destination::find(&app, &visit.app)?.callback(&app, (&config, &vault), person, visit.browser);
    answer(Visited {
        url: url.inspect_err(log_failure)?,
    })
}

/// A name that no ordinary token can have, and that is safe in an actor and in a URL.
fn session_name(person: &Person) -> String {
    let plain = |c: char| {
        if c.is_ascii_alphanumeric() || "@.-_+".contains(c) {
            c
        } else {
            '_'
        }
    };
    let name: String = person.name.chars().take(NAME_CHARS_MAX).map(plain).collect();
    format!("{name}:{}", &hash_digits(&new_secret())[..8])
}

/// Creates the session, and returns its name. A person who has lost all roles loses the earlier sessions too.
async fn sign_in(app: App, config: &SsoConfig, person: &Person, hash: Hash) -> Result<String, Problem> {
    let attributes = person.attributes().into_iter();
    let identity = Identity {
        issuer: config.issuer().to_owned(),
        subject: person.subject.clone(),
        attributes: attributes.filter(|it| config.roles.contains_key(it)).collect(),
    };
    let reader = &app.dependencies.reader;
    let has_role = !reader
        .read(|view| access::roles_of_identity(view, &identity))
        .is_empty();
    let name = session_name(person);
    // Anyone can have an account at a public provider, and must not be able to fill the log.
    if has_role
        || !reader
            .read(|view| access::sessions_of(view, &identity))
            .is_empty()
    {
        let command = Command::SignIn {
            name: name.clone(),
            hash,
            identity,
            valid_ms: config.session_s.saturating_mul(1000),
        };
        let call = Call {
            command_id: None,
            actor: Actor::new("node:sso"),
        };
        let (node, sign_in) = (app.clone().trusted(), AnyCommand::Access(command));
        let has_owners =
            reader.read(onward_statemachine::system::gate).feature_level >= access::INVENTORY_FEATURE_LEVEL;
        let address = person
            .verified_email
            .as_deref()
            .filter(|_| has_role && has_owners);
        match address.and_then(|address| access::parse_person(address).ok()) {
            Some(person) => {
                let name = name.clone();
                let assign = AnyCommand::Access(Command::AssignPerson { name, person });
                node.propose_together(call, vec![sign_in, assign]).await?
            }
            None => node.propose(call, sign_in).await?,
        };
    }
    if has_role {
        Ok(name)
    } else {
        Err(no_role(config, person))
    }
}

fn no_role(config: &SsoConfig, person: &Person) -> Problem {
    let reported = person.reported(config);
    SSO_NO_ROLE.because(format!(
        "{} has no role in this cluster; an administrator can add one to `sso.roles`. {reported}",
        quoted(&person.name)
    ))
}

async fn poll(app: App, Json(poll): Json<Poll>) -> Answer {
    enabled(&app)?;
    let hash = hash("hash", &poll.hash)?;
    let approved = app
        .dependencies
        .reader
        .read(|view| match access::token_of(view, &hash)? {
            Some(name) => Ok(access::identity(view, &name)?.is_some()),
            None => Ok(false),
        });
    answer(Polled { approved })
}

async fn sign_out(app: App, headers: HeaderMap, call: Call) -> Answer {
    // A console that `onward console` opened must not end the session of the CLI.
    if is_resumed(&headers) {
        return answer(serde_json::Map::new());
    }
    app.propose(call, AnyCommand::Access(Command::SignOut))
        .await?
        .answer()
}
