"""Ghost state that a property adds to each node, without a change to the node's class.

A history variable in the sense of Abadi and Lamport. It depends on the steps of one node alone, so
it can be part of that node's local state, and the search stays in the kernel. A monitor, which sees
all nodes, has to run in Python at every step.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import Any, Generic, TypeVar

from happysim.content.freeze import Frozen, freeze, thaw, thaw_shared
from happysim.errors import HappysimError, ScenarioError
from happysim.model.node import Node
from happysim.model.program_node import ProgramNode, is_program, keeps_set_order
from happysim.sandbox.function_marks import FunctionMark
from happysim.sandbox.internal_errors import raise_if_internal
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.rejecting_sandbox import property_sandbox
from happysim.worlds.views.nodes_by_name import NodesByName

_T = TypeVar("_T")
_F = TypeVar("_F", bound=Callable[..., Any])

# On the function of a property: the history variables that it reads.
PASTS: FunctionMark[tuple[Past[Any], ...]] = FunctionMark("happysim_pasts", default=())


class Past(Generic[_T]):
    """A history variable: a value for each node that summarizes the states it has been in.

    Example::

        highest = Past(0, lambda highest, node: max(highest, node.term), of=Server)

        @always(cluster)
        @highest.reader
        def terms_never_fall(world):
            return all(node.term == highest.of(world, node) for node in world.nodes(Server))

    The value survives crashes. It is part of the state of a search, but not of a trace. It sees
    nodes between their handlers, also while they are down and in the steps that a scenario takes
    itself. If a node crashes inside a handler, it also sees the states in which that handler sent
    something, unless the handler itself had taken them back by then.

    Args:
        initial: The value before the initial state. It can be anything that a field can hold.
        update: Called as `update(value, node)` with a read-only node, and returns the next value.
            It must be idempotent, like adding to a set, because it is skipped if nothing that it
            read has changed.
        of: The class of the nodes, or a function that selects classes. Other nodes keep `initial`.
        name: The name in errors; by default that of `update`.
        programs: Whether `update` is also given each program, as `world[name]` returns it.
    """

    # A property on a worker reads the global of that worker's module, and not a copy.
    happysim_is_sent_by_name = True
    # For the engine: whether a node is in the state that matters, such as leading. If that is false
    # before and after a handler, `update` also sees the handler's first send at which it is true.
    is_active: Callable[[Any], bool] | None = None

    def __init__(
        self,
        initial: _T,
        update: Callable[[_T, Any], _T],
        *,
        of: type[Node] | Callable[[type[Node]], bool] = Node,
        name: str = "",
        programs: bool = False,
    ) -> None:
        if not callable(update):
            raise ScenarioError(
                "Past(initial, update): `update` is a function of a value and a node"
            )
        self.name = name or getattr(update, "__qualname__", "update")
        self.initial, self._update, self._of = freeze(initial, self.name), update, of
        self.programs = programs

    def __repr__(self) -> str:
        return f"<Past {self.name}>"

    def reader(self, function: _F) -> _F:
        """Declare that the function of a property calls `of`. Put it below `@always(...)`."""
        if hasattr(function, "scenario"):
            raise ScenarioError(f"{self!r}: put `reader` below the decorator of the property")
        PASTS.put(function, (*pasts_of(function), self))
        return function

    def of(self, world: NodesByName, node: Node | str) -> _T:
        """Return the value of `node`, or of the node with this name, in `world`."""
        name = node if isinstance(node, str) else node.name
        view = world[name] if isinstance(node, str) else node
        if not self.programs and (isinstance(view, ProgramNode) or not isinstance(view, Node)):
            if not any(self.covers(kind) for each in world.node_classes.values() for kind in each):
                raise ScenarioError(f"{self!r} skips the program {name}; pass programs=True")
            return thaw(self.initial)  # type: ignore[no-any-return]
        value: _T = thaw_shared(world.frozen_past(self, name))
        return value

    def covers(self, kind: type[Node]) -> bool:
        """For the engine: return whether nodes of this class are given to `update`."""
        if is_program(kind):
            return self.programs
        return issubclass(kind, self._of) if isinstance(self._of, type) else self._of(kind)

    def after(self, value: Frozen, node: Any) -> Frozen:
        """For the engine: return `update(value, node)`, with both values in frozen form.

        Raises `ScenarioError` if the update is not idempotent.
        """
        made = self._call(value, node)
        if made != value and self._call(made, node) != made:
            raise ScenarioError(
                f"{self.name} gives another value each time it sees the same state of {node.name}; "
                "a Past must be idempotent, so count steps in a `ghost` field instead"
            )
        return made

    def after_announcing(self, value: Frozen, announced: Sequence[Any], last: Any) -> Frozen:
        """For the engine: return `value` after a handler that a crash cut short in state `last`.

        The node sent something in each of the states `announced`. Such a state may be half updated,
        as with a new term and the old role. So it counts only if it adds nothing that `last` does
        not add too, and if `update` can read it.
        """
        for node in announced:
            with suppress(ScenarioError):
                made = self.after(value, node)
                if made != value and self.after(made, last) == self.after(value, last):
                    value = made
        return value

    def after_brief_state(self, value: Frozen, sending: Iterable[Any]) -> Frozen:
        """For the engine: return `value` after a handler that began and ended with no active node.

        The node sent something in each of the states `sending`, which may be half updated.
        """
        assert self.is_active is not None
        for node in sending:
            with suppress(ScenarioError):
                if self.is_active(node):
                    return self.after(value, node)
        return value

    def _call(self, value: Frozen, node: Any) -> Frozen:
        old = thaw_shared(value)
        sandbox = property_sandbox()
        sandbox.sorts_sets = not keeps_set_order(node.__class__)
        try:
            new = sandbox.run(self._update, old, node)
        except HappysimError:
            raise
        except exception_or_panic() as error:
            raise_if_internal(error)
            advice = "; to skip this class, pass of=" if self._of is Node else ""
            raise ScenarioError(
                f"{self.name} raised {type(error).__name__} on {node.name}: {error}{advice}"
            ) from error
        if new is None and isinstance(old, list | set | dict):
            raise ScenarioError(f"{self.name} returned None; return the next value of the Past")
        made = freeze(new, self.name)
        # Equal values that are one object take less memory, and are compared at once.
        return value if made == value else made


def pasts_of(function: object) -> tuple[Past[Any], ...]:
    """Return the history variables (`Past`) that a property's `function` has declared it reads."""
    return PASTS.of(function)


def index_of(past: Past[Any], kept: Sequence[Past[Any]]) -> int | None:
    """Return the index of `past`, or of a pickled copy of it, in `kept`. Return None if absent."""
    if past in kept:
        return kept.index(past)
    # An executor's worker gets a copy of a global `Past`, but imports the property that reads it.
    copies = [at for at, each in enumerate(kept) if _is_copy(each, past)]
    return copies[0] if len(copies) == 1 else None


def _is_copy(one: Past[Any], other: Past[Any]) -> bool:
    codes = [getattr(each._update, "__code__", each._update) for each in (one, other)]
    has_closure = getattr(one._update, "__closure__", None)
    return not has_closure and codes[0] == codes[1] and one.initial == other.initial


def not_kept(past: Past[Any]) -> ScenarioError:
    """Return the error for a property that reads `past` without having declared it."""
    return ScenarioError(
        f"it reads the past of {past.name}, which this search does not keep; decorate its function "
        "with the `reader` of that Past, or combine invariants with `together` instead of calling "
        "them"
    )
