//! Numbers, shapes and the partial order of frozen values; see `values.py`.
//!
//! Python walks the frozen tuples themselves. Here each becomes a node whose items are numbers, so
//! that a part which many values share is read only once.

use std::hash::Hasher;

use pyo3::prelude::*;
use pyo3::types::{PyDict, PyInt, PyTuple, PyType};

use super::{Folded, Map, hash_of};

const EQUAL: u8 = 0;
pub const LESS: u8 = 1;
const GREATER: u8 = 2;
const CONFLICT: u8 = 3;
pub const SORT_SHIFT: u32 = 32;
const ZERO: i64 = 1 << (SORT_SHIFT - 1);
/// The number of `None`.
const NONE: u32 = 0;

const ATOM: u8 = 0;
const SET: u8 = 1;
const DICT: u8 = 2;
const LIST: u8 = 3;
const TUPLE: u8 = 4;
const RECORD: u8 = 5;

/// The hash of a template, and its integers.
pub type Shape = (u64, Vec<u64>);

#[derive(FromPyObject)]
struct Form(u8, Vec<u32>);

#[derive(FromPyObject)]
struct Atom {
    is_masked: bool,
    text: Option<Vec<u8>>,
    truth: Option<bool>,
    sort: Option<u32>,
}

enum Value {
    Integer(i64),
    Atom(Box<Atom>),
    Compound { form: u32, items: Box<[u32]> },
}

pub struct Values {
    /// The Python `Values`, which describes classes and atoms.
    describer: Py<PyAny>,
    values: Vec<Value>,
    sizes: Vec<Option<i64>>,
    forms: Vec<Form>,
    /// The numbers of values and of forms. `held` keeps each object alive whose address is a key.
    by_address: Map<usize, u32>,
    form_numbers: Map<usize, u32>,
    held: Vec<Py<PyAny>>,
    atoms: Py<PyDict>,
    compounds: Map<u64, u32>,
    commands: Map<u32, u64>,
    shapes: Map<(u32, u32), Shape>,
}

impl Values {
    pub fn new(describer: Bound<'_, PyAny>) -> PyResult<Self> {
        let py = describer.py();
        let mut made = Values {
            describer: describer.unbind(),
            values: Vec::new(),
            sizes: Vec::new(),
            forms: Vec::new(),
            by_address: Map::default(),
            form_numbers: Map::default(),
            held: Vec::new(),
            atoms: PyDict::new(py).unbind(),
            compounds: Map::default(),
            commands: Map::default(),
            shapes: Map::default(),
        };
        made.number(py.None().bind(py))?;
        Ok(made)
    }

    pub fn number(&mut self, value: &Bound<'_, PyAny>) -> PyResult<u32> {
        let address = value.as_ptr() as usize;
        if let Some(&known) = self.by_address.get(&address) {
            return Ok(known);
        }
        let number = match value.cast_exact::<PyTuple>().ok().filter(|each| !each.is_empty()) {
            Some(tuple) => self.compound(tuple)?,
            None => self.atom(value)?,
        };
        self.by_address.insert(address, number);
        self.held.push(value.clone().unbind());
        Ok(number)
    }

    fn add(&mut self, value: Value) -> u32 {
        let size = match &value {
            Value::Integer(value) => Some(*value),
            Value::Atom(_) => None,
            Value::Compound { form, items } => match self.forms[*form as usize].0 {
                DICT => Some(items.len() as i64 / 2),
                TUPLE if self.is_ballot(items) => self.measure(items[0]),
                RECORD => items.iter().find_map(|&each| self.measure(each)),
                _ => Some(items.len() as i64),
            },
        };
        self.values.push(value);
        self.sizes.push(size);
        self.values.len() as u32 - 1
    }

    fn atom(&mut self, value: &Bound<'_, PyAny>) -> PyResult<u32> {
        let atoms = self.atoms.bind(value.py()).clone();
        if let Some(known) = atoms.get_item(value)? {
            return known.extract();
        }
        let made = if value.is_exact_instance_of::<PyInt>() {
            let largest = if value.gt(0)? { i64::MAX } else { -i64::MAX };
            Value::Integer(value.extract().unwrap_or(largest).max(-i64::MAX))
        } else {
            Value::Atom(Box::new(self.describer.bind(value.py()).call_method1("atom", (value,))?.extract()?))
        };
        let number = self.add(made);
        atoms.set_item(value, number)?;
        Ok(number)
    }

    fn form(&mut self, kind: &Bound<'_, PyAny>) -> PyResult<u32> {
        let address = kind.as_ptr() as usize;
        if let Some(&known) = self.form_numbers.get(&address) {
            return Ok(known);
        }
        let number = self.forms.len() as u32;
        self.forms.push(self.describer.bind(kind.py()).call_method1("form", (kind,))?.extract()?);
        self.form_numbers.insert(address, number);
        self.held.push(kind.clone().unbind());
        Ok(number)
    }

    fn compound(&mut self, tuple: &Bound<'_, PyTuple>) -> PyResult<u32> {
        let kind = tuple.get_borrowed_item(0)?;
        let form = if kind.is_instance_of::<PyType>() { Some(self.form(&kind)?) } else { None };
        let Some(form) = form.filter(|&each| self.forms[each as usize].0 != ATOM) else { return self.atom(tuple) };
        let mut items = Vec::with_capacity(tuple.len() - 1);
        for each in tuple.iter_borrowed().skip(1) {
            items.push(self.number(&each)?);
        }
        let key = hash_of((form, &items));
        if let Some(&known) = self.compounds.get(&key) {
            return Ok(known);
        }
        let number = self.add(Value::Compound { form, items: items.into() });
        self.compounds.insert(key, number);
        Ok(number)
    }

    pub fn add_commands(&mut self, request: u32) {
        let Value::Compound { form, items } = &self.values[request as usize] else { return };
        if !self.forms[*form as usize].1.is_empty() {
            let (items, count) = (items.to_vec(), self.commands.len() as u64);
            self.commands.entry(request).or_insert(count);
            items.into_iter().for_each(|each| self.add_commands(each));
        }
    }

    pub fn shape(&mut self, sort: u32, number: u32) -> &Shape {
        if !self.shapes.contains_key(&(sort, number)) {
            let mut integers = Vec::new();
            let template = self.flatten(number, sort, &mut integers);
            self.shapes.insert((sort, number), (template, integers));
        }
        &self.shapes[&(sort, number)]
    }

    fn flatten(&self, number: u32, sort: u32, integers: &mut Vec<u64>) -> u64 {
        let (kind, Form(category, sorts), items) = match &self.values[number as usize] {
            Value::Integer(value) => {
                integers.push(u64::from(sort) << SORT_SHIFT | (ZERO + (*value).clamp(-ZERO, ZERO - 1)) as u64);
                return hash_of("integer");
            }
            Value::Atom(atom) => return hash_of(("atom", (!atom.is_masked).then_some(number))),
            Value::Compound { form, items } => (*form, &self.forms[*form as usize], items),
        };
        let mut template = Folded::default();
        template.write_u32(kind);
        let is_named = sorts.len() == items.len();
        if let SET | DICT = *category {
            let items = if *category == DICT { pairs_of(items) } else { items.chunks(1) };
            let mut shapes: Vec<Shape> = items.map(|item| self.flatten_item(item, sort)).collect();
            shapes.sort_unstable();
            for (each, own) in shapes {
                template.write_u64(each);
                integers.extend(own);
            }
        } else if let Some(&command) = self.commands.get(&number).filter(|_| is_named) {
            integers.push(command);
            return hash_of("command");
        } else {
            for (at, &each) in items.iter().enumerate() {
                template.write_u64(self.flatten(each, if is_named { sorts[at] } else { sort }, integers));
            }
        }
        template.finish()
    }

    fn flatten_item(&self, item: &[u32], sort: u32) -> Shape {
        let mut own = Vec::new();
        let key = self.flatten(item[0], sort, &mut own);
        let named = self.atom_of(item[0]).and_then(|each| each.sort);
        (hash_of((key, item.get(1).map(|&value| self.flatten(value, named.unwrap_or(sort), &mut own)))), own)
    }

    fn atom_of(&self, number: u32) -> Option<&Atom> {
        match &self.values[number as usize] {
            Value::Atom(atom) => Some(atom),
            _ => None,
        }
    }

    fn is_integer(&self, number: u32) -> bool {
        matches!(self.values[number as usize], Value::Integer(_))
    }

    pub fn measure(&self, number: u32) -> Option<i64> {
        self.sizes[number as usize]
    }

    pub fn relation(&self, one: u32, other: u32) -> u8 {
        match self.compare(one, other) {
            CONFLICT => CONFLICT + self.leaning(one, other),
            order => order,
        }
    }

    fn leaning(&self, one: u32, other: u32) -> u8 {
        if let Some((LIST | TUPLE | RECORD, mine, theirs)) = self.alike(one, other) {
            return differences(mine, theirs).next().map_or(EQUAL, |(a, b)| self.leaning(a, b));
        }
        self.measure(one).zip(self.measure(other)).map_or(EQUAL, |(a, b)| order_of(a, b))
    }

    /// The category and the items of two values, if they are of one class that is split.
    fn alike(&self, one: u32, other: u32) -> Option<(u8, &[u32], &[u32])> {
        match (&self.values[one as usize], &self.values[other as usize]) {
            (Value::Compound { form, items }, Value::Compound { form: same, items: theirs }) if form == same => {
                Some((self.forms[*form as usize].0, items, theirs))
            }
            _ => None,
        }
    }

    pub fn compare(&self, one: u32, other: u32) -> u8 {
        if one == other || one == NONE || other == NONE {
            return order_of(one, other);
        }
        let Some((category, mine, theirs)) = self.alike(one, other) else { return self.order_atoms(one, other, false) };
        if category == SET {
            let lacks = |mine: &[u32], theirs: &[u32]| u8::from(theirs.iter().any(|each| !mine.contains(each)));
            return (LESS * lacks(mine, theirs)) | (GREATER * lacks(theirs, mine));
        }
        if category == DICT {
            let at = |items, key| pairs_of(items).find(|each| each[0] == key).map_or(NONE, |each| each[1]);
            let keys = pairs_of(mine).chain(pairs_of(theirs)).map(|each| each[0]);
            return keys.fold(EQUAL, |sum, key| sum | self.compare(at(mine, key), at(theirs, key)));
        }
        let mut pairs = differences(mine, theirs).peekable();
        match pairs.peek() {
            Some(&(a, b)) if category != LIST && self.is_ballot(mine) && self.is_ballot(theirs) => {
                self.order_atoms(a, b, true)
            }
            _ if category == RECORD && mine.len() != theirs.len() => CONFLICT,
            _ if category == RECORD => pairs.fold(EQUAL, |sum, (a, b)| sum | self.compare(a, b)),
            _ => pairs.fold(order_of(mine.len(), theirs.len()), |sum, (a, b)| {
                sum | if a == NONE || b == NONE { order_of(a, b) } else { CONFLICT }
            }),
        }
    }

    fn order_atoms(&self, one: u32, other: u32, by_text: bool) -> u8 {
        let order = match (&self.values[one as usize], &self.values[other as usize]) {
            (Value::Integer(a), Value::Integer(b)) => Some(order_of(a, b)),
            (Value::Atom(a), Value::Atom(b)) if by_text => {
                a.text.as_ref().zip(b.text.as_ref()).map(|(a, b)| order_of(a, b))
            }
            (Value::Atom(a), Value::Atom(b)) => a.truth.zip(b.truth).map(|(a, b)| order_of(a, b)),
            _ => None,
        };
        order.unwrap_or(CONFLICT)
    }

    fn is_ballot(&self, items: &[u32]) -> bool {
        let is_plain = |&each: &u32| self.is_integer(each) || self.atom_of(each).is_some_and(|e| e.text.is_some());
        (2..=3).contains(&items.len()) && self.is_integer(items[0]) && items.iter().all(is_plain)
    }
}

pub fn order_of<T: Ord>(one: T, other: T) -> u8 {
    (LESS * u8::from(one < other)) | (GREATER * u8::from(one > other))
}

fn differences<'a>(one: &'a [u32], other: &'a [u32]) -> impl Iterator<Item = (u32, u32)> + 'a {
    one.iter().copied().zip(other.iter().copied()).filter(|(a, b)| a != b)
}

fn pairs_of(items: &[u32]) -> std::slice::Chunks<'_, u32> {
    items[items.len() % 2..].chunks(2)
}
