//! Fills the table of groups from a run's findings.

use super::{BySetting, GroupRow, NewPartitions, RequestRate, Wait};
use crate::compare::refresh::RefreshGroup;
use crate::count::Count;
use crate::findings::{GroupFinding, StepFinding};
use crate::problems::Kind;
use crate::settings::setting_name;
use crate::{Analysis, Findings};
use chaos_model::{MetricId, ProducerSpec, Since, Statistic};
use chaos_plan::vary::{UNSET, differences};
use chaos_recording::files::millis;

impl BySetting {
    pub(crate) fn of(analysis: &Analysis, findings: &Findings) -> Option<Self> {
        let settings = &analysis.settings;
        let plan = settings.plan.as_ref()?;
        let written = settings.written.get("producers")?.as_array()?;
        let tables = Vec::from_iter(written.iter().filter_map(toml::Value::as_table));
        let warmup = plan.phases.warmup.as_secs_f64();
        let refreshes = Vec::from_iter(
            plan.producers
                .iter()
                .map(|spec| RefreshGroup::of(spec, warmup)),
        );
        let periods = Vec::from_iter(refreshes.iter().flatten().map(|refresh| refresh.period));
        let has_several_periods = periods
            .iter()
            .any(|period| period.total_cmp(&periods[0]).is_ne());

        let mut setting = None;
        let mut groups = Vec::new();
        let values = differences(&tables, &["name"]);
        for ((spec, differing), refresh) in plan.producers.iter().zip(&values).zip(refreshes) {
            let [(path, value)] = &differing[..] else {
                return None;
            };
            setting = Some(setting_name(path).to_owned());
            let group = findings
                .groups
                .iter()
                .find(|group| group.name == spec.name)?;
            let refresh = refresh.filter(|_| has_several_periods);
            groups.push(GroupRow {
                value: Some(value.clone()).filter(|value| value != UNSET),
                metadata_requests: refresh.map(|refresh| request_rate(spec, refresh, findings)),
                new_partitions: new_partitions(&spec.name, findings, millis(analysis.end_us())),
                ..GroupRow::of(group, findings)
            });
        }
        // Groups that write to different topics, or at different times, are no comparison.
        let setting = setting.filter(|name| name != "topics" && !name.starts_with("active."))?;
        Some(Self {
            setting,
            stalling_action: stalling_action(findings),
            groups,
        })
    }
}

impl GroupRow {
    fn of(group: &GroupFinding, findings: &Findings) -> Self {
        let name = &group.name;
        let count = |kind: Kind| {
            findings
                .account(name)
                .map_or(Count::UNKNOWN, |account| account.count(kind.metric()))
        };
        Self {
            group: name.clone(),
            value: None,
            new_partitions: None,
            stall: stall(name, findings),
            outage_threshold_ms: group.outage_threshold_ms,
            metadata_requests: None,
            latency_p99_us: group
                .latency
                .baseline
                .response
                .map(|latency| latency.p99_us)
                .filter(|p99_us| {
                    let metric = MetricId::Latency(Since::Due, Statistic::P99);
                    findings.lateness.distortion_us(metric, *p99_us).is_none()
                }),
            lost: count(Kind::Lost),
            failed: count(Kind::Failed),
            duplicated: count(Kind::Duplicated),
        }
    }
}

/// After the first step that added partitions.
fn new_partitions(group: &str, findings: &Findings, load_end_ms: i64) -> Option<NewPartitions> {
    let growth = findings
        .growth
        .iter()
        .find(|growth| growth.group == group)?;
    let step = findings
        .steps
        .iter()
        .find(|step| step.step == growth.step)?;
    let added_ms = step
        .observed_ms
        .or(step.acknowledged_ms)
        .unwrap_or(step.requested_ms);
    let requests = findings.steps.iter().map(|next| next.requested_ms);
    let next_ms = requests
        .filter(|ms| *ms > added_ms)
        .min()
        .unwrap_or(load_end_ms);
    let limit_ms = next_ms - added_ms;
    let is_unaware = growth.never > 0 || growth.cached_ms.is_some_and(|ms| ms.max > limit_ms);
    if growth.used_ms.is_none() && !is_unaware {
        return None;
    }
    let used = growth
        .used_ms
        .filter(|used| used.count == growth.producers && used.max <= limit_ms);
    Some(NewPartitions {
        used: Wait {
            ms: used.map_or(limit_ms, |used| used.max),
            has_ended: used.is_some(),
        },
        by_periodic_refresh: growth.by_reason.get("age") == Some(&growth.producers),
    })
}

/// The steps whose stalls count. The wait for new partitions has a column of its own.
fn faults(findings: &Findings) -> impl Iterator<Item = &StepFinding> {
    let adds_partitions = |step: &StepFinding| {
        findings
            .growth
            .iter()
            .any(|growth| growth.step == step.step)
    };
    findings
        .steps
        .iter()
        .filter(move |step| !step.has_parts && !adds_partitions(step))
}

fn stall(group: &str, findings: &Findings) -> Option<Wait> {
    if findings.unacknowledged.iter().any(|name| name == group) {
        return None;
    }
    let of_steps = faults(findings).flat_map(|step| &step.outages);
    let outages = Vec::from_iter(of_steps.filter(|outages| outages.group == group));
    Some(Wait {
        ms: outages
            .iter()
            .filter_map(|outages| Some(outages.outage_ms?.max))
            .max()?,
        has_ended: outages.iter().all(|outages| outages.never_recovered == 0),
    })
}

fn stalling_action(findings: &Findings) -> Option<String> {
    let begins_stall = |step: &&StepFinding| {
        step.outages
            .iter()
            .any(|outages| outages.stalled > outages.began_before)
    };
    let mut actions = faults(findings)
        .filter(begins_stall)
        .map(|step| &step.action);
    let first = actions.next()?;
    actions.all(|action| action == first).then(|| first.clone())
}

fn request_rate(spec: &ProducerSpec, refresh: RefreshGroup, findings: &Findings) -> RequestRate {
    let baseline = findings.storm.iter().find(|part| part.part == "baseline");
    let measured = baseline.and_then(|baseline| {
        let seconds = baseline.seconds as f64;
        let clients = baseline
            .clients
            .iter()
            .find(|clients| clients.group == spec.name)?;
        let requests = clients
            .requests
            .filter(|_| seconds >= refresh.window_needed())?;
        Some(requests as f64 / seconds / refresh.clients)
    });
    RequestRate {
        per_second_per_1000_clients: 1_000.0 * measured.unwrap_or(1.0 / refresh.period),
        is_calculated: measured.is_none(),
    }
}
