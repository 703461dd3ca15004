//! The host names that this node answers to where access is not required.

use super::tls;
use crate::config::Config;
use hyper::Uri;

/// The files with the machine's host name and with the further names that its administrator gave it.
const HOSTNAME_FILE: &str = "/proc/sys/kernel/hostname";
const HOSTS_FILE: &str = "/etc/hosts";

/// The names in this node's certificate, in the URLs of the initial members, by which others reach it, and this
/// machine's own host names.
pub fn names(config: &Config) -> Vec<String> {
    let mut names = tls::names(config);
    let urls = config
        .members
        .iter()
        .filter_map(|member| member.http.parse::<Uri>().ok());
    let members: Vec<String> = urls.filter_map(|url| Some(url.host()?.to_owned())).collect();
    let [machine, hosts] =
        [HOSTNAME_FILE, HOSTS_FILE].map(|file| std::fs::read_to_string(file).unwrap_or_default());
    names.extend(members);
    names.extend(beside(&hosts, machine.trim()));
    names
}

/// The aliases of a machine's host name, such as its fully qualified name.
fn beside(hosts: &str, machine: &str) -> Vec<String> {
    let lines = hosts
        .lines()
        .map(|line| line.split('#').next().unwrap_or_default());
    let lines = lines.map(|line| line.split_whitespace().skip(1).collect::<Vec<_>>());
    let own = lines.filter(|names| names.iter().any(|name| name.eq_ignore_ascii_case(machine)));
    own.flatten().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Member;

    #[test]
    fn a_node_is_known_by_the_urls_of_members_and_by_what_its_machine_is_called() {
        let mut config = Config::default();
        config.http.names = vec!["onward.example".to_owned()];
        config.members.push(Member {
            id: 1,
            peer: "rack-1.example:7401".to_owned(),
            http: "http://rack-1.example:7400".to_owned(),
        });
        let names = names(&config);
        for expected in ["onward.example", "rack-1.example", "localhost"] {
            assert!(names.iter().any(|name| name == expected), "{expected}: {names:?}");
        }
        let hosts = "127.0.0.1 localhost\n127.0.1.1 rack-1.site.example Rack-1 # rack-2\n10.0.0.2\track-2.site.example rack-2\n\n";
        assert_eq!(beside(hosts, "rack-1"), ["rack-1.site.example", "Rack-1"]);
        assert!(beside(hosts, "").is_empty());
    }
}
