"""One fair run without faults that goes on to its end, however long it is.

A breadth-first search stays near the start, and guided runs restart from states that were cheap to
reach. So neither gets to the end of a design whose complete runs have thousands of steps, or
hundreds on a large state. This run calls only the handlers of the steps that it takes.

It has its own cache, so it changes no other search.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from dataclasses import replace

from happysim.content.prng import Random
from happysim.errors import NotReproduced
from happysim.kernel.contract import Exploration
from happysim.model.choice import Choice, Kind
from happysim.model.note import origin
from happysim.model.timer import BEGIN, WAKE, is_named
from happysim.search.checked_search import CheckedSearch
from happysim.search.property_checker import Finding
from happysim.search.runs.lazy_walk import delivery_moves
from happysim.search.runs.walk import PlainWalks
from happysim.search.runs.work import CHECK, MEASURED_STEP, SECOND
from happysim.search.schedule import follow_under
from happysim.spec.budget import Budget
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.run_rules import UNTIMED
from happysim.spec.search_size import Unit
from happysim.spec.verdict import Verdict, found_after
from happysim.worlds.tables.rows import Move
from happysim.worlds.world import World

# The run gets this part of the others' work, up to this part of the budget.
_SHARE = 1 / 2
_PART_OF_BUDGET = 1 / 4
# After so many timers and actions the run is probably endless, and its steps count this many times.
_EVENTS_OF_FINITE_RUN = 64
_PRICE_IF_ENDLESS = 16
# Timers and actions wait for messages, but for no more than this many in a row.
_DELIVERIES_MAX = 1024
# The run ends after so many steps in a row to states that it has visited.
_REPEATS_MAX = 64
# The steps between two checks of the limits.
_STEPS_PER_PAUSE = 16


def work_of_long_run(other_work: int, budget: Budget | None) -> float:
    """Return the work that is due to the run. Most bugs are found sooner, and by shorter runs."""
    if budget is None:
        return 0 if other_work < SECOND else _SHARE * _PART_OF_BUDGET * other_work
    work_max = _PART_OF_BUDGET * budget.limit
    return 0 if other_work < min(SECOND, work_max) else min(_SHARE * other_work, work_max)


class LongRun:
    """The `Sampler` of that run for `search`. It counts as a run only if it finds something."""

    summary = ""
    outlook = ""
    notes: tuple[str, ...] = ()

    def __init__(self, search: CheckedSearch, seed: int) -> None:
        self.found: dict[Property, Verdict] = {}
        self.handlers: dict[str, bool] = {}
        self._search = search
        # `recovers` makes a search from each state.
        properties = [prop for prop in search.properties[:-1] if not any(recoveries_in(prop))]
        bounds = replace(search.bounds, by=None, coverage=False)
        self._own = CheckedSearch(search.scenario.with_new_tables(), properties, bounds)
        self._own.checker.continues_each_state = False
        self._tables = self._own.tables
        self._walks = PlainWalks(self._own, self._note_findings, seed)
        self._random = Random(seed, "long run")
        self._noted: set[Property] = set()
        self.budget_work = 0
        self._work = 0
        self._events = 0
        # The number of the step in which each process had a message, and each event happened, last.
        self._last_turns: dict[Hashable, int] = {}
        # On a duplicating network: the messages that have arrived since they were last sent.
        self._arrived: set[int] = set()
        self._steps = self._run()

    @property
    def runs(self) -> int:
        """See `Sampler`."""
        return 1 if self.found else 0

    def report(self) -> Report:
        """See `ReportingSampler`."""
        walks = self._walks
        explored = Exploration(walks.worlds, walks.steps, walks.steps + 1, stopped="done")
        return self._search.report(explored, {})

    def advance(self, work: int) -> Iterator[None]:
        """See `Sampler`."""
        surcharges = self._tables.surcharges
        while self._work < work:
            charged = surcharges.total
            with self._tables.using_up(True):
                goes_on = next(self._steps, False)
            price = _PRICE_IF_ENDLESS if self._events > _EVENTS_OF_FINITE_RUN else 1
            step_work = MEASURED_STEP + CHECK + surcharges.total - charged
            self.budget_work += step_work
            self._work += price * step_work
            if not goes_on or self._walks.steps % _STEPS_PER_PAUSE == 0:
                yield
            if not goes_on:
                return

    def _run(self) -> Iterator[bool]:
        """Take the steps of the run, and yield True after each."""
        walks = self._walks
        starts = (index for index, start in enumerate(walks.starts) if self._begins(index, start))
        first = next(starts, None)
        if first is None:
            return
        world = walks.starts[first]
        visited = set()
        repeats = 0
        deliveries = 0
        while repeats < _REPEATS_MAX and not walks.stopped:
            after = self._step(world, events_first=deliveries >= _DELIVERIES_MAX)
            if after is None:
                return
            world = after
            is_delivery = walks.schedule[-1].kind is Kind.DELIVER
            deliveries = (deliveries + 1) % (_DELIVERIES_MAX + 1) if is_delivery else 0
            repeats = repeats + 1 if world.numbers in visited else 0
            visited.add(world.numbers)
            yield True

    def _begins(self, index: int, start: World) -> bool:
        self._walks.start = index
        return self._walks.arrive(start)

    def _step(self, world: World, events_first: bool) -> World | None:
        """Take a step inside the bounds, and return the next state, or None if the run is over."""
        walks = self._walks
        sources = [self._deliveries(world), self._own_events(world)]
        for source in reversed(sources) if events_first else sources:
            for slot, move in source:
                after = walks.take(world, (move.choice, slot, move), lambda length: None)
                if move.raised is not None:
                    return None
                if after is not None:
                    self._note_step(move)
                    return after
        if walks.checker.judges_quiescence:
            moves = (move for _, _, move in world.enabled() if isinstance(move, Move))
            if all(move.cost for move in moves):
                walks.conclude(walks.checker.quiescent(0, world.numbers))
        return None

    def _note_step(self, move: Move) -> None:
        choice = move.choice
        is_timer = choice.kind is Kind.FIRE and not is_named(choice.what, (WAKE, BEGIN))
        self._events += is_timer or choice.kind is Kind.ACT
        self._arrived.difference_update(move.own)
        for _, batch in move.sends:
            self._arrived.difference_update(self._tables.batches.values[batch])

    def _deliveries(self, world: World) -> Iterator[tuple[int, Move]]:
        """Yield the deliveries of `world`, first to the process that has waited longest."""
        tables = self._tables
        for slot in sorted(range(len(world.cells)), key=self._last_turn):
            state, inbox = tables.cells[slot].values[world.cells[slot]]
            if not (inbox and tables.receives(slot, state)):
                continue
            # Messages are numbered as they are first sent, so the least is mostly the oldest.
            for number in sorted(set(tables.network.heads(inbox)) - self._arrived):
                if tables.blocked(world.ledger, tables.envelopes.values[number].source, slot):
                    continue
                self._last_turns[slot] = self._walks.steps
                if tables.network.kind == "duplicating":
                    self._arrived.add(number)
                tables.surcharges.add_call(slot, state, number)
                for move in self._without_faults(
                    delivery_moves(tables, slot, state, inbox, number)
                ):
                    yield slot, move

    def _own_events(self, world: World) -> Iterator[tuple[int, Move]]:
        """Yield the timers, actions and calls of clients, first that which has waited longest."""
        tables = self._tables
        events = []
        for slot in range(len(world.cells)):
            events += [(slot, event) for event in tables.events(slot, world.state_number(slot))]
        for slot, event in sorted(events, key=self._last_turn):
            state, inbox = tables.cells[slot].values[world.cells[slot]]
            self._last_turns[slot, event] = self._walks.steps
            tables.surcharges.add_call(slot, state, None)
            effects = tables.event_effects(slot, state, event)
            for move in self._without_faults([tables.move(slot, inbox, each) for each in effects]):
                yield slot, move

    def _last_turn(self, key: Hashable) -> int:
        return self._last_turns.get(key, -1)

    def _without_faults(self, moves: list[Move]) -> list[Move]:
        """Return those outcomes `moves` of a handler that use no fault budget, in random order."""
        free = [move for move in moves if not move.cost or move.is_ignored]
        self._random.shuffle(free)
        return free

    def _note_findings(self, start: int, schedule: list[Choice]) -> None:
        """Confirm each new finding on the search's own states, and record its verdict."""
        search = self._search
        for own in [prop for prop in self._own.checker.findings if prop not in self._noted]:
            self._noted.add(own)
            prop = search.properties[-1] if own is self._own.properties[-1] else own
            name, world = list(search.starts.items())[start]
            with search.tables.using_up(True):
                run = follow_under(UNTIMED, world, schedule, prop)
            if run.wrong is None:
                raise NotReproduced.of(prop.name)
            verdict = search.verdict(prop, Finding(0, run.wrong), run.schedule, name)
            verdict = found_after(verdict, 1, Unit.RUNS)
            self.found[prop] = replace(verdict, notes=(origin("found in one long fair run"),))
