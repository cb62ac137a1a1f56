//! What Python is asked: local transitions, messages, and what needs the whole world.

use pyo3::exceptions::PyOverflowError;
use pyo3::intern;
use pyo3::prelude::*;

use super::{at, Batch, Effect, Envelope, Own, Span, Tables, NONE};
use crate::flat::pair;
use crate::inbox::Kind;

const LARGEST: i64 = u32::MAX as i64 - 1;
/// See `contract.KernelView.batch`.
const UPDATES: i64 = -2;

/// What has to be asked of the model.
#[derive(Clone, Copy, Debug)]
pub enum Question {
    Receives { slot: usize, state: u32 },
    Delivery { slot: usize, state: u32, envelope: u32 },
    Own { slot: usize, state: u32 },
    Forgets { slot: usize, state: u32, envelope: u32 },
    Updated { slot: usize, state: u32, batch: u32 },
    Pay { ledger: u32, cost: u32 },
    Record { history: u32, batch: u32 },
    Blocked { ledger: u32, source: u32, target: usize },
    LedgerMoves { ledger: u32 },
}

/// Who answers what is not known here.
pub struct Model {
    pub(super) model: Py<PyAny>,
    pub(super) view: Py<PyAny>,
}

impl Model {
    fn answer<'py>(&self, py: Python<'py>, question: Question) -> PyResult<Bound<'py, PyAny>> {
        let (model, view) = (self.model.bind(py), self.view.bind(py));
        match question {
            Question::Receives { slot, state } => view.call_method1(intern!(py, "receives"), (slot, state)),
            Question::Delivery { slot, state, envelope } => {
                view.call_method1(intern!(py, "delivery"), (slot, state, envelope))
            }
            Question::Own { slot, state } => view.call_method1(intern!(py, "own"), (slot, state)),
            Question::Forgets { slot, state, envelope } => {
                view.call_method1(intern!(py, "forgets"), (slot, state, envelope))
            }
            Question::Updated { slot, state, batch } => view.call_method1(intern!(py, "updated"), (slot, state, batch)),
            Question::Pay { ledger, cost } => model.call_method1(intern!(py, "pay"), (ledger, cost)),
            Question::Record { history, batch } => {
                model.call_method1(intern!(py, "record"), (history, batch))
            }
            Question::Blocked { ledger, source, target } => {
                model.call_method1(intern!(py, "blocked"), (ledger, source, target))
            }
            Question::LedgerMoves { ledger } => model.call_method1(intern!(py, "ledger_moves"), (ledger,)),
        }
    }
}

pub(super) fn number(value: &Bound<'_, PyAny>) -> PyResult<u32> {
    let number: i64 = value.extract()?;
    if (0..=LARGEST).contains(&number) {
        return Ok(number as u32);
    }
    Err(PyOverflowError::new_err(format!("{number} is no number of a cell, ledger or history")))
}

/// True for a delivery whose node crashes inside the handler: it has a cost, and does something.
fn is_crash(effect: &Bound<'_, PyAny>) -> PyResult<bool> {
    let py = effect.py();
    Ok(effect.getattr(intern!(py, "cost"))?.is_truthy()? && !effect.getattr(intern!(py, "idle"))?.is_truthy()?)
}

impl Tables {
    /// Whom to ask.
    fn model(&self, py: Python<'_>) -> Model {
        Model { model: self.model.model.clone_ref(py), view: self.model.view.clone_ref(py) }
    }

    /// Asks the model, and keeps the answer.
    pub fn ask(&mut self, py: Python<'_>, question: Question) -> PyResult<()> {
        let model = self.model(py);
        let answer = model.answer(py, question)?;
        self.keep(py, &model, question, &answer)
    }

    /// Keeps an answer of the model.
    fn keep(
        &mut self,
        py: Python<'_>,
        model: &Model,
        question: Question,
        made: &Bound<'_, PyAny>,
    ) -> PyResult<()> {
        let view = model.view.bind(py);
        match question {
            Question::Receives { slot, state } => {
                let costs: Vec<u32> = view.call_method1(intern!(py, "outage_costs"), (slot, state))?.extract()?;
                if !costs.is_empty() {
                    *at(&mut self.processes[slot].outage_costs, state, Box::default()) = costs.into();
                }
                *at(&mut self.processes[slot].receives, state, None) = Some(made.is_truthy()?);
            }
            Question::Delivery { slot, state, envelope } => {
                let crashes: Vec<bool> = made.try_iter()?.map(|each| is_crash(&each?)).collect::<PyResult<_>>()?;
                let span = self.add_effects(slot, view, made, &crashes)?;
                let process = &mut self.processes[slot];
                process.deliveries.insert(pair(state, envelope), process.lists.len() as u32);
                process.lists.push(span);
            }
            Question::Own { slot, state } => {
                let (free, faults, cuts): (Bound<'_, PyAny>, Bound<'_, PyAny>, Vec<bool>) =
                    made.extract()?;
                let free = self.add_effects(slot, view, &free, &[])?;
                let faults = self.add_effects(slot, view, &faults, &cuts)?;
                *at(&mut self.processes[slot].own, state, None) = Some(Own { free, faults });
            }
            Question::Forgets { slot, state, envelope } => {
                let forgets = made.is_truthy()? as u32;
                self.processes[slot].forgets.insert(pair(state, envelope), forgets);
            }
            Question::Updated { slot, state, batch } => {
                self.processes[slot].updated.insert(pair(state, batch), number(made)?);
            }
            Question::Pay { ledger, cost } => {
                let after = if made.extract::<i64>()? < 0 { NONE } else { number(made)? };
                if after != NONE {
                    self.note(self.slots, after);
                }
                self.paid.insert(pair(ledger, cost), after);
            }
            Question::Record { history, batch } => {
                let after = number(made)?;
                self.note(self.slots + 1, after);
                self.recorded.insert(pair(history, batch), after);
            }
            Question::Blocked { ledger, source, target } => {
                let link = self.link(ledger, source, target);
                self.blocked.insert(link, made.is_truthy()? as u32);
            }
            Question::LedgerMoves { ledger } => {
                let mut moves = Vec::new();
                for each in made.try_iter()? {
                    let after = number(&each?)?;
                    self.note(self.slots, after);
                    moves.push(after);
                }
                *at(&mut self.ledger_moves, ledger, None) = Some(moves.into());
            }
        }
        Ok(())
    }

    /// Keeps what local step do, with all that they send. `cuts`: which of them break links.
    fn add_effects(
        &mut self,
        slot: usize,
        view: &Bound<'_, PyAny>,
        made: &Bound<'_, PyAny>,
        cuts: &[bool],
    ) -> PyResult<Span> {
        let py = view.py();
        let start = self.effects.len() as u32;
        for (at, each) in made.try_iter()?.enumerate() {
            let each = each?;
            let state: i64 = each.getattr(intern!(py, "state"))?.extract()?;
            let cost = number(&each.getattr(intern!(py, "cost"))?)?;
            let cuts = cuts.get(at).copied().unwrap_or(false);
            if state < 0 {
                let object = self.raising.len() as u32;
                self.raising.push((slot, each.unbind()));
                let (own, sends) = (Box::default(), Box::default());
                self.effects.push(Effect { state: NONE, own, sends, record: 0, cost, object, cuts });
                continue;
            }
            let own: Vec<u32> = each.getattr(intern!(py, "own"))?.extract()?;
            let sends: Vec<(u32, u32)> = each.getattr(intern!(py, "sends"))?.extract()?;
            for &envelope in &own {
                self.know_envelope(view, envelope)?;
            }
            for &(_, batch) in &sends {
                self.know_batch(view, batch)?;
                self.crossed |= self.kind == Kind::Ordered && self.has_others(slot, batch);
            }
            self.effects.push(Effect {
                state: number(&each.getattr(intern!(py, "state"))?)?,
                own: own.into(),
                sends: sends.into(),
                record: number(&each.getattr(intern!(py, "record"))?)?,
                cost,
                object: NONE,
                cuts,
            });
        }
        Ok(Span { start, end: self.effects.len() as u32 })
    }

    pub(super) fn know_envelope(&mut self, view: &Bound<'_, PyAny>, envelope: u32) -> PyResult<()> {
        if !matches!(self.envelopes.0.get(envelope as usize), Some(Some(_))) {
            let rank = view.call_method1(intern!(view.py(), "rank"), (envelope,))?;
            let (source, text, queue) = rank.extract()?;
            let known = &mut self.envelopes.0;
            if envelope as usize >= known.len() {
                known.resize_with(envelope as usize + 1, || None);
            }
            known[envelope as usize] = Some(Envelope { source, text, queue });
        }
        Ok(())
    }

    /// True where a message of a batch is under another name than that of its sender.
    fn has_others(&self, slot: usize, batch: u32) -> bool {
        let batch = self.batches[batch as usize].as_ref().expect("it is known");
        batch.envelopes.iter().any(|&envelope| self.envelopes.get(envelope).source != slot as u32)
    }

    fn know_batch(&mut self, view: &Bound<'_, PyAny>, batch: u32) -> PyResult<()> {
        if matches!(self.batches.get(batch as usize), Some(Some(_))) {
            return Ok(());
        }
        let made = view.call_method1(intern!(view.py(), "batch"), (batch,))?;
        let (envelopes, cut): (Vec<u32>, i64) = made.extract()?;
        for &envelope in &envelopes {
            self.know_envelope(view, envelope)?;
        }
        let at = batch as usize;
        if at >= self.batches.len() {
            self.batches.resize_with(at + 1, || None);
        }
        let updates = cut == UPDATES;
        let cut = if cut < 0 { NONE } else { cut as u32 };
        self.batches[at] = Some(Batch { envelopes: envelopes.into(), cut, updates });
        Ok(())
    }
}
