//! Git's smart HTTP protocol and the repositories that the cluster hosts.
