"""Makes the search over sets of local states use chosen modes, and records what it has used."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from random import Random
from typing import Any

import pytest

from happysim.search.runs.work import SECOND
from happysim.search.state_sets import (
    attempt,
    dead_fields,
    local_graph,
    lowering,
    modes,
    prover,
    trials,
)
from happysim.search.state_sets.attempt import Attempt
from happysim.search.state_sets.confirmation import disagreement
from happysim.search.state_sets.declined import Declined
from happysim.search.state_sets.free_messages import FreeMode, kind_of
from happysim.search.state_sets.modes import RegionSearch
from happysim.search.state_sets.prover import Prover
from happysim.search.state_sets.region import Region

WORK_MAX = SECOND // 8
EXACT = "exact"
LOOSE = "loose"
BOTH = "both"
# Both, after a mode with random free kinds and with dead fields.
FREE = "free"
# Both, and what trials choose if they begin at once.
TRIED = "tried"
# In a tally: the proofs that the product would have withheld, because a run has left them.
UNCONFIRMED = "unconfirmed proofs"


@dataclass
class Record:
    """What the searches inside `limited` have done.

    Attributes:
        provers: Those that have started.
        work_at_bounds: The work of the last one, each time it had finished a bound of its own.
        tally: What the finished attempts have relied on.
    """

    provers: list[Prover] = field(default_factory=list)
    work_at_bounds: list[int] = field(default_factory=list)
    tally: Counter[str] = field(default_factory=Counter)

    def add(self, search: Prover, finished: Attempt) -> None:
        if finished.constraint.cuts:
            self.work_at_bounds.append(search.work)
        mode = finished.mode
        if isinstance(mode, FreeMode):
            pairs = [pair for reset in mode.resets.values() for pair in reset._results.items()]
            self.tally["attempts finished with free messages"] += bool(mode.free)
            self.tally["attempts finished with merged states"] += any(a != b for a, b in pairs)


@contextmanager
def limited(
    name: str, work_max: int = WORK_MAX, slice_work: int | None = None, seed: int = 0
) -> Iterator[Record]:
    """Let each `Prover` use the modes with this `name`, and stop it after `work_max`.

    With a small `slice_work`, the kernels pause inside a box, the modes take many turns, and dead
    messages are tested in the middle of a pass. `seed` chooses the free kinds.
    """
    record = Record()
    start = Prover._start
    conclude = Prover._conclude
    is_full = Prover.is_full.fget
    modes_of = lowering.modes_of

    def recording_start(self: Prover) -> None:
        record.provers.append(self)
        record.work_at_bounds.clear()
        start(self)
        if name == FREE:
            _force_free_mode(self, Random(seed))

    def recording_conclude(self: Prover, search: Any, finished: Attempt) -> None:
        record.add(self, finished)
        conclude(self, search, finished)

    def must_stop(self: Prover) -> bool:
        return self.work > work_max or work_max in record.work_at_bounds or is_full(self)

    def some_modes(graph: Any) -> list[Any]:
        usual = modes_of(graph)
        return [mode for mode in usual if mode.is_loose == (name == LOOSE)] or usual

    def counted_disagreement(*arguments: Any) -> None:
        # The proof must stand, so that the oracle judges it on its own.
        record.tally[UNCONFIRMED] += disagreement(*arguments) is not None

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(prover, "disagreement", counted_disagreement)
        patch.setattr(Prover, "_start", recording_start)
        patch.setattr(Prover, "_conclude", recording_conclude)
        patch.setattr(Prover, "is_full", property(must_stop))
        if name in (EXACT, LOOSE):
            patch.setattr(lowering, "modes_of", some_modes)
        if name in (FREE, TRIED):
            _favour_free_mode(patch)
        if name == TRIED:
            patch.setattr(modes, "_WORK_BEFORE_TRIALS", 0)
            patch.setattr(trials, "_BOXES_MIN", 2)
            patch.setattr(trials, "_BOXES_FOR_ANY_KIND", 2)
            patch.setattr(trials.Trials, "share", 100)
        else:
            # The runs for evidence would take most of the work.
            patch.setattr(prover, "_WORK_BEFORE_EVIDENCE", 2 * WORK_MAX)
        if slice_work is not None:
            patch.setattr(modes, "SLICE", slice_work)
            patch.setattr(attempt, "_FIRST_TEST", 2)
        yield record


def _favour_free_mode(patch: pytest.MonkeyPatch) -> None:
    """Give that mode every turn that it wants, and use what only pays in larger protocols."""
    weighted_work = RegionSearch._weighted_work

    def free_first(self: RegionSearch, mode: Any) -> float:
        return -1 if isinstance(mode, FreeMode) else weighted_work(self, mode)

    patch.setattr(RegionSearch, "_weighted_work", free_first)
    patch.setattr(dead_fields, "_STATES_LEFT_MAX", 1)
    patch.setattr(local_graph, "_STATES_FOR_MEMO", 0)


def _force_free_mode(search: Prover, random: Random) -> None:
    """Choose kinds and dead fields after a search that is often too short to be right."""
    graph = search._graph
    plain = random.choice(search._modes.current)
    sample = search._modes.attempt(plain, Region(graph, search._constraint, None), [])
    sample.end_at_any_alarm()
    work = random.choice([1_000, 5_000, 15_000])
    with suppress(Declined):
        while not sample.is_finished and sample.own_work < work:
            sample.advance(work - sample.own_work)
    seen = dict.fromkeys(kind_of(graph, message) for message in range(1, graph.messages + 1))
    kinds = {kind: 1.0 for kind in seen if random.random() < 0.4}
    resets = dead_fields.resets_for(graph, sample.model.questions, [])
    search._modes.use(FreeMode(graph, plain.is_loose, kinds, resets))
