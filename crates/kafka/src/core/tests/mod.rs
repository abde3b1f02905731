//! Tests of the core's rules, one per rule, with simulated time.

mod lab;
mod leader_hints;
mod machine;
mod metadata_rules;
mod open_batch;
mod partition_choice;
mod produce_rules;
mod producer_id_rules;
mod random_events;
mod record_outcomes;
mod refresh_rules;
mod rows;
mod sequence_rules;
mod split_rules;
mod world;
