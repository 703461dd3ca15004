//! The output of instances and builds.

use crate::wire::common::{Invalid, Time, from_base64, split_bytes};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A piece of the output of an instance or a build, or its status. A part without any field is a keep-alive.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct LogPart {
    /// The release of the instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<u64>,
    /// The number of the instance that wrote it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance: Option<u64>,
    /// The process that the instance is a copy of, unless that is `web`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// When the output was written, where that is known: so many bytes at this time, then the next ones.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub times: Vec<Written>,
    /// The number of the build that wrote it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub build: Option<u64>,
    /// The number of the run of a job that wrote it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run: Option<u64>,
    /// The node that it runs or ran on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// The output, mostly whole lines.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The output as base64, where it is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text_base64: Option<String>,
    /// How the instance or the build ended, after all that it wrote.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended: Option<String>,
    /// Why the output cannot be read now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The `cursor` that goes on after this part.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
    /// Whether nothing comes after this part. A stream that ends without it broke off.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub end: bool,
}

/// Some bytes of an output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Written {
    /// How many.
    pub bytes: u64,
    /// When the last of them was written, by the clock of its node.
    pub at: Time,
}

impl LogPart {
    /// Sets the output.
    pub fn write(&mut self, bytes: Vec<u8>) {
        (self.text, self.text_base64) = split_bytes(bytes);
    }

    /// The output as raw bytes.
    ///
    /// # Errors
    /// Where the base64 is none.
    pub fn bytes(&self) -> Result<Vec<u8>, Invalid> {
        match (&self.text, &self.text_base64) {
            (Some(text), _) => Ok(text.clone().into_bytes()),
            (None, Some(text)) => from_base64("text_base64", text),
            (None, None) => Ok(Vec::new()),
        }
    }
}
