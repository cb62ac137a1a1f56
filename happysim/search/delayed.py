"""Counts the delayed messages of an untimed run, and searches for a run with fewer.

A message is delayed if, while it is in flight, a timer fires or its receiver gets a message that
was sent later. The order of deliveries to different receivers does not matter. On a duplicating
network each repeated delivery counts as one more.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from typing import NamedTuple

from happysim.model.choice import Choice, Kind
from happysim.search.schedule import Run
from happysim.worlds.world import World

# The receiver of a message, its sender, and its text.
_Letter = tuple[str, str, str]


class _InFlight(NamedTuple):
    letter: _Letter
    sent: int
    is_delayed: bool = False


class _Tally(NamedTuple):
    """The messages in flight, oldest first, and how many messages were `delayed` so far."""

    in_flight: tuple[_InFlight, ...]
    delayed: int

    @classmethod
    def first(cls, world: World) -> _Tally:
        return cls(tuple(_InFlight(each, 0) for each in _letters(world).elements()), 0)

    def after(self, number: int, before: World, choice: Choice, after: World) -> _Tally:
        """Return the tally after step `number`, which takes `choice` from `before` to `after`."""
        waiting, count, old = list(self.in_flight), self.delayed, _letters(before)
        letter = choice.node, choice.source, choice.what
        taken = next((each for each in waiting if each.letter == letter), None)
        if choice.kind is Kind.DELIVER:
            count += taken is None
            if before.tables.network.kind != "duplicating":
                old[letter] -= 1
            if taken is not None:
                waiting.remove(taken)
        for at, each in enumerate(waiting):
            is_overtaken = choice.kind is Kind.DELIVER and each.letter[0] == choice.node
            is_overtaken = is_overtaken and taken is not None and each.sent < taken.sent
            if not each.is_delayed and (is_overtaken or choice.kind is Kind.FIRE):
                waiting[at], count = each._replace(is_delayed=True), count + 1
        new = _letters(after)
        waiting = [each for each in waiting if new[each.letter]]
        waiting += (_InFlight(each, number) for each in (new - old).elements())
        return _Tally(tuple(waiting), count)


def _letters(world: World) -> Counter[_Letter]:
    tables, found = world.tables, Counter[_Letter]()
    for slot, name in enumerate(tables.names):
        for number, copies in tables.network.waiting(world.read(("inbox", slot))):
            envelope = tables.envelopes.values[number]
            found[name, tables.names[envelope.source], envelope.text] += copies
    return found


def count_delayed(run: Run) -> int:
    """Return how many messages `run` delays."""
    tally = _Tally.first(run.worlds[0])
    for at, choice in enumerate(run.schedule):
        # A step that raises leads to no state.
        after = run.worlds[min(at + 1, len(run.worlds) - 1)]
        tally = tally.after(at + 1, run.worlds[at], choice, after)
    return tally.delayed


def less_delayed(
    run: Run, step: Callable[[World, Choice], Run], steps_max: int
) -> Iterator[list[Choice]]:
    """Yield failing schedules with fewer delayed messages than `run`, and no more steps or faults.

    This is a depth-first search that gives up after `steps_max` steps. `step` takes one choice and
    checks the property.
    """
    bound, seen = count_delayed(run), set[object]()
    budgets = Counter(name for choice in run.schedule for name in choice.budgets)
    rank = {choice: at for at, choice in enumerate(run.schedule)}
    stack: list[tuple[list[Choice], World, _Tally]] = []
    stack.append(([], run.worlds[0], _Tally.first(run.worlds[0])))
    while stack and steps_max > 0:
        path, world, tally = stack.pop()
        # The choices of `run` go on top of the stack, because runs like it are likeliest to fail.
        for choice in sorted(world.choices(), key=lambda each: -rank.get(each, len(rank))):
            longer = [*path, choice]
            if choice.is_fault and not Counter(n for e in longer for n in e.budgets) <= budgets:
                continue
            steps_max -= 1
            made = step(world, choice)
            counted = tally.after(len(longer), world, choice, made.world)
            if not made.schedule or counted.delayed >= bound:
                continue
            key = made.world, len(longer), counted.delayed, *(e.letter for e in counted.in_flight)
            if made.wrong is not None:
                yield longer
            elif len(made.worlds) > 1 and len(longer) < len(run.schedule) and key not in seen:
                seen.add(key)
                stack.append((longer, made.world, counted))
