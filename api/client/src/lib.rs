//! The wire types of the HTTP API, and the client library.
