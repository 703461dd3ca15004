//! The source of an app as a URL and a ref, in which a scheme marks images and archives. The API has the same form.

use crate::deployments::apps;
use serde::{Deserialize, Serialize};

const IMAGE: &str = "docker://";
const ARCHIVE: &str = "cluster://";

/// The released form of [`apps::Source`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    pub repository: String,
    pub reference: String,
}

impl From<apps::Source> for Source {
    fn from(source: apps::Source) -> Self {
        let (repository, reference) = match source {
            apps::Source::Repository { url, reference } => (url, reference),
            apps::Source::Image { name, reference } => (format!("{IMAGE}{name}"), reference),
            apps::Source::Archive { file, reference } => (format!("{ARCHIVE}{file}"), reference),
        };
        Source {
            repository,
            reference,
        }
    }
}

impl From<Source> for apps::Source {
    fn from(source: Source) -> Self {
        let (url, reference) = (source.repository, source.reference);
        let behind = |scheme| url.strip_prefix(scheme).map(str::to_owned);
        match (behind(IMAGE), behind(ARCHIVE)) {
            (Some(name), _) => apps::Source::Image { name, reference },
            (_, Some(file)) => apps::Source::Archive { file, reference },
            (None, None) => apps::Source::Repository { url, reference },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_keep_their_released_form() {
        let git = apps::Source::Repository {
            url: "/srv/web".into(),
            reference: "main".into(),
        };
        for (source, repository, reference) in [
            (git, "/srv/web", "main"),
            (apps::Source::of_image("nginx:1"), "docker://nginx", "1"),
            (apps::Source::of_archive("web.tar"), "cluster://web.tar", "latest"),
        ] {
            let bytes = crate::codec::encode(&(repository, reference));
            assert_eq!(crate::codec::encode(&source), bytes);
            assert_eq!(crate::codec::decode(&bytes), Ok(source));
        }
    }
}
