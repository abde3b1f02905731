//! The sequence diagram of a finding: the application on the left, the brokers on the right.

use maud::{Markup, html};

use chaos_hunt::Message;

pub(super) fn diagram(sequence: &[Message]) -> Markup {
    let time = |at_ms: &i64| format!("{:.2} s", *at_ms as f64 / 1e3);
    html! {
        table class="sequence" {
            caption { "Requests and responses around the fault" }
            thead {
                tr {
                    th scope="col" { "time" }
                    th scope="col" { "process" }
                    th scope="col" { "exchange" }
                    th scope="col" { "broker" }
                }
            }
            tbody { @for message in sequence { @match message {
                Message::Exchange {
                    at_ms, instance, broker, api, response, is_success, count
                } => tr {
                    td { (time(at_ms)) }
                    td { "app/" (instance) }
                    td class="arrows" {
                        div class="request" { (api) @if *count > 1 { " × " (count) } }
                        div.response.failed[!is_success] { (response) }
                    }
                    td { (broker) @if *count > 1 { ", …" } }
                },
                Message::Fault { at_ms, description } => tr class="fault" {
                    td { (time(at_ms)) } td colspan="3" { "Fault: " (description) }
                },
                Message::Omitted { count } => tr { td {} td colspan="3" { (count) " more rows" } },
            } } }
        }
    }
}
