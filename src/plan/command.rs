//! What the command line adds to a plan: the application after `--`, and topics. It is added as text, so the stored plan is complete.

/// Marks the table, so that suggested commands can repeat the application.
pub(crate) const COMMAND_MARK: &str = "# The command after `--`.";

/// An `[[apps]]` table named `app`, to be appended to a plan.
pub(crate) fn command_app(command: &[String]) -> String {
    format!("\n\n{COMMAND_MARK}\n[[apps]]\nname = \"app\"\ncommand = {}\n", toml::Value::from(command.to_vec()))
}

/// Marks the tables of `--topic`.
pub(crate) const TOPIC_MARK: &str = "# From --topic.";

/// A `[[topic]]` table that survives the loss of one broker, if there are enough of them.
pub(crate) fn command_topic(name: &str, brokers: usize) -> String {
    let (name, replicas) = (toml::Value::from(name), brokers.min(3));
    let config = format!("config = {{ \"min.insync.replicas\" = {} }}", replicas.saturating_sub(1).max(1));
    format!("\n\n{TOPIC_MARK}\n[[topic]]\nname = {name}\npartitions = 6\nreplication = {replicas}\n{config}\n")
}
