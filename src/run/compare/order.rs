//! The order of a comparison's runs: a randomised complete block design.
//!
//! Each round runs every variant once, in its own random order, so that drift affects all variants
//! alike. The first variant also runs before the first round and after the last, as a control. If
//! the controls disagree with its other runs, the machine drifted.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha12Rng;
use serde::{Deserialize, Serialize};

/// A run's purpose in the design.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// An extra run of the first variant, to detect drift.
    Control,
    /// A regular run in this round, counted from 1.
    Round(u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Slot {
    /// The position in the order, from 1.
    pub(super) number: u32,
    /// The variant's index, from 0.
    pub(super) variant: usize,
    pub(super) role: Role,
}

/// Schedules the runs. A single variant or round gets no controls. For a given seed, adding rounds
/// does not change earlier ones.
pub(super) fn order(variants: usize, repeats: u32, seed: u64) -> Vec<Slot> {
    let control = (variants > 1 && repeats > 1).then_some((0, Role::Control));
    let rounds = (1..=repeats).flat_map(|round| {
        shuffled(variants, round, seed)
            .into_iter()
            .map(move |variant| (variant, Role::Round(round)))
    });
    let all = control.into_iter().chain(rounds).chain(control);
    (1..)
        .zip(all)
        .map(|(number, (variant, role))| Slot {
            number,
            variant,
            role,
        })
        .collect()
}

fn shuffled(variants: usize, round: u32, seed: u64) -> Vec<usize> {
    let mut rng = ChaCha12Rng::seed_from_u64(seed);
    rng.set_stream(u64::from(round));
    let mut order: Vec<usize> = (0..variants).collect();
    for last in (1..variants).rev() {
        order.swap(last, rng.random_range(0..=last));
    }
    order
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    fn variants_of(slots: &[Slot], role: Role) -> Vec<usize> {
        slots
            .iter()
            .filter(|slot| slot.role == role)
            .map(|slot| slot.variant)
            .collect()
    }

    #[test]
    fn each_round_has_every_variant_once_between_two_controls() {
        let slots = order(5, 3, 7);
        assert_eq!(
            slots.iter().map(|slot| slot.number).collect::<Vec<_>>(),
            (1..=17).collect::<Vec<_>>()
        );
        assert_eq!(
            (slots[0].role, slots[16].role),
            (Role::Control, Role::Control)
        );
        assert_eq!(variants_of(&slots, Role::Control), [0, 0]);
        for round in 1..=3 {
            let variants = variants_of(&slots, Role::Round(round));
            assert_eq!(
                variants.iter().copied().collect::<BTreeSet<_>>(),
                (0..5).collect(),
                "{variants:?}"
            );
        }
    }

    #[test]
    fn the_seed_determines_the_order_and_more_rounds_keep_earlier_ones() {
        assert_eq!(order(5, 3, 7), order(5, 3, 7));
        assert_ne!(order(5, 3, 7), order(5, 3, 8));
        assert_eq!(order(5, 3, 7)[..16], order(5, 9, 7)[..16]);
        let orders: BTreeSet<Vec<usize>> = (1..=9).map(|round| shuffled(5, round, 7)).collect();
        assert!(orders.len() > 5, "{orders:?}");
    }

    #[test]
    fn every_variant_comes_first_about_equally_often() {
        let mut firsts = BTreeMap::new();
        for seed in 0..3_000 {
            *firsts.entry(shuffled(3, 1, seed)[0]).or_insert(0) += 1;
        }
        assert!(
            firsts.len() == 3 && firsts.values().all(|count| (900..1_100).contains(count)),
            "{firsts:?}"
        );
    }

    #[test]
    fn a_single_variant_has_no_controls() {
        assert_eq!(
            order(1, 2, 7)
                .iter()
                .map(|slot| slot.role)
                .collect::<Vec<_>>(),
            [Role::Round(1), Role::Round(2)]
        );
    }
}
