"""Marks by which a decorator or a suite describes the function of a property to the engines."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from happysim.model.note import Note
from happysim.sandbox.function_marks import FunctionMark
from happysim.spec.property import Property
from happysim.worlds.world import World

# How to put a request for a lock into the history, if it is not a call.
GRANT_BRACKET = (
    "record each grant with host.invoke(Take()) and host.complete(token), and pass grant=Take"
)


class ReadsCalls(NamedTuple):
    """What a checker of the history takes: `operations` by the name of a method, or a `model`'s.

    `specification` is the instance of `model` that it checks against. `grants` are the classes of
    the requests for a lock, each of which must be in the history.
    """

    operations: Mapping[str, type]
    model: type | None = None
    specification: Any = None
    grants: tuple[type, ...] = ()


# A mark on a property that checks the calls of all clients.
READS_CALLS: FunctionMark[ReadsCalls | None] = FunctionMark("happysim_reads_calls", default=None)
# A mark on the function of `together`: the properties that it combines.
PARTS: FunctionMark[tuple[Property, ...]] = FunctionMark("happysim_parts", default=())
# A mark on a property that fails in only one way, so that its message just describes the run.
HAS_ONE_FAILURE: FunctionMark[bool] = FunctionMark("happysim_has_one_failure", default=False)
# A mark that saves a simulation work: can the named process's last step have violated the property?
IS_NEWS: FunctionMark[Callable[[Any, str], bool] | None] = FunctionMark(
    "happysim_is_news", default=None
)
# A mark for diagrams: returns the frozen values that its accessors read from a node, by name.
ACCESSED: FunctionMark[Callable[[Any], dict[str, Any]] | None] = FunctionMark(
    "happysim_accessed", default=None
)
# Raises if the property cannot be checked on nodes of the given classes. A replay skips it.
CHECK_ARGUMENTS: FunctionMark[Callable[[Property, Sequence[Any]], None] | None] = FunctionMark(
    "happysim_check_arguments", default=None
)
# Returns the doubts on the nodes of an initial state that the property leaves out.
SKIPPED: FunctionMark[Callable[[World], Iterable[Note]] | None] = FunctionMark(
    "happysim_skipped", default=None
)
