//! The options of a node pool whose provider is `ec2`.

use super::Location;
use std::collections::BTreeMap;

const OPTIONS: [&str; 12] = [
    "region",
    "image",
    "instance_type",
    "subnet",
    "security_groups",
    "key_name",
    "disk_gib",
    "spot",
    "instance_profile",
    "launch_template",
    "endpoint",
    "use_instance_role",
];

/// How to launch an instance. EC2's defaults apply to what is unset.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Template {
    pub image: Option<String>,
    pub instance_type: Option<String>,
    pub subnet: Option<String>,
    pub security_groups: Vec<String>,
    pub key_name: Option<String>,
    /// The size of the root volume.
    pub disk_gib: Option<u32>,
    pub spot: bool,
    pub instance_profile: Option<String>,
    pub launch_template: Option<String>,
    /// Whether the server's own IAM role signs the requests.
    pub use_instance_role: bool,
}

impl Template {
    pub fn parse(options: &BTreeMap<String, String>) -> Result<(Location, Self), String> {
        if let Some(unknown) = options.keys().find(|name| !OPTIONS.contains(&name.as_str())) {
            return Err(format!(
                "unknown EC2 template option `{}`; expected one of {}",
                unknown.escape_debug(),
                OPTIONS.join(", ")
            ));
        }
        let get = |name: &str| options.get(name).map(|value| value.trim().to_owned());
        let is_required = |name: &&str| *name == "region" || !options.contains_key("launch_template");
        let mut required = ["region", "image", "instance_type"]
            .into_iter()
            .filter(is_required);
        if let Some(missing) = required.find(|name| !options.contains_key(*name)) {
            return Err(format!("the EC2 template requires the option `{missing}`"));
        }
        let invalid =
            |name: &str, expected: &str| format!("invalid EC2 template option `{name}`: expected {expected}");
        let flag = |name: &str| {
            get(name).map_or(Ok(false), |value| {
                value.parse().map_err(|_| invalid(name, "true or false"))
            })
        };
        let disk_gib = get("disk_gib").map(|value| value.parse().ok().filter(|gib| *gib > 0));
        if disk_gib.is_some() && !options.contains_key("image") {
            return Err("the EC2 template option `disk_gib` requires `image`".to_owned());
        }
        let groups = get("security_groups").unwrap_or_default();
        let template = Template {
            image: get("image"),
            instance_type: get("instance_type"),
            subnet: get("subnet"),
            security_groups: groups
                .split([',', ' '])
                .filter(|id| !id.is_empty())
                .map(str::to_owned)
                .collect(),
            key_name: get("key_name"),
            disk_gib: disk_gib
                .map(|gib| gib.ok_or_else(|| invalid("disk_gib", "a number of GiB, such as 40")))
                .transpose()?,
            spot: flag("spot")?,
            instance_profile: get("instance_profile"),
            launch_template: get("launch_template"),
            use_instance_role: flag("use_instance_role")?,
        };
        for (name, ids, prefix) in [
            ("image", template.image.as_slice(), "ami-"),
            ("subnet", template.subnet.as_slice(), "subnet-"),
            ("security_groups", &template.security_groups, "sg-"),
            ("launch_template", template.launch_template.as_slice(), "lt-"),
        ] {
            if !ids.iter().all(|id| id.starts_with(prefix)) {
                return Err(invalid(name, &format!("an ID that starts with `{prefix}`")));
            }
        }
        let location = Location::new(&get("region").unwrap_or_default(), get("endpoint").as_deref())?;
        Ok((location, template))
    }
}
