"""The forms in which programs become nodes. `worlds/program_forms.py` converts between them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import NamedTuple

# For a search.
SEARCHED = "searched"
# For a search in which daemons go on after the other programs have ended.
ENDLESS = "endless"
# For a simulation.
TIMED = "in time"
# For a simulation in which only links delay the packets between programs; see `model/timing.py`.
ON_LINKS = "on links"
# Always all in a single node.
ONE_NODE = "one node"
# For the simulations in traces of earlier releases, which ordered equal events by their hashes.
BY_HASH = "in time, by hash"

# The options of `program` that are 0 in the first search and 1 in a second, if they are left out.
CUTS = "cuts"
PREEMPTIONS = "preemptions"
# A program with a written number of preemptions gets those inside lines only in that search, so
# that its saved runs keep their choices.
INSIDE_LINES = "inside lines"
# That search also crashes programs between the changes of their files. No option turns that off.
FILE_CHANGES = "file changes"
# It gives adopted objects other values of their large draws, and another order of their sets.
DRAWS = "draws"
SET_ORDERS = "set orders"
# It lets time pass for connected objects: up to their next timer, and an hour if they have none.
TIMES = "times"
IDLE_HOURS = "idle hours"
# Later searches show properties further states: those between two callbacks of an event loop, those
# before each line of a thread, which end their runs, and those with several preempted threads.
BETWEEN_CALLBACKS = "between callbacks"
EVERY_LINE = "every line"
SEVERAL_PREEMPTIONS = "several preemptions"
FINER_STATES = frozenset({BETWEEN_CALLBACKS, EVERY_LINE, SEVERAL_PREEMPTIONS})
FINER_OPTIONS = (
    BETWEEN_CALLBACKS,
    CUTS,
    DRAWS,
    EVERY_LINE,
    FILE_CHANGES,
    IDLE_HOURS,
    INSIDE_LINES,
    PREEMPTIONS,
    SET_ORDERS,
    SEVERAL_PREEMPTIONS,
    TIMES,
)
# No search tries all that these stand for.
ONLY_SAMPLED = frozenset({DRAWS, SET_ORDERS, TIMES})
# Those that are 1, while the scenario of a second search makes its worlds.
FINER_STEPS: ContextVar[tuple[str, ...]] = ContextVar("FINER_STEPS", default=())


class Untried(NamedTuple):
    """The `detail` of the note that a run could have used `option`, which the user has left out."""

    option: str


class Uninjected(NamedTuple):
    """The `detail` of the note that no run has injected a fault of `budget` into a program."""

    budget: str


@contextmanager
def finer_steps(options: tuple[str, ...]) -> Iterator[None]:
    """Give 1 for each of `options` to the programs that leave it out, and now join a world."""
    token = FINER_STEPS.set(options)
    try:
        yield
    finally:
        FINER_STEPS.reset(token)
