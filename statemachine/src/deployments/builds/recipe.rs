//! The recipes of builds.

use super::Plan;
use serde::{Deserialize, Serialize};
use std::fmt;

/// How the files of a release are made.
#[derive(Debug, Clone, Eq, Serialize, Deserialize)]
#[serde(from = "Option<String>", into = "Option<String>")]
pub enum Recipe {
    /// The source tree is run as it is.
    Tree,
    /// Shell text, in the source tree.
    Shell(String),
    /// An image is fetched, at the digest that stands for the commit.
    Pull { image: String },
    /// An image is made of the source tree.
    Dockerfile { path: String },
    /// The source tree is put on top of an image, and the shell text runs in there.
    Within { image: String, command: Option<String> },
    /// The folder of a static site is copied out of the image that another recipe makes.
    /// Each node does so; the log has no such build.
    Extract { folder: String, image: Box<Recipe> },
    /// The steps that language detection chose.
    Detected(Box<Plan>),
}

impl Recipe {
    /// Whether the result is a directory tree instead of an image.
    pub fn produces_tree(&self) -> bool {
        match self {
            Recipe::Tree | Recipe::Shell(_) => true,
            Recipe::Detected(plan) => plan.image.is_none(),
            _ => false,
        }
    }
}

/// The recipe as a user would type it.
impl fmt::Display for Recipe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Recipe::Tree => Ok(()),
            Recipe::Detected(plan) => plan.fmt(f),
            Recipe::Shell(command) => f.write_str(command),
            Recipe::Pull { image } => write!(f, "docker pull {image}"),
            Recipe::Dockerfile { path } => write!(f, "docker build --file {path} ."),
            Recipe::Extract { folder, image } => write!(f, "copy {folder} out of: {image}"),
            Recipe::Within { image, command } => {
                write!(
                    f,
                    "{} (in {image})",
                    command.as_deref().unwrap_or("copy the source")
                )
            }
        }
    }
}
