//! The output of instances and builds.

use crate::wire::common::{Invalid, Time, from_base64, split_bytes};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A chunk of log output or a status update from an instance or a build. A message with no fields is a keep-alive.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct LogPart {
    /// The release of the instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<u64>,
    /// The number of the instance that wrote the output.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance: Option<u64>,
    /// The name of the process that the instance runs. Omitted for `web`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// Timestamps for consecutive byte ranges of the output, if known.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub times: Vec<Written>,
    /// The number of the build that wrote the output.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub build: Option<u64>,
    /// The number of the job run that wrote the output.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run: Option<u64>,
    /// The ID of the node where the output was written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// The output, usually complete lines.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The base64-encoded output. Used instead of `text` if the output is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text_base64: Option<String>,
    /// How the instance or build ended. Sent after all of its output.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended: Option<String>,
    /// Why the output cannot be read now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The `cursor` value for resuming after this message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
    /// Whether this is the last message. A stream that closes without this flag was interrupted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub end: bool,
}

/// The timestamp of a byte range in log output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Written {
    /// The length of the range, in bytes.
    pub bytes: u64,
    /// When the last byte in the range was written, according to the node's clock.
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
