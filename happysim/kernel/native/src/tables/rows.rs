//! Moves put together here: from local transitions, with the inboxes of this kernel.

use std::sync::Arc;

use super::ask::Question;
use super::{at, Miss, Move, Row, Span, Tables, NONE, RAISES, UNKNOWN};
use crate::flat::pair;
use crate::inbox::{Kind, Ranks};
use crate::mix;
use crate::sleep_sets::{bit, NOBODY};

/// Room to work in, kept from one row to the next: a small search does little else than to make rows.
#[derive(Default)]
pub struct Scratch {
    after: Vec<u32>,
    free: Vec<(Option<u32>, Span)>,
    other: Vec<Move>,
    faults: Vec<Move>,
}

impl Tables {
    /// Answers a miss from what is known; an error says what to ask first.
    pub fn resolve(&mut self, miss: Miss) -> Result<(), Question> {
        let mut scratch = std::mem::take(&mut self.scratch);
        let (moves, sends) = (self.moves.len(), self.sends.len());
        let made = match miss {
            Miss::Moves { slot, cell } => self.make_row(slot, cell, &mut scratch),
            Miss::Put { slot, cell, batch } => self.make_put(slot, cell, batch, &mut scratch.after),
            Miss::Other(question) => Err(question),
        };
        if made.is_err() {
            self.moves.truncate(moves);
            self.sends.truncate(sends);
        }
        self.scratch = scratch;
        made
    }

    fn make_put(&mut self, slot: usize, cell: u32, batch: u32, content: &mut Vec<u32>) -> Result<(), Question> {
        self.processes[slot].cells[cell as usize][..].clone_into(content);
        let batch_made = self.batches[batch as usize].as_ref().expect("asked with its move");
        if batch_made.updates {
            let state = content[0];
            let updated = self.processes[slot].updated.get(pair(state, batch));
            content[0] = updated.ok_or(Question::Updated { slot, state, batch })?;
        }
        if batch_made.cut != NONE {
            self.kind.cut(content, Some(batch_made.cut));
        }
        for &envelope in &batch_made.envelopes {
            let source = self.envelopes.get(envelope).source;
            self.kind.put(content, envelope, source, &self.envelopes);
        }
        self.forget(slot, content)?;
        let after = self.cell(slot, content);
        self.processes[slot].puts.insert(pair(cell, batch), after);
        Ok(())
    }

    /// Leaves out of a cell the messages that the model says to.
    fn forget(&self, slot: usize, content: &mut Vec<u32>) -> Result<(), Question> {
        if !self.forgetful {
            return Ok(());
        }
        let (state, forgets) = (content[0], &self.processes[slot].forgets);
        for envelope in self.kind.heads(content) {
            match forgets.get(pair(state, envelope)) {
                None => return Err(Question::Forgets { slot, state, envelope }),
                Some(0) => {}
                Some(_) if self.kind == Kind::Ordered => {
                    let source = self.envelopes.get(envelope).source;
                    self.kind.cut(content, Some(self.envelopes.queue(envelope, source)));
                }
                Some(_) => self.kind.forget(content, envelope),
            }
        }
        Ok(())
    }

    /// The number of a cell here, by its content.
    pub(super) fn cell(&mut self, slot: usize, content: &[u32]) -> u32 {
        let process = &mut self.processes[slot];
        if let Some(&known) = process.index.get(content) {
            return known;
        }
        let made = process.cells.len() as u32;
        let shared: Arc<[u32]> = content.into();
        process.index.insert(shared.clone(), made);
        process.cells.push(shared);
        process.states.push(content[0]);
        process.mixes.push(mix::of(slot, content));
        self.note(slot, made);
        made
    }

    fn make_row(&mut self, slot: usize, cell: u32, scratch: &mut Scratch) -> Result<(), Question> {
        let Scratch { after, free, other, faults } = scratch;
        free.clear();
        other.clear();
        faults.clear();
        let content = self.processes[slot].cells[cell as usize].clone();
        let (state, kind) = (content[0], self.kind);
        let process = &self.processes[slot];
        let Some(&Some(receives)) = process.receives.get(state as usize) else {
            return Err(Question::Receives { slot, state });
        };
        let heads = kind.heads(&content);
        if receives {
            for &envelope in &heads {
                let Some(list) = process.deliveries.get(pair(state, envelope)) else {
                    return Err(Question::Delivery { slot, state, envelope });
                };
                free.push((Some(envelope), process.lists[list as usize]));
            }
        }
        let Some(&Some(own)) = process.own.get(state as usize) else {
            return Err(Question::Own { slot, state });
        };
        free.push((None, own.free));
        let start = self.moves.len();
        for &(envelope, span) in free.iter() {
            for at in span.start..span.end {
                content[..].clone_into(after);
                let mut source = NONE;
                if let Some(envelope) = envelope {
                    source = self.envelopes.get(envelope).source;
                    let queue = self.envelopes.queue(envelope, source);
                    if self.effects[at as usize].cuts {
                        // The node crashes inside the handler.
                        kind.take(after, envelope, queue);
                        kind.cut(after, None);
                        faults.push(self.make_move(slot, cell, at, after, source)?);
                        continue;
                    }
                    if self.effects[at as usize].cost != 0 {
                        // The message is ignored: that uses it up, and leads on nowhere.
                        kind.lose(after, envelope, source);
                        faults.push(self.make_move(slot, cell, at, after, source)?);
                        continue;
                    }
                    kind.take(after, envelope, queue);
                }
                let mut step = self.make_move(slot, cell, at, after, source)?;
                step.place = (self.moves.len() - start + other.len()) as u32;
                // What needs a look at the ledger or the history is not plain, nor is a raise.
                let looks = step.record != 0 || (self.partitions && source != NONE);
                (if looks || step.cell == RAISES { &mut *other } else { &mut self.moves }).push(step);
            }
        }
        for &envelope in &heads {
            let source = self.envelopes.get(envelope).source;
            let costs = self.processes[slot].outage_costs.get(state as usize);
            let outage_cost = costs.and_then(|costs| costs.get(source as usize)).copied().unwrap_or(0);
            if outage_cost != 0 {
                content[..].clone_into(after);
                kind.lose(after, envelope, source);
                faults.push(self.make_fault(slot, cell, after, outage_cost)?);
            }
            if self.drop_cost != 0 && !self.spared.iter().any(|&end| end == slot || end == source as usize) {
                content[..].clone_into(after);
                kind.lose(after, envelope, source);
                faults.push(self.make_fault(slot, cell, after, self.drop_cost)?);
            }
            if self.duplicate_cost != 0 {
                content[..].clone_into(after);
                if kind.copy(after, envelope, source, &self.envelopes) {
                    faults.push(self.make_fault(slot, cell, after, self.duplicate_cost)?);
                }
            }
        }
        for at in own.faults.start..own.faults.end {
            content[..].clone_into(after);
            if self.effects[at as usize].cuts {
                kind.cut(after, None);
            }
            let step = self.make_move(slot, cell, at, after, NONE)?;
            faults.push(step);
        }
        let plain_end = self.moves.len();
        let row = Row {
            plain: start as u32,
            other: plain_end as u32,
            faults: (plain_end + other.len()) as u32,
            end: (plain_end + other.len() + faults.len()) as u32,
            mix: self.processes[slot].mixes[cell as usize],
        };
        self.moves.append(other);
        self.moves.append(faults);
        *at(&mut self.processes[slot].rows, cell, UNKNOWN) = row;
        Ok(())
    }

    /// An effect on one cell; `after` is the cell once the event has happened, in its old state.
    fn make_move(
        &mut self,
        slot: usize,
        from: u32,
        effect: u32,
        after: &mut Vec<u32>,
        source: u32,
    ) -> Result<Move, Question> {
        let sends = self.sends.len() as u32;
        let made = &self.effects[effect as usize];
        let mut step = Move {
            cell: RAISES,
            sends,
            sends_end: sends,
            record: made.record,
            cost: made.cost,
            source,
            object: made.object,
            place: 0,
            changes: made.state != after[0],
            ignored: source != NONE && made.cost != 0 && !made.cuts,
            reached: made.sends.iter().fold(NOBODY, |reached, &(to, _)| reached | bit(to as usize)),
            mix: 0,
        };
        if made.object != NONE {
            return Ok(step);
        }
        self.sends.extend_from_slice(&made.sends);
        step.sends_end = self.sends.len() as u32;
        after[0] = made.state;
        for &envelope in &made.own {
            self.kind.put(after, envelope, slot as u32, &self.envelopes);
        }
        self.lead_to(&mut step, slot, from, after)?;
        Ok(step)
    }

    fn make_fault(&mut self, slot: usize, from: u32, after: &mut Vec<u32>, cost: u32) -> Result<Move, Question> {
        let sends = self.sends.len() as u32;
        let mut step = Move {
            cell: RAISES,
            sends,
            sends_end: sends,
            record: 0,
            cost,
            source: NONE,
            object: NONE,
            place: 0,
            changes: false,
            ignored: false,
            reached: NOBODY,
            mix: 0,
        };
        self.lead_to(&mut step, slot, from, after)?;
        Ok(step)
    }

    fn lead_to(&mut self, step: &mut Move, slot: usize, from: u32, after: &mut Vec<u32>) -> Result<(), Question> {
        self.forget(slot, after)?;
        step.cell = self.cell(slot, after);
        let mixes = &self.processes[slot].mixes;
        step.mix = mixes[step.cell as usize].wrapping_sub(mixes[from as usize]);
        Ok(())
    }
}
