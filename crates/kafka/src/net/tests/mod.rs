//! Tests of the producer with its driver against scripted brokers, in virtual time.

mod authentication;
mod client;
mod faults;
mod first_send;
mod flow_control;
mod many_senders;
mod metadata_refresh;
mod wrong_bootstrap;
