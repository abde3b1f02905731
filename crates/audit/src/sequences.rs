//! Compressed sets of record sequence numbers (Roaring bitmaps).
//!
//! A number takes at most 16 bits, however a producer's records are spread over partitions, and
//! consecutive numbers take almost nothing.

use std::borrow::Cow;
use std::io;
use std::ops::{Bound, RangeInclusive};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use roaring::RoaringBitmap;

/// Longer runs of consecutive numbers are inserted as a range. Shorter ones are faster one by one.
const RUN_MIN: u32 = 8;

const INLINE_MAX: usize = 5;

/// A set of sequence numbers up to 2^32 - 1.
#[derive(Clone, Debug)]
pub struct Sequences(Storage);

/// A bitmap allocates about 150 bytes for its first number, and most producer-partition pairs of a
/// large fleet get only a few.
#[derive(Clone, Debug)]
enum Storage {
    Inline {
        numbers: [u32; INLINE_MAX],
        count: u8,
    },
    Bitmap(Box<RoaringBitmap>),
}

impl Default for Sequences {
    fn default() -> Self {
        Self(Storage::Inline {
            numbers: [0; INLINE_MAX],
            count: 0,
        })
    }
}

impl PartialEq for Sequences {
    fn eq(&self, other: &Self) -> bool {
        self.bitmap() == other.bitmap()
    }
}

impl Sequences {
    fn of_bitmap(bitmap: RoaringBitmap) -> Self {
        if bitmap.len() <= INLINE_MAX as u64 {
            bitmap.iter().collect()
        } else {
            Self(Storage::Bitmap(Box::new(bitmap)))
        }
    }

    fn bitmap(&self) -> Cow<'_, RoaringBitmap> {
        match &self.0 {
            Storage::Inline { numbers, count } => {
                Cow::Owned(numbers[..usize::from(*count)].iter().collect())
            }
            Storage::Bitmap(bitmap) => Cow::Borrowed(bitmap),
        }
    }

    /// Changes the set as a bitmap, and keeps it in that form.
    fn update_bitmap<T>(&mut self, update: impl FnOnce(&mut RoaringBitmap) -> T) -> T {
        if let Storage::Bitmap(bitmap) = &mut self.0 {
            return update(bitmap);
        }
        let mut bitmap = Box::new(self.bitmap().into_owned());
        let result = update(&mut bitmap);
        self.0 = Storage::Bitmap(bitmap);
        result
    }

    /// Inserts a number. Returns `false` if it was already present.
    pub fn insert(&mut self, number: u32) -> bool {
        match &mut self.0 {
            Storage::Inline { numbers, count }
                if numbers[..usize::from(*count)].contains(&number) =>
            {
                false
            }
            Storage::Inline { numbers, count } if usize::from(*count) < INLINE_MAX => {
                numbers[usize::from(*count)] = number;
                *count += 1;
                true
            }
            _ => self.update_bitmap(|bitmap| bitmap.insert(number)),
        }
    }

    /// Inserts numbers. Fastest if they ascend from the highest one so far, as in a batch.
    pub fn extend(&mut self, numbers: impl IntoIterator<Item = u32>) {
        let mut numbers = numbers.into_iter().peekable();
        let mut scattered = Vec::new();
        while let Some(from) = numbers.next() {
            let mut to = from;
            while let Some(next) = numbers.next_if(|next| to.checked_add(1) == Some(*next)) {
                to = next;
            }
            if to - from >= RUN_MIN {
                self.insert_scattered(&scattered);
                scattered.clear();
                self.update_bitmap(|bitmap| bitmap.insert_range(from..=to));
            } else {
                for number in from..=to {
                    scattered.push(number);
                }
            }
        }
        self.insert_scattered(&scattered);
    }

    /// Appending needs no search. It stops at the first number that is not the highest.
    fn insert_scattered(&mut self, numbers: &[u32]) {
        let appended = match &mut self.0 {
            Storage::Bitmap(bitmap) if !numbers.is_empty() => bitmap
                .append(numbers.iter().copied())
                .unwrap_or_else(|unsorted| unsorted.valid_until()),
            _ => 0,
        };
        for number in &numbers[appended as usize..] {
            self.insert(*number);
        }
    }

    /// The size of the set.
    pub fn len(&self) -> u64 {
        match &self.0 {
            Storage::Inline { count, .. } => u64::from(*count),
            Storage::Bitmap(bitmap) => bitmap.len(),
        }
    }

    /// Whether the set is empty.
    pub fn is_empty(&self) -> bool {
        // A bitmap always has at least one number.
        matches!(self.0, Storage::Inline { count: 0, .. })
    }

    /// Whether the set contains `number`.
    #[cfg(any(test, feature = "fixtures"))]
    pub fn contains(&self, number: u32) -> bool {
        match &self.0 {
            Storage::Inline { numbers, count } => numbers[..usize::from(*count)].contains(&number),
            Storage::Bitmap(bitmap) => bitmap.contains(number),
        }
    }

    /// The size of the intersection with `other`.
    pub(crate) fn count_in(&self, other: &Self) -> u64 {
        self.bitmap().intersection_len(&other.bitmap())
    }

    /// The numbers that are not in `other`.
    pub(crate) fn without(&self, other: &Self) -> Self {
        Self::of_bitmap(&*self.bitmap() - &*other.bitmap())
    }

    /// Counts the numbers strictly between `after` and `before`.
    pub(crate) fn count_between(&self, after: u32, before: u32) -> u64 {
        self.bitmap()
            .range_cardinality((Bound::Excluded(after), Bound::Excluded(before)))
    }

    /// Roaring's portable format in Base64. An empty set is an empty string.
    pub fn encode(&self) -> String {
        let mut bytes = Vec::new();
        // Writing to memory cannot fail.
        let _ = (!self.is_empty()).then(|| self.bitmap().serialize_into(&mut bytes));
        BASE64_STANDARD.encode(bytes)
    }

    pub fn decode(text: &str) -> io::Result<Self> {
        let bytes = BASE64_STANDARD.decode(text).map_err(io::Error::other)?;
        if bytes.is_empty() {
            Ok(Self::default())
        } else {
            RoaringBitmap::deserialize_from(&bytes[..]).map(Self::of_bitmap)
        }
    }

    /// The numbers as ascending ranges.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = RangeInclusive<u32>> {
        let mut numbers = self.bitmap().into_owned().into_iter();
        std::iter::from_fn(move || numbers.next_range())
    }
}

impl FromIterator<u32> for Sequences {
    fn from_iter<T: IntoIterator<Item = u32>>(numbers: T) -> Self {
        let mut set = Self::default();
        set.extend(numbers);
        set
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn ranges(numbers: &BTreeSet<u32>) -> Vec<RangeInclusive<u32>> {
        let mut ranges: Vec<RangeInclusive<u32>> = Vec::new();
        for number in numbers {
            match ranges.last_mut() {
                Some(last) if last.end() + 1 == *number => *last = *last.start()..=*number,
                _ => ranges.push(*number..=*number),
            }
        }
        ranges
    }

    proptest! {
        #[test]
        fn small_sets_behave_the_same_on_both_sides_of_the_inline_limit(
            numbers in prop::collection::vec(0_u32..12, 0..20)
        ) {
            let mut set = Sequences::default();
            let mut plain = BTreeSet::new();
            for number in numbers {
                prop_assert_eq!(set.insert(number), plain.insert(number));
                prop_assert!((0..12).all(|number| set.contains(number) == plain.contains(&number)));
                prop_assert_eq!(set.ranges().collect::<Vec<_>>(), ranges(&plain));
                prop_assert_eq!(&set, &plain.iter().copied().collect::<Sequences>());
                prop_assert_eq!(&set, &Sequences::decode(&set.encode()).unwrap());
                prop_assert!(!set.is_empty() && set.without(&set).is_empty());
            }
        }

        /// As with keys: each batch has scattered numbers, and a retried one comes late.
        #[test]
        fn batches_in_any_order_give_the_same_set(
            batches in prop::collection::vec(
                (0_u32..200_000, prop::collection::vec(-1_i32..4, 0..200)),
                0..12,
            )
        ) {
            let mut set = Sequences::default();
            let mut plain = BTreeSet::new();
            for (mut number, steps) in batches {
                let batch = Vec::from_iter(steps.into_iter().map(|step| {
                    number = number.saturating_add_signed(step);
                    number
                }));
                set.extend(batch.iter().copied());
                plain.extend(batch);
            }
            prop_assert_eq!(set.ranges().collect::<Vec<_>>(), ranges(&plain));
        }

        #[test]
        fn it_behaves_like_a_plain_set(
            runs in prop::collection::vec((0_u32..200_000, 1_u32..300), 0..40),
            others in prop::collection::vec((0_u32..200_000, 1_u32..300), 0..40),
        ) {
            let numbers = |runs: &[(u32, u32)]| {
                runs.iter()
                    .flat_map(|(from, count)| *from..from + count)
                    .collect::<Vec<_>>()
            };
            let (left, right) = (numbers(&runs), numbers(&others));
            let (set, other): (Sequences, Sequences) = (
                left.iter().copied().collect(),
                right.iter().copied().collect(),
            );
            let (left, right): (BTreeSet<u32>, BTreeSet<u32>) =
                (left.into_iter().collect(), right.into_iter().collect());
            prop_assert_eq!(set.len(), left.len() as u64);
            prop_assert_eq!(set.ranges().collect::<Vec<_>>(), ranges(&left));
            prop_assert_eq!(
                set.count_in(&other),
                left.intersection(&right).count() as u64
            );
            let rest: BTreeSet<u32> = left.difference(&right).copied().collect();
            prop_assert_eq!(
                set.without(&other).ranges().collect::<Vec<_>>(),
                ranges(&rest)
            );
        }
    }

    #[test]
    fn the_highest_sequence_number_fits() {
        let mut set: Sequences = (u32::MAX - 20..=u32::MAX).collect();
        assert_eq!(set.len(), 21);
        assert!(set.contains(u32::MAX) && !set.insert(u32::MAX) && set.insert(0));
    }
}
