//! The three calls to a provider: EC2 or a hook.

use super::hook::Hook;
use crate::config::Apps;
use onward_cloud::Credentials;
use onward_cloud::ec2::{Ec2, Launch, POOL_TAG, Template};
use onward_statemachine::deployments::pools::{Pool, Spec};
use reqwest::Url;

const EC2: &str = "ec2";
/// Users may change the tag `Name`.
const MACHINE_TAG: &str = "onward-machine";

/// A machine that has the pool's tag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Listed {
    pub(super) id: String,
    pub(super) name: String,
}

pub(super) struct CreateError {
    pub(super) message: String,
    /// Whether the machine may still appear.
    pub(super) is_unconfirmed: bool,
}

pub(super) enum Provider {
    Ec2 {
        ec2: Box<Ec2>,
        template: Box<Template>,
        tag: String,
    },
    Hook(Hook),
}

/// The checks of a declaration that the state machine does not make.
pub fn check(spec: &Spec) -> Result<(), String> {
    let is_url = |text: &&String| {
        Url::parse(text).is_ok_and(|url| {
            matches!(url.scheme(), "http" | "https")
                && url.path() == "/"
                && url.username().is_empty()
                && url.query().is_none()
        })
    };
    if !spec.servers.iter().all(|url| is_url(&url)) {
        return Err("`servers` must contain URLs such as https://10.0.0.1:7400".to_owned());
    }
    if spec.provider != EC2 {
        return Ok(());
    }
    let (_, template) = Template::parse(&spec.template)?;
    if template.use_instance_role == spec.credentials_secret.is_some() {
        return Err("an EC2 pool requires either `credentials_secret` or the template option `use_instance_role=true`".to_owned());
    }
    Ok(())
}

/// Refuses to pay for EC2 instances that could never join.
pub(super) fn check_reachable(spec: &Spec, servers: &[String]) -> Result<(), String> {
    let is_loopback = |url: &String| {
        let url = Url::parse(url).ok();
        let host = url.as_ref().and_then(Url::host_str).unwrap_or_default();
        matches!(host, "localhost" | "[::1]") || host.starts_with("127.")
    };
    if spec.provider == EC2 && !spec.template.contains_key("endpoint") && servers.iter().all(is_loopback) {
        return Err("the servers listen only on loopback, where EC2 instances cannot reach them; set the pool's `servers` to URLs that they can reach".to_owned());
    }
    Ok(())
}

impl Provider {
    /// `secret` is the value of the pool's `credentials_secret`.
    pub(super) async fn new(config: &Apps, pool: &Pool, secret: Option<&str>) -> Result<Self, String> {
        let spec = &pool.spec;
        if spec.provider != EC2 {
            return Hook::find(config, pool, secret).map(Provider::Hook);
        }
        let (location, template) = Template::parse(&spec.template)?;
        let credentials = if template.use_instance_role {
            onward_cloud::instance_role().await?
        } else {
            let name = spec.credentials_secret.as_deref().unwrap_or_default();
            Credentials::parse(secret.unwrap_or_default(), None)
                .map_err(|error| format!("invalid AWS credentials in secret `{name}`: {error}"))?
        };
        Ok(Provider::Ec2 {
            ec2: Box::new(Ec2::new(location, credentials)?),
            template: Box::new(template),
            tag: pool.tag(),
        })
    }

    pub(super) async fn list(&self) -> Result<Vec<Listed>, String> {
        match self {
            Provider::Hook(hook) => hook.list().await,
            Provider::Ec2 { ec2, tag, .. } => {
                let instances = ec2.instances(&[(&format!("tag:{POOL_TAG}"), tag)]).await;
                let mut instances = instances.map_err(|error| error.to_string())?;
                // Whatever is listed may be terminated, so the filter is not taken on trust.
                instances.retain(|it| it.tag(POOL_TAG) == Some(tag) && !it.is_shutting_down());
                let listed = instances.iter().map(|it| Listed {
                    id: it.id.clone(),
                    name: it.tag(MACHINE_TAG).unwrap_or_default().to_owned(),
                });
                Ok(listed.collect())
            }
        }
    }

    /// Returns the machine's ID, if the provider reports one.
    pub(super) async fn create(&self, name: &str, user_data: &str) -> Result<Option<String>, CreateError> {
        match self {
            // If a failed hook leaves a machine behind, the next listing shows it as a stray.
            Provider::Hook(hook) => match hook.create(name, user_data).await {
                Ok(()) => Ok(None),
                Err(message) => Err(CreateError {
                    message,
                    is_unconfirmed: false,
                }),
            },
            Provider::Ec2 { ec2, template, tag } => {
                let tags = [("Name", name), (POOL_TAG, tag), (MACHINE_TAG, name)];
                let launch = Launch {
                    template,
                    client_token: name,
                    user_data,
                    tags: &tags,
                };
                match ec2.run_instance(&launch).await {
                    Ok(instance) => Ok(Some(instance.id)),
                    Err(error) => Err(CreateError {
                        message: error.to_string(),
                        is_unconfirmed: error.is_unconfirmed,
                    }),
                }
            }
        }
    }

    /// Returns `false` if the provider does not know the machine, which may also mean that it is too new.
    pub(super) async fn delete(&self, id: &str) -> Result<bool, String> {
        match self {
            Provider::Hook(hook) => hook.delete(id).await.map(|()| true),
            Provider::Ec2 { ec2, .. } => match ec2.terminate(id).await {
                Ok(()) => Ok(true),
                Err(error) if error.is_not_found() => Ok(false),
                Err(error) => Err(error.to_string()),
            },
        }
    }
}
