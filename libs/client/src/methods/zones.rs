//! Zones, for clients.

use crate::endpoints::{
    DNS_KEY_LIST, DNS_KEY_REMOVE, DNS_KEY_SECRET, DNS_KEY_SET, DNS_QUERY, DNS_RECENT, ZONE_CHANGE, ZONE_DIFF,
    ZONE_FOLLOW, ZONE_GET, ZONE_LIST, ZONE_ORIGIN, ZONE_PLAN, ZONE_RECORDS, ZONE_REMOVE, ZONE_REPLACE,
    ZONE_ROLL_KEY, ZONE_SIGN, ZONE_UNFOLLOW, ZONE_UNSIGN,
};
use crate::transport::{Answer, Client, Done, List, Paging};
use crate::wire::zones::{
    Changes, Difference, Explained, Key, KeySecret, Origin, Question, Recent, Records, RecordsPlan, SetKey,
    Sign, Text, Zone,
};

/// The size from which a master file takes longer than other requests.
const LARGE_BYTES: usize = 1 << 20;

/// Zones of DNS.
impl Client {
    /// Lists zones.
    pub async fn zone_list(&self, page: Paging) -> List<Zone> {
        self.read(ZONE_LIST.call().page(page)).await
    }

    /// Reads a zone without its records.
    pub async fn zone_get(&self, zone: &str) -> Answer<Zone> {
        self.read(ZONE_GET.with(&[&zone])?).await
    }

    /// Lists the records of a zone, without its start of authority.
    pub async fn zone_records(&self, zone: &str, page: Paging) -> List<Records> {
        self.read(ZONE_RECORDS.with(&[&zone])?.page(page)).await
    }

    /// Lists the records of one whole name in a zone.
    pub async fn zone_records_at(&self, zone: &str, name: &str) -> List<Records> {
        self.read(ZONE_RECORDS.with(&[&zone])?.query("name", name)).await
    }

    /// Creates or replaces a zone from a master file.
    pub async fn zone_replace(&self, zone: &str, text: &Text, expect: Option<u64>) -> Done {
        self.zone_import(zone, text, false, expect).await
    }

    /// The same; if `is_strict`, a file that other name servers do not load is refused.
    pub async fn zone_import(&self, zone: &str, text: &Text, is_strict: bool, expect: Option<u64>) -> Done {
        let call = ZONE_REPLACE.with(&[&zone])?.if_match(expect);
        let call = call.maybe("strict", is_strict.then_some(true));
        let call = match text.text.len() > LARGE_BYTES {
            true => call.long().one_at_a_time(),
            false => call,
        };
        self.call(call.bytes(text.text.clone().into_bytes())).await
    }

    /// Compares a zone with a master file.
    pub async fn zone_diff(&self, zone: &str, text: &Text) -> Answer<Difference> {
        self.read(ZONE_DIFF.with(&[&zone])?.read_only().json(text)).await
    }

    /// Changes records of a zone.
    pub async fn zone_change(&self, zone: &str, changes: &Changes, expect: Option<u64>) -> Done {
        let call = ZONE_CHANGE.with(&[&zone])?;
        self.call(call.json(changes).if_match(expect)).await
    }

    /// Shows what a change of records would store.
    pub async fn zone_plan(&self, zone: &str, changes: &Changes) -> Answer<RecordsPlan> {
        self.read(ZONE_PLAN.with(&[&zone])?.read_only().json(changes))
            .await
    }

    /// Removes a zone with all of its records.
    pub async fn zone_remove(&self, zone: &str, expect: Option<u64>) -> Done {
        let call = ZONE_REMOVE.with(&[&zone])?;
        self.call(call.if_match(expect)).await
    }

    /// Signs a zone with DNSSEC.
    pub async fn zone_sign(&self, zone: &str, sign: &Sign, expect: Option<u64>) -> Done {
        let call = ZONE_SIGN.with(&[&zone])?;
        self.call(call.json(sign).if_match(expect)).await
    }

    /// Unsigns a zone.
    pub async fn zone_unsign(&self, zone: &str, expect: Option<u64>) -> Done {
        let call = ZONE_UNSIGN.with(&[&zone])?;
        self.call(call.if_match(expect)).await
    }

    /// As [`Client::zone_unsign`], but finishes without the one-day wait.
    pub async fn zone_force_unsign(&self, zone: &str, expect: Option<u64>) -> Done {
        let call = ZONE_UNSIGN.with(&[&zone])?.query("force", "true");
        self.call(call.if_match(expect)).await
    }

    /// As [`Client::zone_roll_key`], but finishes without the one-day wait.
    pub async fn zone_force_roll_key(&self, zone: &str, expect: Option<u64>) -> Done {
        let call = ZONE_ROLL_KEY.with(&[&zone])?.query("force", "true");
        self.call(call.if_match(expect)).await
    }

    /// Begins or finishes a key rollover of a zone.
    pub async fn zone_roll_key(&self, zone: &str, expect: Option<u64>) -> Done {
        let call = ZONE_ROLL_KEY.with(&[&zone])?;
        self.call(call.if_match(expect)).await
    }

    /// Reads the primary servers of a secondary zone.
    pub async fn zone_origin(&self, zone: &str) -> Answer<Origin> {
        self.read(ZONE_ORIGIN.with(&[&zone])?).await
    }

    /// Makes a zone a secondary of other name servers.
    pub async fn zone_follow(&self, zone: &str, origin: &Origin) -> Done {
        let call = ZONE_FOLLOW.with(&[&zone])?;
        self.call(call.json(origin)).await
    }

    /// Makes a secondary zone a primary one.
    pub async fn zone_unfollow(&self, zone: &str) -> Done {
        self.call(ZONE_UNFOLLOW.with(&[&zone])?).await
    }

    /// Explains a node's answer to a DNS query.
    pub async fn dns_query(&self, question: &Question) -> Answer<Explained> {
        self.read(DNS_QUERY.call().read_only().json(question)).await
    }

    /// Lists a sample of a node's recent DNS queries.
    pub async fn dns_recent(&self) -> Answer<Recent> {
        self.read(DNS_RECENT.call()).await
    }

    /// Lists TSIG keys.
    pub async fn dns_key_list(&self, page: Paging) -> List<Key> {
        self.read(DNS_KEY_LIST.call().page(page)).await
    }

    /// Creates or updates a TSIG key.
    pub async fn dns_key_set(&self, key: &str, set: &SetKey) -> Done {
        self.call(DNS_KEY_SET.with(&[&key])?.json(set)).await
    }

    /// Deletes a TSIG key.
    pub async fn dns_key_remove(&self, key: &str) -> Done {
        self.call(DNS_KEY_REMOVE.with(&[&key])?).await
    }

    /// Reads the secret of a TSIG key.
    pub async fn dns_key_secret(&self, key: &str) -> Answer<KeySecret> {
        self.read(DNS_KEY_SECRET.with(&[&key])?).await
    }
}
