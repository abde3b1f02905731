//! A run's metrics in the Prometheus text format 0.0.4, for `chaos run --metrics`.
//!
//! An unknown value has no sample; it is never reported as 0. Names, labels and units are an
//! interface: `docs/reference/output.md` lists them, and a test checks that list.

mod families;
pub mod groups;
#[cfg(test)]
mod tests;

use prometheus::TextEncoder;
use prometheus::proto::{
    Bucket, Counter, Gauge, Histogram, LabelPair, Metric, MetricFamily, MetricType,
};

use chaos_analysis::live::LiveGroup;
use chaos_analysis::meters::{Classes, Meters};

/// The text's media type.
pub const MEDIA_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Renders all metrics. Every line ends with a newline.
pub fn text(meters: &Meters, live: &[LiveGroup]) -> String {
    let mut page = MetricsPage::default();
    families::run(&mut page, meters);
    families::records(&mut page, live);
    families::clients(&mut page, meters, live);
    families::requesters(&mut page, meters);
    families::steps(&mut page, meters);
    families::generator(&mut page, meters);
    page.0
}

/// Renders one extra counter, for a value that only the metrics server knows.
pub fn counter(name: &str, help: &str, value: u64) -> String {
    let mut page = MetricsPage::default();
    page.single(name, MetricType::COUNTER, help, Some(value as f64));
    page.0
}

#[derive(Debug, Default)]
struct MetricsPage(String);

impl MetricsPage {
    fn family(
        &mut self,
        name: &str,
        kind: MetricType,
        help: &str,
        samples: impl IntoIterator<Item = Metric>,
    ) {
        let mut family = MetricFamily::default();
        family.set_name(name.to_owned());
        family.set_help(help.to_owned());
        family.set_field_type(kind);
        family.set_metric(samples.into_iter().collect());
        // The encoder rejects a family without samples, which the page still announces.
        if TextEncoder.encode_utf8(&[family], &mut self.0).is_err() {
            self.0 += &format!(
                "# HELP {name} {help}\n# TYPE {name} {}\n",
                format!("{kind:?}").to_lowercase()
            );
        }
    }

    /// A family of one sample without labels; nothing if the value is unknown.
    fn single(&mut self, name: &str, kind: MetricType, help: &str, value: Option<f64>) {
        if let Some(value) = value {
            self.family(name, kind, help, [sample(&[], value)]);
        }
    }
}

fn labelled(labels: &[(&str, &str)]) -> Metric {
    let pair = |&(name, value): &(&str, &str)| {
        let mut pair = LabelPair::default();
        pair.set_name(name.to_owned());
        pair.set_value(value.to_owned());
        pair
    };
    Metric::from_label(labels.iter().map(pair).collect())
}

/// A sample of a counter or a gauge: the family's type selects which is encoded.
fn sample(labels: &[(&str, &str)], value: f64) -> Metric {
    let mut metric = labelled(labels);
    let mut counter = Counter::default();
    let mut gauge = Gauge::default();
    counter.set_value(value);
    gauge.set_value(value);
    metric.set_counter(counter);
    metric.set_gauge(gauge);
    metric
}

/// A histogram in seconds.
fn histogram(labels: &[(&str, &str)], buckets: &Classes) -> Metric {
    let bucket = |(bound_us, count)| {
        let mut bucket = Bucket::default();
        bucket.set_upper_bound(seconds(bound_us));
        bucket.set_cumulative_count(count);
        bucket
    };
    let mut metric = labelled(labels);
    let mut histogram = Histogram::default();
    histogram.set_bucket(buckets.up_to().map(bucket).collect());
    histogram.set_sample_sum(seconds(buckets.sum_us));
    histogram.set_sample_count(buckets.count());
    metric.set_histogram(histogram);
    metric
}

fn seconds(us: u64) -> f64 {
    us as f64 / 1e6
}
