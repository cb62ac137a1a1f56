//! `Parents` leaves entries uninitialized between `extend` and `fill`. They must never be read then.

use crate::parents::{NO_PARENT, Parents, WIDE};
use crate::pool::Pool;

fn add(parents: &mut Parents, parent: u32, step: u32) -> usize {
    assert!(parents.reserve().is_ok());
    parents.add(parent, step)
}

/// Returns a chain of states in which state `i + 1` is reached from state `i` by `steps[i + 1]`.
fn chain(steps: &[u32]) -> Parents {
    let mut parents = Parents::new(true);
    for (index, &step) in steps.iter().enumerate() {
        add(&mut parents, index.checked_sub(1).map_or(NO_PARENT, |parent| parent as u32), step);
    }
    parents
}

fn path_to(parents: &Parents, index: usize) -> Vec<u32> {
    parents.back_from(index).unwrap().into_iter().rev().collect()
}

#[test]
fn steps_of_any_width_are_read_back_from_memory_from_disk_and_from_a_checkpoint() {
    let steps: Vec<u32> = [0, WIDE as u32 - 1, WIDE as u32, 1 << 20].into_iter().cycle().take(5_000).collect();
    let mut parents = chain(&steps);
    assert_eq!(path_to(&parents, 4_999), steps);
    parents.spill(&std::env::temp_dir(), 1 << 20).unwrap();
    assert_eq!(path_to(&parents, 4_999), steps);

    let (mut saved, mut restored) = (Vec::new(), Parents::new(true));
    parents.each(|bytes| std::io::Write::write_all(&mut saved, bytes)).unwrap();
    assert!(saved.chunks(8).all(|entry| matches!(restored.add_saved(entry.try_into().unwrap()), Ok(true))));
    assert_eq!(path_to(&restored, 4_999), steps);
}

#[test]
fn fill_initializes_every_gap_and_leaves_the_entries_between_them() {
    let (mut parents, mut gaps) = (chain(&[9]), Vec::new());
    parents.extend(&[0, 1], &[10, 11], &mut gaps);
    add(&mut parents, 2, 12);
    parents.extend(&[], &[], &mut gaps);
    parents.extend(&[3, 4], &[13, 14], &mut gaps);
    parents.fill(gaps, &mut Pool::new(2));
    assert_eq!(path_to(&parents, 5), [9, 10, 11, 12, 13, 14]);
}

#[test]
#[should_panic(expected = "ways are not followed during a round")]
fn an_unfilled_gap_is_never_read() {
    let mut parents = chain(&[9]);
    parents.extend(&[0], &[10], &mut Vec::new());
    path_to(&parents, 1);
}

#[test]
fn replace_shortens_a_path() {
    let mut parents = chain(&[0, 1, 1 << 20]);
    parents.replace(2, 0, 7);
    assert_eq!(path_to(&parents, 2), [0, 7]);
}
