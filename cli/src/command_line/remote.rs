//! Finds the app of the Git repository in the current directory.

use crate::shell::{git, is_dns_label};
use onward_api_client::client::Url;
use std::collections::BTreeSet;

/// The app that the repository's remotes name on these servers, if there is exactly one.
pub(super) fn app(servers: &[Url]) -> Option<String> {
    only_app(&git(&["remote", "--verbose"])?, servers)
}

fn only_app(remotes: &str, servers: &[Url]) -> Option<String> {
    let urls = remotes
        .lines()
        .filter_map(|line| line.split_whitespace().nth(1)?.parse::<Url>().ok());
    let mut apps = BTreeSet::new();
    for url in urls.filter(|url| servers.iter().any(|server| server.origin() == url.origin())) {
        let name = url
            .path()
            .trim_end_matches('/')
            .trim_end_matches(".git")
            .strip_prefix("/git/");
        apps.extend(name.filter(|name| is_dns_label(name)).map(str::to_owned));
    }
    apps.pop_first().filter(|_| apps.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_app_on_the_current_site_counts() {
        let servers = ["https://a.test:7400", "https://b.test:7400"].map(|url| url.parse().unwrap());
        let app = |urls: &[&str]| {
            let lines = Vec::from_iter(urls.iter().map(|url| format!("name\t{url} (push)")));
            only_app(&lines.join("\n"), &servers)
        };
        let shop = Some("shop".to_owned());
        assert_eq!(
            app(&["git@hub.test:x/y.git", "https://ann@b.test:7400/git/shop.git"]),
            shop
        );
        assert_eq!(
            app(&["https://a.test:7400/git/shop", "https://b.test:7400/git/shop/"]),
            shop
        );
        assert_eq!(
            app(&["https://other.test:7400/git/shop", "https://a.test/git/shop"]),
            None
        );
        assert_eq!(
            app(&[
                "https://a.test:7400/git/shop",
                "https://a.test:7400/git/shop-stage"
            ]),
            None
        );
    }
}
