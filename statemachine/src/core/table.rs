//! Typed tables over the ordered bytes of a [`View`].

use super::key::{after_prefix, encode_bytes_prefix};
use super::{Fault, Key, Order, Page, Txn, ValueVisitor, View, codec};
use serde::{Serialize, de::DeserializeOwned};
use std::cell::Cell;
use std::marker::PhantomData;
use std::ops::ControlFlow;

/// The first allocation of a key, in bytes: most keys fit.
const KEY_BYTES: usize = 48;

/// A table: a prefix, the type of its keys, and the type of its rows. Reading is for the whole crate; writing is for
/// the `evolve` of the area that owns the table.
pub(crate) struct Table<K, V> {
    pub(crate) prefix: u8,
    pub(crate) name: &'static str,
    types: PhantomData<fn(K) -> V>,
}

impl<K: Key, V: Serialize + DeserializeOwned> Table<K, V> {
    pub(crate) const fn new(prefix: u8, name: &'static str) -> Self {
        Table {
            prefix,
            name,
            types: PhantomData,
        }
    }

    /// The key as it is stored, with the prefix of the table.
    pub(crate) fn key(&self, key: &K) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(KEY_BYTES);
        bytes.push(self.prefix);
        key.encode(&mut bytes);
        bytes
    }

    pub(crate) fn row(&self, bytes: &[u8]) -> Result<V, Fault> {
        codec::decode(bytes).map_err(|error| self.invalid(&error))
    }

    fn invalid(&self, error: &codec::DecodeError) -> Fault {
        Fault::corrupt(format!("invalid row in table `{}`: {error}", self.name))
    }

    /// The first key at or after `from`, with the first field of its row. The rest of the row is not decoded.
    pub(crate) fn peek<T: DeserializeOwned>(
        &self,
        view: &dyn View,
        from: &K,
    ) -> Result<Option<(K, T)>, Fault> {
        let mut found = None;
        let end = after_prefix(&[self.prefix]);
        view.scan(&self.key(from), &end, Order::Ascending, &mut |key, value| {
            let field = codec::decode_first(value).map_err(|error| self.invalid(&error));
            found = Some(K::decode(&mut &key[1..]).and_then(|key| Ok((key, field?))));
            ControlFlow::Break(())
        })?;
        found.transpose()
    }

    /// Looks for the row at `key`. The buffer of the key is reused, because most rows are so small that an allocation shows.
    fn find(&self, view: &dyn View, key: &K, found: ValueVisitor<'_>) -> Result<(), Fault> {
        thread_local!(static KEY: Cell<Vec<u8>> = const { Cell::new(Vec::new()) });
        let mut bytes = KEY.take();
        bytes.clear();
        bytes.push(self.prefix);
        key.encode(&mut bytes);
        let result = view.find(&bytes, found);
        KEY.set(bytes);
        result
    }

    pub(crate) fn get(&self, view: &dyn View, key: &K) -> Result<Option<V>, Fault> {
        let mut row = None;
        self.find(view, key, &mut |bytes| row = Some(self.row(bytes)))?;
        row.transpose()
    }

    /// The row at `key`; a fault where there is none.
    pub(crate) fn expect(&self, view: &dyn View, key: &K) -> Result<V, Fault> {
        self.get(view, key)?.ok_or_else(|| {
            Fault::invariant(format!(
                "table `{}` is missing row {:02x?}",
                self.name,
                self.key(key)
            ))
        })
    }

    pub(crate) fn contains(&self, view: &dyn View, key: &K) -> Result<bool, Fault> {
        let mut is_there = false;
        self.find(view, key, &mut |_| is_there = true)?;
        Ok(is_there)
    }

    pub(crate) fn put(&self, txn: &mut Txn<'_>, key: &K, row: &V) {
        txn.put(self.key(key), codec::encode(row));
    }

    /// As [`Table::put`]; says how many bytes the row has with its key.
    pub(crate) fn put_counted(&self, txn: &mut Txn<'_>, key: &K, row: &V) -> u64 {
        let (key, row) = (self.key(key), codec::encode(row));
        let bytes = key.len() + row.len();
        txn.put(key, row);
        bytes as u64
    }

    pub(crate) fn delete(&self, txn: &mut Txn<'_>, key: &K) {
        txn.delete(self.key(key));
    }

    /// Visits the rows of `range` in `order` until `visit` breaks.
    pub(crate) fn scan(
        &self,
        view: &dyn View,
        range: &Range,
        order: Order,
        mut visit: impl FnMut(K, V) -> Result<ControlFlow<()>, Fault>,
    ) -> Result<(), Fault> {
        let mut from = vec![self.prefix];
        from.extend_from_slice(&range.from);
        let to = match &range.to {
            Some(to) => [&[self.prefix][..], to].concat(),
            None => after_prefix(&[self.prefix]),
        };
        let mut fault = None;
        view.scan(&from, &to, order, &mut |key, value| {
            let mut rest = &key[1..];
            let step = K::decode(&mut rest).and_then(|key| visit(key, self.row(value)?));
            step.unwrap_or_else(|error| {
                fault = Some(error);
                ControlFlow::Break(())
            })
        })?;
        fault.map_or(Ok(()), Err)
    }

    /// All rows of `range`, at most `limit`, smallest key first.
    pub(crate) fn list(&self, view: &dyn View, range: &Range, limit: usize) -> Result<Vec<(K, V)>, Fault> {
        let mut rows = Vec::new();
        if limit == 0 {
            return Ok(rows);
        }
        self.scan(view, range, Order::Ascending, |key, row| {
            rows.push((key, row));
            Ok(if rows.len() == limit {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            })
        })?;
        Ok(rows)
    }

    /// The first `limit` rows of `range` in `order`, after the row `after`.
    pub(crate) fn page(
        &self,
        view: &dyn View,
        range: Range,
        order: Order,
        after: Option<&K>,
        limit: usize,
    ) -> Result<Page<(K, V), K>, Fault>
    where
        K: Clone,
    {
        let range = match (after, order) {
            (None, _) => range,
            (Some(after), Order::Ascending) => range.after(after),
            (Some(after), Order::Descending) => range.below(after),
        };
        let mut page = Page {
            items: Vec::new(),
            next: None,
        };
        self.scan(view, &range, order, |key, row| {
            if page.items.len() == limit {
                page.next = page.items.last().map(|(key, _): &(K, V)| key.clone());
                return Ok(ControlFlow::Break(()));
            }
            page.items.push((key, row));
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(page)
    }

    /// The row with the largest key of `range`.
    pub(crate) fn last(&self, view: &dyn View, range: &Range) -> Result<Option<(K, V)>, Fault> {
        let mut last = None;
        self.scan(view, range, Order::Descending, |key, row| {
            last = Some((key, row));
            Ok(ControlFlow::Break(()))
        })?;
        Ok(last)
    }
}

impl<O: Key + Clone, N: Key + Clone, V: Serialize + DeserializeOwned> Table<(O, N), V> {
    /// The numbered rows of one owner before the number `before`, the highest first.
    pub(crate) fn newest_first(
        &self,
        view: &dyn View,
        owner: &O,
        before: Option<N>,
        limit: usize,
    ) -> Result<Page<(N, V), N>, Fault> {
        let before = before.map(|number| (owner.clone(), number));
        let page = self.page(
            view,
            Range::within(owner),
            Order::Descending,
            before.as_ref(),
            limit,
        )?;
        Ok(page.map(|((_, number), row)| (number, row), |(_, number)| number))
    }
}

/// Encoded keys of one table: at least `from`, less than `to`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Range {
    from: Vec<u8>,
    to: Option<Vec<u8>>,
}

impl Range {
    /// Every key.
    pub(crate) fn all() -> Self {
        Range::default()
    }

    /// Keys that begin with the fields of `head`: `(app, _)` by `within(&app)`.
    pub(crate) fn within<K: Key>(head: &K) -> Self {
        let mut from = Vec::new();
        head.encode(&mut from);
        Range::starting_with(from)
    }

    /// Text or byte-string keys that begin with `prefix`.
    pub(crate) fn prefix(prefix: &[u8]) -> Self {
        let mut from = Vec::new();
        encode_bytes_prefix(prefix, &mut from);
        Range::starting_with(from)
    }

    /// Keys that have the fields of `head`, and then a text that begins with `prefix`.
    pub(crate) fn prefix_within<K: Key>(head: &K, prefix: &[u8]) -> Self {
        let mut from = Vec::new();
        head.encode(&mut from);
        encode_bytes_prefix(prefix, &mut from);
        Range::starting_with(from)
    }

    fn starting_with(from: Vec<u8>) -> Self {
        let to = after_prefix(&from);
        Range {
            from,
            to: (!to.is_empty()).then_some(to),
        }
    }

    /// Narrows to keys at least `key`.
    pub(crate) fn at_least<K: Key>(mut self, key: &K) -> Self {
        let mut bytes = Vec::new();
        key.encode(&mut bytes);
        self.from = self.from.max(bytes);
        self
    }

    /// Narrows to keys after `key`: where a page goes on. `key` must be a whole key of the table.
    pub(crate) fn after<K: Key>(mut self, key: &K) -> Self {
        let mut bytes = Vec::new();
        key.encode(&mut bytes);
        bytes.push(0);
        self.from = self.from.max(bytes);
        self
    }

    /// Narrows to keys after all of `inner`.
    pub(crate) fn beyond(mut self, inner: &Range) -> Self {
        if let Some(end) = &inner.to {
            self.from = self.from.max(end.clone());
        }
        self
    }

    /// Narrows to keys less than `key`.
    pub(crate) fn below<K: Key>(mut self, key: &K) -> Self {
        let mut bytes = Vec::new();
        key.encode(&mut bytes);
        self.to = Some(match self.to {
            Some(to) => to.min(bytes),
            None => bytes,
        });
        self
    }
}
