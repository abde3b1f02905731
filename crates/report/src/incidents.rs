//! `incidents.csv`: one row for each incident.

use std::path::Path;

use chaos_analysis::findings::Findings;
use chaos_analysis::incident::model::Incident;
use chaos_common::digits::joined;
use chaos_recording::error::Result;
use chaos_recording::files::{cell, replace_table};

pub(super) const INCIDENTS: &str = "incidents.csv";

const COLUMNS: &str = "incident,name,steps,start_ms,end_ms,cause,layer,node,group,partition,\
                       stalled_pairs,total_pairs,never_recovered,longest_outage_ms,is_partial,\
                       overlap_incidents,overlap_outage_ms,breakdown,advice";

pub(super) fn write(folder: &Path, findings: &Findings) -> Result<()> {
    if !findings.consumer_groups.is_empty() {
        super::group_files::write(folder, &findings.consumer_groups)?;
        let rows = findings
            .incidents
            .iter()
            .flat_map(Incident::rows)
            .filter(Incident::is_of_group);
        replace_table(
            &folder.join("group-incidents.csv"),
            COLUMNS,
            rows.map(|row| cells(&row)),
        )?;
    }
    if !findings.apps.is_empty() {
        super::app_files::write(folder, &findings.apps)?;
    }
    if !findings.flows.is_empty() {
        super::text::flows::write_csv(folder, findings)?;
    }
    replace_table(
        &folder.join(INCIDENTS),
        COLUMNS,
        findings.incidents.iter().map(cells),
    )
}

fn cells(incident: &Incident) -> [String; 19] {
    let overlap = incident.overlap.as_ref();
    [
        incident.incident.to_string(),
        incident.name.clone(),
        joined(&incident.steps, " "),
        incident.start_ms.to_string(),
        cell(incident.end_ms),
        incident.cause.code(),
        cell(incident.layer.as_ref()),
        cell(incident.node),
        cell(incident.group.as_ref()),
        cell(incident.partition.as_ref()),
        incident.stalled_pairs.to_string(),
        incident.total_pairs.to_string(),
        incident.never_recovered.to_string(),
        incident.longest_outage_ms.to_string(),
        incident.is_partial.to_string(),
        cell(overlap.map(|overlap| joined(&overlap.incidents, " "))),
        cell(overlap.map(|overlap| overlap.outage_ms)),
        joined(
            incident
                .by_cause()
                .iter()
                .map(|(cause, ms)| format!("{}={ms}", cause.code())),
            " ",
        ),
        joined(incident.advice.iter().map(|advice| &advice.setting), "; "),
    ]
}
