//! A view that counts the rows it reads, as a measure of work that does not depend on timing.

use super::{Fault, Order, ValueVisitor, View, Visit};
use std::cell::Cell;

pub struct CountingView<'a>(pub &'a dyn View, pub &'a Cell<usize>);

impl View for CountingView<'_> {
    fn find(&self, key: &[u8], found: ValueVisitor<'_>) -> Result<(), Fault> {
        self.1.update(|rows| rows + 1);
        self.0.find(key, found)
    }

    fn scan(&self, from: &[u8], to: &[u8], order: Order, visit: Visit<'_>) -> Result<(), Fault> {
        self.0.scan(from, to, order, &mut |key, value| {
            self.1.update(|rows| rows + 1);
            visit(key, value)
        })
    }
}
