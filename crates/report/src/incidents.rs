//! `incidents.csv`: one row for each incident.

use std::path::Path;

use chaos_analysis::Findings;
use chaos_analysis::incident::model::IncidentRow;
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
        let rows = findings.incident_rows().into_iter();
        let rows = rows.filter(|row| row.outage.is_of_group());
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
        findings
            .incidents
            .iter()
            .map(|incident| cells(&incident.overall_row())),
    )
}

fn cells(row: &IncidentRow<'_>) -> [String; 19] {
    let (incident, outage) = (row.incident, row.outage);
    let overlap = outage.overlap.as_ref();
    [
        incident.number.to_string(),
        row.name.clone(),
        joined(&incident.steps, " "),
        incident.start_ms.to_string(),
        cell(incident.end_ms),
        outage.cause.code(),
        cell(outage.layer.as_ref()),
        cell(outage.node),
        cell(outage.group.as_ref()),
        cell(outage.partition.as_ref()),
        outage.stalled_pairs.to_string(),
        outage.total_pairs.to_string(),
        outage.never_recovered.to_string(),
        outage.longest_outage_ms.to_string(),
        outage.is_partial.to_string(),
        cell(overlap.map(|overlap| joined(&overlap.incidents, " "))),
        cell(overlap.map(|overlap| overlap.outage_ms)),
        joined(
            outage
                .by_cause()
                .iter()
                .map(|(cause, ms)| format!("{}={ms}", cause.code())),
            " ",
        ),
        joined(outage.advice.iter().map(|advice| &advice.setting), "; "),
    ]
}
