//! Tests of the producer with its driver against scripted brokers, in virtual time.

pub(crate) mod client;
pub(crate) mod fake;

mod authentication;
mod faults;
mod first_send;
mod flow_control;
mod many_senders;
mod metadata_refresh;
mod wrong_bootstrap;
