"""Measures what can grow in a node whose handlers wait, and words it for a hint."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any, NamedTuple

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.errors import FreezeError
from happysim.model.node import Node
from happysim.model.waiting.measures import open_calls, runs_by_method, view_members
from happysim.model.waiting.waiters import Waiter, waiters_of
from happysim.step.process import NodeProcess
from happysim.worlds.tables.tables import Tables

# The size of a frozen value, and whether that is a length.
Measure = Callable[[Frozen], tuple[int, bool]]

# About so many local states of a node are examined.
_STATES_MAX = 2_000


class Growing(NamedTuple):
    """Something that may grow. `text` and `condition` have `{}` in place of its size.

    `condition` limits it, as code for `within=`. If that is empty, `text` has another remedy. It
    `is_of_copies` if it counts the runs of a remote method for the requests of one caller.
    """

    text: str
    condition: str = ""
    is_of_copies: bool = False


def sizes_in(kind: type[Node], fields: Sequence[Frozen], measure: Measure) -> dict[Growing, int]:
    """Return the sizes of the calls, runs and locals of a node of `kind` that has `fields`."""
    named = dict(zip(kind.happysim_fields, fields, strict=True))
    waiters = waiters_of(kind, named)
    members = view_members(kind)
    sizes = list(_loops(kind, waiters))
    if "waiting_in" in members:
        sizes += _runs_and_locals(kind, waiters, measure)
    if "open_calls" in members:
        node: Any = SimpleNamespace(**{name: thaw(value) for name, value in named.items()})
        text = (
            f"{kind.__name__} has {{}} open calls, whose answers may still come after a timeout, a "
            "quorum, a crash or a duplicate"
        )
        condition = f"all(each.open_calls <= {{}} {_each(kind)})"
        sizes.append((Growing(text, condition), open_calls(node)))
    largest: dict[Growing, int] = {}
    for growing, size in sizes:
        largest[growing] = max(size, largest.get(growing, 0))
    return largest


def resent_into(tables: Tables) -> str | None:
    """Return a remote method in which copies of a call with `resend=` have waited, or None."""
    resent = set()
    queued: dict[tuple[str | None, str | None], type[Node]] = {}
    for slot, process in enumerate(tables.processes):
        if not isinstance(process, NodeProcess):
            continue
        states = tables.states[slot].values
        for state in states[:: len(states) // _STATES_MAX + 1]:
            kind = process.at(state).kind
            waiters = waiters_of(kind, dict(zip(kind.happysim_fields, state.fields, strict=True)))
            calls = [waiter.call for waiter in waiters if waiter.call is not None]
            resent |= {(call.request, process.name) for call in calls if call.resends}
            requests = Counter((waiter.serves, waiter.sender) for waiter in waiters)
            queued |= {key: kind for key, count in requests.items() if count > 1}
    names = [f"{kind.__name__}.{key[0]}" for key, kind in queued.items() if key in resent]
    return min(names, default=None)


def _each(kind: type[Node]) -> str:
    return f"for each in world.nodes({kind.__name__})"


def _runs_and_locals(
    kind: type[Node], waiters: Sequence[Waiter], measure: Measure
) -> Iterator[tuple[Growing, int]]:
    requests = Counter((waiter.serves, waiter.sender) for waiter in waiters)
    copied = {method for (method, _), count in requests.items() if count > 1}
    for method, runs in runs_by_method(waiters).items():
        title, code = f"{kind.__name__}.{method}", f"each.waiting_in({method!r})"
        condition = f"all(len({code}) <= {{}} {_each(kind)})"
        yield Growing(f"{{}} runs of {title} wait at once", condition), len(runs)
        if method in copied:
            text = f"each copy that arrives starts another run of {title}, and {{}} wait at once"
            yield Growing(text, condition, is_of_copies=True), len(runs)
        for name, value in (local for run in runs for local in vars(run).items()):
            try:
                size, is_length = measure(freeze(value, name))
            except FreezeError:  # Unlike a field, a local may hold exceptions.
                continue
            what = "has reached length" if is_length else "has grown to"
            text = f"the local `{name}` of {title} {what} {{}}, and each value is a new state"
            # The local may be unset at another await, or hold another type.
            local = f"getattr(run, {name!r}, None)"
            test = f"hasattr({local}, '__len__')" if is_length else f"isinstance({local}, int)"
            limited = f"len(run.{name})" if is_length else f"run.{name}"
            condition = f"all({limited} <= {{}} {_each(kind)} for run in {code} if {test})"
            yield Growing(text, condition), size


def _loops(kind: type[Node], waiters: Sequence[Waiter]) -> Iterator[tuple[Growing, int]]:
    """Yield the position in each `for` loop that waits, which no bound can read."""
    for place in (place for waiter in waiters for place in waiter.places):
        text = (
            f"a `for` loop of {kind.__name__}.{place.method} in {Path(place.file).name} has made "
            "{} rounds, and each is a new state; if it never ends, write `while True`, or limit "
            "it: for _ in range(2)"
        )
        yield from ((Growing(text), value) for value in place.unnamed if type(value) is int)
