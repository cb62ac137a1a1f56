//! What the judge is asked.

use super::*;
use crate::context::of_step;

impl Search {
    /// Judges a world of which nothing is remembered; false where it lies outside the bounds.
    #[cold]
    #[inline(never)]
    pub(super) fn ask_about_world<const W: usize>(
        &mut self,
        context: &mut Context,
        index: usize,
        key: &Key<W>,
    ) -> PyResult<bool> {
        Python::attach(|py| {
            let judge = self.judge.clone_ref(py).into_bound(py);
            let Context { tables, layout, parts, worlds_judged, .. } = context;
            let number = |at| layout.place(tables, key, at);
            let on = Asking { judge: &judge, tables, exports: &mut self.exports };
            match worlds_judged.recall_asking(parts, on, number)? {
                Verdict::Fine => return Ok(true),
                Verdict::Outside => return Ok(false),
                Verdict::Unknown => {}
            }
            if !self.outside.is_empty() && self.outside.contains(&unpacked(layout, key)) {
                return Ok(false);
            }
            let arguments = (index, self.exported(py, tables, unpacked(layout, key))?);
            let said: u32 = judge.call_method1(intern!(py, "world"), arguments)?.extract()?;
            let is_outside = said & OUTSIDE != 0;
            self.outside_met |= is_outside;
            let reads = parts.last_read(&judge)?;
            if !is_outside && said & DONE != 0 {
                // A world for which there is no room is not met, and decides nothing.
                if Some(index as u64) != self.plan.worlds {
                    self.stopped = Some("done");
                }
                return Ok(true);
            }
            if let Some(reads) = reads {
                let verdict = if is_outside { Verdict::Outside } else { Verdict::Fine };
                let on = Asking { judge: &judge, tables, exports: &mut self.exports };
                worlds_judged.remember(parts, on, &reads, verdict, &number)?;
            } else {
                worlds_judged.partial = true;
                if is_outside {
                    self.outside.insert(unpacked(layout, key));
                }
            }
            Ok(!is_outside)
        })
    }

    /// A world as the judge calls it.
    fn exported<'py>(&mut self, py: Python<'py>, tables: &Tables, mut numbers: Vec<u32>) -> PyResult<Bound<'py, PyTuple>> {
        self.exports.world(py, tables, &mut numbers)?;
        PyTuple::new(py, numbers)
    }

    /// Judges a step that is not remembered to be fine.
    #[cold]
    #[inline(never)]
    pub(super) fn ask_about_step<const W: usize>(
        &mut self,
        context: &mut Context,
        index: u32,
        before: &Key<W>,
        after: &Key<W>,
    ) -> PyResult<()> {
        Python::attach(|py| {
            let judge = self.judge.clone_ref(py).into_bound(py);
            let Context { tables, layout, parts, steps_judged, .. } = context;
            let number = of_step(layout, tables, before, after);
            let on = Asking { judge: &judge, tables, exports: &mut self.exports };
            if steps_judged.recall_asking(parts, on, number)? == Verdict::Fine {
                return Ok(());
            }
            let from = self.exported(py, tables, unpacked(layout, before))?;
            let to = self.exported(py, tables, unpacked(layout, after))?;
            let said: u32 = judge.call_method1(intern!(py, "step"), (index, from, to))?.extract()?;
            if said & DONE != 0 {
                self.stopped = Some("done");
                return Ok(());
            }
            let Some(reads) = parts.last_read(&judge)? else { return Ok(()) };
            let on = Asking { judge: &judge, tables, exports: &mut self.exports };
            steps_judged.remember(parts, on, &reads, Verdict::Fine, &number)
        })
    }

    #[inline(never)]
    pub(super) fn judge_end<const W: usize>(
        &mut self,
        context: &Context,
        index: u32,
        key: &Key<W>,
    ) -> PyResult<()> {
        let said: u32 = Python::attach(|py| {
            let arguments = (index, self.exported(py, &context.tables, unpacked(&context.layout, key))?);
            self.judge.bind(py).call_method1(intern!(py, "quiescent"), arguments)?.extract()
        })?;
        self.conclude(said);
        Ok(())
    }

    #[inline(never)]
    pub(super) fn judge_raise(&mut self, context: &Context, index: u32, event: u32) -> PyResult<()> {
        let said: u32 = Python::attach(|py| {
            let (slot, object) = &context.tables.raising[event as usize];
            self.judge.bind(py).call_method1(intern!(py, "raised"), (index, slot, object))?.extract()
        })?;
        self.conclude(said);
        Ok(())
    }

    /// Stops where the judge has nothing left to find out.
    fn conclude(&mut self, said: u32) {
        if said & DONE != 0 {
            self.stopped = Some("done");
        }
    }
}

fn unpacked<const W: usize>(layout: &Layout, key: &Key<W>) -> Vec<u32> {
    let mut numbers = Vec::new();
    layout.unpack(key, &mut numbers);
    numbers
}
