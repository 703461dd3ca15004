//! The authorization code flow (RFC 6749, section 4.1) with the site's identity provider.

use super::config::{Protocol, SsoConfig};
use super::flow::Flow;
use super::http::Http;
use super::oidc::{Metadata, endpoint};
use super::{Person, github};
use crate::server::problem::{OVERLOADED, Problem};
use onward_statemachine::Millis;
use reqwest::Url;
use serde::Deserialize;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, SemaphorePermit};

/// How long a discovery document is reused.
const CACHE_TIME: Duration = Duration::from_secs(60);
/// Unauthenticated clients can cause requests to the provider, so their number is limited.
const CONCURRENT_MAX: usize = 256;

/// The response of the token endpoint.
#[derive(Deserialize)]
pub(super) struct Tokens {
    pub(super) access_token: String,
    pub(super) id_token: Option<String>,
}

pub(super) static PROVIDERS: LazyLock<Providers> = LazyLock::new(Providers::default);

/// Caches the provider of the current settings.
pub(super) struct Providers {
    cached: Mutex<Option<(Instant, Arc<Provider>)>>,
    permits: Semaphore,
}

impl Default for Providers {
    fn default() -> Self {
        Providers {
            cached: Mutex::default(),
            permits: Semaphore::new(CONCURRENT_MAX),
        }
    }
}

impl Providers {
    /// The provider, and the permit to send requests to it.
    pub(super) async fn get(
        &self,
        config: SsoConfig,
    ) -> Result<(Arc<Provider>, SemaphorePermit<'_>), Problem> {
        let permit = self.permits.try_acquire().map_err(|_| {
            OVERLOADED.because(format!(
                "too many sign-ins in progress (maximum {CONCURRENT_MAX}); try again"
            ))
        })?;
        let cache = || self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        let cached = cache().clone();
        if let Some((since, provider)) = cached
            && since.elapsed() < CACHE_TIME
            && provider.config == config
        {
            return Ok((provider, permit));
        }
        let provider = Arc::new(Provider::discover(config).await?);
        *cache() = Some((Instant::now(), Arc::clone(&provider)));
        Ok((provider, permit))
    }
}

pub(super) struct Provider {
    pub(super) config: SsoConfig,
    http: Http,
    authorization_url: Url,
    token_url: Url,
    /// `None` for GitHub.
    metadata: Option<Metadata>,
}

impl Provider {
    async fn discover(config: SsoConfig) -> Result<Self, Problem> {
        let http = Http::new(config.ca.as_deref())?;
        let metadata = match config.protocol {
            Protocol::Oidc => Some(Metadata::discover(&http, config.issuer()).await?),
            Protocol::Github => None,
        };
        let github = |path| format!("{}/login/oauth/{path}", config.issuer().trim_end_matches('/'));
        let (authorization_url, token_url) = match &metadata {
            Some(metadata) => (
                metadata.authorization_endpoint.clone(),
                metadata.token_endpoint.clone(),
            ),
            None => (github("authorize"), github("access_token")),
        };
        Ok(Provider {
            authorization_url: endpoint(&authorization_url)?,
            token_url: endpoint(&token_url)?,
            config,
            http,
            metadata,
        })
    }

    /// The provider's sign-in page for this flow.
    pub(super) fn sign_in_url(&self, flow: &Flow) -> Url {
        let scope = match self.config.protocol {
            Protocol::Oidc => {
                let others = self
                    .config
                    .scopes
                    .iter()
                    .map(String::as_str)
                    .filter(|scope| *scope != "openid");
                Vec::from_iter(["openid"].into_iter().chain(others)).join(" ")
            }
            Protocol::Github => "read:org".to_owned(),
        };
        let mut url = self.authorization_url.clone();
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", self.config.client_id()),
            ("redirect_uri", &self.config.console_url()),
            ("scope", &scope),
            ("state", &flow.state()),
            ("nonce", &flow.nonce()),
            ("code_challenge", &flow.challenge()),
            ("code_challenge_method", "S256"),
        ]);
        url
    }

    /// Exchanges an authorization code for the person who signed in.
    pub(super) async fn redeem(
        &self,
        flow: &Flow,
        code: &str,
        client_secret: Option<&str>,
        now: Millis,
    ) -> Result<Person, Problem> {
        let Provider { config, http, .. } = self;
        let redirect_uri = config.console_url();
        let verifier = flow.verifier();
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &redirect_uri),
            ("code_verifier", &verifier),
        ];
        let mut login = None;
        match client_secret {
            Some(secret) if self.metadata.as_ref().is_some_and(Metadata::accepts_basic_auth) => {
                login = Some((config.client_id(), secret));
            }
            Some(secret) => form.extend([("client_id", config.client_id()), ("client_secret", secret)]),
            None => form.push(("client_id", config.client_id())),
        }
        let tokens: Tokens = http.post(&self.token_url, &form, login).await?;
        match &self.metadata {
            Some(metadata) => metadata.person(http, config, &tokens, &flow.nonce(), now).await,
            None => github::person(http, config.issuer(), &tokens.access_token).await,
        }
    }
}
