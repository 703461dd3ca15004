//! The exchange with an authority: the account, and one order.

use crate::config::{Config, Proof};
use crate::dns::Record;
use crate::transport::Transport;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use instant_acme::{
    Account, AuthorizationStatus, ChallengeType, Error, ExternalAccountKey, Identifier, NewAccount, NewOrder,
    Order, OrderStatus, RetryPolicy,
};
use onward_access::SiteCertificates;
use onward_node::applier::Pass;
use onward_statemachine::certificates::{self, Challenge, Command};
use onward_statemachine::{Command as AnyCommand, Outcome};
use std::sync::Arc;
use std::time::Duration;

const POLLING: RetryPolicy = RetryPolicy::new()
    .initial_delay(Duration::from_millis(100))
    .backoff(1.5)
    .timeout(Duration::from_secs(120));

/// Why no certificate came.
#[derive(Debug)]
pub(crate) enum Failure {
    /// Nothing can be ordered for now.
    Authority(String),
    /// The authority has forgotten the account.
    Account,
    /// The authority takes no more orders of this kind for a while.
    Limited(String),
    /// This name cannot be had.
    Name(String),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Api(problem) => {
                let kind = problem
                    .r#type
                    .as_deref()
                    .and_then(|it| it.rsplit(':').next())
                    .unwrap_or("error");
                let said = format!(
                    "the authority says `{kind}`: {}",
                    problem.detail.as_deref().unwrap_or("no more")
                );
                match kind {
                    "accountDoesNotExist" => Failure::Account,
                    "rateLimited" => Failure::Limited(said),
                    "badNonce" | "serverInternal" => Failure::Authority(said),
                    _ => Failure::Name(said),
                }
            }
            Error::Timeout(_) => Failure::Name("the authority has not decided in time".to_owned()),
            Error::Json(_) => {
                Failure::Authority("its answer is none of ACME: see `acme.directory`".to_owned())
            }
            Error::Other(error) => {
                let causes =
                    std::iter::successors(Some(&*error as &dyn std::error::Error), |error| error.source());
                Failure::Authority(causes.last().map(ToString::to_string).unwrap_or_default())
            }
            other => Failure::Authority(other.to_string()),
        }
    }
}

/// What all orders share.
pub(crate) struct Authority {
    pub(crate) config: Config,
    pub(crate) directory: String,
    pub(crate) transport: Transport,
    pub(crate) certificates: Arc<SiteCertificates>,
    /// `None` before the first order.
    account: tokio::sync::Mutex<Option<Account>>,
}

async fn propose(pass: &Pass, command: Command) -> Result<(), Failure> {
    match pass.propose(AnyCommand::Certificates(command)).await {
        Ok(Outcome::Accepted { .. }) => Ok(()),
        Ok(Outcome::Refused { refusal, .. }) => Err(Failure::Name(refusal.to_string())),
        Err(error) => Err(Failure::Authority(error.to_string())),
    }
}

impl Authority {
    pub(crate) fn new(
        config: &Config,
        directory: &str,
        certificates: Arc<SiteCertificates>,
    ) -> reqwest::Result<Self> {
        Ok(Authority {
            transport: Transport::new(config.ca.as_deref())?,
            config: config.clone(),
            directory: directory.to_owned(),
            certificates,
            account: tokio::sync::Mutex::default(),
        })
    }

    /// The site's account: the one in the log, unless it is the one that the authority has forgotten.
    async fn account(&self, pass: &Pass, forgotten: Option<&str>) -> Result<Account, Failure> {
        let mut known = self.account.lock().await;
        if let Some(account) = known.as_ref().filter(|account| Some(account.id()) != forgotten) {
            return Ok(account.clone());
        }
        let stored = pass
            .read(certificates::issuers)
            .account
            .filter(|it| it.directory == self.directory && forgotten.is_none());
        // One from before access was required is left: strangers may have its key.
        let stored = stored
            .and_then(|it| self.certificates.keys().open(&it.sealed))
            .filter(|it| !it.is_outdated);
        let builder = Account::builder_with_http(Box::new(self.transport.clone()));
        if let Some(credentials) = stored.and_then(|it| serde_json::from_slice(&it.bytes).ok()) {
            return Ok(known.insert(builder.from_credentials(credentials).await?).clone());
        }
        let contact = self.config.email.as_ref().map(|email| format!("mailto:{email}"));
        let new = NewAccount {
            contact: &Vec::from_iter(contact.as_deref()),
            terms_of_service_agreed: true,
            only_return_existing: false,
        };
        let created = builder
            .create(&new, self.directory.clone(), self.binding(pass).await?.as_ref())
            .await;
        let (account, credentials) = created.map_err(|error| match error.into() {
            Failure::Name(why) | Failure::Limited(why) => {
                Failure::Authority(format!("it makes no account: {why}"))
            }
            other => other,
        })?;
        let sealed = self
            .certificates
            .keys()
            .seal(&serde_json::to_vec(&credentials).map_err(Error::from)?)
            .await;
        let stored = certificates::Account {
            directory: self.directory.clone(),
            sealed: sealed.map_err(Failure::Authority)?,
        };
        propose(pass, Command::SetAccount { account: stored }).await?;
        Ok(known.insert(account).clone())
    }

    /// The key that binds a new account to one that the site has with the authority (RFC 8555, section 7.3.4).
    async fn binding(&self, pass: &Pass) -> Result<Option<ExternalAccountKey>, Failure> {
        let Some(name) = &self.config.binding_secret else {
            return Ok(None);
        };
        let failed = |why: &str| Failure::Authority(format!("acme.binding_secret: {why}"));
        let secrets = pass
            .context
            .secrets
            .as_ref()
            .ok_or_else(|| failed("this cluster has no secrets before `onward secure`"))?;
        let mut read = secrets
            .read(vec![name.clone()], "acme".to_owned())
            .await
            .map_err(|why| failed(&why))?;
        let text = read
            .remove(name)
            .and_then(onward_node::Unsealed::into_text)
            .unwrap_or_default();
        let key = text.trim().split_once(char::is_whitespace).and_then(|(id, key)| {
            Some(ExternalAccountKey::new(
                id.to_owned(),
                &URL_SAFE_NO_PAD.decode(key.trim().trim_end_matches('=')).ok()?,
            ))
        });
        key.map(Some)
            .ok_or_else(|| failed("the secret has the key's id, a space, and the key in Base64 for URLs"))
    }

    /// Orders the certificate of a name, and puts it into the log. `failures` chooses the way to prove the name.
    pub(crate) async fn order(&self, pass: &Pass, name: &str, failures: u32) -> Result<(), Failure> {
        let record = Record::of(pass, &self.config, name);
        let can = |proof: &&Proof| {
            if **proof == Proof::Dns {
                record.is_some()
            } else {
                !name.starts_with('*')
            }
        };
        let proofs = Vec::from_iter(self.config.challenges.iter().filter(can));
        let proof = **proofs.get(failures as usize % proofs.len().max(1)).ok_or_else(|| {
            Failure::Name("only `dns-01` can prove it, which takes its zone in this cluster, or `acme.dns_program`, and its place in `acme.challenges`".to_owned())
        })?;
        let (account, identifiers) = (
            self.account(pass, None).await?,
            [Identifier::Dns(name.to_owned())],
        );
        let mut order = match account
            .new_order(&NewOrder::new(&identifiers))
            .await
            .map_err(Failure::from)
        {
            Err(Failure::Account) => {
                self.account(pass, Some(account.id()))
                    .await?
                    .new_order(&NewOrder::new(&identifiers))
                    .await?
            }
            order => order?,
        };
        let (record, mut written) = (record.filter(|_| proof == Proof::Dns), None);
        let proved = self
            .prove(pass, (name, proof), &mut order, record.as_ref(), &mut written)
            .await;
        if let Some((record, value)) = record.zip(written)
            && let Err(error) = record.write(pass, &value, false).await
        {
            tracing::warn!(name, error, "the record of a challenge stays");
        }
        proved?;
        let key = order.finalize().await?;
        let chain = order.poll_certificate(&POLLING).await?;
        let sealed = self
            .certificates
            .seal(chain.as_bytes(), key.as_bytes(), Some(self.directory.clone()))
            .await;
        let (issued, pair) = sealed
            .map_err(|error| Failure::Name(format!("what the authority issued is of no use: {error}")))?;
        propose(
            pass,
            Command::Put {
                name: name.to_owned(),
                issued,
                pair,
            },
        )
        .await
    }

    /// Answers the challenge of an order, and waits for the verdict. `written` becomes the value of the record, once that may be set.
    async fn prove(
        &self,
        pass: &Pass,
        (name, proof): (&str, Proof),
        order: &mut Order,
        record: Option<&Record>,
        written: &mut Option<String>,
    ) -> Result<(), Failure> {
        let (kind, way) = match proof {
            Proof::Http => (
                ChallengeType::Http01,
                "by http-01, for which port 80 of the name has to lead to an ingress",
            ),
            Proof::TlsAlpn => (
                ChallengeType::TlsAlpn01,
                "by tls-alpn-01, for which port 443 of the name has to lead to an ingress",
            ),
            Proof::Dns => (
                ChallengeType::Dns01,
                "by dns-01, for which the zone has to be delegated",
            ),
        };
        let mut authorizations = order.authorizations();
        // The authority may remember an earlier proof.
        if let Some(mut open) = authorizations
            .next()
            .await
            .transpose()?
            .filter(|it| it.status == AuthorizationStatus::Pending)
        {
            let mut challenge = open
                .challenge(kind)
                .ok_or_else(|| Failure::Name(format!("the authority takes no proof {way}")))?;
            let answer = challenge.key_authorization();
            if let Some(record) = record {
                record
                    .write(pass, written.insert(answer.dns_value()), true)
                    .await
                    .map_err(Failure::Name)?;
                tokio::time::sleep(Duration::from_secs(self.config.dns_wait_s)).await;
            } else {
                let challenge = Challenge {
                    token: challenge.token.clone(),
                    answer: answer.as_str().to_owned(),
                };
                propose(
                    pass,
                    Command::Answer {
                        name: name.to_owned(),
                        challenge,
                    },
                )
                .await?;
            }
            challenge.set_ready().await?;
        }
        let error = match order.poll_ready(&POLLING).await {
            Ok(OrderStatus::Ready) => return Ok(()),
            Ok(_) => verdict(order).await?,
            Err(error) => error,
        };
        Err(match error.into() {
            Failure::Name(why) => Failure::Name(format!("it was not proved {way}; {why}")),
            other => other,
        })
    }
}

/// Why an order is invalid, which its challenge tells.
async fn verdict(order: &mut Order) -> Result<Error, Error> {
    let mut authorizations = order.authorizations();
    let mut first = authorizations
        .next()
        .await
        .ok_or(Error::Str("the order has no authorization"))??;
    let problem = first
        .refresh()
        .await?
        .challenges
        .iter()
        .find_map(|challenge| challenge.error.clone());
    Ok(problem.map_or(Error::Timeout(None), Error::Api))
}
