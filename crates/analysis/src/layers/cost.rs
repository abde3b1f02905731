//! The cost of probing the layers.

use std::collections::BTreeMap;

use super::results::ProbeFinding;
use crate::known::Known;
use chaos_recording::counts::add_all;
use chaos_recording::layer_events::ProbeSecond;

/// CPU time summed over seconds. Unknown if any second's is.
#[derive(Clone, Debug, Default)]
struct Cpu {
    seconds: u64,
    us: Known<u64>,
}

/// The most probe timeouts that are reported.
const GAVE_UP_MAX: usize = 10;

#[derive(Clone, Debug, Default)]
pub(crate) struct ProbeCost {
    requests: BTreeMap<String, u64>,
    request_bytes: u64,
    response_bytes: u64,
    quiet: Cpu,
    fast: Cpu,
    gave_up: Vec<(i64, String)>,
}

impl ProbeCost {
    pub(crate) fn fold(&mut self, second: &ProbeSecond) {
        add_all(&mut self.requests, &second.requests);
        self.request_bytes += second.request_bytes;
        self.response_bytes += second.response_bytes;
        if let Some(unsettled) = second.unsettled.as_ref()
            && self.gave_up.len() < GAVE_UP_MAX
        {
            self.gave_up.push((second.second, unsettled.clone()));
        }
        let cpu = if second.fast_ms == 0 {
            &mut self.quiet
        } else {
            &mut self.fast
        };
        cpu.seconds += 1;
        cpu.us.add(second.cpu_us, |sum, us| *sum += us);
    }

    /// `None` if no probe ran.
    pub(crate) fn finding(&self) -> Option<ProbeFinding> {
        (self.quiet.seconds + self.fast.seconds > 0).then(|| ProbeFinding {
            requests: self.requests.clone(),
            request_bytes: self.request_bytes,
            response_bytes: self.response_bytes,
            quiet_cpu_percent: self.quiet.percent(),
            fast_cpu_percent: self.fast.percent(),
            fast_seconds: self.fast.seconds,
            gave_up: self
                .gave_up
                .iter()
                .map(|(second, what)| format!("at {second} s: {what}"))
                .collect(),
        })
    }
}

impl Cpu {
    /// Rounded to one decimal.
    fn percent(&self) -> Option<f64> {
        if self.seconds == 0 {
            return None;
        }
        let us = self.us.get()?;
        // us / seconds / 10^4 is the percentage, so dividing by 10^3 instead gives tenths of a
        // percent.
        let tenths = u32::try_from((us + self.seconds * 500) / (self.seconds * 1_000)).ok()?;
        Some(f64::from(tenths) / 10.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_recording::event::Event;
    use chaos_recording::sample::Sample;

    #[test]
    fn cpu_is_reported_separately_for_quiet_and_fast_seconds() {
        let stream = Sample::new(&[])
            .probes(0, 10, 20, 12_340, 0)
            .probes(10, 12, 300, 150_000, 900);
        let mut cost = ProbeCost::default();
        assert_eq!(cost.finding(), None);
        for timed in &stream.events {
            if let Event::ProbeSecond(second) = &timed.event {
                cost.fold(second);
            }
        }
        let finding = cost.finding().unwrap();
        assert_eq!(
            (
                finding.quiet_cpu_percent,
                finding.fast_cpu_percent,
                finding.fast_seconds
            ),
            (Some(1.2), Some(15.0), 2)
        );
        assert_eq!(
            (
                finding.requests["Metadata"],
                finding.request_bytes,
                finding.response_bytes
            ),
            (800, 32_000, 320_000)
        );
        cost.fold(&ProbeSecond::default());
        assert_eq!(cost.finding().unwrap().quiet_cpu_percent, None);
    }
}
