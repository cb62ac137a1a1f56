"""The edits that the shrinker tries on the random draws of programs in an order of steps.

As in Hypothesis, a smaller value is simpler, and a deleted draw makes the later ones of its site
move up. Code may rely on ids to differ, so no edit makes two draws from many outcomes equal, and
none changes the value of a token, or of a letter in a random string.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import count
from typing import NamedTuple

from happysim.model.draws import Draw, drawing_text, draws_in
from happysim.sandbox.virtual_system import FLOAT_OUTCOMES, OUTCOMES_MAX
from happysim.trace.timed.ordered_run import Order

# Floats are simplified to multiples of 1/1024, which stay apart if they are scaled and rounded.
_FLOAT_UNIT = FLOAT_OUTCOMES >> 10
# So many draws of one site in one step may be the letters of an id.
_LETTERS_MIN = 4


class Located(NamedTuple):
    """The `draw` that `program` makes at `index` in the `step`th step of an order."""

    step: int
    index: int  # type: ignore[assignment]
    program: str
    draw: Draw


def draws_of(order: Order) -> list[Located]:
    """Return the draws that the code of the programs makes in `order`."""
    return [
        Located(step, index, choice.node, draw)
        for step, (choice, _) in enumerate(order)
        for index, draw in enumerate(draws_in(choice.drawing))
        if not draw.is_of_scheduler
    ]


def simplifiable(order: Order) -> list[Located]:
    """Return the draws of `order` whose values may be changed."""
    draws = draws_of(order)
    sizes = Counter((located.step, located.draw.site) for located in draws)
    return [
        located
        for located in draws
        if not located.draw.is_token and sizes[located.step, located.draw.site] < _LETTERS_MIN
    ]


def with_values(order: Order, values: Mapping[Located, int | None]) -> Order:
    """Return `order` with other `values` for some draws. None deletes a draw."""
    by_step: dict[int, dict[int, int | None]] = {}
    for located, value in values.items():
        by_step.setdefault(located.step, {})[located.index] = value
    edited = list(order)
    for step, changes in by_step.items():
        choice, draws = order[step].choice, []
        for index, draw in enumerate(draws_in(choice.drawing)):
            value = changes.get(index, draw.value)
            if value is not None:
                draws.append(draw._replace(value=value))
        edited[step] = order[step]._replace(choice=replace(choice, drawing=drawing_text(draws)))
    return edited


def purposes(order: Order) -> list[tuple[str, str]]:
    """Return each function that draws, with the one that it calls. The busiest comes first."""
    sizes = Counter(_purpose(located.draw) for located in simplifiable(order))
    return [purpose for purpose, _ in sizes.most_common()]


def at_extreme(order: Order, purpose: tuple[str, str], is_greatest: bool) -> Order:
    """Return `order` with the least values, or the greatest, for all draws with one `purpose`.

    A short timeout or a long period leaves less time for other steps. Draws from many outcomes keep
    their ranking, and so the timers that they set keep their order.
    """
    group = [located for located in simplifiable(order) if _purpose(located.draw) == purpose]
    taken = _values_beside(order, group)
    values: dict[Located, int | None] = {}
    for located in sorted(group, key=lambda member: member.draw.value, reverse=is_greatest):
        draw = located.draw
        last = draw.outcomes - _unit(draw)
        options = range(last, -1, -_unit(draw)) if is_greatest else range(0, last + 1, _unit(draw))
        value = next((option for option in options if _is_free(draw, option, taken)), draw.value)
        values[located] = value
        taken.add((value, draw.outcomes))
    return with_values(order, values)


def simpler_value(order: Order, located: Located, least: int) -> int | None:
    """Return the next value to try for a draw, in a binary search from `least` up to its own."""
    draw, unit = located.draw, _unit(located.draw)
    taken = _values_beside(order, [located])
    middle = (least + draw.value) // 2 if least else 0
    value = next(
        option for option in count(middle - middle % unit, unit) if _is_free(draw, option, taken)
    )
    return value if least <= value < draw.value else None


def deletions(order: Order, size: int) -> Iterator[Order]:
    """Yield `order` without each stretch of `size` draws of one program."""
    by_program: dict[str, list[Located]] = {}
    for located in draws_of(order):
        by_program.setdefault(located.program, []).append(located)
    for draws in by_program.values():
        for start in range(0, len(draws) - size, size):
            yield with_values(order, dict.fromkeys(draws[start : start + size]))


def _purpose(draw: Draw) -> tuple[str, str]:
    return draw.caller, draw.function


def _unit(draw: Draw) -> int:
    return _FLOAT_UNIT if draw.outcomes == FLOAT_OUTCOMES else 1


def _values_beside(order: Order, group: Sequence[Located]) -> set[tuple[int, int]]:
    """Return the value and the outcomes of each draw of `order` that is not in `group`."""
    others = set(draws_of(order)).difference(group)
    return {(located.draw.value, located.draw.outcomes) for located in others}


def _is_free(draw: Draw, value: int, taken: set[tuple[int, int]]) -> bool:
    return draw.outcomes <= OUTCOMES_MAX or (value, draw.outcomes) not in taken
