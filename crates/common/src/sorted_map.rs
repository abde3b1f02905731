//! A map in one sorted vector, for the small maps of which every producer has several.
//!
//! With a few dozen entries, a `BTreeMap` or a hash map leaves about half of its memory unused.
//! This one leaves at most a fifth. Inserting and removing take linear time, so the keys must be
//! few: partitions or brokers, but not producers.

#[derive(Clone, Debug)]
pub struct SortedMap<K, V>(Vec<(K, V)>);

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    #[inline]
    fn position(&self, key: &K) -> Result<usize, usize> {
        self.0.binary_search_by(|(entry_key, _)| entry_key.cmp(key))
    }

    #[inline]
    pub fn get(&self, key: &K) -> Option<&V> {
        self.position(key).ok().map(|position| &self.0[position].1)
    }

    #[inline]
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.position(key)
            .ok()
            .map(|position| &mut self.0[position].1)
    }

    pub fn get_or_insert_with(&mut self, key: K, value: impl FnOnce() -> V) -> &mut V {
        let position = self.position(&key).unwrap_or_else(|position| {
            reserve_one(&mut self.0);
            self.0.insert(position, (key, value()));
            position
        });
        &mut self.0[position].1
    }

    pub fn get_or_default(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.get_or_insert_with(key, V::default)
    }

    pub fn insert(&mut self, key: K, value: V)
    where
        V: Copy,
    {
        *self.get_or_insert_with(key, || value) = value;
    }

    /// Frees the map's memory with its last entry.
    pub fn remove(&mut self, key: &K) {
        if let Ok(position) = self.position(key) {
            self.0.remove(position);
        }
        if self.0.is_empty() {
            self.0.shrink_to_fit();
        }
    }

    pub fn retain(&mut self, mut keep: impl FnMut(&mut V) -> bool) {
        self.0.retain_mut(|(_, value)| keep(value));
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.0.iter().map(|(key, value)| (key, value))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.0.iter_mut().map(|(key, value)| (&*key, value))
    }

    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.0.iter().map(|(_, value)| value)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().map(|(_, value)| value)
    }

    pub fn into_values(self) -> impl Iterator<Item = V> {
        self.0.into_iter().map(|(_, value)| value)
    }
}

/// A `push` for the small vectors of which there are thousands.
pub fn push_compact<T>(items: &mut Vec<T>, item: T) {
    reserve_one(items);
    items.push(item);
}

/// Makes room for one more item. A full vector grows by a quarter, where `push` would double it and
/// start with four.
fn reserve_one<T>(items: &mut Vec<T>) {
    if items.len() == items.capacity() {
        items.reserve_exact((items.len() / 4).max(1));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_behaves_like_a_btree_map(changes: Vec<(u8, Option<u32>)>) {
            let mut map = SortedMap::default();
            let mut model = BTreeMap::new();
            for (key, value) in changes {
                let key = key % 32;
                match value {
                    Some(value) => {
                        map.insert(key, value);
                        model.insert(key, value);
                    }
                    None => {
                        map.remove(&key);
                        model.remove(&key);
                    }
                }
                prop_assert_eq!(map.get(&key), model.get(&key));
                prop_assert!(map.iter().eq(&model));
            }
        }
    }

    #[test]
    fn at_most_a_fifth_of_its_memory_is_unused() {
        let mut map = SortedMap::default();
        for key in (0..1_000).rev() {
            map.insert(key, 0_u8);
            assert!(
                map.0.capacity() * 4 <= map.len() * 5,
                "{} for {}",
                map.0.capacity(),
                map.len()
            );
        }
        for key in 0..1_000 {
            map.remove(&key);
        }
        assert_eq!(map.0.capacity(), 0);
    }
}
