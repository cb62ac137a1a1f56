//! The steps of one world by the facts, in the order of the contract: plain ones by process, then
//! the other free ones and the faults by process, then the network's.

use super::facts::{Facts, Name, BLOCKED, LEDGERS, PAY, PUT, RECORD, ROW};
use crate::tables::{Row, Tables, NONE, RAISES};

#[derive(Clone, Copy, PartialEq)]
pub enum Step {
    Judged,
    /// A message is ignored and used up, or the world is a first one: no step for properties.
    Unjudged,
    /// Which of `Tables::raising`.
    Raises(u32),
}

#[derive(Default)]
pub struct Steps {
    pub steps: Vec<Step>,
    /// The world after each, side by side.
    pub worlds: Vec<u32>,
    /// Something other than a fault can happen.
    pub moving: bool,
    /// Where there are any, the rest means nothing.
    pub missing: Vec<Name>,
}

/// A row as a fact. A move is seven words, then a target and a batch for each that it sends to.
pub fn words_of(tables: &Tables, row: Row) -> Vec<u32> {
    let mut words = vec![(row.plain != row.faults) as u32, 0];
    for at in row.plain..row.end {
        let step = &tables.moves[at as usize];
        let record = if tables.histories { step.record } else { 0 };
        let source = if at < row.other { NONE } else { step.source };
        let sends = &tables.sends[step.sends as usize..step.sends_end as usize];
        words.extend([step.cell, record, step.cost, source, step.object, step.ignored as u32, sends.len() as u32]);
        words.extend(sends.iter().flat_map(|&(target, batch)| [target, batch]));
        if at < row.other {
            words[1] = words.len() as u32 - 2;
        }
    }
    words
}

impl Steps {
    fn clear(&mut self) {
        self.steps.clear();
        self.worlds.clear();
        self.missing.clear();
        self.moving = false;
    }

    /// One step, to the world itself: so a first world is met as any other is.
    pub fn to(&mut self, world: &[u32]) {
        self.clear();
        self.moving = true;
        self.push(Step::Unjudged, world);
    }

    pub fn from(&mut self, facts: &Facts, world: &[u32]) {
        self.clear();
        let mut others = Vec::new();
        for slot in 0..facts.slots as u32 {
            match facts.find((ROW, slot, world[slot as usize], 0)) {
                Err(name) => self.missing.push(name),
                Ok((_, row)) => {
                    self.moving |= row[0] != 0;
                    let (plain, other) = row[2..].split_at(row[1] as usize);
                    self.moves(facts, world, slot, plain);
                    if !other.is_empty() {
                        others.push((slot, other));
                    }
                }
            }
        }
        for (slot, moves) in others {
            self.moves(facts, world, slot, moves);
        }
        match facts.find((LEDGERS, 0, world[facts.slots], 0)) {
            Err(name) => self.missing.push(name),
            Ok((_, ledgers)) => ledgers.iter().for_each(|&after| self.push(Step::Judged, world)[facts.slots] = after),
        }
    }

    #[inline(always)]
    fn push(&mut self, step: Step, world: &[u32]) -> &mut [u32] {
        let at = self.worlds.len();
        self.steps.push(step);
        self.worlds.extend_from_slice(world);
        &mut self.worlds[at..]
    }

    /// A fact; `NONE` for one that is missing, which is noted.
    #[inline(always)]
    fn number(&mut self, facts: &Facts, name: Name) -> u32 {
        facts.number(name).unwrap_or_else(|name| {
            self.missing.push(name);
            NONE
        })
    }

    #[inline(always)]
    fn moves(&mut self, facts: &Facts, world: &[u32], slot: u32, mut words: &[u32]) {
        let (ledger, history) = (world[facts.slots], world[facts.slots + 1]);
        while let [cell, record, cost, source, object, ignored, targets, ref rest @ ..] = *words {
            let sends;
            (sends, words) = rest.split_at(2 * targets as usize);
            if source != NONE && self.number(facts, (BLOCKED, slot, ledger, source)) != 0 {
                continue;
            }
            let paid = if cost == 0 { ledger } else { self.number(facts, (PAY, 0, ledger, cost)) };
            if paid == NONE {
                continue;
            }
            if cell == RAISES {
                self.push(Step::Raises(object), world);
                continue;
            }
            let recorded = if record == 0 { history } else { self.number(facts, (RECORD, 0, history, record)) };
            let at = self.worlds.len();
            let after = self.push(if ignored != 0 { Step::Unjudged } else { Step::Judged }, world);
            (after[slot as usize], after[facts.slots], after[facts.slots + 1]) = (cell, paid, recorded);
            for sent in sends.chunks_exact(2) {
                let target = sent[0] as usize;
                self.worlds[at + target] = self.number(facts, (PUT, sent[0], world[target], sent[1]));
            }
        }
    }
}
