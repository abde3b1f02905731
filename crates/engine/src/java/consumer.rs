//! The clients of one `[[consumers]]` table in the Java driver: `KafkaConsumer` with assigned
//! partitions, or `KafkaShareConsumer`.

use std::convert::Infallible;

use super::driver::{DriverError, JavaDriver};
use super::{HEAP_BASE_BYTES, HEAP_BYTES_MAX, launch, settings};
use crate::consumers::ConsumerState;
use crate::consumers::metrics::Arrival;
use crate::evidence::warning_observations;
use crate::{EngineError, Stage};
use chaos_cluster::RunId;
use chaos_cluster::guest::GuestRemover;
use chaos_kafka::admin::End;
use chaos_kafka::properties::property_line;
use chaos_model::{ConsumerEngine, ConsumerSpec};
use chaos_plan::Scenario;

/// A client holds a Fetch response of each broker, and the next one.
const HEAP_PER_CLIENT_BYTES: u64 = 128 << 20;

#[derive(Debug)]
pub(crate) struct JavaConsumer {
    name: String,
    driver: JavaDriver,
}

impl JavaConsumer {
    /// Returns once every client has its partitions, at this end of their logs.
    pub(crate) async fn launch(
        plan: &Scenario,
        spec: &ConsumerSpec,
        from: End,
        run: &RunId,
        stage: &Stage,
    ) -> Result<Self, EngineError> {
        // A cluster can outlive its run, and the members of a share group stay in it until their
        // sessions expire.
        let share_group = if spec.engine == ConsumerEngine::JavaShare {
            format!("{}-{run}", spec.name)
        } else {
            String::new()
        };
        let consumer_settings = [
            ("consumer", spec.name.clone()),
            ("count", spec.count.to_string()),
            ("fan-out", spec.fan_out.to_string()),
            ("share-group", share_group),
            ("from-end", (from != End::Start).to_string()),
            ("dated", plan.has_writers().to_string()),
        ];
        let lines = consumer_settings
            .map(|(name, value)| property_line(name, &value))
            .concat();
        let settings = settings::with_client(
            lines,
            &spec.topics,
            &spec.config,
            &stage.bootstrap,
            &stage.access,
        );
        let heap_bytes = (HEAP_BASE_BYTES + u64::from(spec.clients()) * HEAP_PER_CLIENT_BYTES)
            .min(HEAP_BYTES_MAX);
        match launch(&spec.name, heap_bytes, None, &settings, stage).await {
            Ok(driver) => Ok(Self {
                name: spec.name.clone(),
                driver,
            }),
            Err(EngineError::Config { source, .. }) => Err(error(&spec.name, &source, true)),
            Err(EngineError::Process { source, .. }) => Err(error(&spec.name, &source, false)),
            Err(other) => Err(other),
        }
    }

    pub(crate) fn version(&self) -> &str {
        &self.driver.version
    }

    pub(crate) fn remover(&self) -> GuestRemover {
        self.driver.end.remover()
    }

    /// Records what the clients read, until it is dropped or the driver fails.
    pub(crate) async fn run(mut self, consumer: &ConsumerState) -> EngineError {
        let Err(cause) = self.read(consumer).await;
        error(&self.name, &cause, false)
    }

    async fn read(
        &mut self,
        ConsumerState {
            context,
            metrics,
            evidence,
            begin,
            ..
        }: &ConsumerState,
    ) -> Result<Infallible, DriverError> {
        let JavaDriver {
            reader,
            writer,
            end,
            offset,
            ..
        } = &mut self.driver;
        begin.cancelled().await;
        writer
            .send(&format!("start {}\n", offset.nanos_of(context.steady)))
            .await?;
        loop {
            let line = reader.next(end).await?;
            if let Some((undated, value_bytes, latencies_us)) = line.read {
                metrics.arrived(
                    context.clock.now(),
                    &Arrival {
                        latencies_us,
                        undated,
                        value_bytes,
                    },
                    value_bytes,
                );
            }
            if let Some(position) = line.position {
                metrics.report_position(position);
            }
            evidence.add_all(
                line.observations
                    .into_iter()
                    .chain(warning_observations(line.warnings)),
            );
            metrics.throttled(line.throttle.unwrap_or(0));
        }
    }
}

fn error(name: &str, cause: &dyn std::fmt::Display, is_plan_fault: bool) -> EngineError {
    EngineError::ConsumerGroup {
        group: name.to_owned(),
        reason: cause.to_string(),
        is_plan_fault,
    }
}
