//! Runs the assignment of one node and reports on it.
