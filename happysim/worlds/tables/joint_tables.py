"""The tables for searching worlds that mix programs with nodes and scripts.

Each program is a process with its own inbox, choices and faults. But programs share a clock and
connections, so the local state of each one names their *joint state*. A step of one program updates
the others through a batch that has no messages. Steps of two processes therefore need not commute,
and the features that rely on commuting steps (the native kernel, symmetry reduction, dead-message
elimination, proofs) are not used for these worlds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from happysim.content.freeze import freeze, thaw
from happysim.errors import HappysimError, ProtocolError
from happysim.model.choice import BUDGETS, Choice, Kind
from happysim.model.faults import Faults
from happysim.model.host import Host, picks_text
from happysim.step.handler_result import other_picks
from happysim.step.local_step import DOWN, UP, Event, NodeState, Outcome, raised_by
from happysim.step.process import NodeProcess, Process
from happysim.step.program_steps import run_programs
from happysim.worlds.tables.fault_budgets import FaultBudgets
from happysim.worlds.tables.rows import (
    FREE,
    IGNORED,
    LOST,
    PAID,
    Cell,
    Effect,
    FaultState,
    Numbering,
)
from happysim.worlds.tables.tables import Tables

_Side = frozenset[int]


class _Waiting(NodeState):
    """The state of a program that awaits a response or a heal. Its world is not quiescent."""

    waiting = True


class _Moved(tuple[int, ...]):
    """An empty list of messages that one program sends to tell another their new shared state."""

    joint_state: str

    def __eq__(self, other: object) -> bool:
        return type(other) is _Moved and other.joint_state == self.joint_state

    def __hash__(self) -> int:
        return hash(self.joint_state)


class _JointHost(Host):
    """A host for all programs, which start in one step but each send under their own name."""

    others: dict[str, Host]

    def _of(self, name: str) -> Host:
        if name == self.name:
            return self
        return self.others.setdefault(name, Host(self._site, f"program {name}", ()))


@dataclass
class JointProcess(NodeProcess):
    """A program as one process of a world that also has nodes or client scripts.

    `happysim.programs.schedulers.search.with_nodes` defines the hooks that it calls on its node
    class `kind`.
    """

    kind: Any

    def __post_init__(self) -> None:
        super().__post_init__()
        self._known: dict[str, tuple[NodeState, set[str]]] = {}

    def local_state_at(self, joint_state: Any) -> tuple[NodeState, set[str]]:
        """Return this program's local state, given the `joint_state` that all programs share.

        Also returns a set of words for what it can do there, such as "fire", "waiting" or "down".
        """
        if joint_state not in self._known:
            values, has = self.kind.happysim_at(joint_state)
            fields = tuple(freeze(values[name]) for name in self.kind.happysim_fields)
            kind = _Waiting if "waiting" in has else NodeState
            state = kind(DOWN if "down" in has else UP, fields, ("next",) if "fire" in has else ())
            self._known[joint_state] = state, has
        return self._known[joint_state]

    def initial(self) -> NodeState:
        return self.local_state_at("")[0]

    def run(self, state: NodeState, event: Event, chosen: object = None) -> list[Outcome]:
        return [outcome for outcome, _, _ in self.steps(state, event)]

    def steps(self, state: NodeState, event: Event) -> list[tuple[Outcome, list[str], _JointHost]]:
        """Run the program on `event` in `state`, once for each combination of random picks.

        Returns each outcome, the fault budgets that it used, and the `Host` that collected its
        sends.
        """
        found, where = [], self._where("")
        pending: list[tuple[int, ...]] = [()]
        while pending:
            picks, paid = pending.pop(), list[str]()
            host = _JointHost(self.site, where, (), picks, event.source or None, event.operation)
            host.others = {}
            given = host, state.fields[-1], event.kind, thaw(event.what), paid
            try:
                joint_state = run_programs(self, "", self.kind.happysim_step, *given)
                after = self.local_state_at(joint_state)[0]
                outcome = Outcome(after, tuple(host._sends), host._events)
            except HappysimError:
                raise
            except Exception as error:
                outcome = Outcome(None, raised=raised_by(where, error))
            chosen = picks_text(host._options, host._picks)
            found.append((outcome._replace(choosing=chosen), paid, host))
            pending += other_picks(host._options, tuple(host._picks), len(picks))
        return sorted(found, key=lambda each: each[2]._picks)


class _JointBudgets(FaultBudgets):
    """Fault budgets for steps of programs, which may inject several faults at once.

    A step's cost is the code for the budgets that it uses. Each one above `IGNORED` stands for a
    pair of the budgets used and the partition afterwards.
    """

    def __init__(self, processes: Sequence[Process], faults: Faults, programs: _Side) -> None:
        super().__init__(processes, faults)
        self.costs = Numbering(*range(IGNORED + 1))
        # A partition between programs is a step of those programs.
        self.between = [each for each in self.splits if programs & each and programs - each]

    def _pay(self, fault_state: FaultState, cost: int) -> int:
        if cost <= IGNORED or cost in PAID or cost >= LOST:
            return super()._pay(fault_state, cost)
        paid, cut = self.costs.values[cost]
        left = [n - paid.count(name) for name, n in zip(BUDGETS, fault_state.budgets, strict=True)]
        down = max(0, fault_state.down + paid.count("crashes") - paid.count("restarts"))
        if (
            min(left) < 0
            or down > max(self.faults.down_max, fault_state.down)
            or (cut and fault_state.cut)
        ):
            return -1
        return self.number(FaultState(tuple(left), down, fault_state.cut if cut is None else cut))

    def was_paid(self, budget: int) -> bool:
        paid = {cost for (_, cost), after in self.paid.items() if after >= 0}
        costs = {cost for cost in paid if IGNORED < cost < LOST} - PAID.keys()
        name = list(BUDGETS)[budget]
        return super().was_paid(budget) or any(name in self.costs.values[n][0] for n in costs)

    def network_faults(self, fault_state: int) -> list[tuple[int, Choice]]:
        if self.values[fault_state].cut in self.between:
            return []
        found = super().network_faults(fault_state)
        return [each for each in found if self.values[each[0]].cut not in self.between]


class JointTables(Tables):
    """The tables of a world that has both programs and nodes or client scripts."""

    fault_budgets: _JointBudgets
    joint: dict[int, JointProcess]

    def __init__(self, *shape: Any) -> None:
        super().__init__(*shape)
        slots = enumerate(self.processes)
        self.joint = {slot: each for slot, each in slots if isinstance(each, JointProcess)}
        self.spares_links = self.network.outlives_sender  # Only the crash of a node does.
        budgets = _JointBudgets(self.processes, self.faults, frozenset(self.joint))
        self.fault_budgets, self.pay = budgets, budgets.pay
        self.blocked, self.ledger_moves = budgets.blocked, budgets.moves

    def _has(self, slot: int, state: int) -> set[str]:
        return self.joint[slot].local_state_at(self.states[slot].values[state].fields[-1])[1]

    def receives(self, slot: int, state: int) -> bool:
        if slot in self.joint:
            return "deliver" in self._has(slot, state)
        return super().receives(slot, state)

    def own_effects(self, slot: int, state: int) -> tuple[list[Effect], list[Effect]]:
        if slot in self.joint and state not in self._own[slot]:
            ways = self._ways(slot, self._has(slot, state))
            made = [each for way in ways for each in self._effects(slot, state, *way)]
            free, faults = [e for e in made if not e.cost], [e for e in made if e.cost]
            self._own[slot][state] = free, faults
        return super().own_effects(slot, state)

    def uncomputed_effects(
        self, slot: int, state: int
    ) -> Iterator[tuple[Choice, Callable[[], list[Effect]]]]:
        """Yield each step that a program takes by itself, with a function that computes it."""
        for way in self._ways(slot, self._has(slot, state)):
            yield way[1], partial(self._listed, slot, state, *way)

    def _listed(self, *step: Any) -> list[Effect]:
        return list(self._effects(*step))

    def _ways(self, slot: int, has: set[str]) -> Iterator[tuple[Event, Choice, _Side | None]]:
        for kind, what in (Kind.FIRE, "next"), (Kind.CRASH, ""), (Kind.RESTART, ""):
            if kind in has:
                yield Event(kind.value), Choice(kind, self.names[slot], "", what), None
        if Kind.PARTITION in has:
            for side in self.fault_budgets.between:
                names = freeze(tuple(self.names[each] for each in self.joint if each in side))
                choice = Choice(Kind.PARTITION, what=self.fault_budgets.cut_text(side))
                yield Event("partition", names), choice, side
        if Kind.HEAL in has:
            yield Event("heal"), Choice(Kind.HEAL), frozenset()

    def effects_of(
        self, slot: int, state: int, event: Event, choice: Choice, cost: int
    ) -> list[Effect]:
        if slot in self.joint:
            return list(self._effects(slot, state, event, choice, None))
        return super().effects_of(slot, state, event, choice, cost)

    def _effects(
        self, slot: int, state: int, event: Event, choice: Choice, cut: _Side | None
    ) -> Iterator[Effect]:
        self.misses += 1
        try:
            steps = self.joint[slot].steps(self.states[slot].values[state], event)
        except ProtocolError as error:
            yield self._numbered(slot, state, event, self._misused(error), choice, FREE)
            return
        for outcome, paid, host in steps:
            # A delivery has no cost. If it finds a disk full, only the programs count that fault.
            is_free = not paid or choice.kind is Kind.DELIVER
            cost = FREE if is_free else self.fault_budgets.costs.number((tuple(paid), cut))
            taken = replace(choice, choosing=outcome.choosing)
            effect = self._numbered(slot, state, event, outcome, taken, cost)
            if outcome.raised is None and effect.state != state:
                effect = self._with_others(slot, effect, outcome.state.fields[-1], host)
            yield effect

    def _with_others(self, slot: int, effect: Effect, joint_state: str, host: _JointHost) -> Effect:
        batches = {to: self.batches.values[batch] for to, batch in effect.sends}
        for name, other in host.others.items():
            for to, batch in self._post(self.slot_of[name], tuple(other._sends), ())[1]:
                batches[to] = batches.get(to, ()) + self.batches.values[batch]
        moved = _Moved()
        moved.joint_state = joint_state
        batches |= {other: moved for other in self.joint if other != slot}
        sends = [(to, self.batches.number(batch)) for to, batch in batches.items()]
        return effect._replace(sends=tuple(sends))

    def put(self, slot: int, cell: int, batch: int) -> int:
        moved = self.batches.values[batch]
        if type(moved) is not _Moved:
            return super().put(slot, cell, batch)
        value = self.joint[slot].local_state_at(moved.joint_state)[0]
        before: Cell = self.cells[slot].values[cell]
        if self.pasts is None:
            state = self.states[slot].number(value)
        else:
            state = self.pasts.number_after(slot, before.state, value)
        return self.cells[slot].number(Cell(state, before.inbox))
