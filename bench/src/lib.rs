//! The code that the benchmark programs share.

pub mod machine;
