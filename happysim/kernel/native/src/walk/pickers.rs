//! How the next step of a run is drawn: as `uniform.py`, `pct.py` and `delays.py` of
//! `happysim/search/` specify it, draw for draw.

use super::Step;
use crate::random::Random;
use crate::tables::NONE;

const FAULTS_RARITY: usize = 4;

/// Steps, each with its place among all that the world has.
type Enabled = [(usize, Step)];

pub enum Picker {
    Uniform,
    Pct(Priorities),
    Delays(Oldest),
}

impl Picker {
    /// For one run of at most so many steps; None for an unknown name.
    pub fn new(name: &str, random: &mut Random, depth: usize, steps: usize) -> Option<Self> {
        match name {
            "uniform" => Some(Picker::Uniform),
            "pct" => Some(Picker::Pct(Priorities::new(random, depth, steps))),
            "delays" => Some(Picker::Delays(Oldest::new(random, depth, steps))),
            _ => None,
        }
    }

    /// Which of these comes next; there is at least one.
    pub fn pick(&mut self, random: &mut Random, enabled: &Enabled) -> usize {
        let picked = match self {
            Picker::Uniform => Some(random.below(enabled.len())),
            Picker::Pct(priorities) => priorities.pick(random, enabled),
            Picker::Delays(oldest) => oldest.pick(random, enabled),
        };
        picked.expect("some step is enabled")
    }

    /// The run took this step, as its `steps`-th.
    pub fn took(&mut self, step: &Step, steps: usize) {
        match self {
            Picker::Uniform => {}
            Picker::Pct(priorities) => priorities.took(step, steps),
            Picker::Delays(oldest) => oldest.took(step, steps),
        }
    }
}

/// One of the steps that fit, each equally likely.
fn one_of(random: &mut Random, enabled: &Enabled, fits: impl Fn(&Step) -> bool) -> Option<usize> {
    let mut places = (0..enabled.len()).filter(|&at| fits(&enabled[at].1));
    let count = places.clone().count();
    places.nth(random.below(count))
}

/// A map of the few keys that one run has: sorted, which is faster than hashing them.
struct Few<K, V>(Vec<(K, V)>);

impl<K: Ord + Copy, V: Copy> Few<K, V> {
    fn place(&self, key: K) -> Result<usize, usize> {
        self.0.binary_search_by_key(&key, |entry| entry.0)
    }

    fn get(&self, key: K) -> Option<V> {
        self.place(key).ok().map(|at| self.0[at].1)
    }

    fn entry(&mut self, key: K, make: impl FnOnce() -> V) -> &mut V {
        let at = self.place(key).unwrap_or_else(|at| {
            self.0.insert(at, (key, make()));
            at
        });
        &mut self.0[at].1
    }
}

/// Choices that PCT gives one priority; as `happysim.search.strategies.pct.strand`.
type Strand = (u32, u32, u32);

fn strand(step: &Step) -> Strand {
    match *step {
        Step::Network { .. } => (3, 0, 0),
        Step::Of { slot, made, .. } if made.source != NONE => (0, made.source, slot as u32),
        Step::Of { slot, made, .. } if made.cost != 0 => (2, made.cost, slot as u32),
        Step::Of { slot, .. } => (1, slot as u32, 0),
    }
}

pub struct Priorities {
    change_points: Vec<usize>,
    of: Few<Strand, (bool, u64)>,
}

impl Priorities {
    fn new(random: &mut Random, depth: usize, steps: usize) -> Self {
        let change_points = (1..depth).map(|_| random.below(steps) + 1).collect();
        Priorities { change_points, of: Few(Vec::new()) }
    }

    fn pick(&mut self, random: &mut Random, enabled: &Enabled) -> Option<usize> {
        let mut highest: Option<(Strand, (bool, u64))> = None;
        for (_, step) in enabled {
            let priority = *self.of.entry(strand(step), || (true, random.next64()));
            if highest.is_none_or(|(_, most)| priority > most) {
                highest = Some((strand(step), priority));
            }
        }
        let (moving, _) = highest?;
        one_of(random, enabled, |step| strand(step) == moving)
    }

    fn took(&mut self, step: &Step, steps: usize) {
        for (at, &point) in self.change_points.iter().enumerate() {
            if point == steps {
                let lowered = (false, (self.change_points.len() - at) as u64);
                *self.of.entry(strand(step), || lowered) = lowered;
            }
        }
    }
}

pub struct Oldest {
    holds_left: usize,
    steps: usize,
    holds_rarity: usize,
    haste_rarity: usize,
    now: usize,
    due: Few<u32, usize>,
}

impl Oldest {
    fn new(random: &mut Random, depth: usize, steps: usize) -> Self {
        let holds_rarity = 2 << random.below(4);
        let haste_rarity = 4 << random.below(4);
        Oldest { holds_left: depth, steps, holds_rarity, haste_rarity, now: 0, due: Few(Vec::new()) }
    }

    fn pick(&mut self, random: &mut Random, enabled: &Enabled) -> Option<usize> {
        let messages = enabled.iter().map(|(_, step)| step.delivered()).filter(|&each| each != NONE);
        let first = messages.map(|message| self.due_at(random, message)).min().unwrap_or(self.now + 1);
        let is_other = |step: &Step| step.delivered() == NONE;
        let is_own = |step: &Step| matches!(step, Step::Of { made, message: NONE, .. } if made.cost == 0);
        let picked = if first <= self.now && random.below(self.haste_rarity) != 0 {
            None
        } else if random.below(FAULTS_RARITY) != 0 {
            one_of(random, enabled, is_own)
        } else {
            one_of(random, enabled, is_other)
        };
        picked
            .or_else(|| one_of(random, enabled, |step| self.due.get(step.delivered()) == Some(first)))
            .or_else(|| one_of(random, enabled, is_other))
    }

    fn due_at(&mut self, random: &mut Random, message: u32) -> usize {
        *self.due.entry(message, || {
            if self.holds_left == 0 || random.below(self.holds_rarity) != 0 {
                return self.now;
            }
            self.holds_left -= 1;
            self.now + 1 + random.below(self.steps)
        })
    }

    fn took(&mut self, step: &Step, steps: usize) {
        self.now = steps;
        if let Ok(at) = self.due.place(step.delivered()) {
            self.due.0.remove(at);
        }
    }
}
