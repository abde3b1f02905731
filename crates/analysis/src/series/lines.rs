//! A bounded set of named series in insertion order. Names beyond the limit are only counted.

use std::collections::BTreeSet;

use chaos_common::ordering::Order;

const KEPT_MAX: usize = 12;

/// Maximum dropped names that are counted.
const DROPPED_MAX: usize = 10_000;

#[derive(Clone, Debug)]
pub(super) struct Lines<K, T> {
    lines: Vec<(K, T)>,
    dropped: BTreeSet<K>,
}

impl<K, T> Default for Lines<K, T> {
    fn default() -> Self {
        Self {
            lines: Vec::new(),
            dropped: BTreeSet::new(),
        }
    }
}

impl<K: Clone + Ord, T: Default> Lines<K, T> {
    /// Returns or creates the series for `name`; `None` if the limit is reached.
    pub(super) fn line(&mut self, name: &K) -> Option<&mut T> {
        match self.lines.iter().position(|(known, _)| known == name) {
            Some(at) => Some(&mut self.lines[at].1),
            None if self.lines.len() < KEPT_MAX => {
                self.lines.push((name.clone(), T::default()));
                self.lines.last_mut().map(|(_, line)| line)
            }
            None => {
                if self.dropped.len() < DROPPED_MAX {
                    self.dropped.insert(name.clone());
                }
                None
            }
        }
    }

    /// Iterates in insertion order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&K, &T)> {
        self.lines.iter().map(|(name, line)| (name, line))
    }

    /// Sorted by name.
    pub(super) fn in_order(&self) -> Vec<(&K, &T)> {
        let mut lines: Vec<_> = self.iter().collect();
        lines.order_by_key(|(name, _)| *name);
        lines
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.lines.iter_mut().map(|(_, line)| line)
    }

    pub(super) fn left_out(&self) -> u64 {
        self.dropped.len() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_beyond_the_limit_are_counted_once_each() {
        let mut lines = Lines::<u32, u32>::default();
        for name in (0..16).rev().chain(0..16) {
            if let Some(line) = lines.line(&name) {
                *line += 1;
            }
        }
        let names: Vec<u32> = lines
            .in_order()
            .into_iter()
            .map(|(name, _)| *name)
            .collect();
        assert_eq!((names, lines.left_out()), ((4..16).collect(), 4));
        assert!(lines.iter().all(|(_, line)| *line == 2));
    }
}
