//! Reads configuration: `grammar` checks TOML against declared keys and reports all problems with
//! their places, and `properties` knows the properties of Kafka's brokers, topics and clients.
//!
//! It uses `common` and `model`.

pub mod grammar;
pub mod properties;
