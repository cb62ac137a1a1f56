//! A stable sort with a comparison that is cheap to compile.
//!
//! Each use of `slice::sort_by` compiles the whole algorithm again. Here all uses share one copy.

use std::cmp::Ordering;

/// Up to this length, the standard library uses insertion sort too.
const SHORT: usize = 20;

pub trait Sorting<T> {
    /// Sorts like `sort_by`.
    fn order_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// Sorts like `sort_by_key`.
    fn order_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.order_by(|one, other| key(one).cmp(&key(other)));
    }
}

impl<T> Sorting<T> for [T] {
    fn order_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        if self.len() > SHORT {
            let swaps = swaps(self.len(), &|one, other| compare(&self[one], &self[other]));
            for (at, &with) in swaps.iter().enumerate() {
                self.swap(at, with);
            }
            return;
        }
        for mut at in 1..self.len() {
            while at > 0 && compare(&self[at - 1], &self[at]).is_gt() {
                self.swap(at - 1, at);
                at -= 1;
            }
        }
    }
}

/// Returns, for each index in turn, the index to swap it with so that a list ends up sorted.
#[inline(never)]
fn swaps(length: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order: Vec<usize> = (0..length).collect();
    order.sort_by(|&one, &other| compare(one, other));
    for at in 0..length {
        // An earlier swap may have moved the item that belongs here.
        while order[at] < at {
            order[at] = order[order[at]];
        }
    }
    order
}

#[cfg(test)]
mod tests {
    use super::Sorting;

    #[test]
    fn it_agrees_with_the_standard_stable_sort() {
        for length in 0..200_u64 {
            let item = |at: u64| ((at + length).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 60, at);
            let mut ours: Vec<_> = (0..length).map(item).collect();
            let mut standard = ours.clone();
            ours.order_by_key(|each| each.0);
            standard.sort_by_key(|each| each.0);
            assert_eq!(ours, standard);
        }
    }
}
