//! The wait states of a client in a stall, for each instance of an application.

use std::ops::Range;

use crate::Analysis;
use crate::evidence::Signals;
use crate::explanation::model::{CauseSegment, WaitState};
use chaos_app_tracker::loops::by_instance;

impl Analysis {
    pub(crate) fn wait_states(&self, client: &str, stall: &[CauseSegment]) -> Vec<WaitState> {
        let Some((first, last)) = stall.first().zip(stall.last()) else {
            return Vec::new();
        };
        let stall_ms = first.start_ms..last.start_ms + last.duration_ms;
        let Some((app, waits)) = self.apps.process(client).zip(self.apps.waits.get(client)) else {
            return self.signals.wait_states(client, &stall_ms, None);
        };
        let down = |instance: u32| -> Vec<Range<i64>> {
            waits
                .down
                .iter()
                .filter(|(down_instance, _)| *down_instance == instance)
                .map(|(_, during)| during.clone())
                .collect()
        };
        let instances = by_instance(&app.seconds);
        // The observations of a whole application also have the brokers and their messages.
        if instances.len() <= 1 {
            return self.signals.wait_states(
                client,
                &stall_ms,
                Some(&down(instances.keys().next().copied().unwrap_or(0))),
            );
        }
        let mut all = Vec::new();
        for (instance, seconds) in instances {
            let name = format!("{client}/{instance}");
            let mut instance_signals = Signals::default();
            for second in &seconds {
                instance_signals.add_instance_second(&name, second);
            }
            for request in waits
                .unanswered
                .iter()
                .filter(|request| request.instance == instance)
            {
                instance_signals.add_unanswered(&name, &request.api, request.node, &request.during);
            }
            let states = instance_signals.wait_states(&name, &stall_ms, Some(&down(instance)));
            all.extend(states.into_iter().map(|state| WaitState {
                instance: Some(instance),
                ..state
            }));
        }
        all
    }
}
