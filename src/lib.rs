//! `chaos` runs load and faults against real Kafka brokers. It shows what clients lose when the cluster changes, for how long, and which
//! layer delays the change.
//!
//! ```text
//! plan -> cluster -> (fault || load || probe) -> record -> analyze -> report        joined by run/
//! ```
//!
//! | module | what it is |
//! |---|---|
//! | `model`, `grammar`, `properties` | the parts of a checked plan, the reader of its TOML, and Kafka's properties |
//! | [`plan`] | the plan language: its sections, checks and variants |
//! | [`kafka`] | the producer (a sans-IO core and its driver), the wire, admin requests; knows no plans, Docker or reports |
//! | [`cluster`] | Kafka nodes in containers: up, ready, down, faults on a node |
//! | `step` | one module per kind of step: grammar, checks, injection, confirmation, undo |
//! | [`fault`] | schedules and runs steps, and undoes the faults that are left |
//! | [`load`] | due times, keys and payloads (pure) |
//! | [`audit`] | checks topics against the outcomes that clients reported, record by record |
//! | [`engine`] | the clients that generate a group's load, and their metrics |
//! | `worker` | runs clients in other processes or in Kubernetes pods |
//! | [`probe`] | polls each broker for its own view of the cluster |
//! | [`record`] | events, histograms, the run's folder and files |
//! | [`analyze`] | incremental folds over events: outages, counts, verdict |
//! | [`report`] | the final reports |
//! | [`ui`] | live progress during a run |
//! | [`run`] | orchestrates all other modules, for single runs and comparisons |
//! | [`cli`] | one file per command |
//! | `compat` | the released types and encodings, converted at the public entry points |

pub mod analyze;
pub mod audit;
pub mod bounded;
pub mod cli;
pub mod clock;
pub mod cluster;
pub mod compat;
pub mod digits;
pub mod engine;
pub mod fault;
pub mod grammar;
pub mod gzip;
pub mod hunt;
pub mod ids;
pub mod judge;
pub mod kafka;
pub mod load;
pub mod masking;
pub mod member;
pub mod model;
pub mod ordering;
pub mod plan;
pub mod probe;
pub mod properties;
pub mod record;
pub mod report;
pub mod run;
pub mod sorted_map;
pub mod step;
pub mod ui;
pub mod varint;
pub mod worker;
