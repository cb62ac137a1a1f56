"""Says on a pass of `converges` where a strategy or a scenario checks less than its meaning."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence

from happysim.model.faults import Faults
from happysim.model.note import Note, assumption, doubt, unexplored
from happysim.sandbox.function_marks import FunctionMark
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.verdict import Holds, without_doubts
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# Of a law of CRDTs: given an initial state, returns the doubts on the parts that `==` has ignored.
UNCOMPARED: FunctionMark[Callable[[World], Iterable[Note]] | None] = FunctionMark(
    "happysim_uncompared", default=None
)
_ONLY_QUIESCENT = "only quiescent states"


def limits_of_convergence(
    report: Report, passing: Sequence[Property], tables: Tables, has_checkpoint: bool
) -> Iterator[Note]:
    """Yield such a note for each `converges` among the `passing` properties of `report`."""
    for prop in passing:
        if uncompared := UNCOMPARED.of(prop.function):
            start = next(iter(report.scenario.worlds.values()))
            yield from (note.about(prop.name) for note in uncompared(start))
        if not prop.divergence:
            continue
        name = prop.name
        if tables.faults.may_stay_cut and not report.is_simulated:
            yield _stays_cut(name, tables.faults)
        if tables.has_programs or tables.externals:
            text = f"{name} compares programs and external nodes only in quiescent states"
            verdict = without_doubts(report[prop])
            if isinstance(verdict, Holds) and (verdict.endless or verdict.waiting):
                yield _stays_busy(text, name, "state the goal with leads_to")
            else:
                yield assumption(text, _ONLY_QUIESCENT, name)
        elif has_checkpoint:
            text = f"with checkpoints, {name} compares the replicas only in quiescent states"
            if _may_stay_busy(prop, tables):
                yield _stays_busy(text, name, "check it without a checkpoint")
            else:
                yield assumption(text, _ONLY_QUIESCENT, name)
        elif report.is_simulated:
            text = (
                f"a simulation checks {name} only while no client waits and no fault is about to "
                "end, and the run to an agreement may ignore the timers' delays"
            )
            yield assumption(text, "replicas compared only between faults", name)
        elif tables.declared.timing is not None and report[prop].unknown:
            text = f"for {name}, the run to an agreement may ignore the timing"
            yield assumption(text, "the run to an agreement may ignore the timing", name)


def _stays_cut(name: str, faults: Faults) -> Note:
    """Return the doubt that `name` skips the states in which `faults` have cut a link for good."""
    budget, repair = "cuts", "mends"
    if faults.partitions > (faults.heals or 0):
        budget, repair = "partitions", "heals"
    text = f"{name} does not check the states after {budget} that never end"
    note = unexplored(text, f"states after lasting {budget}", name)
    return doubt(note, f"leave {repair}= out", waiver="skipped:partitions")


def _stays_busy(text: str, name: str, answer: str) -> Note:
    note = unexplored(f"{text}, which a run need not reach", _ONLY_QUIESCENT, name)
    return doubt(note, answer, waiver="only-quiescent")


def _may_stay_busy(prop: Property, tables: Tables) -> bool:
    handlers = [node.kind.happysim_handlers for node in tables.nodes]
    return bool(prop.divergence.updates) or any(own.timers or own.actions for own in handlers)
