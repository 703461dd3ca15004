//! The catalog of all settings: name, kind of value, default and meaning. The API checks and explains settings by it, and
//! `docs/reference/settings.md` is generated from it.

use serde_json::Value;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

/// Declares settings: `"name": Kind = "default", or "what holds without a value";`.
macro_rules! settings {
    ($($(#[doc = $about:literal])+ $name:literal: $Kind:ident $(= $default:literal)? $(, or $unset:literal)?;)+) => {
        &[$(super::Setting {
            name: $name,
            kind: super::Kind::$Kind,
            default: settings!(@option $($default)?),
            unset: settings!(@option $($unset)?),
            about: concat!($($about),+).trim_ascii(),
        }),+]
    };
    (@option) => { None };
    (@option $text:literal) => { Some($text) };
}

mod server;
mod site;

pub use server::OF_SERVERS;
pub use site::OF_THE_SITE;

/// One setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Setting {
    /// Its section and its key in a configuration file, with dots between.
    pub name: &'static str,
    pub kind: Kind,
    /// The default: text as it is, other kinds in JSON.
    pub default: Option<&'static str>,
    /// What holds while the setting has no value or an empty one, in words.
    pub unset: Option<&'static str>,
    /// The meaning, in Markdown, with links relative to `docs/reference/`.
    pub about: &'static str,
}

/// The kind of value that a setting takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Text,
    Number,
    Boolean,
    List,
    Table,
}

impl Setting {
    /// The setting of the site with this name.
    pub fn of_site(name: &str) -> Option<&'static Setting> {
        OF_THE_SITE.iter().find(|setting| setting.name == name)
    }

    /// The default; null where there is none.
    pub fn default_value(&self) -> Value {
        match (self.default, self.kind) {
            (None, _) => Value::Null,
            (Some(text), Kind::Text) => text.into(),
            (Some(json), _) => serde_json::from_str(json).expect("the catalog has its defaults in JSON"),
        }
    }
}

/// The site's setting for each port, and the setting by which a server names address and port itself.
pub const PORTS: [(&str, &str); 8] = [
    ("dns.port", "dns.listen"),
    ("dns.port_tls", "dns.listen_tls"),
    ("dhcp.port", "dhcp.listen"),
    ("tftp.port", "tftp.listen"),
    ("zeo.port", "zeo.listen"),
    ("ingress.port", "ingress.listen"),
    ("ingress.port_tls", "ingress.listen_tls"),
    ("etcd.port", "etcd.listen"),
];

/// The name under which a server's file has a setting of the site.
pub fn key_in_files(name: &str) -> &str {
    PORTS
        .iter()
        .find(|(port, _)| *port == name)
        .map_or(name, |(_, listen)| listen)
}

/// The addresses of an entry of `dhcp.pools`: `FIRST-LAST`, before its `/BITS` and `via ROUTER`.
pub fn pool_range(pool: &str) -> Option<RangeInclusive<Ipv4Addr>> {
    let range = pool.split('/').next()?.split(" via ").next()?;
    let (first, last) = range.split_once('-')?;
    Some(first.trim().parse().ok()?..=last.trim().parse().ok()?).filter(|range| !range.is_empty())
}
