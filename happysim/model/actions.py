"""Guarded actions and their parameters: which steps an `@action` offers in a state.

An action with `over=` is one step for each value, like `\\E p \\in S: A(p)` in TLA+. The text of
the step has the value, as in `act m enter(0)`, so traces, fairness and shrinking treat each value
as an action of its own.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import Any

from happysim.content.describe import describe
from happysim.content.freeze import Frozen, freeze, thaw
from happysim.content.plain_text import count_of
from happysim.errors import ProtocolError
from happysim.model.caught_errors import runs_step
from happysim.model.caught_name_errors import is_hidden_typo
from happysim.model.host import listed
from happysim.sandbox.annotations import signature
from happysim.sandbox.ownership import Ownership


class BoundAction(str):
    """An action with values for its parameters. As a string it is its text: `send(1, 'a')`."""

    __slots__ = ("arguments", "name")

    name: str
    arguments: tuple[Frozen, ...]

    def __new__(cls, name: str, arguments: tuple[Frozen, ...]) -> BoundAction:
        made = super().__new__(cls, f"{name}({', '.join(map(describe, arguments))})")
        made.name, made.arguments = name, arguments
        return made

    def __reduce__(self) -> tuple[Any, ...]:
        return BoundAction, (self.name, self.arguments)


def action_name(text: str) -> str:
    """Return the name of the method in the `text` of an action, with or without arguments."""
    return text.partition("(")[0]


def arguments_of(action: str) -> list[Any]:
    """Return fresh copies of the arguments of a step that `Action.enabled` has returned."""
    return [*map(thaw, action.arguments)] if type(action) is BoundAction else []


def chose_too_late(where: str) -> ProtocolError:
    """Return the error for an action whose `host.choose` got no options after a side effect.

    A simulation cannot undo that effect. `where` names the action in the message.
    """
    return ProtocolError(
        f"{where}: nothing to choose from, after a message, a timer or a sync that only a search "
        "can take back; call host.choose before those, or use @action(over=...)"
    )


class _GuardErrors(threading.local):
    """The `NameError`s of the guard that this thread evaluates."""

    logged: tuple[NameError, ...] = ()

    def _log_error(self, error: BaseException, is_returned: bool = False) -> None:
        if isinstance(error, NameError):
            self.logged += (error,)


_NO_ERRORS: tuple[NameError, ...] = ()
_GUARD_ERRORS = _GuardErrors()
_OWNERSHIP = Ownership()


@dataclass(frozen=True)
class Action:
    """The declaration of a guarded action, as the `@action` decorator records it.

    Attributes:
        name: The name of the method.
        when: The guard, or None.
        over: A function of the node that returns the values, if they depend on the state.
        constant: The steps and their arguments, if the values are a constant collection.
        arity: The number of parameters after `host`.
        when_takes_values: False if the guard takes only the node.
    """

    name: str
    when: Callable[..., object] | None = None
    over: Callable[[Any], Iterable[Any]] | None = None
    constant: tuple[tuple[str, tuple[Any, ...]], ...] = ()
    arity: int = 0
    when_takes_values: bool = False

    @property
    def reads_state(self) -> bool:
        """False if `enabled` returns the same in every state, without looking at the node."""
        return self.when is not None or self.over is not None

    def named(self, name: str) -> Action:
        """Return a copy renamed to `name`, for a method that a class stores under another name."""
        if name == self.name:
            return self
        steps = _bound(name, [row for _, row in self.constant])
        return replace(self, name=name, constant=_with_arguments(steps))

    @runs_step("errors")
    def enabled(self, node: Any) -> tuple[str, ...]:
        """Return the steps whose guard holds for `node`: the name, or a `BoundAction` per value.

        This runs the user's `when` and `over`, and lets their exceptions through. It also raises
        the `NameError` of a misspelled global that they have caught.
        """
        errors = _GUARD_ERRORS
        errors.logged = _NO_ERRORS
        steps = self._enabled(node)
        for error in errors.logged:
            if is_hidden_typo(error, _OWNERSHIP):
                raise error
        return steps

    def _enabled(self, node: Any) -> tuple[str, ...]:
        when = self.when
        if when is not None and not self.when_takes_values:
            if not when(node):
                return ()
            when = None
        if not self.arity:
            return (self.name,)
        if self.over is None:
            return tuple([step for step, row in self.constant if not when or when(node, *row)])
        rows = _rows(self.over(node), self.arity)
        return _bound(self.name, [row for row in rows if not when or when(node, *row)])

    def enabled_rows(self, node: Any) -> list[tuple[Any, ...]]:
        """Return the argument tuple of each step that is enabled for `node`.

        This is a faster `enabled`: it neither removes duplicates nor copies the arguments.
        """
        when = self.when
        if when is not None and not self.when_takes_values:
            if not when(node):
                return []
            when = None
        if not self.arity:
            return [()]
        if self.over is None:
            return [row for _, row in self.constant if not when or when(node, *row)]
        rows = _rows(self.over(node), self.arity)
        return [row for row in rows if when(node, *row)] if when else rows


def declare(name: str, method: Any, when: Any, over: Any) -> Action:
    """Check the arguments of `@action` on `method`, and return its declaration."""
    where = f"@action on {getattr(method, '__qualname__', name)}"
    if when is not None and not callable(when):
        raise ProtocolError(
            f"{where}: when={when!r:.60} is not a function; write when=lambda self: ..."
        )
    if over is None:
        if when is not None and not _takes_only_node(when):
            raise ProtocolError(
                f"{where}: its guard must take only the node, because it gets no host; write "
                "when=lambda self: ..."
            )
        return Action(name, when)
    arity = _arity(method)
    if not arity:
        raise ProtocolError(
            f"{where}: over= needs a parameter for the value: `def {name}(self, host, value)`"
        )
    takes_values = when is not None and accepts(when, 1 + arity, unknown=not arity)
    if when is not None and not takes_values and not accepts(when, 1):
        raise ProtocolError(
            f"{where}: its guard must take the node and {count_of(arity, 'value')}, as the "
            "method does, or only the node"
        )
    # An enum class is both callable and iterable.
    if callable(over) and not isinstance(over, Iterable):
        if not accepts(over, 1):
            raise ProtocolError(f"{where}: a function for over= must take only the node")
        return Action(name, when, over, (), arity, takes_values)
    try:
        # Sorted, because the order of `product(a_set, ...)` depends on the hash seed.
        constant = _with_arguments(sorted(_bound(name, _rows(over, arity)), key=_rank))
    except (TypeError, ProtocolError) as error:
        raise ProtocolError(f"{where}: {error}") from None
    return Action(name, when, None, constant, arity, takes_values)


def _takes_only_node(guard: Callable[..., object]) -> bool:
    # A decorator may supply the other arguments.
    return hasattr(guard, "__wrapped__") or accepts(guard, 1)


def _with_arguments(steps: Iterable[str]) -> tuple[tuple[str, tuple[Any, ...]], ...]:
    return tuple((step, tuple(arguments_of(step))) for step in steps)


def _rank(step: Any) -> list[tuple[int, str]]:
    """Return a sort key for a `BoundAction`: integer arguments by size, others by their text."""
    return [(each, "") if type(each) is int else (0, describe(each)) for each in step.arguments]


def _arity(method: Any) -> int:
    """Count the parameters after `self` and `host` that `over=` supplies."""
    parameters = [
        each
        for each in signature(method).parameters.values()
        if each.kind not in (each.KEYWORD_ONLY, each.VAR_KEYWORD)
    ][2:]
    return sum(each.default is each.empty for each in parameters) or min(1, len(parameters))


def accepts(function: Callable[..., object], count: int, unknown: bool = True) -> bool:
    """Return whether `function` can be called with `count` arguments.

    Some built-in callables, such as an `attrgetter`, have no signature. They give `unknown`.
    """
    try:
        signature(function).bind(*range(count))
    except TypeError:
        return False
    except ValueError:
        return unknown
    return True


def _rows(values: Any, arity: int) -> list[tuple[Any, ...]]:
    """Turn the `values` of `over=` into tuples of `arity` arguments. A set is sorted first."""
    is_list = type(values) is list  # This is a hot path of models in one node.
    is_usual = is_list or isinstance(values, (set, frozenset))
    if not is_usual and (isinstance(values, str | bytes) or not isinstance(values, Iterable)):
        raise TypeError(f"over= gave {values!r:.60}; give a collection of values, such as a list")
    if arity == 1:
        return [(value,) for value in listed(values)]
    rows = values if is_list else listed(values)
    for row in rows:
        if not isinstance(row, (tuple, list)) or len(row) != arity:
            raise TypeError(
                f"over= gave the value {row!r:.60}, but the method takes {arity}; give tuples of "
                f"{arity}, as itertools.product does"
            )
    return rows


def _bound(name: str, rows: Iterable[tuple[Any, ...]]) -> tuple[str, ...]:
    """Return a `BoundAction` of the action `name` for each distinct argument tuple in `rows`."""
    steps: dict[str, BoundAction] = {}
    for row in rows:
        step = BoundAction(name, tuple([freeze(each, "a value of over=") for each in row]))
        first = steps.setdefault(step, step)
        if first is not step and arguments_of(first) != arguments_of(step):
            raise TypeError(f"over= gave two values that both read {step}; rename one's class")
    return tuple(steps)
