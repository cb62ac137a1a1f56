"""Guesses the deadlines that nodes compare with their clocks.

No step happens at such a time, so a call or an action has to be aimed there. A deadline is a number
in a node's fields, maybe plus a constant of its code, as in a fuzzer's dictionary.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cache
from typing import Any

from happysim.content.snapshots.snapshot import Snapshot
from happysim.content.snapshots.tree import FLOAT, INSTANCE
from happysim.model.clock import Clock
from happysim.model.latency import NS_PER_S
from happysim.sandbox.annotations import methods_of
from happysim.sandbox.cpython import constants_in
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.virtual_system import UPTIME_NS, WALL_START_NS
from happysim.search.timing.steps import Moment, Steps

# The most parts of a state that are looked at, and the seconds beyond which no number counts.
_PARTS_MAX, _SECONDS_MAX = 600, 10**8


def deadlines(steps: Steps, moment: Moment, pick: Callable[[list[int]], int]) -> Iterator[int]:
    """Yield future times at which a node may act otherwise. `pick` draws one of some constants."""
    for slot in sorted({slot for slot, _ in steps.readers}):
        clock, process = Clock(*moment.clocks[slot]), steps.tables.processes[slot]
        shown = clock.read(moment.now)
        times, kinds = _parts(steps.tables.states[slot].values[moment.states[slot]].fields)
        constants = [e for kind in (getattr(process, "kind", object), *kinds) for e in _in(kind)]
        epochs = WALL_START_NS, UPTIME_NS
        times = [e - next((epoch for epoch in epochs if e >= epoch), 0) for e in times]
        if constants and times and (max(times) <= shown or pick([0, 1])):
            times += [pick(times) + pick(constants), pick(times) + pick(constants + times)]
        for local in times:
            if shown < local < shown + _SECONDS_MAX * NS_PER_S:
                yield clock.when(local, moment.now) or 0


def _parts(fields: Any) -> tuple[list[int], list[type]]:
    """Return the possible times in the frozen `fields`, and the classes of adopted objects."""
    left, times, kinds = [fields], [], []
    for _ in range(_PARTS_MAX):
        part = left.pop() if left else None
        if type(part) is int and part > NS_PER_S // 1000:
            times.append(part)
        elif isinstance(part, Snapshot):
            left.append(part.tree)
        elif type(part) is tuple and len(part) == 2 and part[0] in (float, FLOAT):
            if type(part[1]) is str and part[1].startswith("0x"):
                times.append(int(min(float.fromhex(part[1]), 1e12) * NS_PER_S))
        elif type(part) is tuple:
            left += part
            if len(part) > 1 and type(part[0]) is str and part[0] == INSTANCE:
                kinds.append(getattr(part[1], "value", object))
        elif not left:
            break
    return times, [each for each in kinds if isinstance(each, type)]


@cache
def _in(kind: type) -> list[int]:
    """Return the numbers that the methods of `kind` name, taken as seconds, in nanoseconds."""
    found: list[Any] = []
    for _, method in methods_of(kind):
        code = method.__code__
        if owner_of_file(code.co_filename) is not Owner.ENGINE:
            found += [*constants_in(code), *map(method.__globals__.get, code.co_names)]
    numbers = {each for each in found if type(each) in (int, float) and 0 < each < _SECONDS_MAX}
    return sorted(round(each * NS_PER_S) for each in numbers - {1})
