"""Checks the arguments of `state_crdt` and `op_crdt`, without calling any of them."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from operator import attrgetter
from string import ascii_lowercase
from typing import Any

from happysim.errors import ScenarioError
from happysim.invariants.accessors import check_accessor, follow
from happysim.model.actions import accepts
from happysim.suites.crdts.data_type import Update

Rejects = type[BaseException] | tuple[type[BaseException], ...]
# A function, a property, or the dotted path of a method or an attribute.
Accessor = Callable[..., Any] | property | str
Updates = Callable[..., Any] | Iterable[Callable[..., Any]]


def constructor(where: str, kind: Any) -> Callable[[Any], Any]:
    """Return `kind`, the user's CRDT class or factory, if it accepts a replica's name.

    Otherwise raise `ScenarioError`, prefixed with `where`: "state_crdt" or "op_crdt".
    """
    if not callable(kind):
        raise ScenarioError(f"{where}: pass the class, not an instance of {type(kind).__name__}")
    if not accepts(kind, 1):
        name = getattr(kind, "__name__", "Class")
        given = "" if accepts(kind, 0) else "name, ..."
        raise ScenarioError(
            f"{where}: {name} is called with one argument, the replica's name, which it does not "
            f"accept; pass a function instead: lambda name: {name}({given})"
        )
    return kind  # type: ignore[no-any-return]


def replica_ids(where: str, replicas: int | Sequence[str | int]) -> tuple[Any, ...]:
    """Return the replica ids for the argument `replicas`, which is a count or the ids.

    `where` is the name of the public function, for error messages.
    """
    if isinstance(replicas, int) and 2 <= replicas <= len(ascii_lowercase):
        return tuple(ascii_lowercase[:replicas])
    ids = tuple(replicas) if isinstance(replicas, Sequence) else ()
    if len(ids) < 2 or len(set(map(str, ids))) < len(ids):
        raise ScenarioError(
            f"{where}: replicas={replicas!r}; give a number from 2 to 26, or at least two "
            "different names, such as replicas=[1, 2, 3]"
        )
    return ids


def operation_count(where: str, operations: int) -> int:
    """Return `operations`, the most updates in one execution, if it is at least 2.

    Otherwise raise `ScenarioError`, prefixed with `where`: "state_crdt" or "op_crdt".
    """
    if type(operations) is not int or operations < 2:
        raise ScenarioError(
            f"{where}: operations={operations!r}; give at least 2, so that updates can conflict"
        )
    return operations


def updates_of(where: str, updates: Updates) -> tuple[Update, ...]:
    """Validate the user's `updates`, and return one `Update` for each function.

    `updates` is a list of functions of a replica, or one function that may also take a `choose`
    callback. `where` is the name of the public function, for error messages.
    """
    if callable(updates):
        if not (accepts(updates, 1) or accepts(updates, 2)):
            raise ScenarioError(f"{where}: updates= must take (replica) or (replica, choose)")
        return (Update(updates, "the update", not accepts(updates, 1)),)
    listed = list(updates) if isinstance(updates, list | tuple) else []
    if not listed:
        raise ScenarioError(
            f"{where}: updates={updates!r:.60}; give a list of functions, such as "
            '[lambda s: s.add("x")], or one function of (replica, choose)'
        )
    for index, each in enumerate(listed):
        if not callable(each) or not accepts(each, 1):
            raise ScenarioError(
                f"{where}: updates[{index}] must be a function of the replica alone, such as "
                'lambda s: s.add("x")'
            )
    return tuple(Update(each, f"updates[{at}]", False) for at, each in enumerate(listed))


def reader(where: str, argument: str, accessor: Accessor) -> Callable[[Any], Any]:
    """Turn `accessor`, a function, a property or a dotted path, into a function of a replica.

    Errors name the public function `where` and its `argument`, which is "value" or "state".
    """
    if isinstance(accessor, str):
        check_accessor(where, argument, accessor)
        return partial(_read, accessor)
    if hasattr(accessor, "__get__") and not callable(accessor):
        return accessor.__get__
    if not callable(accessor) or not accepts(accessor, 1):
        raise ScenarioError(
            f"{where}: {argument}= must be a function of the replica alone, a property, or the "
            "name of a method or an attribute"
        )
    return accessor


def receiver(where: str, argument: str, accessor: Accessor) -> Callable[[Any, Any], Any]:
    """Turn `accessor`, a function or a method name, into a function of (replica, received data).

    Errors name the public function `where` and its `argument`, which is "merge" or "apply".
    """
    if isinstance(accessor, str):
        check_accessor(where, argument, accessor)
        return partial(_call_method, accessor)
    if not callable(accessor) or not accepts(accessor, 2):
        other = "other" if argument == "merge" else "operation"
        raise ScenarioError(
            f"{where}: {argument}= must be a function of (replica, {other}), or a method's name"
        )
    return accessor


def _read(path: str, replica: Any) -> Any:
    # The keys of a replica that is a mapping are its data, so they must not hide an attribute.
    if isinstance(replica, Mapping) and hasattr(replica, path):
        found = getattr(replica, path)
        return found() if inspect.isroutine(found) else found
    return follow(path, replica)


def _call_method(path: str, replica: Any, payload: Any) -> Any:
    return attrgetter(path)(replica)(payload)


def exception_classes(where: str, given: Rejects) -> tuple[type[BaseException], ...]:
    """Return the argument `rejects` of the function `where` as a tuple."""
    classes = tuple(given) if isinstance(given, tuple | list) else (given,)
    if not all(isinstance(kind, type) and issubclass(kind, BaseException) for kind in classes):
        raise ScenarioError(
            f"{where}: rejects={given!r:.60}; give a class of exceptions, or a tuple of them"
        )
    return classes
