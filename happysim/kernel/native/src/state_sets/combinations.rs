//! Evaluates one check on all combinations of classes of local states in a box.

use pyo3::prelude::*;

use super::interning::{Keys, Map, Slices, store};
use super::model::{Model, NONE, Outcome};

const PASSED: u8 = 0;
const FAILED: u8 = 1;
/// The first words of `Combinations::key`: the crashes left, and the number of classes in it.
const HEAD: usize = 2;

pub struct Combinations {
    pub check: usize,
    pub of_states: bool,
    pub of_steps: bool,
    /// Sorted lists of a class and its fewest crashes.
    shapes: Slices<(u32, u32)>,
    shape_of: Map<(u32, u32), u32>,
    classes: Map<(u32, u32, u32), u32>,
    passed: Keys,
    /// After its head: the classes of the first processes, and the shapes of the rest.
    key: Vec<u32>,
}

impl Combinations {
    pub fn new(check: usize, (of_states, of_steps): (bool, bool), processes: usize) -> Self {
        let width = HEAD + processes + 1;
        Combinations {
            check,
            of_states,
            of_steps,
            shapes: Slices::new(),
            shape_of: Map::default(),
            classes: Map::default(),
            passed: Keys::new(width),
            key: vec![0; width],
        }
    }

    /// Returns the classes of a combination of `parts` that fails, if there is one.
    pub fn failing(&mut self, model: &mut Model, parts: &[u32], crashes_left: u32) -> Outcome<Option<Vec<u32>>> {
        loop {
            for (slot, &transitions) in parts.iter().enumerate() {
                self.key[HEAD + slot] = self.shape(model, slot as u32, transitions)?;
            }
            match self.combine(model, 0, crashes_left)? {
                PASSED => return Ok(None),
                FAILED => return Ok(Some(self.key[HEAD..].to_vec())),
                _ => *self = Self::new(self.check, (self.of_states, self.of_steps), parts.len() - 1),
            }
        }
    }

    fn shape(&mut self, model: &mut Model, slot: u32, transitions: u32) -> PyResult<u32> {
        if let Some(&shape) = self.shape_of.get(&(slot, transitions)) {
            return Ok(shape);
        }
        let mut costs = Vec::new();
        for (before, after, crashes) in model.transitions.get(transitions).to_vec() {
            let class = match self.classes.get(&(slot, before, after)) {
                Some(&class) => class,
                None => {
                    let class = model.call("class_of", (self.check, slot, before, after))?;
                    store(&mut self.classes, (slot, before, after), class)?;
                    class
                }
            };
            if class != NONE {
                costs.push((class, crashes));
            }
        }
        costs.sort_unstable();
        costs.dedup_by_key(|each| each.0);
        let shape = self.shapes.number(&costs)?;
        store(&mut self.shape_of, (slot, transitions), shape)?;
        Ok(shape)
    }

    /// Checks the first `fixed` classes of `key` with each combination of its shapes.
    fn combine(&mut self, model: &mut Model, fixed: usize, crashes_left: u32) -> Outcome<u8> {
        model.spend(model.prices.combination)?;
        let is_whole = HEAD + fixed == self.key.len();
        let head = [if is_whole { 0 } else { crashes_left }, fixed as u32];
        self.key[..HEAD].copy_from_slice(&head);
        if self.key[HEAD + fixed..].contains(&NONE) || self.passed.contains(&self.key) {
            return Ok(PASSED);
        }
        if is_whole {
            let result = model.call("evaluate", (self.check, self.key[HEAD..].to_vec()))?;
            if result != PASSED {
                return Ok(result);
            }
        } else {
            let shape = self.key[HEAD + fixed];
            for at in 0..self.shapes.get(shape).len() {
                let (class, crashes) = self.shapes.get(shape)[at];
                if crashes <= crashes_left {
                    self.key[HEAD + fixed] = class;
                    let result = self.combine(model, fixed + 1, crashes_left - crashes)?;
                    if result != PASSED {
                        return Ok(result);
                    }
                }
            }
            self.key[HEAD + fixed] = shape;
            self.key[..HEAD].copy_from_slice(&head);
        }
        self.passed.insert(&self.key)?;
        Ok(PASSED)
    }
}
