"""The random draws of a simulated program, as its steps record them in `Choice.drawing`.

    book.uniform#3fa2 0.53125        a float from 0 up to 1, which `uniform` then scales
    client.choice#91bc 3 of 6        an integer from 0 to 5
    submit.token#77aa 0x1f03c2d9     the seed of a UUID, or of other unique bytes

Each begins with its *site*: the function that draws, the function that it calls, and a checksum of
the source lines that lead there (`programs/shims/draw_sites.py`). A replay looks a value up by its
site, so a draw that is added to the code moves no other.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Iterable
from functools import lru_cache
from typing import NamedTuple

from happysim.sandbox.virtual_system import FLOAT_OUTCOMES

# The `outcomes` of a token: a draw of `TOKEN_BITS` bits, whose value only has to be unique.
TOKEN, TOKEN_BITS = 0, 64
SITE = r"\w+\.\w+#[0-9a-f]{4}"
_DRAW = re.compile(
    rf"(?P<site>{SITE}) (?:(?P<value>[0-9]{{1,20}}) of (?P<outcomes>[0-9]{{1,20}})"
    r"|0x(?P<token>[0-9a-f]{1,16})|(?P<float>[0-9](?:\.[0-9]{1,30})?(?:e-[0-9]{1,3})?))"
)


class Draw(NamedTuple):
    """A `value` from `range(outcomes)`, or a token, that a program has drawn at `site`."""

    site: str
    value: int
    outcomes: int

    @property
    def is_token(self) -> bool:
        return self.outcomes == TOKEN

    @property
    def is_of_scheduler(self) -> bool:
        """Whether it is `PACE` or a `cut_off`, which the program's own code does not draw."""
        return self.site == PACE.site or self.site.startswith(_CUT_OFF)

    @property
    def caller(self) -> str:
        """The name of the function that draws."""
        return self.site.partition(".")[0]

    @property
    def function(self) -> str:
        """The name of the random function that it calls."""
        return self.site.partition(".")[2].partition("#")[0]

    def answers(self, wanted: Draw) -> bool:
        """Return whether this value is a possible result of the draw `wanted`."""
        if {self.outcomes, wanted.outcomes} & {TOKEN, FLOAT_OUTCOMES}:
            return self.outcomes == wanted.outcomes
        return self.value < wanted.outcomes

    def __str__(self) -> str:
        if self.is_token:
            return f"{self.site} {self.value:#x}"
        if self.outcomes == FLOAT_OUTCOMES:
            return f"{self.site} {self.value / FLOAT_OUTCOMES!r}"
        return f"{self.site} {self.value} of {self.outcomes}"


class Pace(enum.IntEnum):
    """How the scheduler of a simulated program decides. The shrinker sets this, as the draw `PACE`.

    With `PROMPT`, it delays and preempts nothing, and injects no fault. With `MERGED`, all that the
    program then does at one instant is also one step. `RANDOM_MERGED` merges the steps too,
    but keeps the random decisions, and so a failure that needs them.
    """

    RANDOM = 0
    PROMPT = 1
    MERGED = 2
    RANDOM_MERGED = 3


PACE = Draw("scheduler.pace#0000", Pace.RANDOM, len(Pace))
_CUT_OFF = "scheduler.cut_off#"


def cut_off(peer: int) -> Draw:
    """Return the draw which records that the link to the program with index `peer` was cut."""
    return Draw(f"{_CUT_OFF}{peer:04x}", 0, 2)


def drawing_text(draws: Iterable[Draw]) -> str:
    """Return `draws` as the text of `Choice.drawing`."""
    return ", ".join(map(str, draws))


@lru_cache(4096)
def draws_in(drawing: str) -> tuple[Draw, ...]:
    """Parse the text of `Choice.drawing`. Raises `ValueError` if it is malformed."""
    return tuple(map(_parse, drawing.split(", "))) if drawing else ()


def _parse(text: str) -> Draw:
    match = _DRAW.fullmatch(text)
    if match is None:
        raise ValueError(f"{text!r:.60} is not a draw")
    if match["token"]:
        return Draw(match["site"], int(match["token"], 16), TOKEN)
    if match["float"]:
        value, outcomes = int(float(match["float"]) * FLOAT_OUTCOMES), FLOAT_OUTCOMES
    else:
        value, outcomes = int(match["value"]), int(match["outcomes"])
    if value >= outcomes:
        raise ValueError(f"the draw {text!r:.60} is out of its range")
    return Draw(match["site"], value, outcomes)


def take_answer(recorded: list[Draw], wanted: Draw) -> int | None:
    """Remove the first of the draws `recorded` that answers `wanted`. Return its value, or None."""
    for index, draw in enumerate(recorded):
        if draw.site == wanted.site and draw.answers(wanted):
            return recorded.pop(index).value
    return None
