//! An AWS account in moto, with signature checks on. Tests inspect it with curl, independently of Onward's client.

use super::proxy::Proxy;
use crate::support::command::{run, said};
use crate::support::eventually;
use crate::support::moto::Moto;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use std::path::Path;
use std::process::Command;

pub const REGION: &str = "eu-west-1";
pub const IMAGE: &str = "ami-00000002";

pub struct Account {
    moto: Moto,
    /// Onward connects through this.
    pub proxy: Proxy,
    pub key_id: String,
    pub secret_key: String,
}

/// The text of all elements with this name.
pub fn elements(xml: &str, name: &str) -> Vec<String> {
    let start = format!("<{name}>");
    let values = xml.split(&start).skip(1).filter_map(|rest| rest.split_once('<'));
    values.map(|(value, _)| value.to_owned()).collect()
}

impl Account {
    pub fn start(dir: &Path) -> Account {
        let moto = Moto::spawn(dir, "http", &[]);
        eventually("moto is ready", || {
            moto.http
                .get(format!("{}/moto-api/", moto.endpoint))
                .send()
                .is_ok()
        });
        let (key_id, secret_key) = moto.check_credentials("ec2:*");
        let account = Account {
            proxy: Proxy::start(&moto.endpoint),
            moto,
            key_id,
            secret_key,
        };
        // The first call loads the simulator's data.
        account.call("DescribeInstances");
        account
    }

    /// `action` may be followed by parameters.
    pub fn call(&self, action: &str) -> String {
        let mut curl = Command::new("curl");
        curl.args([
            "--silent",
            "--show-error",
            "--fail-with-body",
            "--config",
            "-",
            "--aws-sigv4",
        ])
        .arg(format!("aws:amz:{REGION}:ec2"))
        .args(["--data", &format!("Action={action}&Version=2016-11-15")])
        .arg(format!("{}/", self.moto.endpoint));
        said(&run(
            &mut curl,
            &format!("user = \"{}:{}\"", self.key_id, self.secret_key),
        ))
    }

    /// The IDs of all instances that were ever launched.
    pub fn launched(&self) -> Vec<String> {
        elements(&self.call("DescribeInstances"), "instanceId")
    }

    pub fn running(&self) -> Vec<String> {
        elements(
            &self.call("DescribeInstances&Filter.1.Name=instance-state-name&Filter.1.Value.1=running"),
            "instanceId",
        )
    }

    /// Launches an instance without Onward, and returns its ID.
    pub fn launch(&self, parameters: &str) -> String {
        let launched = self.call(&format!(
            "RunInstances&ImageId={IMAGE}&MinCount=1&MaxCount=1{parameters}"
        ));
        elements(&launched, "instanceId").remove(0)
    }

    pub fn user_data(&self, id: &str) -> String {
        let attribute = self.call(&format!(
            "DescribeInstanceAttribute&Attribute=userData&InstanceId={id}"
        ));
        let bytes = BASE64_STANDARD
            .decode(elements(&attribute, "value")[0].trim())
            .expect("base64");
        String::from_utf8(bytes).expect("UTF-8")
    }
}

/// The parameters that give a new instance the tag of a pool.
pub fn pool_tag(tag: &str) -> String {
    let tags = "&TagSpecification.1";
    format!("{tags}.ResourceType=instance{tags}.Tag.1.Key=onward-pool{tags}.Tag.1.Value={tag}")
}
