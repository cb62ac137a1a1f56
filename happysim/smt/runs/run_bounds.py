"""Constraints of an encoding that limit a run's faults and count its steps."""

from __future__ import annotations

import math
from itertools import pairwise
from typing import TYPE_CHECKING, Any

from happysim.model.choice import BUDGETS
from happysim.smt.local.closure import counted_faults_max
from happysim.worlds.tables.rows import CRASHES, PAID

if TYPE_CHECKING:
    from happysim.smt.runs.encoding import Encoding, PossibleStep


def bound_faults(encoding: Encoding) -> None:
    """Constrain the runs of `encoding` to the fault budgets and to the limit on nodes down."""
    z3, closure = encoding.z3, encoding.closure
    for name, budget in zip(BUDGETS, closure.ledger.budgets, strict=True):
        paid = [step.taken for step in encoding.steps if name in PAID.get(step.arc.edge.cost, ())]
        if len(paid) > budget:
            encoding.solver.add(z3.AtMost(*paid, int(budget)))
    down_max = closure.tables.faults.down_max
    crashes = counted_faults_max(closure.ledger) + closure.ledger.down
    if crashes > down_max and not math.isinf(down_max):
        _bound_down(encoding, int(down_max))


def _bound_down(encoding: Encoding, down_max: int) -> None:
    """Require that fewer than `down_max` other processes are down at each crash."""
    z3, solver = encoding.z3, encoding.solver
    outages = [_outages(encoding, slot) for slot in range(len(encoding.graphs))]
    crashes = [step for step in encoding.steps if step.arc.edge.cost in CRASHES]
    for number, crash in enumerate(crashes):
        down = []
        for slot, own in enumerate(outages):
            if slot == crash.slot or not own:
                continue
            is_down = z3.Bool(f"d{number}.{slot}")
            for known, when, ends in own:
                again = [z3.And(up.taken, encoding.was_before(up.at, crash.at)) for up in ends]
                # Simultaneous crashes get some order on replay, so treat each as the later one.
                fallen = z3.Not(encoding.was_before(crash.at, when))
                was = z3.And(known, fallen, z3.Not(z3.Or(again)))
                solver.add(z3.Implies(z3.And(crash.taken, was), is_down))
            down.append(is_down)
        if len(down) >= down_max:
            fewer = z3.AtMost(*down, down_max - 1) if down_max else z3.BoolVal(False)
            solver.add(z3.Implies(crash.taken, fewer))


def _outages(encoding: Encoding, slot: int) -> list[tuple[Any, Any, list[PossibleStep]]]:
    """Return `(visited, entry time, outgoing steps)` for each vertex where `slot` is crashed.

    The vertices are those of the unrolled graph of process `slot`. An outgoing step restarts the
    process, or frees its disk and leaves it down in another state.
    """
    closure, vertices = encoding.closure, encoding.graphs[slot].vertex
    leaving = [step for step in encoding.steps if step.slot == slot]
    return [
        (known, when, [step for step in leaving if step.arc.source == copy])
        for copy, (known, when) in enumerate(encoding.visits[slot])
        if closure.graphs[slot].is_down(closure.tables, slot, vertices[copy])
    ]


def step_counters(encoding: Encoding) -> list[Any]:
    """Return z3 booleans that say, for each process and n, whether it takes at least n steps.

    Taking a step implies its lower bounds in `UnrolledGraph.floors`: the steps on its own process's
    path, and the steps that it requires of the other processes.
    """
    z3, add = encoding.z3, encoding.solver.add
    floors = [floor for graph in encoding.graphs for floor in graph.floors]
    most = max(map(max, floors), default=0)
    slots = range(len(encoding.graphs))
    counters = [[z3.Bool(f"g{slot}.{n}") for n in range(1, most + 1)] for slot in slots]
    for counter in counters:
        for lower, upper in pairwise(counter):
            add(z3.Implies(upper, lower))
    for step, floor in zip(encoding.steps, floors, strict=True):
        for slot, least in enumerate(floor):
            if least:
                add(z3.Implies(step.taken, counters[slot][least - 1]))
    return [each for counter in counters for each in counter]
