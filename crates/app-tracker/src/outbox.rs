//! Events that wait to be emitted. Applications start before the run's time origin is fixed, so
//! times are absolute until then.

use chaos_common::clock::Moment;
use chaos_common::ids::{ProducerIndex, TopicPartition};
use chaos_recording::apps::{AppEvent, AppKind, Exchange, Firing, reader_of};
use chaos_recording::event::Event;
use chaos_recording::groups::GroupEvent;

/// Enough for a start-up of a minute, and no more than the event stream accepts at once.
const WAITING_MAX: usize = 50_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// An application, known only from its traffic.
    #[default]
    App,
    /// Java or librdkafka producers, which do not report their leaders and routes.
    ForeignProducers,
    /// Native producers or a consumer group, whose own events are complete.
    Complete,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Gap {
    pub(super) last_ok: Option<Moment>,
    pub(super) from: Moment,
    pub(super) first_error: Option<Moment>,
    /// `None`: service did not return.
    pub(super) until: Option<Moment>,
}

impl Gap {
    /// A gap without a request or an error.
    pub(super) fn silence(from: Moment, until: Option<Moment>) -> Self {
        Self {
            last_ok: Some(from),
            from,
            first_error: None,
            until,
        }
    }
}

#[derive(Debug, Default)]
pub struct Outbox {
    pub(super) name: String,
    pub role: Role,
    waiting: Vec<(Moment, Event)>,
    lost: u64,
    /// The start of the load and of the `steady` phase.
    pub(super) times: Option<(Moment, Moment)>,
    /// The stalls of reads have been concluded.
    pub(super) ignores_read_stalls: bool,
}

pub(super) fn absolute_us(at: Moment) -> i64 {
    at.micros_from(Moment(0))
}

impl Outbox {
    pub(super) fn new(name: &str, role: Role, at: Moment) -> Self {
        let mut this = Self {
            name: name.to_owned(),
            role,
            ..Self::default()
        };
        let is_app = role == Role::App;
        let kind = if is_app {
            AppKind::Process
        } else {
            AppKind::Group
        };
        this.event(
            at,
            AppEvent::Started {
                kind,
                tracks_progress: is_app,
                has_history: is_app,
            },
        );
        this
    }

    pub(crate) fn event(&mut self, at: Moment, event: AppEvent) {
        self.push(at, event.of(&self.name));
    }

    /// An event of the kind that consumer groups write. A group behind the proxy writes its own.
    pub(super) fn group(&mut self, at: Moment, event: GroupEvent) {
        if self.role == Role::App {
            self.push(at, event.of(&self.name));
        }
    }

    /// The group and producer under which read stalls are recorded.
    pub(super) fn reader(&self) -> (String, ProducerIndex) {
        (reader_of(&self.name), ProducerIndex(0))
    }

    /// An event of the kind that producer groups write.
    pub(super) fn client_event(&mut self, at: Moment, event: Event) {
        use Event::*;
        let is_missing = matches!(
            event,
            LeaderSeen { .. }
                | RouteChanged { .. }
                | DeliveredAfterChange { .. }
                | BatchError { .. }
                | Disconnected { .. }
        );
        if self.role == Role::App || (self.role == Role::ForeignProducers && is_missing) {
            self.push(at, event);
        } else {
            self.event(
                at,
                AppEvent::Observed {
                    observed: Box::new(event),
                },
            );
        }
    }

    pub(super) fn gap(
        &mut self,
        at: Moment,
        (group, producer): (String, ProducerIndex),
        topic_partition: &TopicPartition,
        gap: Gap,
    ) {
        let [last_ok_us, first_error_us, first_ok_us] =
            [gap.last_ok, gap.first_error, gap.until].map(|at| at.map(absolute_us));
        let topic = topic_partition.topic.clone();
        let partition = topic_partition.partition;
        let first_due_us = absolute_us(gap.from);
        self.client_event(
            at,
            Event::Gap {
                group,
                producer,
                topic,
                partition,
                last_ok_us,
                first_due_us,
                first_error_us,
                first_ok_us,
            },
        );
    }

    pub(super) fn push(&mut self, at: Moment, event: Event) {
        if self.waiting.len() < WAITING_MAX {
            self.waiting.push((at, event));
        } else {
            self.lost += 1;
        }
    }

    /// The events with their times in the run, once the load has started. Those from before that
    /// get its start as their time.
    pub fn take(&mut self) -> Vec<(i64, Event)> {
        let Some((load_start, steady)) = self.times else {
            return Vec::new();
        };
        let in_run = |time_us: i64| absolute_us(load_start).max(time_us) - absolute_us(steady);
        let mut events = Vec::new();
        for (at, mut event) in self.waiting.drain(..) {
            rebase(&mut event, &|time_us| *time_us = in_run(*time_us));
            if let Event::App(app) = &mut event
                && let AppEvent::Fired(Firing { earlier_us, .. })
                | AppEvent::Exchange(Exchange { earlier_us, .. }) = &mut app.event
            {
                *earlier_us = load_start.since(at).as_micros() as i64;
            }
            events.push((in_run(absolute_us(at)), event));
        }
        let last_us = events.last().map_or(in_run(0), |(at_us, _)| *at_us);
        let count = std::mem::take(&mut self.lost);
        if count > 0 {
            events.push((last_us, Event::EventsLost { count }));
        }
        events
    }
}

fn rebase(event: &mut Event, shift: &dyn Fn(&mut i64)) {
    match event {
        Event::Gap {
            last_ok_us,
            first_due_us,
            first_error_us,
            first_ok_us,
            ..
        } => {
            for item in [last_ok_us, first_error_us, first_ok_us]
                .into_iter()
                .flatten()
                .chain([first_due_us])
            {
                shift(item);
            }
        }
        Event::PartitionFirstUsed { due_us, .. } | Event::DeliveredAfterChange { due_us, .. } => {
            shift(due_us);
        }
        Event::RecordErrors {
            first_us, last_us, ..
        } => {
            for item in [first_us, last_us] {
                shift(item);
            }
        }
        Event::App(app) => {
            if let AppEvent::Observed { observed } = &mut app.event {
                rebase(observed, shift);
            }
        }
        _ => {}
    }
}
