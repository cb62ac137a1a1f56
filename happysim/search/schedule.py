"""Replays a schedule step by step, and checks one property along it."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from itertools import accumulate
from typing import Any

from happysim.content.value_diff import common_length
from happysim.errors import HandlerRaised, NoClock, ScenarioError, ScheduleError
from happysim.model.choice import Choice, Kind
from happysim.model.fault_steps import Crash, OfCut, Reset, Restart, Upgrade
from happysim.model.message_class import message_class
from happysim.search.run_checker import RunChecker, checker_of
from happysim.spec.constraint import parts_of
from happysim.spec.liveness.stall import Stall, Suspicion
from happysim.spec.property import Property, Sort
from happysim.spec.run_rules import RunKind, RunRules, fits, kind_of_given
from happysim.spec.scenario import Scenario
from happysim.worlds.step_data import Step
from happysim.worlds.step_lookup import find, is_skipped, not_enabled
from happysim.worlds.tables.rows import Move, is_ignored
from happysim.worlds.timed_world import TimedWorld, at_time, just_before
from happysim.worlds.world import World

# The sorts of properties that may read messages in flight, or are checked in quiescent states.
_SEES_MESSAGES = (Sort.ALWAYS, Sort.REACHABLE, Sort.QUIESCENT)
_NUMBER = re.compile(r"\d+")


@dataclass(frozen=True, repr=False)
class Run:
    """A schedule that was followed to its end, or to the first violation of a property.

    Attributes:
        schedule: The steps that were taken.
        worlds: The initial state and the state after each step. A step that raised has none.
        wrong: The property's message, or None if it was not violated.
        cycle: For a liveness violation, how many of the last steps repeat forever; see `Broken`.
        hot: If no cycle was found, for how many more fair steps the goal stayed unmet.
        judged: The property that was checked along it, if any.
        stall: If the last state is dead, why nothing moves after it; see `Broken`.
        suspicion: If it may be dead, why that could not be decided.
        continuation: For `converges`, how many of the last steps follow the end of the updates.
        arrivals: For the engine: those of the `Course` of a simulated run.
        kind: For the engine: whether it is untimed, timed or simulated.
    """

    schedule: tuple[Choice, ...]
    worlds: tuple[World, ...]
    wrong: str | None = None
    cycle: int | None = None
    hot: int = 0
    judged: Property | None = field(default=None, compare=False)
    stall: Stall | None = field(default=None, kw_only=True)
    suspicion: Suspicion | None = field(default=None, kw_only=True, compare=False)
    continuation: int = field(default=0, kw_only=True, compare=False)
    arrivals: tuple[tuple[Choice, int], ...] = field(default=(), kw_only=True, compare=False)
    kind: RunKind | Any = field(default=None, kw_only=True, compare=False)

    def __post_init__(self) -> None:
        if self.kind is None or not fits(self.kind, self.schedule):  # The user has made it.
            kind = RunKind.UNTIMED
            if self.worlds:
                kind = _kind_of_given(self.worlds[0], self.schedule, self.judged)
            object.__setattr__(self, "kind", kind)

    @property
    def world(self) -> World:
        """The last state."""
        return self.worlds[-1]

    @property
    def start_crashes(self) -> tuple[Choice, ...]:
        """For the engine: the crashes inside a first `on_start` that precede its first step."""
        first = self.worlds[0]
        return first.tables.start_crashes.get((first.cells, first.ledger), ())

    @property
    def steps(self) -> tuple[Step, ...]:
        """The steps of `schedule` as data, each with its `name` and its `arguments`."""
        return tuple(map(Step, self.worlds, self.schedule))

    def __repr__(self) -> str:
        count = len(self.schedule)
        title = f"<Run of {count} {'step' if count == 1 else 'steps'}>"
        return "\n    ".join([title, *map(str, self.schedule)])

    def _repr_pretty_(self, printer: Any, cycle: bool) -> None:
        """Print the `repr` in Hypothesis and IPython, which would otherwise list every field."""
        for number, line in enumerate(repr(self).split("\n")):
            if number:
                printer.break_()
            printer.text(line)


def initial_world(scenario: Scenario, start: str) -> World:
    """Return the initial state named `start`. Raises `ScenarioError` if there is none."""
    worlds = scenario.worlds
    if start not in worlds:
        known = ", ".join(map(repr, worlds))
        raise ScenarioError(f"{scenario} has no initial state {start!r}; it has {known}")
    return worlds[start]


def follow(
    world: World,
    schedule: Iterable[Choice | str],
    prop: Property | None = None,
    *,
    within: Callable[[World], bool] | None = None,
    **options: Any,
) -> Run:
    """Replay a user's `schedule`, which comes without rules; see `follow_under` for `options`."""
    schedule = list(schedule)
    rules = RunRules(_kind_of_given(world, schedule, prop), within)
    return follow_under(rules, world, schedule, prop, **options)


def _kind_of_given(
    world: World, schedule: Sequence[Choice | str], prop: Property | None
) -> RunKind:
    return kind_of_given(schedule, world, is_loose=prop is not None and prop.scenario.loose)


def follow_under(  # noqa: C901, PLR0912, PLR0915 - one choice after the other, and what becomes of it
    rules: RunRules,
    world: World,
    schedule: Iterable[Choice | str],
    prop: Property | None = None,
    *,
    skip_missing: bool = False,
    similar: bool = False,
    checker: RunChecker | None = None,
) -> Run:
    """Replay `schedule` from `world` until `prop` is violated or reached, and return the run.

    Steps that exist only in a simulation are skipped. So is an ignored delivery of a simulated run
    without its timestamp, if it need not consume its message; see `_left_in_flight`. Any
    other choice that is not enabled, or that leaves the constraint of `rules`, raises
    `ScheduleError`. With `skip_missing` it is skipped instead. With `similar`, a choice that is not
    enabled is replaced by a similar one if possible; see `similar_choice`. Pass `checker` to
    continue with one that has already seen the start of the run.

    An invariant or a goal that reads the time is also checked just before each step. If that
    decides it, the run ends with a `wait`. It is checked after a skipped step too, as is any
    invariant or goal after a cut or a mend.
    """
    taken: list[Choice] = []
    schedule = list(schedule)
    has_times = rules.kind.has_times
    within = rules.constraint
    if not rules.keeps_history:
        world = World(world.tables, world.cells, world.ledger, -1)
    if has_times and not isinstance(world, TimedWorld):
        world = TimedWorld(world, 0)
    worlds = [world]
    checker = checker or checker_of(prop)
    wrong = checker.first(world)
    is_simulated = has_times or (prop is not None and prop.scenario.loose)
    left_in_flight = _left_in_flight(world, schedule, prop, is_simulated)
    waited: Run | None = None
    for number, wanted in enumerate(schedule, 1):
        if wrong is not None:
            break
        parsed = wanted if isinstance(wanted, Choice) else Choice.parse(wanted)
        if (wait := _wait_before(parsed, world, prop)) is not None:
            later = at_time(world, wait.at, world)
            said = checker.first(later) if within is None or within(later) else None
            if said is not None:
                waited = Run((*taken, wait), (*worlds, later), said, judged=prop, kind=rules.kind)
                # Older traces end with the step after the wait, and must repeat as recorded.
                if number < len(schedule) or parsed is None or find(world, parsed) is None:
                    return waited
        if parsed is not None and is_skipped(parsed, world):
            if isinstance(world, TimedWorld) and isinstance(parsed.fault, OfCut):
                world = world.after_cut(parsed.fault)
            if _is_checked_after(parsed, world, prop):
                world = at_time(world, parsed.at, world)
                wrong = checker.first(world) if within is None or within(world) else None
            taken.append(parsed)
            worlds.append(world)
            continue
        found = None if parsed is None else find(world, parsed)
        if found is None and similar and parsed is not None:
            found = similar_choice(world, parsed)
        if found is None:
            if skip_missing:
                continue
            raise ScheduleError(f"step {number}: {not_enabled(wanted, world)}")
        choice, slot, move = found
        stays = is_ignored(move) and number in left_in_flight
        if stays and is_simulated:
            # Keep every step of a simulation, because the message may have reset a timer.
            timed = [parsed] if parsed is not None and parsed.at is not None else []
            taken += timed
            worlds += [world] * len(timed)
            continue
        if parsed is not None and parsed.at is not None:
            choice = replace(choice, at=parsed.at)
        if isinstance(move, Move) and move.raised is not None:
            taken.append(choice)
            raises = prop is not None and prop.is_broken_by(move.raised)
            wrong = move.raised.reason if raises else None
            return waited or Run(tuple(taken), tuple(worlds), wrong, judged=prop, kind=rules.kind)
        after = world if stays else at_time(world.take(choice, slot, move), choice.at, world)
        if within is not None and not within(after):
            if not skip_missing:
                option = "`within`" if parts_of(within)[0] else "`assuming`"
                raise ScheduleError(f"step {number} leaves the state constraint {option}: {choice}")
            continue
        taken.append(choice)
        worlds.append(after)
        # As in a search, a step property does not see the delivery of an ignored message.
        if not (is_ignored(move) and prop is not None and prop.sort is Sort.STEP_ALWAYS):
            wrong = checker.step(world, choice, after)
        world = after
    if wrong is None:
        wrong = checker.last(world)
    if wrong is None and waited is not None:
        return waited
    return Run(tuple(taken), tuple(worlds), wrong, judged=prop, kind=rules.kind)


def _is_checked_after(step: Choice, world: World, prop: Property | None) -> bool:
    """Return whether a simulation's `step`, which changes no node of `world`, may decide `prop`."""
    if prop is None or prop.sort not in (Sort.ALWAYS, Sort.REACHABLE):
        return False
    return isinstance(world, TimedWorld) and (world.is_time_read or isinstance(step.fault, OfCut))


def _wait_before(choice: Choice | None, world: World, prop: Property | None) -> Choice | None:
    """Return the wait in `world` up to `choice`, or None if time alone cannot decide `prop`."""
    if prop is None or prop.sort not in (Sort.ALWAYS, Sort.REACHABLE):
        return None
    if not (isinstance(world, TimedWorld) and world.is_time_read) or not (choice and choice.at):
        return None
    at = choice.at if choice.kind is Kind.WAIT else just_before(choice.at)
    return Choice(Kind.WAIT, at=at) if at > world.now else None


def _left_in_flight(
    world: World, schedule: Sequence[Choice | str], prop: Property | None, is_simulated: bool
) -> Collection[int]:
    """Return the positions in `schedule`, from 1, where an ignored message stays in flight.

    In a simulated run that is every position, if `prop` reads neither messages in flight nor
    quiescent states. Otherwise, on a duplicating network, only a message's last delivery consumes
    it. A monitor's search consumes none there, but its guided runs and older traces consume all.
    """
    everywhere = range(1, len(schedule) + 1)
    if prop is not None and prop.sort is Sort.MONITOR and not prop.scenario.loose:
        if world.tables.network.kind != "duplicating" or _breaks_consuming(world, schedule, prop):
            return ()
        return everywhere
    if is_simulated and prop is not None and prop.sort not in _SEES_MESSAGES:
        return everywhere
    if world.tables.network.kind != "duplicating":
        return ()
    last = {_use_of(choice, world): number for number, choice in enumerate(schedule, 1)}
    return set(everywhere).difference(last.values())


def _use_of(choice: Choice | str, world: World) -> object:
    """Identify `choice`. Under a timing, all steps that need one message are alike."""
    if isinstance(choice, str) or world.tables.declared.timing is None:
        return str(choice)
    return choice.source, choice.node, choice.what


def _breaks_consuming(world: World, schedule: Sequence[Choice | str], prop: Property) -> bool:
    """Return whether `schedule` violates the monitor `prop` if ignored messages are consumed."""
    checker = checker_of(prop)
    wrong = checker.first(world)
    for wanted in schedule:
        try:
            found = None if wrong is not None else find(world, wanted)
            if found is None:
                break
            before, world = world, world.take(*found)
        except (HandlerRaised, NoClock):
            break
        wrong = checker.step(before, found[0], world)
    return wrong is not None


def worlds_under(
    rules: RunRules, world: World, schedule: Sequence[Choice], cycle: int = 0
) -> tuple[World, ...]:
    """Return the states along the possible run `schedule`, whose last `cycle` steps repeat."""
    if rules.kind.has_times:
        return follow_under(rules.unconstrained(), world, schedule).worlds
    return worlds_along(world, schedule, cycle)


def worlds_along(world: World, schedule: Sequence[Choice], cycle: int = 0) -> tuple[World, ...]:
    """Return the states along the untimed `schedule`, whose last `cycle` steps repeat.

    Saved traces show an ignored message as consumed, also on a duplicating network. It is left in
    flight there only if the run needs it: to arrive again, or to close the cycle.
    """
    with world.tables.using_up(True):
        if world.tables.network.kind != "duplicating":
            return tuple(accumulate(schedule, World.step, initial=world))
        kept = tuple(accumulate(schedule, _step_keeping_messages, initial=world))
        try:
            consumed = tuple(accumulate(schedule, World.step, initial=world))
        except ScheduleError:
            return kept
        closes = [each[-1].cells == each[-1 - cycle].cells for each in (consumed, kept)]
        return kept if closes == [False, True] else consumed


def _step_keeping_messages(world: World, choice: Choice) -> World:
    found = find(world, choice)
    return world if found and is_ignored(found[2]) else world.step(choice)


def similar_choice(world: World, wanted: Choice) -> tuple[Choice, int, Move | int] | None:
    """Return (choice, process index, move) for an enabled step similar to `wanted`, or None.

    For a delivery, that is a message of the same class from the same sender. The one whose text has
    the longest common prefix wins, and the last in value order breaks ties. For a request, it is
    the client's current request with the most similar choices. For a crash or a restart, it is the
    same kind of disk fault with the closest number of lost writes.

    Source: Scott et al., *Minimizing faulty executions of distributed systems*, NSDI 2016. After an
    early step is deleted, later messages have other values but still play the same role.
    """
    if wanted.kind is Kind.DELIVER and wanted.node in world.tables.slot_of:
        sort = message_class(wanted.what)
        texts = [
            text
            for source, text in world.arriving(wanted.node)
            if source == wanted.source and message_class(text) == sort
        ]
        if texts:
            best = max(reversed(texts), key=lambda text: common_length(text, wanted.what))
            return find(world, replace(wanted, what=best))
    if wanted.kind is Kind.INVOKE:
        slot = world.tables.slot_of.get(wanted.node, -1)
        moves = world.tables.moves(slot, world.cells[slot])[0] if slot >= 0 else ()
        if requests := [move for move in moves if move.choice.kind is Kind.INVOKE]:
            move = max(requests, key=lambda e: common_length(e.choice.choosing, wanted.choosing))
            return move.choice, slot, move
    if _sort_of_fault(wanted):
        return _other_fault(world, wanted)
    return None


def _other_fault(world: World, wanted: Choice) -> tuple[Choice, int, Move | int] | None:
    """Return a crash, a restart or a reset with the `_sort_of_fault` of `wanted`, or None."""
    slot = world.tables.slot_of.get(wanted.node, -1)
    texts = world.tables.fault_texts(slot, world.cells[slot], wanted.kind) if slot >= 0 else ()
    sort = _sort_of_fault(wanted)
    others = (replace(wanted, what=text) for text in texts)
    like = [other for other in others if _sort_of_fault(other) == sort]
    numbers = _numbers_of_fault(wanted)

    def distance(other: Choice) -> int:
        pairs = zip(_numbers_of_fault(other), numbers, strict=False)
        return sum(abs(one - two) for one, two in pairs)

    return find(world, min(like, key=distance)) if like else None


def _sort_of_fault(choice: Choice) -> str:
    """Return the option of `Faults` for the disk fault or the upgrade in `choice`, or "".

    For a reset, return its peer.
    """
    fault = choice.fault
    if isinstance(fault, Reset):
        return fault.peer
    if isinstance(fault, Crash | Restart) and fault.disk:
        return "reverts" if fault.disk.reverts else fault.disk.budget
    return "upgrades" if isinstance(fault, Upgrade) else ""


def _numbers_of_fault(choice: Choice) -> list[int]:
    """Return the counts in the disk fault or the upgrade of `choice`, and those in its names."""
    fault = choice.fault
    if isinstance(fault, Upgrade):
        return [*map(int, _NUMBER.findall(fault.class_name))]
    if isinstance(fault, Reset):
        return [fault.connection]
    assert isinstance(fault, Crash | Restart)
    assert fault.disk is not None
    places = _NUMBER.findall(f"{fault.disk.address} {fault.disk.other}")
    backs = [back for _, back in fault.disk.reverts]
    return [fault.disk.losing, fault.disk.backup, *map(int, places), *backs]
