//! Sets of numbered writes, which stand for the content of directories, dumps and WAL.

use std::fmt;

/// How many numbers a message lists.
const LISTED_MAX: usize = 6;

#[derive(Debug, Clone, Default)]
pub struct Writes(Vec<u64>);

impl Writes {
    pub fn insert(&mut self, write: u32) {
        let word = write as usize / 64;
        self.0.resize(self.0.len().max(word + 1), 0);
        self.0[word] |= 1 << (write % 64);
    }

    pub fn add(&mut self, other: &Writes) {
        self.0.resize(self.0.len().max(other.0.len()), 0);
        for (own, other) in self.0.iter_mut().zip(&other.0) {
            *own |= other;
        }
    }

    pub fn without(&self, other: &Writes) -> Writes {
        let others = other.0.iter().chain(std::iter::repeat(&0));
        Writes(
            self.0
                .iter()
                .zip(others)
                .map(|(own, other)| own & !other)
                .collect(),
        )
    }

    pub fn among(&self, other: &Writes) -> Writes {
        Writes(
            self.0
                .iter()
                .zip(&other.0)
                .map(|(own, other)| own & other)
                .collect(),
        )
    }

    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|word| *word == 0)
    }

    pub fn includes(&self, other: &Writes) -> bool {
        other.without(self).is_empty()
    }

    pub fn count(&self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }
}

impl FromIterator<u32> for Writes {
    fn from_iter<T: IntoIterator<Item = u32>>(numbers: T) -> Self {
        let mut writes = Writes::default();
        numbers.into_iter().for_each(|write| writes.insert(write));
        writes
    }
}

impl fmt::Display for Writes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let numbers = (0..self.0.len() * 64).filter(|write| self.0[write / 64] >> (write % 64) & 1 == 1);
        let listed = Vec::from_iter(numbers.take(LISTED_MAX).map(|write| write.to_string()));
        write!(f, "{}", listed.join(", "))?;
        match self.count() as usize - listed.len() {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}
