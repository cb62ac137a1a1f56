"""Compares the handlers that run inside the user's `within` or `max_depth` with those beyond it.

Nothing here goes beyond `assuming`, which says what cannot happen.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Iterator, Sequence

from happysim.model.note import Note
from happysim.search.property_checker import bound
from happysim.search.runs.lazy_walk import delivery_moves
from happysim.search.vacuity.facts import as_facts, handler_of
from happysim.search.vacuity.reached import Reached
from happysim.search.vacuity.sample import sample
from happysim.spec.constraint import Predicate
from happysim.spec.evidence_rule import Facts, Handler, evidence_notes
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.property import Property, Sort
from happysim.spec.report import OwnNote, Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Holds
from happysim.worlds.tables.rows import Move
from happysim.worlds.world import World

# The most states in which a first message is looked for. A timeout takes one per tick and node.
_STATES_MAX = 2000


def bounded_passes(report: Report, properties: Sequence[Property]) -> list[Holds]:
    """Return the verdicts on `properties` that the user's bound limits, if nodes are checked."""
    verdicts = (report[prop] for prop in properties if not prop.must_break)
    passes = [verdict for verdict in verdicts if isinstance(verdict, Holds) and verdict.bounds]
    if not passes or is_of_suite(report.scenario):
        return []
    tables = report.scenario.tables
    return [] if tables.has_programs or tables.externals else passes


def with_excluded_handlers(
    report: Report, passes: Sequence[Holds], bounds: Bounds, beyond: Reached
) -> Report:
    """Return `report` with a doubt, or a note on `passes`, if `bounds` exclude some handlers.

    `beyond` has the runs that the check has already made without its bound.
    """
    scenario = report.scenario
    first_inside = _first_messages(scenario, bounds.within, bounds.max_depth or math.inf)
    is_silent = first_inside == frozenset() and _has_receivers(scenario)
    if not is_silent and all(report.handlers.values()):
        return report
    if all(_takes_steps(passed.of, scenario) for passed in passes):
        return report
    outside = _handlers_in(beyond, scenario, bounds.assumption)
    if is_silent and not outside.has_message:
        first_outside = _first_messages(scenario, bounds.assumption, math.inf) or frozenset()
        outside = Facts(handlers=outside.handlers | first_outside)
    if is_silent and outside.has_message and bounds.max_depth is None:
        is_silent = not _handlers_in(Reached(), scenario, bounds.within).has_message

    # The search also calls handlers in steps that it does not take, so only its "never" is exact.
    inside = {handler for handler in outside.handlers if report.handlers.get(handler.title, True)}
    if is_silent:
        inside = {handler for handler in inside if not handler.is_of_message}
    reached = Facts(handlers=frozenset(inside).union(first_inside or ()))
    notes = evidence_notes(reached, Facts(outside.handlers), f" within {passes[0].bounds}")

    doubts = [note for note in notes if note.is_doubt]
    remarks = [note for note in notes if not note.is_doubt]
    own_notes = notes_for(report, passes, remarks + beyond.notes)
    return report.with_notes(own_notes).with_warnings(doubts)


def _handlers_in(reached: Reached, scenario: Scenario, constraint: Predicate | None) -> Facts:
    """Return the handlers of `reached`, after a sample inside `constraint` if it needs one."""
    sample(reached, scenario.with_new_tables(), [], constraint)
    return as_facts(reached.facts)


def notes_for(report: Report, passes: Sequence[Holds], notes: Sequence[Note]) -> Iterator[OwnNote]:
    """Yield `notes` for those verdicts of `report` that are among `passes`."""
    for prop, verdict in report.verdicts.items():
        if any(verdict is passed for passed in passes):
            for note in notes:
                yield prop, note


def _takes_steps(prop: Property, scenario: Scenario) -> bool:
    """Return whether `prop` follows runs of its own from a state, which the bound does not cut."""
    if any(recoveries_in(prop)):
        return True
    taken = scenario.tables.taken
    if prop.sort is Sort.ALWAYS:
        prop.judge(next(iter(scenario.worlds.values())))
    return scenario.tables.taken > taken


def _has_receivers(scenario: Scenario) -> bool:
    return any(node.kind.happysim_handlers.messages for node in scenario.tables.nodes)


def _first_messages(
    scenario: Scenario, constraint: Predicate | None, max_depth: float
) -> frozenset[Handler] | None:
    """Search breadth first for a state in which messages have an effect, and return their handlers.

    Return none if there is no such state, and None if the search is too large. Until then the nodes
    are independent, so a state counts as new only if it is new for one of them.
    """
    if not _has_receivers(scenario):
        return frozenset()
    exclusion = bound(constraint or (lambda _: True))
    starts = scenario.with_new_tables().worlds.values()
    queue = deque((start, 1) for start in starts if exclusion(start) is None)
    seen: set[object] = set()
    for _ in range(_STATES_MAX):
        if not queue or queue[0][1] >= max_depth:
            return frozenset()
        world, depth = queue.popleft()
        if found := {handler for handler, after in _deliveries(world) if exclusion(after) is None}:
            return frozenset(found)
        for choice, slot, move in world.enabled():
            if isinstance(move, Move) and move.raised is None:
                after = world.take(choice, slot, move)
                parts = _parts_of(after)
                if not parts <= seen and exclusion(after) is None:
                    seen |= parts
                    queue.append((after, depth + 1))
    return None


def _parts_of(world: World) -> set[object]:
    """Return the local state of each process, alone and with each message that it can receive."""
    parts: set[object] = set()
    for slot, cell in enumerate(world.cells):
        state, inbox = world.tables.cells[slot].values[cell]
        parts.update((slot, state, each) for each in (None, *world.tables.network.heads(inbox)))
    return parts


def _deliveries(world: World) -> Iterator[tuple[Handler, World]]:
    """Yield the handler of each delivery to a node that has an effect, and the next state."""
    tables = world.tables
    for slot, cell in enumerate(world.cells):
        state, inbox = tables.cells[slot].values[cell]
        if not tables.receives(slot, state):
            continue
        for envelope in tables.network.heads(inbox):
            effects = tables.delivery_effects(slot, state, envelope)
            moves = delivery_moves(tables, slot, state, inbox, envelope)
            for effect, move in zip(effects, moves, strict=False):
                handler = handler_of(tables, slot, state, envelope, move.choice)
                if handler and not (effect.idle or effect.cost or effect.raised is not None):
                    yield handler, world.take(move.choice, slot, move)
