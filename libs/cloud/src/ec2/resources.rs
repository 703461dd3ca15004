//! What an instance needs: an image, a subnet, a key pair, a security group and a public address.

use super::{Ec2, Error, Items, Pair, Request};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Image {
    #[serde(rename = "imageId")]
    pub id: String,
    #[serde(default)]
    pub name: String,
    /// `x86_64` or `arm64`.
    pub architecture: String,
    pub root_device_name: String,
    #[serde(default)]
    pub creation_date: String,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Subnet {
    #[serde(rename = "subnetId")]
    pub id: String,
    pub vpc_id: String,
    pub availability_zone: String,
}

/// An Elastic IP address.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Address {
    pub allocation_id: String,
    pub public_ip: String,
    pub instance_id: Option<String>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SecurityGroup {
    #[serde(rename = "groupId")]
    pub id: String,
    #[serde(default)]
    ip_permissions: Items<Permission>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Permission {
    ip_protocol: String,
    from_port: Option<i32>,
    to_port: Option<i32>,
    #[serde(default)]
    ip_ranges: Items<Peer>,
    #[serde(default)]
    groups: Items<Peer>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Peer {
    cidr_ip: Option<String>,
    group_id: Option<String>,
}

/// An inbound firewall rule for a range of TCP ports.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rule {
    pub ports: (i32, i32),
    pub source: Source,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// An IPv4 network in CIDR notation.
    Network(String),
    /// The members of a security group.
    Group(String),
}

impl SecurityGroup {
    pub fn rules(&self) -> BTreeSet<Rule> {
        let mut rules = BTreeSet::new();
        for permission in self
            .ip_permissions
            .item
            .iter()
            .filter(|it| it.ip_protocol == "tcp")
        {
            let ports = permission.from_port.zip(permission.to_port).unwrap_or_default();
            let peers = permission
                .ip_ranges
                .item
                .iter()
                .chain(&permission.groups.item)
                .cloned();
            let sources = peers.filter_map(|peer| {
                peer.cidr_ip
                    .map(Source::Network)
                    .or(peer.group_id.map(Source::Group))
            });
            rules.extend(sources.map(|source| Rule { ports, source }));
        }
        rules
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct KeyPair {
    key_name: String,
}

#[derive(Deserialize)]
struct Listing<T> {
    #[serde(
        default = "Items::default",
        alias = "imagesSet",
        alias = "subnetSet",
        alias = "keySet"
    )]
    #[serde(alias = "addressesSet", alias = "securityGroupInfo")]
    items: Items<T>,
}

fn rule_request(action: &'static str, group: &str, rule: &Rule) -> Request {
    let (field, source) = match &rule.source {
        Source::Network(cidr) => ("IpRanges.1.CidrIp", cidr),
        Source::Group(id) => ("Groups.1.GroupId", id),
    };
    Request::new(action)
        .with("GroupId", group)
        .with("IpPermissions.1.IpProtocol", "tcp")
        .with("IpPermissions.1.FromPort", rule.ports.0.to_string())
        .with("IpPermissions.1.ToPort", rule.ports.1.to_string())
        .with(format!("IpPermissions.1.{field}"), source)
}

impl Ec2 {
    /// These actions return everything in one response unless they are asked for pages.
    async fn describe<T: DeserializeOwned>(&self, request: Request) -> Result<Vec<T>, Error> {
        Ok(self.call::<Listing<T>>(&request).await?.items.item)
    }

    pub async fn image(&self, id: &str) -> Result<Image, Error> {
        let mut images = self
            .describe(Request::new("DescribeImages").with("ImageId.1", id))
            .await?;
        images
            .pop()
            .ok_or_else(|| Error::new("DescribeImages", format!("image {id} not found in this region")))
    }

    /// The newest image of an account whose name matches a pattern with `*`.
    pub async fn newest_image(&self, owner: &str, pattern: &str) -> Result<Option<Image>, Error> {
        let request = Request::new("DescribeImages").with("Owner.1", owner);
        let images: Vec<Image> = self
            .describe(request.with_filters(&[("name", pattern), ("state", "available")]))
            .await?;
        Ok(images
            .into_iter()
            .max_by(|a, b| a.creation_date.cmp(&b.creation_date)))
    }

    pub async fn subnets(&self, filters: &[Pair<'_>]) -> Result<Vec<Subnet>, Error> {
        self.describe(Request::new("DescribeSubnets").with_filters(filters))
            .await
    }

    /// The names of the matching key pairs.
    pub async fn key_pairs(&self, filters: &[Pair<'_>]) -> Result<Vec<String>, Error> {
        let pairs: Vec<KeyPair> = self
            .describe(Request::new("DescribeKeyPairs").with_filters(filters))
            .await?;
        Ok(pairs.into_iter().map(|pair| pair.key_name).collect())
    }

    pub async fn import_key_pair(
        &self,
        name: &str,
        public_key: &str,
        tags: &[Pair<'_>],
    ) -> Result<(), Error> {
        let request = Request::new("ImportKeyPair").with("KeyName", name);
        let request = request.with("PublicKeyMaterial", BASE64_STANDARD.encode(public_key));
        self.execute(&request.with_tags("key-pair", tags)).await
    }

    pub async fn delete_key_pair(&self, name: &str) -> Result<(), Error> {
        self.execute(&Request::new("DeleteKeyPair").with("KeyName", name))
            .await
    }

    pub async fn security_groups(&self, filters: &[Pair<'_>]) -> Result<Vec<SecurityGroup>, Error> {
        self.describe(Request::new("DescribeSecurityGroups").with_filters(filters))
            .await
    }

    pub async fn create_security_group(
        &self,
        name: &str,
        vpc: &str,
        tags: &[Pair<'_>],
    ) -> Result<SecurityGroup, Error> {
        let request = Request::new("CreateSecurityGroup")
            .with("GroupName", name)
            .with("GroupDescription", "Onward");
        self.call(&request.with("VpcId", vpc).with_tags("security-group", tags))
            .await
    }

    pub async fn delete_security_group(&self, id: &str) -> Result<(), Error> {
        self.execute(&Request::new("DeleteSecurityGroup").with("GroupId", id))
            .await
    }

    pub async fn authorize(&self, group: &str, rule: &Rule) -> Result<(), Error> {
        self.execute(&rule_request("AuthorizeSecurityGroupIngress", group, rule))
            .await
    }

    pub async fn revoke(&self, group: &str, rule: &Rule) -> Result<(), Error> {
        self.execute(&rule_request("RevokeSecurityGroupIngress", group, rule))
            .await
    }

    pub async fn addresses(&self, filters: &[Pair<'_>]) -> Result<Vec<Address>, Error> {
        self.describe(Request::new("DescribeAddresses").with_filters(filters))
            .await
    }

    pub async fn allocate_address(&self, tags: &[Pair<'_>]) -> Result<Address, Error> {
        self.call(
            &Request::new("AllocateAddress")
                .with("Domain", "vpc")
                .with_tags("elastic-ip", tags),
        )
        .await
    }

    pub async fn associate_address(&self, address: &Address, instance: &str) -> Result<(), Error> {
        let request = Request::new("AssociateAddress").with("AllocationId", &address.allocation_id);
        self.execute(&request.with("InstanceId", instance)).await
    }

    pub async fn release_address(&self, address: &Address) -> Result<(), Error> {
        self.execute(&Request::new("ReleaseAddress").with("AllocationId", &address.allocation_id))
            .await
    }
}
