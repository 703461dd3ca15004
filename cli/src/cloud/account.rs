//! Chooses the AWS region and credentials, by the conventions of the AWS CLI.

use super::state::Location;
use crate::shell::MORE;
use crate::shell::units::seconds;
use crate::shell::{Failure, Result, read_text};
use clap::Args;
use onward_cloud::Credentials;
use onward_cloud::ec2::{self, Ec2};
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct Account {
    /// The site's name: lower-case letters, digits and `-`
    #[arg(value_parser = site_name)]
    pub(super) name: String,
    /// The AWS region, if this computer has no record of the site. Defaults to AWS_REGION
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    /// The profile in ~/.aws/credentials. Defaults to AWS_PROFILE
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    /// The URL of an EC2-compatible API to use instead of AWS. Defaults to AWS_ENDPOINT_URL
    #[arg(long, value_name = "URL", help_heading = MORE)]
    endpoint: Option<String>,
    /// How long to wait for each step
    #[arg(long, value_name = "TIME", value_parser = seconds::<u32>, default_value = "10m", help_heading = MORE)]
    pub(super) wait: u32,
}

fn site_name(text: &str) -> std::result::Result<String, String> {
    let is_plain = text
        .bytes()
        .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-');
    if is_plain && (1..=40).contains(&text.len()) && !text.starts_with('-') {
        return Ok(text.to_owned());
    }
    Err("expected at most 40 lower-case letters, digits and `-`".to_owned())
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.trim().is_empty())
}

impl Account {
    /// A saved location overrides the environment, and must match the flags.
    pub(super) fn location(&self, saved: Option<&Location>) -> Result<Location> {
        if let Some(saved) = saved {
            if self.region.as_ref().is_some_and(|region| *region != saved.region)
                || (self.endpoint.is_some() && self.endpoint != saved.endpoint)
            {
                return Err(Failure::usage(format!(
                    "site `{}` is in {}; omit --region and --endpoint, or choose another name",
                    self.name, saved.region
                )));
            }
            return Ok(saved.clone());
        }
        let region = self
            .region
            .clone()
            .or_else(|| variable("AWS_REGION"))
            .or_else(|| variable("AWS_DEFAULT_REGION"));
        let missing = || {
            Failure::usage(format!(
                "site `{}` is new, already destroyed, or was created on another computer; specify a region with --region",
                self.name
            ))
        };
        let endpoint = self.endpoint.clone().or_else(|| variable("AWS_ENDPOINT_URL_EC2"));
        Ok(Location {
            region: region.ok_or_else(missing)?,
            endpoint: endpoint.or_else(|| variable("AWS_ENDPOINT_URL")),
        })
    }

    pub(super) fn client(&self, location: &Location) -> Result<Ec2> {
        let location =
            ec2::Location::new(&location.region, location.endpoint.as_deref()).map_err(Failure::Usage)?;
        Ec2::new(location, self.credentials()?).map_err(Failure::Usage)
    }

    fn credentials(&self) -> Result<Credentials> {
        if let Some(key_id) = variable("AWS_ACCESS_KEY_ID").filter(|_| self.profile.is_none()) {
            let secret_key = variable("AWS_SECRET_ACCESS_KEY").unwrap_or_default();
            return Credentials::new(&key_id, &secret_key, variable("AWS_SESSION_TOKEN").as_deref()).map_err(
                |error| Failure::usage(format!("invalid AWS credentials in the environment: {error}")),
            );
        }
        let default =
            || Some(PathBuf::from(variable(crate::shell::platform::HOME)?).join(".aws/credentials"));
        let file = variable("AWS_SHARED_CREDENTIALS_FILE")
            .map(PathBuf::from)
            .or_else(default);
        let file = file.filter(|file| file.exists()).ok_or_else(|| {
            Failure::usage("no AWS credentials found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or create ~/.aws/credentials")
        })?;
        let profile = self.profile.clone().or_else(|| variable("AWS_PROFILE"));
        Credentials::parse(&read_text(&file)?, Some(profile.as_deref().unwrap_or("default"))).map_err(
            |error| Failure::usage(format!("invalid AWS credentials in {}: {error}", file.display())),
        )
    }
}
