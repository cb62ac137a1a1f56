//! Finds the world that stands for an orbit. Each thread has an arranger of its own.

use std::cmp::Ordering;

use super::images::Images;
use crate::sorting::Sorting;

#[derive(Clone, Default)]
pub struct Arranger {
    slots: usize,
    sets: Vec<Vec<usize>>,
    /// For each set the first of its swaps.
    first_swap: Vec<usize>,
    moving: Vec<usize>,
    fixed: Vec<usize>,
    permutations: u128,
    /// Room to work in: the marks by which processes are told apart, and the order of these.
    marks: Vec<u64>,
    others: Vec<(u64, u32, u32)>,
    order: Vec<usize>,
    colours: Vec<u64>,
}

/// The least arrangement so far, and how many permutations lead to it.
struct Best {
    numbers: Vec<u32>,
    same: u128,
}

/// Processes of one colour: their set, and where in it they begin and end.
type Tie = (usize, usize, usize);

fn factorial(count: usize) -> u128 {
    (1..=count as u128).product()
}

impl Arranger {
    pub fn new(sets: Vec<Vec<usize>>, slots: usize) -> Self {
        let moving = sets.concat();
        Arranger {
            slots,
            first_swap: (0..sets.len()).map(|at| sets[..at].iter().map(|set| set.len() - 1).sum()).collect(),
            fixed: (0..slots).filter(|slot| !moving.contains(slot)).collect(),
            moving,
            permutations: sets.iter().map(|set| factorial(set.len())).product(),
            sets,
            ..Arranger::default()
        }
    }

    /// Turns a world into the one that stands for it; returns for how many that one stands.
    pub fn canonical<I: Images>(&mut self, images: &mut I, numbers: &mut [u32]) -> Result<u128, I::Error> {
        let mut colours = std::mem::take(&mut self.colours);
        colours.clear();
        colours.resize(self.slots, 0);
        for (at, &slot) in self.moving.iter().enumerate() {
            colours[slot] = images.signature(slot, numbers[slot], at)? as u64;
        }
        let tie = self.separate(images, numbers, &mut colours)?;
        let mut members = self.permutations;
        // In most worlds nothing is alike, and there is one arrangement.
        if tie.is_some() {
            let mut best = Best { numbers: Vec::new(), same: 0 };
            self.branch(images, numbers.to_vec(), colours.clone(), tie, 1, &mut best)?;
            numbers.copy_from_slice(&best.numbers);
            members /= best.same;
        }
        self.colours = colours;
        Ok(members)
    }

    /// Compares every arrangement of a world; `times` permutations lead here.
    fn arrange<I: Images>(
        &mut self,
        images: &mut I,
        mut numbers: Vec<u32>,
        mut colours: Vec<u64>,
        times: u128,
        best: &mut Best,
    ) -> Result<(), I::Error> {
        let tie = self.separate(images, &mut numbers, &mut colours)?;
        self.branch(images, numbers, colours, tie, times, best)
    }

    /// As `arrange`, once its processes are told apart as far as that goes.
    fn branch<I: Images>(
        &mut self,
        images: &mut I,
        numbers: Vec<u32>,
        mut colours: Vec<u64>,
        tie: Option<Tie>,
        times: u128,
        best: &mut Best,
    ) -> Result<(), I::Error> {
        let Some((set, first, end)) = tie else {
            match (best.same, numbers.cmp(&best.numbers)) {
                (0, _) | (_, Ordering::Less) => *best = Best { numbers, same: times },
                (_, Ordering::Equal) => best.same += times,
                _ => {}
            }
            return Ok(());
        };
        let chains = self.twins(images, &numbers, set, first, end)?;
        if chains.len() == 1 {
            for place in first..end {
                let colour = &mut colours[self.sets[set][place]];
                *colour = *colour * self.slots as u64 + place as u64;
            }
            return self.arrange(images, numbers, colours, times * factorial(end - first), best);
        }
        for (chosen, alike) in chains {
            let mut apart: Vec<u64> = colours.iter().map(|colour| 2 * colour + 1).collect();
            apart[self.sets[set][chosen]] -= 1;
            self.arrange(images, numbers.clone(), apart, times * alike, best)?;
        }
        Ok(())
    }

    /// Sorts a world, and tells its processes apart as far as refining does; a tie that is left.
    fn separate<I: Images>(
        &mut self,
        images: &mut I,
        numbers: &mut [u32],
        colours: &mut [u64],
    ) -> Result<Option<Tie>, I::Error> {
        self.sort(images, numbers, colours)?;
        let (mut tie, mut told_apart) = (self.first_tie(colours), 0);
        while tie.is_some() {
            let count = self.count_of(colours);
            if count == told_apart {
                break;
            }
            told_apart = count;
            self.refine(images, numbers, colours)?;
            self.sort(images, numbers, colours)?;
            tie = self.first_tie(colours);
        }
        Ok(tie)
    }

    /// How many colours there are, in a sorted world.
    fn count_of(&self, colours: &[u64]) -> usize {
        let apart = |set: &Vec<usize>| set.windows(2).filter(|pair| colours[pair[0]] != colours[pair[1]]).count();
        self.sets.iter().map(|set| 1 + apart(set)).sum()
    }

    /// Puts the processes of each set in order of colour.
    fn sort<I: Images>(&mut self, images: &mut I, numbers: &mut [u32], colours: &mut [u64]) -> Result<(), I::Error> {
        for set in 0..self.sets.len() {
            for end in 1..self.sets[set].len() {
                let mut at = end;
                while at > 0 {
                    let (one, other) = (self.sets[set][at - 1], self.sets[set][at]);
                    if colours[one] <= colours[other] {
                        break;
                    }
                    images.exchange(numbers, self.first_swap[set] + at - 1)?;
                    colours.swap(one, other);
                    at -= 1;
                }
            }
        }
        Ok(())
    }

    /// The first run of one colour: its set, its first place, its end.
    fn first_tie(&self, colours: &[u64]) -> Option<Tie> {
        for (at, set) in self.sets.iter().enumerate() {
            for first in 0..set.len() - 1 {
                let colour = colours[set[first]];
                let mut end = first + 1;
                while end < set.len() && colours[set[end]] == colour {
                    end += 1;
                }
                if end > first + 1 {
                    return Some((at, first, end));
                }
            }
        }
        None
    }

    /// Lets colours also tell processes apart by how they see others, and are seen.
    ///
    /// Colours of different sets differ from the start: a signature says the set of who sees.
    fn refine<I: Images>(&mut self, images: &mut I, numbers: &[u32], colours: &mut [u64]) -> Result<(), I::Error> {
        let width = 1 + self.fixed.len() + 3 * (self.moving.len() - 1);
        let mut marks = std::mem::take(&mut self.marks);
        marks.clear();
        for sought in 0..self.moving.len() {
            let slot = self.moving[sought];
            marks.push(colours[slot]);
            for at in 0..self.fixed.len() {
                let other = self.fixed[at];
                marks.push(images.signature(other, numbers[other], sought)? as u64);
            }
            self.others.clear();
            for index in 0..self.moving.len() {
                let other = self.moving[index];
                if other != slot {
                    let seen = images.signature(other, numbers[other], sought)?;
                    let sees = images.signature(slot, numbers[slot], index)?;
                    self.others.push((colours[other], seen, sees));
                }
            }
            self.others.sort_unstable();
            for &(colour, seen, sees) in &self.others {
                marks.extend([colour, seen as u64, sees as u64]);
            }
        }
        let mark = |at: usize| &marks[at * width..(at + 1) * width];
        let mut order = std::mem::take(&mut self.order);
        order.clear();
        order.extend(0..self.moving.len());
        order.order_by(|&one, &other| mark(one).cmp(mark(other)));
        // Not from 0: `branch` multiplies a colour to tell those apart that share it.
        let mut rank = 1;
        for at in 0..order.len() {
            rank += (at > 0 && mark(order[at]) != mark(order[at - 1])) as u64;
            colours[self.moving[order[at]]] = rank;
        }
        (self.marks, self.order) = (marks, order);
        Ok(())
    }

    /// A run of one colour as chains of neighbours whose exchange changes nothing.
    fn twins<I: Images>(
        &mut self,
        images: &mut I,
        numbers: &[u32],
        set: usize,
        first: usize,
        end: usize,
    ) -> Result<Vec<(usize, u128)>, I::Error> {
        let mut chains = vec![(first, 1)];
        let mut image = Vec::new();
        for place in first + 1..end {
            image.clear();
            image.extend_from_slice(numbers);
            images.exchange(&mut image, self.first_swap[set] + place - 1)?;
            match chains.last_mut() {
                Some(chain) if image == numbers => chain.1 += 1,
                _ => chains.push((place, 1)),
            }
        }
        Ok(chains)
    }
}
