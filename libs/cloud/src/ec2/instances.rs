//! Launches, lists and terminates instances.

use super::{Ec2, Error, Items, Pair, Request, Template};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::Deserialize;

/// Ends a listing whose pages never end.
const PAGES_MAX: usize = 1000;

pub struct Launch<'a> {
    pub template: &'a Template,
    /// EC2 launches one instance for each token, however often the request arrives. At most 64 characters.
    pub client_token: &'a str,
    pub user_data: &'a str,
    pub tags: &'a [Pair<'a>],
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Instance {
    #[serde(rename = "instanceId")]
    pub id: String,
    instance_state: State,
    pub private_ip_address: Option<String>,
    #[serde(default)]
    tag_set: Items<Tag>,
}

#[derive(Debug, Clone, Deserialize)]
struct State {
    name: String,
}

#[derive(Debug, Clone, Deserialize)]
struct Tag {
    key: String,
    #[serde(default)]
    value: String,
}

impl Instance {
    /// `pending`, `running`, `stopping`, `stopped` or `shutting-down`.
    pub fn state(&self) -> &str {
        &self.instance_state.name
    }

    pub fn is_shutting_down(&self) -> bool {
        self.state() == "shutting-down"
    }

    pub fn tag(&self, key: &str) -> Option<&str> {
        self.tag_set
            .item
            .iter()
            .find(|tag| tag.key == key)
            .map(|tag| tag.value.as_str())
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Reservation {
    instances_set: Items<Instance>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    #[serde(default)]
    reservation_set: Items<Reservation>,
    next_token: Option<String>,
}

impl Ec2 {
    pub async fn run_instance(&self, launch: &Launch<'_>) -> Result<Instance, Error> {
        let template = launch.template;
        let mut request = Request::new("RunInstances")
            .with("MinCount", "1")
            .with("MaxCount", "1")
            .with("ClientToken", launch.client_token)
            .with("UserData", BASE64_STANDARD.encode(launch.user_data))
            .with("MetadataOptions.HttpTokens", "required")
            .with_optional("ImageId", template.image.as_ref())
            .with_optional("InstanceType", template.instance_type.as_ref())
            .with_optional("SubnetId", template.subnet.as_ref())
            .with_optional("KeyName", template.key_name.as_ref())
            .with_optional("IamInstanceProfile.Name", template.instance_profile.as_ref())
            .with_optional(
                "LaunchTemplate.LaunchTemplateId",
                template.launch_template.as_ref(),
            )
            .with_optional(
                "InstanceMarketOptions.MarketType",
                template.spot.then_some("spot"),
            )
            .with_tags("instance", launch.tags);
        for (group, number) in template.security_groups.iter().zip(1..) {
            request = request.with(format!("SecurityGroupId.{number}"), group);
        }
        if let Some((gib, image)) = template.disk_gib.zip(template.image.as_ref()) {
            // Nothing has been launched yet, whatever became of the lookup.
            let image = self.image(image).await.map_err(|mut error| {
                error.is_unconfirmed = false;
                error
            })?;
            request = request
                .with("BlockDeviceMapping.1.DeviceName", image.root_device_name)
                .with("BlockDeviceMapping.1.Ebs.VolumeSize", gib.to_string())
                .with("BlockDeviceMapping.1.Ebs.VolumeType", "gp3")
                .with("BlockDeviceMapping.1.Ebs.Encrypted", "true")
                .with("BlockDeviceMapping.1.Ebs.DeleteOnTermination", "true");
        }
        let reservation: Reservation = self.call(&request).await?;
        let instance = reservation.instances_set.item.into_iter().next();
        instance.ok_or_else(|| Error::unconfirmed(request.action, "the response has no instance".to_owned()))
    }

    /// The matching instances that are not terminated. An instance may be missing for some time after its launch.
    pub async fn instances(&self, filters: &[Pair<'_>]) -> Result<Vec<Instance>, Error> {
        let states = (
            "instance-state-name",
            "pending,running,shutting-down,stopping,stopped",
        );
        let request = Request::new("DescribeInstances").with_filters(&[filters, &[states]].concat());
        let mut instances = Vec::new();
        let mut token = None;
        for _ in 0..PAGES_MAX {
            let page: Page = self
                .call(&request.clone().with_optional("NextToken", token))
                .await?;
            instances.extend(
                page.reservation_set
                    .item
                    .into_iter()
                    .flat_map(|it| it.instances_set.item),
            );
            // Filters apply after paging, so an empty page need not be the last.
            token = page.next_token.filter(|token| !token.is_empty());
            if token.is_none() {
                return Ok(instances);
            }
        }
        Err(Error::new(
            request.action,
            format!("the list has more than {PAGES_MAX} pages"),
        ))
    }

    pub async fn terminate(&self, id: &str) -> Result<(), Error> {
        self.execute(&Request::new("TerminateInstances").with("InstanceId.1", id))
            .await
    }
}
