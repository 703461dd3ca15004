use super::*;
use crate::hosts::Host;
use onward_statemachine::certificates::Failure;

const DAY: u64 = 24 * 3600 * 1000;
const DIRECTORY: &str = "https://ca.test/directory";

struct Site {
    config: Config,
    hosts: Hosts,
    recent: RecentHosts,
    stored: Stored,
}

fn app(name: &str) -> apps::Name {
    apps::Name(name.to_owned())
}

impl Site {
    /// The running app `shop` has these hosts.
    fn new(hosts: &[&str]) -> Site {
        let mut site = Site {
            config: Config {
                directory: Some(DIRECTORY.to_owned()),
                ..Config::default()
            },
            hosts: Hosts::new(),
            recent: RecentHosts::new(),
            stored: Stored::default(),
        };
        for host in hosts {
            site.route(host, "shop", true);
        }
        site
    }

    fn route(&mut self, host: &str, name: &str, is_served: bool) {
        let app = app(name);
        self.hosts.insert(host.to_owned(), Host { app, is_served });
    }

    fn row(&mut self, name: &str) -> &mut Certificate {
        self.stored.rows.entry(name.to_owned()).or_default()
    }

    /// Stores a certificate that is valid for 90 days from `day`.
    fn store(&mut self, name: &str, host: &str, day: u64, directory: Option<&str>) {
        self.row(name).issued = Some(Issued {
            hosts: vec![host.to_owned()],
            begins: Millis(day * DAY),
            ends: Millis((day + 90) * DAY),
            directory: directory.map(str::to_owned),
        });
    }

    fn issue(&mut self, host: &str) {
        self.store(host, host, 0, Some(DIRECTORY));
    }

    fn fail(&mut self, name: &str, retry_day: u64) {
        self.row(name).failure = Some(Failure {
            count: 1,
            reason: "no".to_owned(),
            retry_at: Millis(retry_day * DAY),
        });
    }

    fn on(&self, day: u64) -> Plan {
        plan(
            &self.config,
            &self.hosts,
            &self.recent,
            &self.stored,
            Millis(day * DAY),
        )
    }
}

#[test]
fn only_hosts_that_need_a_certificate_and_can_have_one_are_ordered() {
    let mut site = Site::new(&[
        "a.org",
        "a.wild.org",
        "a.b.wild.org",
        "a.given.org",
        "10.0.0.1",
        "localhost",
        "a.localhost",
        "a.internal",
    ]);
    site.config.names = vec!["*.wild.org".to_owned()];
    site.store("given", "*.given.org", 0, None);
    assert_eq!(
        site.on(1).order,
        ["*.wild.org", "a.b.wild.org", "a.internal", "a.org"]
    );
    site.config.directory = Some("letsencrypt".to_owned());
    assert_eq!(site.on(1).order, ["*.wild.org", "a.b.wild.org", "a.org"]);
    site.config.directory = Some(String::new());
    assert_eq!(site.on(1), Plan::default());
}

#[test]
fn an_app_that_is_not_running_keeps_its_certificates_and_gets_no_new_ones() {
    let mut site = Site::new(&[]);
    site.route("new.org", "shop", false);
    site.route("old.org", "shop", false);
    site.issue("old.org");
    assert_eq!(site.on(60).order, ["old.org"]);
}

#[test]
fn hosts_outside_the_allowed_domains_are_not_ordered() {
    let mut site = Site::new(&["a.uni.org", "other.org", "old.org"]);
    site.config.domains = vec!["uni.org".to_owned()];
    site.config.api_names = vec!["api.org".to_owned()];
    site.issue("old.org");
    let plan = site.on(60);
    assert_eq!(plan.order, ["a.uni.org", "api.org"]);
    assert!(
        plan.alarms.len() == 1
            && plan.alarms[0]
                .to_string()
                .contains("`old.org` will not be renewed")
    );
}

#[test]
fn limits_stop_new_hosts_but_no_renewals() {
    let mut site = Site::new(&["a.org", "b.org", "c.org", "z.org"]);
    site.route("d.org", "blog", true);
    site.route("e.org", "wiki", true);
    site.issue("z.org");
    site.config.certificates_per_app_max = 2;
    site.config.certificates_max = 3;
    let plan = site.on(60);
    assert_eq!(plan.order, ["z.org", "a.org", "d.org"]);
    assert!(
        plan.alarms[1]
            .to_string()
            .contains("`b.org` and 1 more: app `shop` has reached"),
        "{plan:?}"
    );
    assert!(
        plan.alarms[0]
            .to_string()
            .contains("`e.org`: the cluster has reached"),
        "{plan:?}"
    );

    site.recent
        .insert("gone.org".to_owned(), (app("shop"), Millis(0)));
    assert_eq!(
        site.on(60).order,
        ["z.org", "d.org", "e.org"],
        "changing routes frees nothing"
    );
    site.config.certificates_max = 0;
    assert_eq!(site.on(60).order, ["z.org"]);
}

#[test]
fn a_certificate_is_renewed_after_two_thirds_of_its_life_or_for_another_authority() {
    let mut site = Site::new(&["z.org"]);
    site.issue("z.org");
    let watching = Plan {
        watch: vec!["z.org".to_owned()],
        ..Plan::default()
    };
    assert_eq!(site.on(59), watching);
    site.config.directory = Some("letsencrypt".to_owned());
    assert_eq!(site.on(1).order, ["z.org"]);
    site.config.directory = Some(DIRECTORY.to_owned());
    site.route("a.org", "shop", true);
    assert_eq!(site.on(60).order, ["z.org", "a.org"]);
    site.hosts.clear();
    assert_eq!(site.on(89), Plan::default());
    assert_eq!(site.on(90).remove, ["z.org"]);
}

#[test]
fn the_renewal_time_of_the_ca_overrides_the_default() {
    let mut site = Site::new(&["a.org"]);
    site.issue("a.org");
    for day in [10, 70] {
        site.stored
            .renewal_times
            .insert("a.org".to_owned(), Millis(day * DAY));
        assert!(site.on(day - 1).order.is_empty());
        assert_eq!(site.on(day).order, ["a.org"]);
    }
}

#[test]
fn a_failure_is_an_alarm_and_holds_the_next_order_back() {
    let mut site = Site::new(&["a.org"]);
    site.issue("a.org");
    site.fail("a.org", 62);
    let waits = site.on(61);
    assert!(
        waits.order.is_empty()
            && waits.alarms[0]
                .to_string()
                .contains("still valid but could not be renewed: no"),
        "{waits:?}"
    );
    assert_eq!(site.on(62).order, ["a.org"]);
}

#[test]
fn failing_names_take_turns_behind_the_others() {
    let mut site = Site::new(&["a.org", "b.org", "z.org"]);
    site.fail("a.org", 2);
    site.fail("b.org", 1);
    assert_eq!(site.on(2).order, ["z.org", "b.org", "a.org"]);
    site.hosts.clear();
    assert_eq!(site.on(1).remove, ["b.org"], "a backoff outlives the route");
}

#[test]
fn a_slow_order_continues_and_raises_an_alarm() {
    let mut site = Site::new(&["a.org"]);
    site.row("a.org");
    let order = PendingOrder {
        directory: DIRECTORY.to_owned(),
        url: "https://ca.test/1".to_owned(),
        sealed_key: Vec::new(),
        created: Millis(0),
        is_answered: true,
        dns_value: None,
    };
    site.stored.orders.insert("a.org".to_owned(), order);
    assert!(site.on(0).alarms.is_empty());
    assert!(site.on(1).alarms[0].to_string().contains("still pending"));
    site.hosts.clear();
    assert!(site.on(1).order == ["a.org"] && site.on(1).remove.is_empty());
}

#[test]
fn a_given_certificate_is_an_alarm_before_it_ends_and_is_replaced_then() {
    let mut site = Site::new(&["a.org"]);
    site.store("a.org", "a.org", 0, None);
    assert_eq!(site.on(75), Plan::default());
    assert!(site.on(77).alarms[0].to_string().contains("expires soon"));
    assert_eq!(site.on(90).order, ["a.org"]);
    site.store("next", "a.org", 89, None);
    assert_eq!([site.on(77), site.on(90)], [Plan::default(), Plan::default()]);
}

#[test]
fn an_uploaded_certificate_covers_its_hosts_only_once_it_is_valid() {
    let mut site = Site::new(&["a.org"]);
    site.store("next", "a.org", 10, None);
    assert_eq!(site.on(9).order, ["a.org"]);
    assert_eq!(site.on(10), Plan::default());
}
