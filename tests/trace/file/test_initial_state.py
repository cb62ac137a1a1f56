"""A changed field of the initial state is named, although a trace omits the defaults."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import Node, World, durable
from happysim.search.schedule import Run
from happysim.trace.file.initial_state import difference
from happysim.trace.file.record import record


class Base(Node):
    limit: int = 9
    log: list[int] = durable([])
    given: object = object()  # It cannot be frozen, so each node is given a value.


def server(**defaults: Any) -> type[Any]:
    """The class `Server` with these defaults; with `epoch` it has one field more."""
    kinds = {name: type(value) for name, value in defaults.items()}
    return type("Server", (Base,), {"__annotations__": kinds, **defaults})


def three(kind: type[Any], **given: Any) -> World:
    """Three servers, of which the second is given these values."""
    return World.of(kind("n1", given=1), kind("n2", given=1, **given), kind("n3", given=1))


SEVERAL = "among the fields that had their default values, one was removed or several have changed"
DIFFERENCES = {
    "a default": (server(limit=9), server(limit=8), {}, {}, "n1.limit is now 8, but had"),
    "a new field": (server(), server(epoch=0), {}, {}, "n1.epoch is now 0, but had"),
    "a value": (Base, Base, {}, {"limit": 5}, "n2.limit is now 5, but had"),
    "a value that is a default now": (
        Base, Base, {"limit": 5}, {}, "n2.limit is now 9, but was 5 in the trace"
    ),
    "a default and a value": (
        server(limit=9), server(limit=8), {}, {"log": [1]}, "n2.log is now [1], but had"
    ),
    "two defaults": (server(limit=9, log=[]), server(limit=8, log=[1]), {}, {}, SEVERAL),
    "a field that is gone": (server(epoch=0), server(), {}, {}, SEVERAL),
}  # fmt: skip


@pytest.mark.parametrize(
    ("was", "now", "given_then", "given_now", "says"), DIFFERENCES.values(), ids=DIFFERENCES
)
def test_the_first_field_that_differs_is_named(
    was: type, now: type, given_then: dict[str, Any], given_now: dict[str, Any], says: str
) -> None:
    trace = record(Run((), (three(was, **given_then),)), prop="p:q", scenario="p:s")
    assert trace.first.changed[0] == ("n1.given", "1")
    assert difference(trace, three(now, **given_now)).startswith(says)
