"""A schedule, followed choice by choice while one property is judged."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from happysim.errors import HandlerRaised, NoClock, ScenarioError, ScheduleError
from happysim.model.choice import Choice, Kind
from happysim.model.disk import budget_of
from happysim.search.run_judge import RunJudge, judge_of
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Scenario
from happysim.worlds.lookup import find, not_enabled
from happysim.worlds.rows import Move, is_ignored
from happysim.worlds.timed_world import at_time
from happysim.worlds.world import World

# Sorts of properties that may read what is in flight, or are judged at rest.
_SEES_MESSAGES = (Sort.ALWAYS, Sort.REACHABLE, Sort.QUIESCENT)
_NUMBER = re.compile(r"\d+")


@dataclass(frozen=True, repr=False)
class Run:
    """A schedule that was followed to its end, or to the first violation of a property.

    Attributes:
        schedule: The steps that were taken.
        worlds: The initial state and the state after each step. A step that raised has none.
        wrong: The property's message, or None if it was not violated.
        cycle: As in `Broken`.
        hot: As in `Broken`.
        judged: The property that was checked along it, if any.
    """

    schedule: tuple[Choice, ...]
    worlds: tuple[World, ...]
    wrong: str | None = None
    cycle: int | None = None
    hot: int = 0
    judged: Property | None = field(default=None, compare=False)

    @property
    def world(self) -> World:
        """The last state."""
        return self.worlds[-1]

    def __repr__(self) -> str:
        count = len(self.schedule)
        title = f"<Run of {count} step{'s' * (count != 1)}>"
        return "\n    ".join([title, *map(str, self.schedule)])

    def _repr_pretty_(self, printer: Any, cycle: bool) -> None:
        """What Hypothesis and IPython print, which else go through the fields of a dataclass."""
        printer.text(repr(self))


def first_world(scenario: Scenario, start: str) -> World:
    """The scenario's world of that name. Raises `ScenarioError` where there is none."""
    worlds = scenario.worlds
    if start not in worlds:
        known = ", ".join(map(repr, worlds))
        raise ScenarioError(f"{scenario} has no initial state {start!r}; it has {known}")
    return worlds[start]


def follow(  # noqa: C901 - one choice after the other, with all that may become of it
    world: World,
    schedule: Iterable[Choice | str],
    prop: Property | None = None,
    *,
    skip_missing: bool = False,
    similar: bool = False,
    within: Callable[[World], bool] | None = None,
    judge: RunJudge | None = None,
) -> Run:
    """Take the choices of a schedule in turn, until the property is broken (or reached).

    What exists in time only is passed over, and so is a delivery that changes nothing where it does
    not matter that it uses its message up, unless it has a time: see `_left_in_flight`. Any other
    choice that is not enabled raises `ScheduleError`, or is left out where `skip_missing`. So is
    one that leads to a world for which `within` is False, as in a search within that bound. With
    `similar`, another of its sort is taken in its place, where there is one: see `stand_in`.
    `judge` is what judges the property, where it has seen a part of the run already.
    """
    taken: list[Choice] = []
    schedule = list(schedule)
    has_times = any(getattr(each, "at", None) is not None for each in schedule[:1])
    world = at_time(world, getattr(world, "now", 0) if has_times else None)
    worlds = [world]
    judge = judge or judge_of(prop)
    wrong = judge.first(world)
    left_in_flight = _left_in_flight(world, schedule, prop)
    for number, wanted in enumerate(schedule, 1):
        if wrong is not None:
            break
        parsed = wanted if isinstance(wanted, Choice) else Choice.parse(wanted)
        if parsed is not None and parsed.kind.is_timed:
            taken.append(parsed)
            worlds.append(world)
            continue
        found = None if parsed is None else find(world, parsed)
        if found is None and similar and parsed is not None:
            found = stand_in(world, parsed)
        if found is None:
            if skip_missing:
                continue
            raise ScheduleError(f"step {number}: {not_enabled(wanted, world)}")
        choice, slot, move = found
        if is_ignored(move) and number in left_in_flight:
            # What happened in time is kept in full: the message may have set a timer anew.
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
            return Run(tuple(taken), tuple(worlds), wrong, judged=prop)
        after = at_time(world.take(choice, slot, move), choice.at)
        if within is not None and not within(after):
            if not skip_missing:
                raise ScheduleError(f"step {number} leaves the state constraint `within`: {choice}")
            continue
        taken.append(choice)
        worlds.append(after)
        wrong = judge.step(world, choice, after)
        world = after
    if wrong is None:
        wrong = judge.last(world)
    return Run(tuple(taken), tuple(worlds), wrong, judged=prop)


def _left_in_flight(
    world: World, schedule: Sequence[Choice | str], prop: Property | None
) -> Collection[int]:
    """The numbers of those choices that leave their message in flight, if it is ignored.

    These are all where the property reads no messages in flight, and no world at rest. On a
    duplicating network a message is used up when it arrives for the last time. A monitor hears
    of every delivery of a search.
    """
    is_watched = prop is not None and prop.sort is Sort.MONITOR and not prop.scenario.loose
    if is_watched and (world.tables.network.kind != "duplicating" or _is_whole(world, schedule)):
        return ()
    if prop is not None and prop.sort not in _SEES_MESSAGES:
        return range(1, len(schedule) + 1)
    if world.tables.network.kind != "duplicating":
        return ()
    last = {str(choice): number for number, choice in enumerate(schedule, 1)}
    return set(range(1, len(schedule) + 1)).difference(last.values())


def _is_whole(world: World, schedule: Sequence[Choice | str]) -> bool:
    """True where each choice can be taken although ignored messages are used up."""
    try:
        world.after(*schedule)
    except (ScheduleError, HandlerRaised, NoClock):
        return False
    return True


def stand_in(world: World, wanted: Choice) -> tuple[Choice, int, Move | int] | None:
    """An enabled choice of the same sort as one that is not, as `lookup.find` returns it; or None.

    For a delivery, that of a message of the same class from the same sender: the one whose text has
    most in common with it from the left, the last of these in order of content. For a request, the
    one that its client makes now. For a crash or a restart, one in which the like befalls the
    disk: as nearly as many writes lost as can be.

    Source of the idea: Scott et al., *Minimizing faulty executions of distributed systems*, NSDI
    2016: once an early step is left out, later messages differ in content and yet play their part.
    """
    if wanted.kind is Kind.DELIVER and wanted.node in world.tables.slot_of:
        sort = message_class(wanted.what)
        texts = [
            text
            for source, text in world.arriving(wanted.node)
            if source == wanted.source and message_class(text) == sort
        ]
        if texts:
            best = max(range(len(texts)), key=lambda at: (_common(texts[at], wanted.what), at))
            return find(world, replace(wanted, what=texts[best]))
    if wanted.kind is Kind.INVOKE:
        slot = world.tables.slot_of.get(wanted.node, -1)
        for move in world.tables.moves(slot, world.cells[slot])[0] if slot >= 0 else ():
            if move.choice.kind is Kind.INVOKE:
                return move.choice, slot, move
    if wanted.kind in (Kind.CRASH, Kind.RESTART) and " " in wanted.what:
        return _other_fault(world, wanted)
    return None


def _other_fault(world: World, wanted: Choice) -> tuple[Choice, int, Move | int] | None:
    """A crash or a restart in which the like befalls the disk, with other numbers."""
    slot = world.tables.slot_of.get(wanted.node, -1)
    texts = world.tables.fault_texts(slot, world.cells[slot], wanted.kind) if slot >= 0 else ()
    like = [text for text in texts if _word_and_budget(text) == _word_and_budget(wanted.what)]
    if not like:
        return None
    return find(world, replace(wanted, what=_likest(like, wanted.what)))


def _word_and_budget(what: str) -> tuple[str, str]:
    return what.split(" ", 1)[0], budget_of(what)


def _likest(texts: Sequence[str], wanted: str) -> str:
    """The text whose numbers are nearest to those of what is wanted; the first of several."""
    numbers = [int(each) for each in _NUMBER.findall(wanted)]

    def distance(text: str) -> int:
        pairs = zip(_NUMBER.findall(text), numbers, strict=False)
        return sum(abs(int(one) - other) for one, other in pairs)

    return min(texts, key=distance)


def message_class(what: str) -> str:
    """Return the class name in the text of a message, or `answer` for a response to a client."""
    return what.split("(", 1)[0].split(" ", 1)[0]


def _common(one: str, other: str) -> int:
    """How many characters two texts have in common from the left."""
    pairs = zip(one, other, strict=False)
    return next((at for at, (a, b) in enumerate(pairs) if a != b), min(len(one), len(other)))
