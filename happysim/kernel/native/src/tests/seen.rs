//! The visited set probes without bounds checks, so it is compared with `HashSet` for every entry size.

use std::collections::HashSet;

use super::scrambled;
use crate::seen::{Entry, Fingerprint, Part, Seen, Whole, prefetch};

fn entry<const W: usize, E: Entry<W>>(number: u64) -> (E, u64) {
    let key = std::array::from_fn(|word| number * 31 + word as u64);
    let hash = E::hash_of(&key, scrambled(number));
    (E::of(&key, hash), hash)
}

fn agrees_with_a_hash_set<const W: usize, E: Entry<W>>() {
    let (mut seen, mut expected) = (Seen::<E>::new(16).unwrap(), HashSet::new());
    for step in 0..30_000 {
        let (entry, hash) = entry::<W, E>(scrambled(step) % 20_000);
        seen.prefetch(hash);
        assert_eq!(seen.find(&entry, hash).is_ok(), expected.contains(&entry));
        assert_eq!(seen.insert(entry, hash).unwrap(), expected.insert(entry));
    }
    assert_eq!(seen.len(), expected.len());
    assert!(seen.parts.iter().flat_map(Part::iter).collect::<HashSet<_>>() == expected);
}

#[test]
fn it_agrees_with_a_hash_set_for_every_number_of_entries_per_cache_line() {
    agrees_with_a_hash_set::<1, Whole<1>>();
    agrees_with_a_hash_set::<2, Whole<2>>();
    agrees_with_a_hash_set::<3, Whole<3>>();
    agrees_with_a_hash_set::<8, Whole<8>>();
    agrees_with_a_hash_set::<16, Whole<16>>();
    agrees_with_a_hash_set::<1, Fingerprint>();
}

#[test]
fn probing_that_starts_in_the_last_line_stays_inside_the_table() {
    let mut part = Part::<Fingerprint>::new().unwrap();
    let hashes = || (1..=500).map(|offset| u64::MAX - offset);
    let entry = |hash| <Fingerprint as Entry<1>>::of(&[0], hash);
    assert!(hashes().all(|hash| part.insert(entry(hash), hash).unwrap()));
    assert!(hashes().all(|hash| part.find(&entry(hash), hash).is_ok()));
}

#[test]
fn removing_the_newest_entry_keeps_the_others() {
    let mut part = Part::<Whole<1>>::new().unwrap();
    let entries: Vec<_> = (0..70).map(entry::<1, Whole<1>>).collect();
    part.extend(entries.iter().map(|&(entry, _)| entry)).unwrap();
    part.remove_newest(&entries[69].0);
    let found: Vec<_> = entries.iter().map(|(entry, hash)| part.find(entry, *hash).is_ok()).collect();
    assert_eq!(found, [vec![true; 69], vec![false]].concat());
}

#[test]
fn a_prefetch_accepts_any_address() {
    let values = [1u64];
    prefetch(values.as_ptr().wrapping_add(1 << 20));
    prefetch(std::ptr::null::<u64>());
    assert_eq!(values, [1]);
}
