//! Zones, for clients.

use super::wire::{
    Changes, Difference, Explained, Key, KeySecret, Origin, Question, Recent, Records, SetKey, Sign, Text,
    Zone,
};
use crate::client::path::segment;
use crate::client::{Answer, Call, Client, Done, Error, List, Paging};
use http::Method;

/// A master file that takes longer than other requests.
const LARGE_BYTES: usize = 1 << 20;

fn path(zone: &str) -> Result<String, Error> {
    Ok(format!("/v1/zones/{}", segment("the name of a zone", zone)?))
}

fn key_path(key: &str) -> Result<String, Error> {
    Ok(format!("/v1/dns-keys/{}", segment("the name of a key", key)?))
}

/// Zones of DNS.
impl Client {
    /// Lists zones.
    pub async fn zone_list(&self, page: Paging) -> List<Zone> {
        self.read(Call::get("/v1/zones").page(page)).await
    }

    /// Reads a zone without its records.
    pub async fn zone_get(&self, zone: &str) -> Answer<Zone> {
        self.read(Call::get(path(zone)?)).await
    }

    /// Lists the records of a zone, without its start of authority.
    pub async fn zone_records(&self, zone: &str, page: Paging) -> List<Records> {
        self.read(Call::get(format!("{}/records", path(zone)?)).page(page))
            .await
    }

    /// Has a zone with the records of a master file and no others.
    pub async fn zone_replace(&self, zone: &str, text: &Text, expect: Option<u64>) -> Done {
        let call = Call::write(Method::PUT, path(zone)?).if_match(expect);
        let call = match text.text.len() > LARGE_BYTES {
            true => call.long().one_at_a_time(),
            false => call,
        };
        self.call(call.bytes(text.text.clone().into_bytes())).await
    }

    /// Compares a zone with a master file.
    pub async fn zone_diff(&self, zone: &str, text: &Text) -> Answer<Difference> {
        self.read(Call::ask(format!("{}/diff", path(zone)?)).json(text))
            .await
    }

    /// Changes records of a zone.
    pub async fn zone_change(&self, zone: &str, changes: &Changes, expect: Option<u64>) -> Done {
        let call = Call::write(Method::POST, format!("{}/records", path(zone)?));
        self.call(call.json(changes).if_match(expect)).await
    }

    /// Removes a zone with all of its records.
    pub async fn zone_remove(&self, zone: &str, expect: Option<u64>) -> Done {
        let call = Call::write(Method::DELETE, path(zone)?);
        self.call(call.if_match(expect)).await
    }

    /// Has a zone signed.
    pub async fn zone_sign(&self, zone: &str, sign: &Sign, expect: Option<u64>) -> Done {
        let call = Call::write(Method::PUT, format!("{}/signing", path(zone)?));
        self.call(call.json(sign).if_match(expect)).await
    }

    /// Has a zone not signed.
    pub async fn zone_unsign(&self, zone: &str, expect: Option<u64>) -> Done {
        let call = Call::write(Method::DELETE, format!("{}/signing", path(zone)?));
        self.call(call.if_match(expect)).await
    }

    /// Begins to replace the key of a zone, or ends it.
    pub async fn zone_roll_key(&self, zone: &str, expect: Option<u64>) -> Done {
        let call = Call::write(Method::POST, format!("{}/signing/roll", path(zone)?));
        self.call(call.if_match(expect)).await
    }

    /// Tells where a zone is copied from.
    pub async fn zone_origin(&self, zone: &str) -> Answer<Origin> {
        self.read(Call::get(format!("{}/origin", path(zone)?))).await
    }

    /// Has a zone be a copy of what other servers have.
    pub async fn zone_follow(&self, zone: &str, origin: &Origin) -> Done {
        let call = Call::write(Method::PUT, format!("{}/origin", path(zone)?));
        self.call(call.json(origin)).await
    }

    /// Has a copied zone be one of its own.
    pub async fn zone_unfollow(&self, zone: &str) -> Done {
        self.call(Call::write(Method::DELETE, format!("{}/origin", path(zone)?)))
            .await
    }

    /// Tells what a node answers to a question of DNS, and why.
    pub async fn dns_query(&self, question: &Question) -> Answer<Explained> {
        self.read(Call::ask("/v1/dns/query").json(question)).await
    }

    /// Lists some of the last questions of DNS that a node was asked.
    pub async fn dns_recent(&self) -> Answer<Recent> {
        self.read(Call::get("/v1/dns/recent")).await
    }

    /// Lists keys of other servers and programs.
    pub async fn dns_key_list(&self, page: Paging) -> List<Key> {
        self.read(Call::get("/v1/dns-keys").page(page)).await
    }

    /// Has a key with which other servers and programs sign what they ask.
    pub async fn dns_key_set(&self, key: &str, set: &SetKey) -> Done {
        self.call(Call::write(Method::PUT, key_path(key)?).json(set))
            .await
    }

    /// Has no such key.
    pub async fn dns_key_remove(&self, key: &str) -> Done {
        self.call(Call::write(Method::DELETE, key_path(key)?)).await
    }

    /// Tells what a program needs to sign with a key.
    pub async fn dns_key_secret(&self, key: &str) -> Answer<KeySecret> {
        self.read(Call::get(format!("{}/secret", key_path(key)?))).await
    }
}
