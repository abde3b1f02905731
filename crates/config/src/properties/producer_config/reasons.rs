//! Why the native producer ignores some Java properties.

/// Why the native producer ignores a Java property, as a phrase that follows "the native producer".
pub fn reason(name: &str) -> &'static str {
    match name {
        "bootstrap.resolve.timeout.ms" => "resolves a bootstrap server's name when it connects",
        "buffer.memory.allocation.strategy" => "has only one way to account for `buffer.memory`",
        "client.dns.lookup" => {
            "tries a host's addresses in turn and does not resolve canonical names"
        }
        "client.rack" | "partitioner.rack.aware" => "does not choose partitions by rack",
        "compression.lz4.level" => {
            "supports only the fast LZ4 compressor, which Java uses at its default level of 9"
        }
        "config.providers" | "interceptor.classes" | "partitioner.class" => {
            "cannot load Java classes"
        }
        "enable.metrics.push" => "does not push client metrics to brokers (KIP-714)",
        "metadata.cluster.check.enable" => {
            "does not ask a broker to check for a misrouted connection"
        }
        _ if name.starts_with("metric") || name == "auto.include.jmx.reporter" => {
            "records events in the run's results instead of Kafka client metrics"
        }
        _ if name.starts_with("sasl.") => "uses the SASL settings in `[cluster.security]`",
        _ if name.starts_with("ssl.") || name.starts_with("security.") => {
            "uses the settings in `[cluster.security]`"
        }
        _ if name.starts_with("transaction") => "does not support transactions",
        _ => "does not implement this property",
    }
}
