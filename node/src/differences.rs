//! Finds what has changed between two maps whose unchanged values keep their addresses.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The entries that were set, or removed (`None`). It compares no values and copies nothing.
pub fn differences<'a, K: Ord, V>(
    old: &'a BTreeMap<K, Arc<V>>,
    new: &'a BTreeMap<K, Arc<V>>,
) -> impl Iterator<Item = (&'a K, Option<&'a Arc<V>>)> {
    let is_same = std::ptr::eq(old, new);
    let (mut old, mut new) = (old.iter().peekable(), new.iter().peekable());
    std::iter::from_fn(move || {
        if is_same {
            return None;
        }
        loop {
            let order = match (old.peek(), new.peek()) {
                (Some((before, _)), Some((after, _))) => before.cmp(after),
                (Some(_), None) => Ordering::Less,
                (None, _) => Ordering::Greater,
            };
            if order == Ordering::Less {
                return old.next().map(|(key, _)| (key, None));
            }
            let before = old.next_if(|_| order == Ordering::Equal);
            let (key, value) = new.next()?;
            if before.is_none_or(|(_, before)| !Arc::ptr_eq(before, value)) {
                return Some((key, Some(value)));
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_replaced_and_removed_entries_differ() {
        let old = BTreeMap::from([1, 2, 3, 6].map(|key| (key, Arc::new(key))));
        let mut new = old.clone();
        new.retain(|key, _| [2, 3].contains(key));
        new.extend([(3, Arc::new(30)), (4, Arc::new(40))]);
        let found = Vec::from_iter(differences(&old, &new).map(|(key, value)| (*key, value.map(|it| **it))));
        assert_eq!(found, [(1, None), (3, Some(30)), (4, Some(40)), (6, None)]);
        assert_eq!(differences(&new, &new.clone()).count(), 0);
    }
}
