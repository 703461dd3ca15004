//! The index of a file's records: 16 bytes of memory for each, and 24 for each transaction.

/// The transactions in the order of the file.
#[derive(Default)]
pub(super) struct Index {
    transactions: Vec<IndexEntry>,
    /// Object and position. Those of a whole transaction are sorted.
    records: Vec<(u64, u64)>,
    /// How many records whole transactions have. The rest belongs to the transaction that is under way.
    whole: usize,
}

struct IndexEntry {
    tid: u64,
    position: u64,
    /// The index of its first record.
    first: usize,
}

impl Index {
    /// Adds a record to the transaction that is under way.
    pub(super) fn add(&mut self, oid: u64, position: u64) {
        self.records.push((oid, position));
    }

    /// The objects of the transaction that is under way, with their positions, in the order of the file.
    pub(super) fn under_way(&self) -> &[(u64, u64)] {
        &self.records[self.whole..]
    }

    /// Completes the transaction that is under way, which began at `position`.
    pub(super) fn finish(&mut self, tid: u64, position: u64) {
        let first = self.whole;
        self.records[first..].sort_unstable();
        self.whole = self.records.len();
        self.transactions.push(IndexEntry { tid, position, first });
    }

    /// Forgets the transaction that is under way.
    pub(super) fn abandon(&mut self) {
        self.records.truncate(self.whole);
    }

    /// The tid of an object's record at a position, if there is one in a whole transaction.
    pub(super) fn tid(&self, oid: u64, position: u64) -> Option<u64> {
        let after = self
            .transactions
            .partition_point(|place| place.position <= position);
        let place = after.checked_sub(1)?;
        let found = self.records_of(place).binary_search(&(oid, position));
        found.is_ok().then(|| self.transactions[place].tid)
    }

    /// The position of the last record that a whole transaction has of an object.
    pub(super) fn position(&self, oid: u64, tid: u64) -> Option<u64> {
        let place = self
            .transactions
            .binary_search_by_key(&tid, |place| place.tid)
            .ok()?;
        let records = self.records_of(place);
        let after = records.partition_point(|(other, _)| *other <= oid);
        let (found, position) = records[..after].last()?;
        (*found == oid).then_some(*position)
    }

    fn records_of(&self, place: usize) -> &[(u64, u64)] {
        let end = self
            .transactions
            .get(place + 1)
            .map_or(self.whole, |next| next.first);
        &self.records[self.transactions[place].first..end]
    }

    pub(super) fn transactions(&self) -> usize {
        self.transactions.len()
    }

    pub(super) fn first_tid(&self) -> Option<u64> {
        self.transactions.first().map(|place| place.tid)
    }

    pub(super) fn records(&self) -> usize {
        self.whole
    }

    /// How many objects there are. It takes 8 more bytes for each record while it counts.
    pub(super) fn objects(&self) -> usize {
        let mut oids: Vec<u64> = self.records[..self.whole].iter().map(|(oid, _)| *oid).collect();
        oids.sort_unstable();
        oids.dedup();
        oids.len()
    }
}
