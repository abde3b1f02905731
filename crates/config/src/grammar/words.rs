//! Parses the syntax inside strings: names, partitions, comparisons and addresses. Does not check
//! that the named things exist.

use super::NAME_BYTES_MAX;
use super::problem::{Collector, Problem};
use super::raw::At;
use chaos_common::ids::HostPort;
use chaos_model::AllowedAddress;
use chaos_model::Comparison;

/// A name that is valid for a Kafka topic, a client id and a directory.
pub fn name<'p>(text: &At<&'p str>, key: &str, problems: &Collector) -> Option<&'p str> {
    let Err(hint) = check_name(text.value) else {
        return Some(text.value);
    };
    let message = format!("`{key}` = {:?} is not a valid name", text.value);
    problems.push(Problem::error(text.span.clone(), message).hint(hint));
    None
}

/// The error is a hint on valid names.
pub fn check_name(text: &str) -> Result<(), String> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let fits = (1..=NAME_BYTES_MAX).contains(&text.len()) && !matches!(text, "." | "..");
    if fits && text.chars().all(allowed) {
        Ok(())
    } else {
        Err(format!(
            "use 1 to {NAME_BYTES_MAX} ASCII letters, digits, `.`, `_` or `-`"
        ))
    }
}

/// Splits `leader-of(orders/0)` into `("leader-of", "orders", 0)`.
pub fn call(text: &str) -> Option<(&str, &str, u32)> {
    let (function, rest) = text.split_once('(')?;
    let (topic, partition) = rest.strip_suffix(')')?.rsplit_once('/')?;
    let partition = partition
        .parse()
        .ok()
        .filter(|_| partition.chars().all(|c| c.is_ascii_digit()))?;
    Some((function, topic, partition))
}

/// Splits `<= 5` into its operator and the remaining text.
pub fn comparison(text: &str) -> Option<(Comparison, &str)> {
    let text = text.trim();
    Comparison::ALL
        .iter()
        .find_map(|(comparison, sign)| Some((*comparison, text.strip_prefix(sign)?.trim())))
}

/// `host:port`, with brackets around an IPv6 address. As in Java's `bootstrap.servers`, white space
/// around it and a listener's name, such as `PLAINTEXT://`, have no meaning.
pub fn host_port(text: &str) -> Option<HostPort> {
    let is_listener_name = |name: &str| {
        name.chars()
            .all(|c| c.is_ascii_alphanumeric() || "-%._".contains(c))
    };
    let text = text.trim();
    let address = text
        .split_once("://")
        .filter(|(name, _)| is_listener_name(name))
        .map_or(text, |(_, address)| address);
    let (host, port) = address.rsplit_once(':')?;
    let bare = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'));
    let host = match bare {
        Some(address) => address,
        None if host.contains(':') => return None,
        None => host,
    };
    let valid = !host.is_empty() && !host.contains(char::is_whitespace);
    let port = port.parse::<u16>().ok().filter(|port| *port > 0)?;
    valid.then(|| HostPort::new(host, port))
}

/// An entry of `allow-connect`. The error is a hint.
pub fn allowed_address(text: &str) -> Result<AllowedAddress, String> {
    if text.starts_with('/') {
        return Ok(AllowedAddress::Unix(text.into()));
    }
    // A list would otherwise pass for one host name.
    let address = host_port(text).filter(|address| !address.host.contains([',', '*']));
    address.map(AllowedAddress::Tcp).ok_or_else(|| {
        "write one HOST:PORT, such as source:9092, or the absolute path of a socket".to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_have_a_topic_and_a_partition() {
        assert_eq!(
            call("leader-of(orders/0)"),
            Some(("leader-of", "orders", 0))
        );
        assert_eq!(
            call("follower-of(a.b-c_d/12)"),
            Some(("follower-of", "a.b-c_d", 12))
        );
        for text in [
            "leader-of",
            "leader-of()",
            "leader-of(orders)",
            "leader-of(orders/)",
            "leader-of(orders/-1)",
            "leader-of(orders/+1)",
            "leader-of(orders/0",
        ] {
            assert_eq!(call(text), None, "{text}");
        }
    }

    #[test]
    fn comparisons_are_read_longest_sign_first() {
        assert_eq!(comparison("<= 5"), Some((Comparison::LessOrEqual, "5")));
        assert_eq!(comparison(" <5"), Some((Comparison::Less, "5")));
        assert_eq!(comparison("== 0"), Some((Comparison::Equal, "0")));
        assert_eq!(comparison("= 0"), None);
    }

    #[test]
    fn addresses_have_a_host_and_a_port() {
        assert_eq!(
            host_port("127.0.0.1:9092"),
            Some(HostPort::new("127.0.0.1", 9092))
        );
        assert_eq!(host_port("[::1]:9092"), Some(HostPort::new("::1", 9092)));
        for text in [
            "",
            "host",
            "host:",
            ":9092",
            "host:0",
            "host:65536",
            "::1:9092",
            "a b:1",
            "SSL://:1",
            "SSL://a",
            "a b://c:1",
            "a://b://c:1",
        ] {
            assert_eq!(host_port(text), None, "{text}");
        }
    }

    #[test]
    fn a_listener_name_and_white_space_around_an_address_are_skipped() {
        for (text, host) in [
            ("PLAINTEXT://a:1", "a"),
            (" a:1\r\n", "a"),
            ("\tSASL_SSL://[::1]:1 ", "::1"),
            ("my-listener.2://a_b:1", "a_b"),
        ] {
            assert_eq!(host_port(text), Some(HostPort::new(host, 1)), "{text}");
        }
    }
}
