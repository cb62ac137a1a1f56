"""What can grow in a node whose handlers wait, in the form in which a bound reads it.

A view of such a node has `open_calls` and `waiting_in`, so the code that a hint offers needs no
import. It also has `can_go_on`, for an invariant that a woken handler restores.
"""

from __future__ import annotations

from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.waiting.waiters import Place, Waiter, waiters_in

Runs = tuple[SimpleNamespace, ...]


def open_calls(node: Any) -> int:
    """Return the number of calls of `node` whose numbers are in use, as an answer may come."""
    highest, free = node.call_numbers
    return int(highest) - len(free)


def waiting_in(node: Any, method: str) -> Runs:
    """Return the live locals of each run of `method` that waits in `node`, as attributes."""
    runs = runs_in(node).get(method, ())
    if not runs:
        _check_method(node, method, "waiting_in")
    return runs


def can_go_on(node: Any, method: str) -> bool:
    """Return whether a run of `method` in `node` or a part of its `gather` only lacks its turn."""
    waiters = waiters_in(node)
    for waiter in waiters:
        if waiter.can_go_on and method in _methods_around(waiter, waiters):
            return True
    _check_method(node, method, "can_go_on")
    return False


def _methods_around(waiter: Waiter, waiters: Sequence[Waiter]) -> list[str]:
    """Return the methods of `waiter`, and those that gather it."""
    methods = [place.method for place in waiter.places]
    if waiter.caller is not None:
        methods += _methods_around(waiters[waiter.caller], waiters)
    return methods


def _check_method(node: Any, method: str, member: str) -> None:
    if not hasattr(node.__class__, method):
        kind = node.__class__.__name__
        raise ProtocolError(f"{node.name}.{member}({method!r}): {kind} has no such method")


def view_members(kind: Any) -> dict[str, Any]:
    """Return the members that views of the class `kind` gain. Its own names come first."""
    members = {"open_calls": property(open_calls), "waiting_in": waiting_in, "can_go_on": can_go_on}
    taken = {*dir(kind), *kind.happysim_fields}
    return {name: member for name, member in members.items() if name not in taken}


def runs_in(node: Any) -> dict[str, Runs]:
    """Return `waiting_in` for each method that waits in `node`, which may be a view."""
    return runs_by_method(waiters_in(node))


def runs_by_method(waiters: Sequence[Waiter]) -> dict[str, Runs]:
    """Return the live locals of each paused run of a method among `waiters`, by its name."""
    found: dict[str, Runs] = {}
    for waiter in waiters:
        if runs_a_method(waiter, waiters):
            for place in waiter.places:
                run = SimpleNamespace(**variables_of(place))
                found[place.method] = (*found.get(place.method, ()), run)
    return found


def variables_of(place: Place) -> dict[str, Any]:
    """Return the live locals at `place`, without the values that only an expression names."""
    return {name: value for name, value in place.locals.items() if name.isidentifier()}


def runs_a_method(waiter: Waiter, waiters: Sequence[Waiter]) -> bool:
    """Return False if `waiter`, one of `waiters`, is only a call or a wait inside a `gather`."""
    if waiter.caller is None or len(waiter.places) > 1 or waiter.place.locals:
        return True
    gather = waiters[waiter.caller].place
    return (waiter.place.file, waiter.place.line) != (gather.file, gather.line)
