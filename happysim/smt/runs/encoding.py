"""Encodes a run as one path per process, with times that put each send before its receipt.

Over the closure of a protocol, a run consists of:

- for each process, a path from its first vertex (booleans for visited vertices and taken arcs);
- for each visited vertex, the time at which it was entered, increasing along the path;
- for each received message, a time by which some taken arc had sent it.

These assignments correspond exactly to the runs on a network that duplicates, reorders and loses
messages, so interleavings are never enumerated. For other networks the formula over-approximates: a
message may be received too often, and partitions and ordered links are ignored. So `unsat` is a
proof, while a model is only a candidate, whose steps are sorted by time and replayed. If the replay
runs out of copies of a message, `count_copies` refines the formula.

Performance notes:

- One earliest send time per message is three times as fast as one per sender and receiver.
- "At most one of these arcs" is a pseudo-boolean constraint. Pairwise clauses take three times as
  long.
- z3's difference logic engines do not help. The sparse one gives up if copies are counted, and the
  dense one saves a third at best.
- Integer and real times are equally fast. Bit-vectors are slightly faster on some proofs, and four
  times slower on some counterexamples.
- A boolean for the order of each pair of steps would need a hundred thousand variables, and many
  more clauses for transitivity.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import Any, NamedTuple

from happysim.smt.local.closure import RAISED, Closure, Edge
from happysim.smt.local.copy_bounds import received_max
from happysim.smt.local.state_products import Box
from happysim.smt.local.unrolling import Arc, UnrolledGraph, unroll
from happysim.smt.runs.run_bounds import bound_faults, step_counters
from happysim.smt.solver import SPENT, Effort, fresh_z3

# How times are represented. All give the same verdicts.
CLOCKS = ("integers", "reals", "bits")


class ModelStep(NamedTuple):
    """A step of the run that z3 found: its time, its process (`slot`) and its graph edge."""

    time: float
    slot: int
    edge: Edge


class PossibleStep(NamedTuple):
    """A step that a run may take, with variables for whether it is `taken` and `at` which time."""

    slot: int
    arc: Arc
    taken: Any
    at: Any


def pairs_to_count(arcs: Iterable[Arc], envelope: int) -> int:
    """Estimate the size of the constraints that count the copies of message number `envelope`.

    They relate each of the local steps `arcs` that receives it to each that sends or receives it.
    """
    receivers = senders = 0
    for arc in arcs:
        receivers += arc.edge.receives == envelope
        senders += envelope in arc.edge.sends
    return receivers * (receivers + senders)


class Encoding:
    """The z3 formula for the runs of the local state graphs in `closure`, with its own solver.

    Cycles are unrolled to at most `layers` copies of each vertex. With `layers=0` the formula is
    *relaxed*: inside a cycle, a process may take any step whose source it has visited. This
    over-approximates any number of iterations of the cycle.

    With `bounded` graphs (`local/bounded_unrolling.py`), it covers only runs of bounded length. For
    those it is complete and counts message copies exactly.
    """

    def __init__(
        self,
        closure: Closure,
        *,
        layers: int = 0,
        bounded: list[UnrolledGraph] | None = None,
        clock: str = "integers",
        simple: bool = True,
        z3: Any = None,
    ) -> None:
        self.closure, self.clock, self.layers = closure, clock, layers
        self.relaxed = not layers and bounded is None
        self.z3 = z3 = z3 or fresh_z3()
        edges = [edge for graph in closure.graphs for edge in graph.edges]
        # The messages that some step receives.
        self.received = tuple(dict.fromkeys(e.receives for e in edges if e.receives >= 0))
        useful = frozenset(self.received)
        self.graphs = bounded or [
            unroll(graph, useful, layers or 1, closure.initial_down_vertices(slot))
            for slot, graph in enumerate(closure.graphs)
        ]
        self.is_complete = all(each.is_complete for each in self.graphs)
        self.repeatable = {e for each in self.graphs for e in each.repeatable}
        events = sum(len(each.vertex) + len(each.arcs) for each in self.graphs)
        self._width = max(2, (events + 2).bit_length())
        self._solver = z3.SimpleSolver() if simple else z3.Solver()
        # The query that was suspended because its effort ran out.
        self._query: list[Any] | None = None
        self.zero = self._constant(0)
        self.steps: list[PossibleStep] = []
        self.finals: list[list[Any]] = []
        self.visits: list[list[tuple[Any, Any]]] = []
        for slot, graph in enumerate(self.graphs):
            self._path(slot, graph)
        self._send_before_receipt()
        self._bound_copies()
        bound_faults(self)
        self._counters = step_counters(self) if bounded else []
        self._ends: dict[tuple[int, tuple[int, ...]], Any] = {}
        self._latest: dict[tuple[int, bool], Any] = {}
        self._counted: set[int] = set()
        # For each counted message: the variable for its number of duplicates.
        self.extra: dict[int, Any] = {}
        # The budget for duplicates, which are steps without an edge.
        self.duplicates = closure.ledger.budgets[1]

    @property
    def solver(self) -> Any:
        """The solver, for adding constraints that apply to every query."""
        self._drop_query()
        return self._solver

    def _drop_query(self) -> None:
        """Drop any query that ran out of budget, and the clauses that z3 learned from it."""
        if self._query is not None:
            self._solver.pop()
            self._query = None

    # -- times -----------------------------------------------------------------------------------

    def _constant(self, value: int) -> Any:
        z3 = self.z3
        if self.clock == "integers":
            return z3.IntVal(value)
        return z3.RealVal(value) if self.clock == "reals" else z3.BitVecVal(value, self._width)

    def _variable(self, name: str) -> Any:
        z3 = self.z3
        if self.clock == "integers":
            return z3.Int(name)
        return z3.Real(name) if self.clock == "reals" else z3.BitVec(name, self._width)

    def before(self, one: Any, other: Any) -> Any:
        """Return the constraint that time `one` is earlier than `other`."""
        return self.z3.ULT(one, other) if self.clock == "bits" else one < other

    def _no_later(self, one: Any, other: Any) -> Any:
        return self.z3.ULE(one, other) if self.clock == "bits" else one <= other

    def was_before(self, one: Any, other: Any) -> Any:
        """Return the constraint that time `one` is earlier than `other`, in a form safe to negate.

        Its negation means "at the same time or later", which that of `before` need not.
        """
        return self.before(one, other)

    # -- paths -----------------------------------------------------------------------------------

    def _path(self, slot: int, graph: UnrolledGraph) -> None:
        """Encode the path of process `slot` through its unrolled `graph`, with increasing times.

        A process is in one *place* at a time. A place is a vertex or, if cycles are
        over-approximated (`relaxed`), a strongly connected component, whose edges may be taken once
        their source has been visited.
        """
        z3, add = self.z3, self.solver.add
        copies = range(len(graph.vertex))
        place = graph.component if self.relaxed else list(copies)
        visited = [z3.BoolVal(True), *(z3.Bool(f"v{slot}.{copy}") for copy in copies[1:])]
        entered = [self.zero, *(self._variable(f"t{slot}.{copy}") for copy in copies[1:])]
        left = {where: self._variable(f"o{slot}.{where}") for where in place}
        leaving: dict[int, list[Any]] = {where: [] for where in place}
        coming: dict[int, list[Any]] = {where: [] for where in place}
        ways: list[list[Any]] = [[] for _ in copies]
        for number, arc in enumerate(graph.arcs):
            taken, source = z3.Bool(f"x{slot}.{number}"), place[arc.source]
            stays = arc.target != RAISED and place[arc.target] == source
            enters = not stays and arc.target != RAISED
            at = entered[arc.target] if enters else self._variable(f"l{slot}.{number}")
            self.steps.append(PossibleStep(slot, arc, taken, at))
            add(
                z3.Implies(taken, z3.And(visited[arc.source], self.before(entered[arc.source], at)))
            )
            if stays:
                add(z3.Implies(taken, self.before(at, left[source])))
                if not arc.is_loop:
                    ways[arc.target].append(z3.And(taken, self._no_later(at, entered[arc.target])))
                continue
            leaving[source].append(taken)
            add(z3.Implies(taken, self._no_later(left[source], at)))
            if arc.target != RAISED:
                ways[arc.target].append(taken)
                coming[place[arc.target]].append(taken)
                add(z3.Implies(taken, visited[arc.target]))
        for copy in copies[1:]:
            add(z3.Implies(visited[copy], z3.Or(ways[copy])))
        coming[place[0]].append(z3.BoolVal(True))
        for arcs in (*coming.values(), *leaving.values()):
            self._at_most_one(arcs)
        self.finals.append(
            [z3.And(visited[copy], z3.Not(z3.Or(leaving[place[copy]]))) for copy in copies]
        )
        self.visits.append(list(zip(visited, entered, strict=True)))

    def _at_most_one(self, literals: list[Any]) -> None:
        if len(literals) > 1:
            self.solver.add(self.z3.AtMost(*literals, 1))

    # -- causality -------------------------------------------------------------------------------

    def _send_before_receipt(self) -> None:
        """Require a send before each receipt, using one earliest send time per message."""
        z3, add = self.z3, self.solver.add
        senders: dict[int, list[PossibleStep]] = {}
        for step in self.steps:
            for envelope in dict.fromkeys(step.arc.edge.sends):
                senders.setdefault(envelope, []).append(step)
        sent: dict[int, tuple[Any, Any]] = {}
        for step in self.steps:
            envelope = step.arc.edge.receives
            if envelope < 0 or envelope in self.closure.in_flight:
                continue
            if envelope not in sent:
                known, when = z3.Bool(f"s{envelope}"), self._variable(f"m{envelope}")
                sent[envelope] = known, when
                ways = [
                    z3.And(each.taken, self._no_later(each.at, when)) for each in senders[envelope]
                ]
                add(z3.Implies(known, z3.Or(ways)))
            known, when = sent[envelope]
            add(z3.Implies(step.taken, z3.And(known, self.before(when, step.at))))

    def _bound_copies(self) -> None:
        """Limit the receipts of each message to the most that any run can send.

        If that limit is 1, the message's copies never need to be counted.
        """
        receivers: dict[int, list[Any]] = {}
        for step in self.steps:
            receivers.setdefault(step.arc.edge.receives, []).append(step.taken)
        self._received_once = set()
        for envelope, most in received_max(self.closure).items():
            arcs = receivers.get(envelope, [])
            if most <= 1:
                self._received_once.add(envelope)
            if len(arcs) > most:
                self.solver.add(self.z3.AtMost(*arcs, int(most)))

    # -- numbers of copies -----------------------------------------------------------------------

    def count_copies(self, envelope: int) -> bool:
        """Constrain message number `envelope` to be received at most as often as it is sent.

        Returns False if the formula already ensures that. A duplicating network does not need this.
        The count is exact unless a step on a cycle sends the message.
        """
        if envelope in self._counted or envelope in self._received_once:
            return False
        self._counted.add(envelope)
        z3 = self.z3
        receivers = [t for t in self.steps if t.arc.edge.receives == envelope]
        senders = [t for t in self.steps if envelope in t.arc.edge.sends]
        supply_more = []
        if self.duplicates:
            more = self.extra[envelope] = z3.Int(f"c{envelope}")
            self.solver.add(more >= 0)
            if not math.isinf(self.duplicates):
                self.solver.add(z3.Sum(list(self.extra.values())) <= int(self.duplicates))
            supply_more.append(more)
        free = self.closure.in_flight.get(envelope, 0)
        for receiver in receivers:
            supply = [
                z3.If(
                    z3.And(sender.taken, self.was_before(sender.at, receiver.at)),
                    sender.arc.edge.sends.count(envelope),
                    0,
                )
                for sender in senders
            ]
            demand = [
                z3.If(z3.And(other.taken, z3.Not(self.was_before(receiver.at, other.at))), 1, 0)
                for other in receivers
            ]
            enough = z3.Sum([*supply, *supply_more, z3.IntVal(free)]) >= z3.Sum(demand)
            self.solver.add(z3.Implies(receiver.taken, enough))
        return True

    @property
    def counts_exactly(self) -> bool:
        """Whether limiting receipts to the copies sent (`count_copies`) has excluded no real run.

        That is so unless a step on a cycle sends one of the limited messages.
        """
        return not self._counted & self.repeatable

    # -- queries ---------------------------------------------------------------------------------

    def ends_in(self, box: Box) -> Any:
        """Return the constraint that each process i ends in one of the local states `box[i]`."""
        return self.z3.And([self._end(slot, states) for slot, states in enumerate(box)])

    def _end(self, slot: int, states: tuple[int, ...]) -> Any:
        known = self._ends.get((slot, states))
        if known is None:
            z3, graph = self.z3, self.closure.graphs[slot]
            wanted = set(graph.vertices_in(states))
            if len(wanted) == len(graph.vertices):
                return z3.BoolVal(True)
            copies = zip(self.graphs[slot].vertex, self.finals[slot], strict=True)
            ways = [final for vertex, final in copies if vertex in wanted]
            known = self._ends[slot, states] = z3.Bool(f"e{slot}.{len(self._ends)}")
            self.solver.add(known == z3.Or(ways))
        return known

    def raises(self) -> Any:
        """Return the constraint that some step raises."""
        return self.z3.Or([t.taken for t in self.steps if t.arc.target == RAISED])

    def last_step(self, slot: int, source: int, target: int) -> Any:
        """Return the constraint that the run ends with a step of process `slot`.

        That step leads from the local state `source` to `target`.
        """
        z3 = self.z3
        vertices, copies = self.closure.graphs[slot].vertices, self.graphs[slot].vertex
        ways = []
        for step in self.steps:
            arc = step.arc
            if step.slot != slot or arc.is_loop or arc.target == RAISED:
                continue
            here, there = vertices[copies[arc.source]].state, vertices[copies[arc.target]].state
            if (here, there) == (source, target):
                ends = self.finals[slot][arc.target]
                ways.append(z3.And(step.taken, ends, self._is_last_step(step)))
        return z3.Or(ways)

    def _is_last_step(self, last: PossibleStep) -> Any:
        """Return the constraint that all other steps precede `last`, whose sends stay in flight."""
        slots = range(len(self.graphs))
        ends = [self._end_of(slot, loops=slot == last.slot) for slot in slots]
        return self.z3.And([self.before(end, last.at) for end in ends])

    def _end_of(self, slot: int, *, loops: bool) -> Any:
        """Return a z3 time after all steps of process `slot`; with `loops`, only its self-loops."""
        if (slot, loops) not in self._latest:
            latest = self._latest[slot, loops] = self._variable(f"z{slot}.{int(loops)}")
            for step in self.steps:
                if step.slot == slot and (step.arc.is_loop or not loops):
                    self.solver.add(self.z3.Implies(step.taken, self._no_later(step.at, latest)))
        return self._latest[slot, loops]

    def steps_at_most(self, most: int) -> Any:
        """Return the constraint that the run has at most `most` steps."""
        return self._at_most(self._counters or [t.taken for t in self.steps], most)

    def faults_at_most(self, most: int) -> Any:
        """Return the constraint that the run has at most `most` faults, duplicates included."""
        return self._at_most([t.taken for t in self.steps if t.arc.edge.cost], most)

    def _at_most(self, literals: list[Any], most: int) -> Any:
        z3 = self.z3
        if most < 0:
            return z3.BoolVal(False)
        if not self.extra:
            return z3.AtMost(*literals, most) if len(literals) > most else z3.BoolVal(True)
        ones = [z3.If(literal, 1, 0) for literal in literals]
        return z3.Sum([*ones, *self.extra.values()]) <= most

    def solve(
        self, query: Iterable[Any], seconds: float, effort: Effort | None = None
    ) -> list[ModelStep] | str | None:
        """Find a run that satisfies the z3 terms `query`, and return its steps in time order.

        Returns None if there is none, and the reason as a string if z3 could not decide. If the
        work budget `effort` runs out, the solver keeps its state, and resumes if the next call has
        the same `query`.
        """
        query = list(query)
        if self._query is None or not _are_same(self._query, query):
            self._drop_query()
            self._solver.push()
            self._solver.add(*query)
            self._query = query
        found = (effort or Effort()).check(self._solver, seconds)
        if found == SPENT:
            return SPENT
        steps = self._steps_of(self._solver.model()) if found is True else None
        self._drop_query()
        return found if isinstance(found, str) else steps

    def _steps_of(self, model: Any) -> list[ModelStep]:
        steps = [
            ModelStep(self._moment(model.eval(t.at, model_completion=True)), t.slot, t.arc.edge)
            for t in self.steps
            if self.z3.is_true(model.eval(t.taken, model_completion=True))
        ]
        return sorted(steps, key=lambda step: (step.time, step.slot, str(step.edge.choice)))

    def final_states(self, model_steps: list[ModelStep]) -> list[int]:
        """Return the local state of each process after `model_steps`."""
        at = [0] * len(self.graphs)
        for step in model_steps:
            at[step.slot] = step.edge.target
        return [self.closure.graphs[slot].vertices[v].state for slot, v in enumerate(at)]

    def _moment(self, value: Any) -> float:
        return float(value.as_fraction()) if self.clock == "reals" else int(value.as_long())


def _are_same(one: list[Any], other: list[Any]) -> bool:
    """Return whether two lists have the same terms in the same order."""
    return len(one) == len(other) and all(map(lambda a, b: a.eq(b), one, other))
