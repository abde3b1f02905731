//! Observations that other events carry. Runs before 1.1.0 have only these.

use std::ops::Range;

use kafka_protocol::messages::ApiKey;

use super::{Key, MOMENTS_MAX, Reporter, Sample, Signals, What, broker_code};
use crate::explanation::model::{Change, ChangeKind};
use chaos_common::clock::SECOND_US;
use chaos_common::ids::{AccessEvent, BrokerId};
use chaos_config::properties::server_config;
use chaos_kafka::wire::error::ErrorCode;
use chaos_kafka::wire::names::api_key;
use chaos_recording::apps::{AppEvent, AppSecond, ConnectionProblem, app_of_reader};
use chaos_recording::broker_second::Usage;
use chaos_recording::consumers::ConsumerSecond;
use chaos_recording::event::{Event, Phase, TimedEvent};
use chaos_recording::evidence::{Stage, one_line};
use chaos_recording::files::millis;
use chaos_recording::groups::{GroupEvent, ProcessState};
use chaos_recording::layer_events::ControllerChange;
use chaos_recording::second::GroupSecond;
use chaos_recording::steps::RunEvent;

/// The default of `max.request.size`. More free memory holds any batch.
const BATCH_BYTES_MAX: u64 = 1 << 20;

fn key(what: What, node: Option<BrokerId>) -> Key {
    Key {
        what,
        node,
        reporter: Reporter::OtherEvents,
        is_injected: false,
    }
}

/// The stage of a producer's `DisconnectCause`, or of a consumer's kind of error.
fn stage(cause: &str) -> Option<Stage> {
    match cause {
        "lost" | "disconnected" => Some(Stage::Established),
        "refused" | "setup_timeout" | "connect" => Some(Stage::Connect),
        "request_timeout" | "timed_out" => Some(Stage::Timeout),
        _ => None,
    }
}

impl Signals {
    pub(super) fn derive(&mut self, TimedEvent { time_us, event, .. }: &TimedEvent) {
        let once = Sample {
            second: time_us.div_euclid(SECOND_US),
            count: 1,
            max_us: 0,
        };
        match event {
            Event::PhaseStarted {
                phase: Phase::Drain | Phase::End,
            } => {
                self.closing_us.get_or_insert(*time_us);
            }
            Event::StepRequested { .. } | Event::PhaseStarted { .. } => {
                self.keep_around(once.second);
            }
            Event::Second(group) => self.add_producer_second(group),
            // A client gives its batches an error for a timeout or a disconnect too, so its own
            // report of the responses is better.
            Event::BatchError {
                group, node, code, ..
            } if ErrorCode(*code) != ErrorCode::NETWORK_EXCEPTION
                && !self.has_reported(group, Reporter::Client) =>
            {
                self.add(
                    Some(group),
                    key(
                        What::Error(*code, Some(ApiKey::Produce as i16)),
                        Some(*node),
                    ),
                    once,
                    "",
                );
            }
            Event::Disconnected {
                group, node, cause, ..
            } if app_of_reader(group).is_none() => {
                if let Some(stage) = stage(cause) {
                    self.add(Some(group), key(What::Failed(stage), Some(*node)), once, "");
                }
            }
            Event::RecordErrors {
                group,
                outcome,
                kind,
                code,
                text,
                count,
                first_us,
                ..
            } if matches!(outcome.as_str(), "failed" | "indeterminate") => {
                let what = broker_code(kind, *code).map_or_else(
                    || What::RecordsFailed(kind.clone()),
                    |code| What::Error(code, None),
                );
                let sample = Sample {
                    second: first_us.div_euclid(SECOND_US),
                    count: *count,
                    max_us: 0,
                };
                self.add(
                    Some(group),
                    Key {
                        reporter: Reporter::Records,
                        ..key(what, None)
                    },
                    sample,
                    text,
                );
            }
            Event::ConsumerSecond(consumer) => self.add_consumer_second(consumer),
            Event::ConsumerGroup(envelope) => {
                self.add_group_event(&envelope.group, &envelope.event, once);
            }
            Event::App(envelope) => {
                self.add_app_event(&envelope.app, &envelope.event, *time_us, once);
            }
            Event::Broker(sample) => {
                if let Some(usage) = &sample.usage {
                    self.add_usage(sample.node, sample.second, usage);
                }
            }
            Event::ControllerRecord(record) => self.add_controller_record(*time_us, &record.change),
            Event::Run(run) => {
                let RunEvent::Followers { samples } = &run.event else {
                    return;
                };
                for follower in samples.iter().flat_map(|sample| &sample.behind) {
                    self.add(None, key(What::Behind, Some(*follower)), once, "");
                }
            }
            _ => {}
        }
    }

    fn add_producer_second(&mut self, group: &GroupSecond) {
        if group.stalled_pairs > Some(0) {
            self.keep_around(group.second);
        }
        // This count includes any send of the Java client that is in progress at the end of
        // the second.
        if let Some(count @ 1..) = group.blocked_memory
            && group
                .buffer_free_bytes
                .is_none_or(|free| free < BATCH_BYTES_MAX)
            && !self.has_reported(&group.group, Reporter::Client)
        {
            self.add(
                Some(&group.group),
                key(What::BufferFull, None),
                Sample {
                    second: group.second,
                    count,
                    max_us: 0,
                },
                "",
            );
        }
    }

    fn add_consumer_second(&mut self, consumer: &ConsumerSecond) {
        if consumer.end_to_end_max_us > 0 {
            let sample = Sample {
                second: consumer.second,
                count: consumer.records,
                max_us: consumer.end_to_end_max_us,
            };
            self.add(
                Some(&consumer.group),
                key(What::Delivered, None),
                sample,
                "",
            );
        }
        for (kind, &count) in &consumer.errors {
            let what = kind
                .parse()
                .ok()
                .map(|code| What::Error(code, None))
                .or_else(|| stage(kind).map(What::Failed));
            let sample = Sample {
                second: consumer.second,
                count,
                max_us: 0,
            };
            if let Some(what) = what {
                self.add(Some(&consumer.group), key(what, None), sample, "");
            }
        }
    }

    fn add_group_event(&mut self, group: &str, event: &GroupEvent, once: Sample) {
        match event {
            GroupEvent::Joined { .. } => {
                self.add(Some(group), key(What::Rebalanced, None), once, "");
            }
            GroupEvent::Process {
                state: ProcessState::Exited,
                ..
            } => {
                self.add(Some(group), key(What::Exited, None), once, "");
            }
            // The joins that form the group are no change.
            GroupEvent::Formed { .. } => {
                if let Some(observed) = self.clients.get_mut(group) {
                    observed.remove(&key(What::Rebalanced, None));
                }
            }
            GroupEvent::Pause(pause) => {
                self.keep_around(once.second - pause.for_us / SECOND_US);
            }
            _ => {}
        }
    }

    fn add_app_event(&mut self, app: &str, event: &AppEvent, time_us: i64, once: Sample) {
        let mut failed = |stage, node: &BrokerId, text: &str| {
            self.add(Some(app), key(What::Failed(stage), Some(*node)), once, text);
        };
        match event {
            AppEvent::Problem {
                node,
                problem: ConnectionProblem::Tls(why),
                ..
            } => failed(Stage::Tls, node, why),
            AppEvent::Problem {
                node,
                problem: ConnectionProblem::Sasl(code),
                ..
            } => failed(Stage::Login, node, &ErrorCode(*code).name()),
            AppEvent::Access { node, what, .. } => match what {
                AccessEvent::LookupFailed => failed(Stage::Lookup, node, ""),
                AccessEvent::WrongPassword
                | AccessEvent::ExpiredToken
                | AccessEvent::LoginFailed => failed(Stage::Login, node, ""),
                AccessEvent::UntrustedCertificate => failed(Stage::Tls, node, ""),
                _ => {}
            },
            AppEvent::Throttled { api, node, for_us } => {
                self.add(
                    Some(app),
                    key(What::Throttled(Some(*api)), Some(*node)),
                    Sample {
                        max_us: for_us.unsigned_abs(),
                        ..once
                    },
                    "",
                );
            }
            AppEvent::Unanswered {
                api, node, for_us, ..
            } => self.add_unanswered(app, api, *node, &(time_us - for_us..time_us)),
            AppEvent::Second(second) => self.add_app_second(app, second),
            AppEvent::Stall(stall) => {
                self.keep_around(once.second - stall.for_us / SECOND_US);
                self.hangs.push((
                    app.to_owned(),
                    time_us - stall.for_us..time_us,
                    stall.symptom,
                ));
            }
            _ => {}
        }
    }

    pub(crate) fn add_unanswered(
        &mut self,
        app: &str,
        api: &str,
        node: BrokerId,
        during_us: &Range<i64>,
    ) {
        let sample = Sample {
            second: during_us.end.div_euclid(SECOND_US),
            count: 0,
            max_us: during_us.end.abs_diff(during_us.start),
        };
        let what = What::Responses(api_key(api));
        self.add(Some(app), key(what, Some(node)), sample, "");
    }

    /// Adds one second of a single instance. The other events do not tell the instances of an
    /// application apart.
    pub(crate) fn add_instance_second(&mut self, name: &str, app_second: &AppSecond) {
        self.add_app_second(name, app_second);
        for (stage, count) in [
            (Stage::Established, app_second.counts.lost_connections),
            (Stage::Connect, app_second.failed_connections_max),
        ] {
            if count > 0 {
                self.add(
                    Some(name),
                    key(What::Failed(stage), None),
                    Sample {
                        second: app_second.second,
                        count,
                        max_us: 0,
                    },
                    "",
                );
            }
        }
    }

    fn add_app_second(&mut self, app: &str, AppSecond { second, counts, .. }: &AppSecond) {
        if self.has_reported(app, Reporter::Wire) {
            return;
        }
        let sample = |count: &u64| Sample {
            second: *second,
            count: *count,
            max_us: 0,
        };
        for (api, count) in &counts.requests {
            let what = What::Responses(api_key(api));
            self.add(Some(app), key(what, None), sample(count), "");
        }
        for (error, count) in &counts.errors {
            let Some(code) = error.code else {
                continue;
            };
            let api = error.api;
            // Batch errors report the same errors together with their broker, so these would be
            // counted twice.
            let is_of_batches =
                |key: &Key| key.what == What::Error(code.0, api) && key.node.is_some();
            if !code.is_protocol_step(api)
                && !self
                    .clients
                    .get(app)
                    .is_some_and(|known| known.keys().any(is_of_batches))
            {
                self.add(
                    Some(app),
                    key(What::Error(code.0, api), None),
                    sample(count),
                    "",
                );
            }
        }
    }

    fn has_reported(&self, client: &str, reporter: Reporter) -> bool {
        self.clients
            .get(client)
            .is_some_and(|observed| observed.keys().any(|key| key.reporter == reporter))
    }

    pub(super) fn add_usage(&mut self, node: BrokerId, second: i64, usage: &Usage) {
        if let Some((used_us, passed_us)) = self
            .usage
            .insert(node, *usage)
            .and_then(|before| usage.cpu_since(&before))
        {
            let max_us = used_us.saturating_mul(SECOND_US.unsigned_abs()) / passed_us;
            self.add(
                None,
                key(What::Cpu, Some(node)),
                Sample {
                    second,
                    count: 1,
                    max_us,
                },
                "",
            );
        }
    }

    fn add_controller_record(&mut self, time_us: i64, change: &ControllerChange) {
        let (property, description) = match change {
            ControllerChange::Config {
                kind,
                name,
                key,
                value,
            } => {
                let owner = if name.is_empty() {
                    format!("every {kind}")
                } else {
                    format!("{kind} {name}")
                };
                let description = match value {
                    // Runs before 1.1.0 stored every value.
                    Some(value) => {
                        format!("{owner} got {key}={}", server_config::shown(key, value))
                    }
                    None => format!("{key} of {owner} changed"),
                };
                (key, description)
            }
            ControllerChange::FeatureLevel { feature, level } => (
                feature,
                format!("the feature {feature} went to level {level}"),
            ),
            _ => return,
        };
        if self.moments.len() < MOMENTS_MAX {
            let change = Change::in_cluster(
                ChangeKind::Config,
                &[],
                millis(time_us)..millis(time_us),
                one_line(&description).into(),
            );
            self.moments.push(Change {
                code: Some(property.to_string()),
                ..change
            });
        }
    }
}
