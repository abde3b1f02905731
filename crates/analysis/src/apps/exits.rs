//! The processes that exited by themselves with code 0, and left work undone.

use super::model::{App, AppExit, Timed};
use chaos_common::digits::counted;

impl App {
    /// The exit of the last process, if it exited by itself with code 0.
    pub(crate) fn last_reader_exit(&self) -> Option<&Timed<AppExit>> {
        let last = self.exits.last()?;
        (self.running.is_empty() && last.what.exit.is_done()).then_some(last)
    }

    /// The latest known count of unread records, unless it is 0.
    pub(crate) fn unread_after_exit(&self) -> Option<u64> {
        let exit = self.last_reader_exit()?;
        let later = self
            .progress
            .iter()
            .rev()
            .take_while(|sample| sample.at_ms >= exit.at_ms)
            .map(|sample| sample.what.unread);
        std::iter::once(self.work.as_ref()?.unread)
            .chain(later)
            .flatten()
            .next()
            .filter(|unread| *unread > 0)
    }

    /// The failure after which a process was served no more, as a part of a sentence.
    pub(crate) fn failure_before(&self, exit: &Timed<AppExit>) -> Option<&str> {
        let key = (exit.at_ms, exit.what.exit.instance);
        let mut failures = self.exit_failures.iter();
        let failure = failures.find(|failure| (failure.at_ms, failure.what.0) == key)?;
        Some(&failure.what.1)
    }

    /// Such an exit of this instance, and what it left undone: the last reader with input still
    /// unread, or any instance after an error.
    pub(crate) fn unfinished_exit(&self, instance: u32) -> Option<(&Timed<AppExit>, String)> {
        let mut exits = self.exits.iter();
        let exit =
            exits.rfind(|exit| exit.what.exit.instance == instance && exit.what.exit.is_done())?;
        let is_last = self
            .last_reader_exit()
            .is_some_and(|last| std::ptr::eq(last, exit));
        let what = match self.unread_after_exit() {
            Some(unread) if is_last => {
                format!("left {} unread", counted(unread as usize, "record"))
            }
            _ if self.given_up.contains(&instance) => "stopped writing after an error".to_owned(),
            _ if !self.running.is_empty() && self.failure_before(exit).is_some() => {
                "stopped after an error".to_owned()
            }
            _ => return None,
        };
        Some((exit, what))
    }
}
