//! What a search has learnt from Python. All threads read it; the one that asks adds to it.

use crate::successors::Inputs;
use crate::judge::{Memo, Parts, Quiet, Verdict};
use crate::layout::{Key, Layout};
use crate::seen::{Entry, Seen};
use crate::tables::Tables;

/// What steps are looked up in, and what is known of the worlds that they lead to.
pub struct Context {
    pub tables: Tables,
    pub layout: Layout,
    pub parts: Parts,
    pub worlds_judged: Memo,
    pub steps_judged: Memo,
}

impl Context {
    pub fn new(tables: Tables, layout: Layout) -> Self {
        Context { tables, layout, parts: Parts::default(), worlds_judged: Memo::new(), steps_judged: Memo::new() }
    }

    #[inline(always)]
    pub fn inputs<'a, const W: usize, E: Entry<W>>(
        &'a self,
        seen: Option<&'a Seen<E>>,
        quiet: Quiet,
    ) -> Inputs<'a, W, E> {
        Inputs { tables: &self.tables, layout: &self.layout, seen, quiet }
    }

    /// Which steps need no look at what was judged.
    pub fn quiet(&self) -> Quiet {
        self.worlds_judged.quiet(&self.parts, self.tables.slots)
    }

    /// What was judged of a world, as far as it is remembered.
    #[inline(never)]
    pub fn recall<const W: usize>(&self, key: &Key<W>) -> Verdict {
        let recalled = self.worlds_judged.recall(&self.parts, #[inline(always)] |at| self.layout.place(&self.tables, key, at));
        recalled.unwrap_or(Verdict::Unknown)
    }

    /// True where a step is remembered to be fine.
    #[inline(never)]
    pub fn recalls_step<const W: usize>(&self, before: &Key<W>, after: &Key<W>) -> bool {
        let number = of_step(&self.layout, &self.tables, before, after);
        matches!(self.steps_judged.recall(&self.parts, number), Ok(Verdict::Fine))
    }

    /// What the table of worlds keeps of a world, and the hash of that.
    #[inline]
    pub fn entry<const W: usize, E: Entry<W>>(&self, numbers: &[u32]) -> (E, u64) {
        let key = self.layout.pack(numbers);
        let mixes = numbers.iter().enumerate().map(|(place, &number)| self.tables.mix(place, number));
        let hash = E::hash_of(&key, if E::MIXED { mixes.fold(0, u64::wrapping_add) } else { 0 });
        (E::of(&key, hash), hash)
    }

    pub fn fits(&self) -> bool {
        self.layout.fits(&self.tables.largest)
    }
}

/// What stands at a place of the worlds before and after a step.
pub fn of_step<'a, const W: usize>(
    layout: &'a Layout,
    tables: &'a Tables,
    before: &'a Key<W>,
    after: &'a Key<W>,
) -> impl Fn(usize) -> u32 + Copy + 'a {
    let places = 2 * tables.slots + 2;
    move |place| match place.checked_sub(places) {
        None => layout.place(tables, before, place),
        Some(place) => layout.place(tables, after, place),
    }
}
