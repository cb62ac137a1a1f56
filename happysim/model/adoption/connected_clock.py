"""Decides when the clock of a connected object has to move, which makes every state a new one.

This is about untimed searches. In a simulation and under a timing, it reads its node's clock.

Ticks before the object's first reading count too. So they advance the clock if the object's code
can reach a clock function (`may_read_clock`). If that misses a reading, that is a doubt.
A search first tries whether they need to (`search/stages/stopped_clocks.py`).

An object may order events by their timestamps, so later calls must not get a reading that it has
kept. So a call that read the clock is repeated on a copy, a moment later. If that has the same
outcome, the reading has left no trace, and the run is also one of a clock that moves.
"""

from __future__ import annotations

import gc
from collections.abc import Hashable, Iterator
from functools import lru_cache
from types import CodeType, FunctionType
from typing import Any

from happysim.content.snapshots.snapshot import Snapshot
from happysim.content.snapshots.tree import constants_in
from happysim.model.adoption.adopted_outside import MOMENT_NS
from happysim.model.adoption.connected_calls import Effects
from happysim.model.adoption.connected_loop import ClockLoop
from happysim.model.note import doubt, unexplored
from happysim.sandbox.annotations import methods_of
from happysim.sandbox.cpython import names_in
from happysim.sandbox.intercept import FUNCTIONS
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.reachable_code import ReachableCode
from happysim.sandbox.rejecting_sandbox import is_free_module

LATE_CLOCK = doubt(
    unexplored(
        "ticks and timeouts did not advance the clock of a connected object before its "
        "first reading"
    ),
    "call time.time() once in its constructor",
)
_OF_TIME = frozenset(FUNCTIONS["time"]["time"].split()) - {"sleep"}
_OF_DATETIME = frozenset({"now", "utcnow"})
_GET_LOOP = frozenset({"get_event_loop", "get_running_loop"})
# Code that uses one of these may call any method.
_DYNAMIC = frozenset({"getattr", "attrgetter", "methodcaller", "singledispatchmethod"})


def may_read_clock(kind: Any, snapshot: Snapshot) -> bool:
    """Return whether the object `snapshot`, in a node of the class `kind`, may read a clock."""
    held = (each for each in constants_in(snapshot.tree) if isinstance(each, Hashable))
    return _reaches_clock(kind, frozenset(filter(callable, held)))


@lru_cache(maxsize=256)
def _reaches_clock(kind: Any, held: frozenset[Any]) -> bool:
    """Follow the code of `kind`, and of the classes and functions that its object has `held`."""
    own: list[Any] = [method for _, method in methods_of(kind)]
    # The handlers that a suite adds hold the user's functions, or the names of methods.
    own += gc.get_referents(*(cell for each in own for cell in each.__closure__ or ()))
    given = [*filter(_is_users, own), *kind.connected_functions]
    options = [*own, *vars(kind.connection).values()]
    options += [timeout.call for timeout, _ in kind.connection.timers.values()]
    classes = [each for each in held if isinstance(each, type)]
    members = [each for it in classes for each in methods_of(it)]
    members = [(name, each) for name, each in members if _is_users(each)]
    roots = {each for each in held if not is_free_module(getattr(each, "__module__", ""))}
    while True:
        reached = ReachableCode([*given, *roots])
        codes = [each.__code__ for each in reached.functions]
        names = {name for each in codes for name in names_in(each)}
        clocks = {"time"} if ClockLoop in held or names & _GET_LOOP else set()
        if names & (clocks | (_OF_DATETIME if "datetime" in names else set())):
            return True
        if any(map(_is_clock, reached.foreign)):
            return True
        # Operators call special methods, and `connect` and `call` take the names of methods.
        texts = {name for each in _texts([*options, *codes]) for name in each.split(".")}
        is_any = not names.isdisjoint(_DYNAMIC)
        more = {each for name, each in members if is_any or name in texts or name[:2] == "__"}
        more.update(filter(_is_users, reached.foreign))
        if more <= roots:
            return False
        roots |= more


def _is_users(value: Any) -> bool:
    """Return whether `value` is a function of the user or of an installed library."""
    if type(value) is not FunctionType or is_free_module(value.__module__):
        return False
    return owner_of_file(value.__code__.co_filename) in (Owner.USER, Owner.LIBRARY)


def _is_clock(function: Any) -> bool:
    name = getattr(function, "__qualname__", "")
    is_of_time = getattr(function, "__module__", "") == "time" and name in _OF_TIME
    return is_of_time or name in ("datetime.now", "datetime.utcnow")


def _texts(waiting: list[Any]) -> Iterator[str]:
    """Yield the strings in `waiting`, also those inside its tuples and its code."""
    for each in waiting:
        if type(each) is str:
            yield each
        elif type(each) in (tuple, CodeType):
            waiting += each if type(each) is tuple else each.co_consts


def has_kept_reading(held: Any, effects: Effects) -> bool:
    """Return whether the last call on the object `held`, which had `effects`, used the exact time.

    It is True as well if the call cannot be repeated.
    """
    call = held.calls[-1]
    if call.given is None or held.snapshot.uncopied:
        return True
    later = call.outside._replace(now_ns=call.outside.now_ns + MOMENT_NS)
    try:
        repeated = call._replace(outside=later).repeat(held.snapshot.copy())
        return _outcome(repeated) != _outcome(effects)
    except exception_or_panic():
        return True


def _outcome(effects: Effects) -> tuple[Any, ...]:
    after = Snapshot.of((effects.made, effects.result), is_own=True)
    return after, effects.events, effects.saved, effects.timers
