//! The EC2 Query API: signed form posts with XML responses.

mod client;
mod instances;
mod resources;
mod template;

pub use client::{Ec2, Error, Location};
pub use instances::{Instance, Launch};
pub use resources::{Address, Image, Rule, SecurityGroup, Source, Subnet};
pub use template::Template;

use serde::Deserialize;

/// The tag whose value identifies the node pool of an instance.
pub const POOL_TAG: &str = "onward-pool";

/// A key and its value. As a filter, the key is the filter's name.
pub type Pair<'a> = (&'a str, &'a str);

/// A list in a response.
#[derive(Debug, Clone, Deserialize)]
struct Items<T> {
    #[serde(default = "Vec::new")]
    item: Vec<T>,
}

impl<T> Default for Items<T> {
    fn default() -> Self {
        Items { item: Vec::new() }
    }
}

/// An action and its parameters.
#[derive(Debug, Clone)]
struct Request {
    action: &'static str,
    parameters: Vec<(String, String)>,
}

impl Request {
    fn new(action: &'static str) -> Self {
        Request {
            action,
            parameters: Vec::new(),
        }
    }

    fn with(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.parameters.push((name.into(), value.into()));
        self
    }

    fn with_optional(self, name: &str, value: Option<impl Into<String>>) -> Self {
        value
            .into_iter()
            .fold(self, |request, value| request.with(name, value))
    }

    /// A filter matches any of its comma-separated values.
    fn with_filters(mut self, filters: &[Pair<'_>]) -> Self {
        for ((name, values), number) in filters.iter().zip(1..) {
            self = self.with(format!("Filter.{number}.Name"), *name);
            for (value, index) in values.split(',').zip(1..) {
                self = self.with(format!("Filter.{number}.Value.{index}"), value);
            }
        }
        self
    }

    /// Tags are set in the call that creates a resource, so that a crash cannot leave it untagged.
    fn with_tags(mut self, resource: &str, tags: &[Pair<'_>]) -> Self {
        self = self.with("TagSpecification.1.ResourceType", resource);
        for ((key, value), number) in tags.iter().zip(1..) {
            self = self.with(format!("TagSpecification.1.Tag.{number}.Key"), *key);
            self = self.with(format!("TagSpecification.1.Tag.{number}.Value"), *value);
        }
        self
    }
}
