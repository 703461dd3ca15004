//! Fuzzes the parsers that the members of a team can reach, by editing valid inputs.
//!
//! No input may cause a panic, or make a parser allocate more than is proportional to its size. The allocations also stand for the
//! parser's time, because they do not depend on the load of the machine. `make fuzz` runs more cases than `make test`.
#![cfg(test)]

mod edits;
mod targets;

use edits::Edit;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};

/// What any input may allocate in total. The parsers stop expanding aliases and variables at 32 MiB.
const FIXED_BYTES: u64 = 256 << 20;
const BYTES_PER_INPUT_BYTE: u64 = 2048;

struct Target<'a> {
    /// Valid inputs.
    samples: &'a [&'a [u8]],
    /// Pieces of the syntax, to insert.
    tokens: &'static [&'static str],
    /// Returns whether the input is accepted.
    parse: fn(&[u8]) -> bool,
}

fn setting(name: &str, default: u32) -> u32 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

impl Target<'_> {
    fn check(&self, input: &[u8]) -> Result<(), TestCaseError> {
        let allocated = allocation_counter::measure(|| {
            (self.parse)(input);
        });
        let limit = FIXED_BYTES + input.len() as u64 * BYTES_PER_INPUT_BYTE;
        prop_assert!(
            allocated.bytes_total <= limit,
            "{} bytes are allocated for these {}: {:.2000}",
            allocated.bytes_total,
            input.len(),
            String::from_utf8_lossy(input)
        );
        Ok(())
    }

    fn fuzz(&self) {
        for sample in self.samples {
            assert!((self.parse)(sample), "{}", String::from_utf8_lossy(sample));
        }
        let mut runner = TestRunner::new(Config {
            cases: setting("ONWARD_FUZZ_COUNT", 300),
            rng_seed: RngSeed::Fixed(setting("ONWARD_FUZZ_SEED", 1).into()),
            failure_persistence: None,
            ..Config::default()
        });
        let edits = prop::collection::vec(Edit::strategy(self.tokens), 1..6);
        let result = runner.run(&(0..self.samples.len(), edits), |(sample, edits)| {
            let mut input = self.samples[sample].to_vec();
            edits.iter().for_each(|edit| edit.apply(&mut input));
            self.check(&input)
        });
        result.unwrap_or_else(|failure| panic!("{failure}"));
    }
}
