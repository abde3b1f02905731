//! Sorting and collecting that compile quickly, for code that does not run for each record.
//!
//! The standard library compiles its whole sort again for every closure, and for every `collect()`
//! into a B-tree, which sorts first.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// Stable sorts, like `sort_by` and `sort_by_key`.
pub trait Order<T> {
    fn order_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    fn order_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.order_by(|left, other| key(left).cmp(&key(other)));
    }
}

impl<T> Order<T> for [T] {
    fn order_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let sources = sorted_positions(self.len(), &mut |left, other| {
            compare(&self[left], &self[other])
        });
        permute(sources, &mut |left, other| self.swap(left, other));
    }
}

fn sorted_positions(
    length: usize,
    compare: &mut dyn FnMut(usize, usize) -> Ordering,
) -> Vec<usize> {
    let mut positions = Vec::from_iter(0..length);
    positions.sort_by(|left, other| compare(*left, *other));
    positions
}

/// Moves the item at `sources[position]` to each position, one cycle of the permutation at a time.
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut position = start;
        loop {
            let source = std::mem::replace(&mut sources[position], position);
            if source == start {
                break;
            }
            swap(position, source);
            position = source;
        }
    }
}

/// A B-tree that is filled by insertion.
pub trait Tree<Item>: Default + Extend<Item> {
    fn of(items: impl IntoIterator<Item = Item>) -> Self {
        let mut tree = Self::default();
        tree.extend(items);
        tree
    }
}

impl<K: Ord, V> Tree<(K, V)> for BTreeMap<K, V> {}

impl<T: Ord> Tree<T> for BTreeSet<T> {}

pub trait CollectTree: Iterator + Sized {
    fn collect_tree<T: Tree<Self::Item>>(self) -> T {
        T::of(self)
    }
}

impl<I: Iterator> CollectTree for I {}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_results_equal_those_of_the_standard_library(
            items in prop::collection::vec((0..9u8, any::<u16>()), 0..200)
        ) {
            let (mut ours, mut standard) = (items.clone(), items.clone());
            ours.order_by_key(|(key, _)| *key);
            standard.sort_by_key(|(key, _)| *key);
            prop_assert_eq!(ours, standard);
            prop_assert_eq!(BTreeMap::of(items.clone()), BTreeMap::from_iter(items));
        }
    }
}
