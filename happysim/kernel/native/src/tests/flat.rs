//! `Flat` reads without bounds checks, so it is compared with `HashMap` across many resizes.

use std::collections::HashMap;

use super::scrambled;
use crate::flat::{Flat, pair};

#[test]
fn it_agrees_with_a_hash_map_while_it_grows() {
    let (mut table, mut expected) = (Flat::new(), HashMap::new());
    for step in 0..20_000u32 {
        let word = scrambled(step.into());
        let key = pair(word as u32 % 150, (word >> 32) as u32 % 150);
        assert_eq!(table.get(key), expected.get(&key).copied());
        expected.entry(key).or_insert_with(|| {
            table.insert(key, step);
            step
        });
    }
    assert!(expected.iter().all(|(&key, &value)| table.get(key) == Some(value)));
}

#[test]
fn the_smallest_and_largest_keys_are_stored() {
    let mut table = Flat::new();
    assert_eq!(table.get(0), None);
    table.insert(0, u32::MAX);
    table.insert(u64::MAX - 1, 0);
    assert_eq!((table.get(0), table.get(u64::MAX - 1)), (Some(u32::MAX), Some(0)));
}
