//! `Aligned` manages raw memory: from the allocator below 2 MiB, and from `mmap` on Linux above.

use crate::memory::{Aligned, in_large_pages};

const HUGE_PAGE: usize = 1 << 21;

#[test]
fn every_value_is_initialized_and_writable_on_both_sides_of_the_mmap_threshold() {
    for count in [0, 1, 7, HUGE_PAGE / 8 - 1, HUGE_PAGE / 8, HUGE_PAGE / 8 + 1] {
        let mut values = Aligned::filled(7u64, count).unwrap();
        assert_eq!(values.len(), count);
        assert_eq!(values.as_ptr() as usize % 64, 0);
        assert!(values.iter().all(|&value| value == 7));
        values.iter_mut().zip(0..).for_each(|(value, index)| *value = index);
        assert!(values.iter().copied().eq(0..count as u64));
    }
}

#[test]
fn neighbouring_allocations_do_not_overlap() {
    let blocks: Vec<_> = (0..200u8).map(|fill| Aligned::filled(fill, 1 + 3 * fill as usize).unwrap()).collect();
    assert!(blocks.iter().zip(0..).all(|(block, fill)| block.iter().all(|&byte| byte == fill)));
}

#[cfg(target_os = "linux")]
#[test]
fn a_large_allocation_starts_on_a_huge_page() {
    assert_eq!(Aligned::filled(0u8, HUGE_PAGE).unwrap().as_ptr() as usize % HUGE_PAGE, 0);
}

#[test]
fn an_impossible_size_is_none() {
    assert!(Aligned::filled(0u64, usize::MAX / 4).is_none());
    assert!(Aligned::filled(0u8, usize::MAX - 1).is_none());
    assert!(Aligned::filled(0u8, isize::MAX as usize).is_none());
}

#[test]
fn the_huge_page_hint_keeps_the_contents() {
    let values: Vec<u32> = (0..HUGE_PAGE as u32).collect();
    in_large_pages(&values);
    in_large_pages(&Vec::<u32>::new());
    assert!(values.into_iter().eq(0..HUGE_PAGE as u32));
}
