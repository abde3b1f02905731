//! Finds a program that is given the address of a broker of an existing cluster, where no namespace
//! would confine it. Pure.

use crate::cluster::ClusterError;
use crate::ids::HostPort;
use crate::plan::Scenario;

const LOOPBACK_NAMES: [&str; 2] = ["localhost", "127.0.0.1"];

/// Rejects a plan whose commands or variables have one of these addresses.
pub(super) fn check(plan: &Scenario, brokers: &[HostPort]) -> Result<(), ClusterError> {
    // A Compose service has its own network, in which a name such as `kafka` leads to the proxy.
    let apps = plan
        .apps
        .iter()
        .filter(|app| app.compose.is_none())
        .map(|app| (app.name.as_str(), &app.program));
    for (name, program) in apps.chain(plan.effects.programs()) {
        for text in program.command.iter().chain(program.env.values()) {
            if let Some(broker) = brokers.iter().find(|broker| has_address(text, broker)) {
                return Err(ClusterError::misuse(format!(
                    "`{name}` is given the broker's own address {broker}, so it would use your \
                     real topics and groups\n  write {{bootstrap}} in its place"
                )));
            }
        }
    }
    Ok(())
}

fn has_address(text: &str, broker: &HostPort) -> bool {
    let mut spellings = vec![broker.to_string()];
    if LOOPBACK_NAMES.contains(&&*broker.host) {
        spellings.extend(LOOPBACK_NAMES.map(|host| format!("{host}:{}", broker.port)));
    }
    let is_in_address =
        |character: char| character.is_ascii_alphanumeric() || ".-_:[]".contains(character);
    let mut words = text.split(|character| !is_in_address(character));
    words.any(|word| {
        spellings
            .iter()
            .any(|spelling| word.eq_ignore_ascii_case(spelling))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_address_counts() {
        for (host, text, expected) in [
            ("kafka", "kafka:9092", true),
            ("kafka", "--brokers=other:9092,KAFKA:9092", true),
            ("kafka", "PLAINTEXT://kafka:9092/", true),
            ("kafka", "exec kcat -b 'kafka:9092' -L", true),
            ("127.0.0.1", "localhost:9092", true),
            ("localhost", "127.0.0.1:9092", true),
            ("kafka", "my-kafka:9092", false),
            ("kafka", "kafka:90921", false),
            ("kafka", "localhost:9092", false),
            ("kafka", "{bootstrap}", false),
        ] {
            assert_eq!(
                has_address(text, &HostPort::new(host, 9092)),
                expected,
                "{text}"
            );
        }
    }
}
