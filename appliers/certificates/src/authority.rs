//! What all requests to one CA share: the account, and the orders in progress.

use crate::config::Config;
use crate::failure::Failure;
use crate::transport::Transport;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use instant_acme::{Account, AccountBuilder, AccountCredentials, Error, ExternalAccountKey, NewAccount};
use onward_access::SiteCertificates;
use onward_node::applier::{Pass, PassError};
use onward_statemachine::certificates::{self, Command, PendingOrder};
use onward_statemachine::{Command as AnyCommand, Outcome};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub(crate) struct Authority {
    pub(crate) config: Config,
    pub(crate) directory: String,
    pub(crate) certificates: Arc<SiteCertificates>,
    transport: Transport,
    /// `None` before the first request.
    account: tokio::sync::Mutex<Option<Account>>,
    /// The orders in progress while the feature level is too low for the log to store them.
    unlogged_orders: Mutex<BTreeMap<String, PendingOrder>>,
}

pub(crate) async fn propose(pass: &Pass, command: Command) -> Result<(), Failure> {
    match pass.propose(AnyCommand::Certificates(command)).await {
        Ok(Outcome::Accepted { .. }) => Ok(()),
        Ok(Outcome::Refused { refusal, .. }) => Err(Failure::Rejected(refusal.to_string())),
        Err(error) => Err(Failure::outage(error.to_string())),
    }
}

impl Authority {
    pub(crate) fn new(
        config: &Config,
        directory: &str,
        certificates: Arc<SiteCertificates>,
    ) -> Result<Self, PassError> {
        Ok(Authority {
            transport: Transport::new(config.ca.as_deref())?,
            config: config.clone(),
            directory: directory.to_owned(),
            certificates,
            account: tokio::sync::Mutex::default(),
            unlogged_orders: Mutex::default(),
        })
    }

    pub(crate) fn unlogged_orders(&self) -> MutexGuard<'_, BTreeMap<String, PendingOrder>> {
        self.unlogged_orders
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn pending_order(&self, pass: &Pass, name: &str) -> Option<PendingOrder> {
        let logged = pass.read(|view| certificates::pending_order(view, name));
        logged.or_else(|| self.unlogged_orders().get(name).cloned())
    }

    /// Stores the order in progress for a name, or forgets it.
    pub(crate) async fn save_order(
        &self,
        pass: &Pass,
        name: &str,
        order: Option<&PendingOrder>,
    ) -> Result<(), Failure> {
        let name = name.to_owned();
        let order = order.cloned();
        self.unlogged_orders().remove(&name);
        if pass.read(certificates::are_orders_stored) {
            return propose(pass, Command::SetOrder { name, order }).await;
        }
        self.unlogged_orders().extend(order.map(|order| (name, order)));
        Ok(())
    }

    /// The site's account, with a key that no theft has exposed. It is a new one if the CA has `forgotten` the stored one.
    pub(crate) async fn account(&self, pass: &Pass, forgotten: Option<&str>) -> Result<Account, Failure> {
        self.open_account(pass, forgotten)
            .await
            .map_err(Failure::into_outage)
    }

    async fn open_account(&self, pass: &Pass, forgotten: Option<&str>) -> Result<Account, Failure> {
        let mut known = self.account.lock().await;
        let is_exposed = pass.read(certificates::is_account_exposed);
        let account = match known.take() {
            Some(account) if Some(account.id()) != forgotten => Some(account),
            _ if forgotten.is_some() => None,
            _ => self.stored_account(pass).await?,
        };
        let account = match account {
            Some(account) if is_exposed => self.replace_key(pass, account).await?,
            Some(account) => account,
            None => self.create_account(pass).await?,
        };
        Ok(known.insert(account).clone())
    }

    fn builder(&self) -> AccountBuilder {
        Account::builder_with_http(Box::new(self.transport.clone()))
    }

    async fn stored_account(&self, pass: &Pass) -> Result<Option<Account>, Failure> {
        let stored = pass
            .read(certificates::issuers)
            .account
            .filter(|it| it.directory == self.directory);
        // Anyone may have the key of an account from before access was required.
        let stored = stored
            .and_then(|it| self.certificates.keys().open(&it.sealed))
            .filter(|it| !it.is_outdated);
        match stored.and_then(|it| serde_json::from_slice(&it.bytes).ok()) {
            Some(credentials) => Ok(Some(self.builder().from_credentials(credentials).await?)),
            None => Ok(None),
        }
    }

    /// A key rollover (RFC 8555, section 7.3.5) keeps the account, which CAA records and external bindings may name.
    async fn replace_key(&self, pass: &Pass, mut account: Account) -> Result<Account, Failure> {
        let failure = match account.update_key().await {
            Ok(credentials) => return self.store(pass, &credentials).await.map(|()| account),
            // The CA has no rollover.
            Err(Error::Str(reason)) => Failure::Rejected(reason.to_owned()),
            Err(error) => Failure::from(error),
        };
        // The CA rejects the key if a thief has replaced it first, or if the log has missed an earlier rollover.
        if !matches!(failure, Failure::Rejected(_) | Failure::UnknownAccount) {
            return Err(failure);
        }
        tracing::warn!(%failure, "cannot replace the key of the ACME account; creating a new account");
        let new = self.create_account(pass).await?;
        if let Err(error) = account.deactivate().await {
            tracing::warn!(%error, "cannot deactivate the former ACME account");
        }
        Ok(new)
    }

    async fn create_account(&self, pass: &Pass) -> Result<Account, Failure> {
        let contact = self.config.email.as_ref().map(|email| format!("mailto:{email}"));
        let new = NewAccount {
            contact: &Vec::from_iter(contact.as_deref()),
            terms_of_service_agreed: true,
            only_return_existing: false,
        };
        let (account, credentials) = self
            .builder()
            .create(&new, self.directory.clone(), self.binding(pass).await?.as_ref())
            .await?;
        self.store(pass, &credentials).await?;
        Ok(account)
    }

    async fn store(&self, pass: &Pass, credentials: &AccountCredentials) -> Result<(), Failure> {
        let json = serde_json::to_vec(credentials).map_err(Error::from)?;
        let account = certificates::Account {
            directory: self.directory.clone(),
            sealed: self
                .certificates
                .keys()
                .seal(&json)
                .await
                .map_err(Failure::outage)?,
        };
        propose(pass, Command::SetAccount { account }).await
    }

    /// The key that binds a new account to one that the site has with the authority (RFC 8555, section 7.3.4).
    async fn binding(&self, pass: &Pass) -> Result<Option<ExternalAccountKey>, Failure> {
        let Some(name) = &self.config.binding_secret else {
            return Ok(None);
        };
        let failed = |why: &str| Failure::outage(format!("acme.binding_secret: {why}"));
        let secrets = pass
            .context
            .secrets
            .as_ref()
            .ok_or_else(|| failed("secrets require a secured cluster; run `onward secure` first"))?;
        let mut read = secrets
            .read(vec![name.clone()], "acme".to_owned())
            .await
            .map_err(|why| failed(&why.to_string()))?;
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
        key.map(Some).ok_or_else(|| {
            failed("the secret must contain the key ID and the base64url-encoded key, separated by a space")
        })
    }
}
