//! Apps that have their own login for a private repository.

use crate::{Git, Logins, Ssh, ssh};
use onward_statemachine::deployments::apps::Spec;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A repository, and the way to log in to it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Upstream {
    pub url: String,
    /// The secret with the app's own login. Without it, the site's logins apply.
    pub login_secret: Option<String>,
}

impl Upstream {
    /// The repository that an app declares, if it has one.
    pub fn of(spec: &Spec) -> Option<Upstream> {
        Some(Upstream {
            url: spec.source.repository()?.to_owned(),
            login_secret: spec.login_secret.clone(),
        })
    }

    /// For an app that may not use the site's logins. `None` for SSH without a key, which has no anonymous access.
    pub fn without_site_logins(mut self) -> Option<Upstream> {
        if self.login_secret.is_none() && is_ssh(&self.url) {
            return None;
        }
        self.login_secret.get_or_insert_with(|| ANONYMOUS.to_owned());
        Some(self)
    }
}

/// Each login has a cache of its own, so that knowing a commit's ID does not give access to it.
pub(crate) fn cache_key(url: &str, login_secret: Option<&str>) -> String {
    match login_secret {
        Some(secret) => format!("{url}\0{secret}"),
        None => url.to_owned(),
    }
}

/// Takes the place of a secret's name for apps that have no login at all. No secret has this name.
pub(crate) const ANONYMOUS: &str = "";

pub fn is_ssh(url: &str) -> bool {
    ssh::host(url).is_some()
}

impl Git {
    /// The same caches, with the login in a secret instead of the site's logins, if there is such a secret.
    pub fn logged_in(self: &Arc<Self>, url: &str, login_secret: Option<&str>) -> Arc<Git> {
        let Some(name) = login_secret else {
            return Arc::clone(self);
        };
        if name == ANONYMOUS {
            return self.anonymous();
        }
        let logins = self.logins_in(name).filter(|_| !is_ssh(url));
        self.with_login(name, logins, ssh::host(url))
    }

    /// The same caches, without the site's logins.
    pub fn anonymous(&self) -> Arc<Git> {
        self.with_login(ANONYMOUS, None, None)
    }

    /// The HTTPS logins in an app's secret.
    pub fn logins_in(&self, name: &str) -> Option<Logins> {
        Some(Logins::Secret {
            setting: "login_secret",
            name: name.to_owned(),
            secrets: self.cli.ssh.get().secrets.clone()?,
        })
    }

    fn with_login(&self, name: &str, logins: Option<Logins>, ssh_host: Option<String>) -> Arc<Git> {
        let git = Git {
            users: self.users.clone(),
            hosted: self.hosted.clone(),
            locks: Arc::clone(&self.locks),
            cli: self.cli.without_credentials(),
            login_secret: Some(name.to_owned()),
            folder: self.folder.clone(),
        };
        let ssh = Ssh {
            keys: ssh_host.into_iter().map(|host| (host, name.to_owned())).collect(),
            ..Ssh::clone(&self.cli.ssh.get())
        };
        git.log_in_with(logins, ssh);
        Arc::new(git)
    }
}
