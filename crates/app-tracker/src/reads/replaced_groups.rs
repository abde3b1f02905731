//! Groups whose commits show no progress any more, because the application has returned with
//! another group ID.

use super::Reads;

impl Reads {
    /// Stops following a group on the topics that its successor commits. Returns whether there were
    /// any.
    pub(crate) fn replace_group(&mut self, former: &str, successor: &str) -> bool {
        let mut has_replaced = false;
        for (topic, groups) in &mut self.committers {
            if groups.contains(successor) && groups.remove(former) {
                has_replaced = true;
                self.replaced
                    .entry(former.to_owned())
                    .or_default()
                    .push(topic.clone());
                for (_, read) in self.all.iter_mut().filter(|(name, _)| name.topic == *topic) {
                    read.backlog.forget_commits(former);
                }
            }
        }
        has_replaced
    }

    /// The application uses this group. Returns whether it had been taken for replaced.
    pub(crate) fn resume_group(&mut self, group: &str) -> bool {
        let Some(topics) = self.replaced.remove(group) else {
            return false;
        };
        for topic in topics {
            for (_, read) in self.all.iter_mut().filter(|(name, _)| name.topic == topic) {
                read.backlog.follow_commits(group);
            }
            self.committers
                .entry(topic)
                .or_default()
                .insert(group.to_owned());
        }
        true
    }
}
