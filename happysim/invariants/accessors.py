"""Accessors: how an invariant reads a node, and which nodes it covers."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from copy import copy
from enum import Enum
from functools import cached_property, partial
from types import CoroutineType, MethodType
from typing import Any

from happysim.content.describe import describe
from happysim.content.freeze import Frozen, freeze
from happysim.errors import FreezeError, HappysimError, ScenarioError
from happysim.invariants.shipped import default_accessor
from happysim.invariants.skipped import skipped_classes
from happysim.model.client_role import role_of
from happysim.model.node import Node, own_fields
from happysim.model.program_node import is_program
from happysim.sandbox.annotations import signature
from happysim.sandbox.cpython import EXACT_ATOMS
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.type_calls import redirect_type_calls
from happysim.spec.property import Property, Sort
from happysim.spec.property_marks import ACCESSED, CHECK_ARGUMENTS, SKIPPED
from happysim.spec.scenario import ScenarioLike, scenario_of
from happysim.spec.witness import WITNESSES, Witness
from happysim.worlds.past import Past
from happysim.worlds.world import World

Accessor = str | Callable[[Any], Any]
NodeClasses = type[Node] | tuple[type[Node], ...]
_VALUE_MAX = 60
# The roles whose values are logs. Those may be iterators, and may hold callable commands.
_OF_ENTRIES = ("committed", "log")
_COLLECTIONS = (Mapping, set, frozenset, list, deque)
_PER_GROUP = "if a node is in several groups, state one invariant for each group"


class Accessors:
    """Reads a node's values for one standard invariant, through the accessors that the user gave.

    An accessor is an attribute name or a function of the node. `given` has one for each *role*,
    which is a parameter of the invariant such as `term` or `leads`. None selects the default.
    """

    def __init__(self, invariant: str, of: NodeClasses | None, **given: Accessor | None) -> None:
        given = {role: unwrapped(accessor) for role, accessor in given.items()}
        self.invariant, self._of, self._given = invariant, of, given
        self._classes: tuple[Any, ...] = of if isinstance(of, tuple) else (of,)
        are_nodes = all(isinstance(kind, type) and issubclass(kind, Node) for kind in self._classes)
        if of is not None and not (are_nodes and self._classes):
            raise ScenarioError(f"{invariant}(of={of!r}): pass a subclass of Node, or several")
        for role, accessor in given.items():
            check_accessor(invariant, role, accessor)
        self._is_prepared = False

    @property
    def given_accessors(self) -> list[Accessor | None]:
        """The user's accessors, in which the check for vacuity looks for misspelled strings."""
        return list(self._given.values())

    @property
    def given_arguments(self) -> list[object]:
        """The user's class and accessors, by which a trace recognizes the invariant."""
        return [self._of, *(pair for pair in self._given.items() if pair[1] is not None)]

    def covers(self, kind: type[Node]) -> bool:
        """Return whether the invariant applies to nodes of the class `kind`."""
        if self._of is not None:
            return issubclass(kind, self._of)
        return all(self._has(kind, role) for role in self._given)

    @property
    def is_narrowed(self) -> bool:
        """Whether the user has named the classes to cover."""
        return self._of is not None

    def missing_fields(self, kind: type[Node]) -> dict[str, str]:
        """Return the attributes that the user has named and `kind` lacks, by role."""
        return {
            role: accessor.partition(".")[0]
            for role, accessor in self._given.items()
            if isinstance(accessor, str) and not self._has(kind, role)
        }

    def reject_clients_as_replicas(self, prop: Property, classes: Sequence[Any]) -> None:
        """Raise if `prop` would cover both servers and unrelated clients among these `classes`."""
        covered = [kind for kind in classes if self.covers(kind)]
        servers = [kind for kind in covered if not role_of(kind).is_client]
        bases = {base for kind in servers for base in kind.__mro__}.difference(Node.__mro__)
        clients = [kind for kind in covered if bases.isdisjoint(kind.__mro__)]
        if servers and clients and not self.is_narrowed:
            names = ", ".join(kind.__name__ for kind in servers)
            of_servers = names if len(servers) == 1 else f"({names})"
            client = clients[0].__name__
            raise ScenarioError(
                f"{self.invariant} would take the client {client} for a replica; pass "
                f"of={of_servers}, or of=({names}, {client}) if it is one"
            )

    def nodes(self, world: World) -> list[Any]:
        """Return the nodes that the invariant covers. Raises `ScenarioError` if there is none."""
        found = [node for node in world.nodes() if self.covers(node.__class__)]
        if not found:
            classes = [each for kinds in world.node_classes.values() for each in kinds]
            if not any(map(self.covers, classes)):
                raise self._none_covered(classes)
        return found

    def has(self, role: str, node: Any) -> bool:
        """Return whether `node` has a value of `role` now."""
        return bool(node.is_up)

    def read(self, role: str, node: Any) -> Any:
        """Return the value of `role`, such as "term", on `node`, or raise `ScenarioError`."""
        if not self._is_prepared:  # Only now, because a helper may be defined after the invariant.
            redirect_type_calls(self._given.values())
            self._is_prepared = True
        kind = node.__class__
        accessor = self._accessor(kind, role)
        if accessor is None or not self._has(kind, role):
            raise self._missing(role, [kind])
        try:
            value = follow(accessor, node) if isinstance(accessor, str) else accessor(node)
        except HappysimError:
            raise
        except exception_or_panic() as error:
            is_unknown = isinstance(error, AttributeError) and error.obj is node
            problem = f"there is no field {error.name!r}" if is_unknown else error  # type: ignore[attr-defined]
            may_skip = self._of is None and callable(accessor)
            advice = "; to skip this class, pass of=" if may_skip else ""
            is_of_inner_object = isinstance(error, AttributeError) and not is_unknown
            fields = "" if is_of_inner_object else f"; {_fields_text([kind])}"
            raise ScenarioError(
                f"{self.invariant}: {role}= raised {type(error).__name__} on {node.name}: "
                f"{problem}{fields}{advice}"
            ) from error
        check_value(self.invariant, role, value, node.name)
        return value

    def values(self, node: Any) -> dict[str, Frozen]:
        """Return the value of each role on `node`, for a diagram."""
        if not (self.covers(node.__class__) and node.is_up):
            return {}
        values = {}
        for role in self._given:
            # An invariant need not read each role in each state: a term only of a leader, say.
            with suppress(ScenarioError, FreezeError):
                value = self.read(role, node)
                values[role] = freeze(list(value) if isinstance(value, Iterator) else value)
        return values

    def _accessor(self, kind: Any, role: str) -> Accessor | None:
        given = self._given[role]
        return default_accessor(kind, role) if given is None else given

    def _has(self, kind: type[Node], role: str) -> bool:
        accessor = self._accessor(kind, role)
        if not isinstance(accessor, str):
            return accessor is not None and not is_program(kind)
        name = accessor.partition(".")[0]
        return name in kind.happysim_fields or hasattr(kind, name) or hasattr(kind, "__getattr__")

    def _none_covered(self, classes: list[type[Node]]) -> ScenarioError:
        if self._of is not None:
            known = ", ".join(dict.fromkeys(each.__name__ for each in classes))
            named = ", ".join(kind.__name__ for kind in self._classes)
            return ScenarioError(
                f"{self.invariant}(of={named}): the scenario has no such node; it has {known}"
            )
        holders = {role: sum(self._has(each, role) for each in classes) for role in self._given}
        return self._missing(min(holders, key=holders.__getitem__), classes)

    def _missing(self, role: str, classes: list[type[Node]]) -> ScenarioError:
        given = self._given[role]
        if given is None:
            problem = f" needs {role}=, the name of a field or a function of the node"
        else:
            problem = f"({role}={given!r}): no node that it covers has this field"
        return ScenarioError(f"{self.invariant}{problem}; {_fields_text(classes)}")


def check_value(invariant: str, role: str, value: Any, source: str) -> None:
    """Raise `ScenarioError` if an accessor gave a `value` that would make a verdict wrong.

    An uncalled method, for example, is always truthy. `role` is the `invariant`'s parameter that
    holds the accessor, such as "leads", and `source` names the node or result that it has read.
    """
    if type(value) in EXACT_ATOMS and type(value) is not str:
        return
    is_truth, kind = role in ("leads", "holds"), type(value)
    if _is_uncalled(value) or (is_truth and callable(value)):
        problem = "a method", "call it"
    elif kind is CoroutineType:
        value.close()
        problem = "a coroutine", "read a field, or call a function that is not async"
    elif role not in _OF_ENTRIES and isinstance(value, Iterator):
        problem = "an iterator", "give any(...), all(...) or list(...) of it"
    elif kind in (tuple, list, dict) and role not in _OF_ENTRIES and _holds_uncalled(value):
        problem = f"a {kind.__name__} with a method in it", "call that method"
    elif is_truth and isinstance(value, str | Enum):
        problem = shown(value), 'give True or False, as in `lambda node: node.role == "leader"`'
    elif role == "term" and kind is bool:
        problem = shown(value), "give the term's number"
    elif role == "leads" and isinstance(value, (*_COLLECTIONS, tuple)):
        problem = shown(value), f"give True or False, and {_PER_GROUP}"
    elif role == "term" and isinstance(value, _COLLECTIONS):
        problem = shown(value), f"give a number or a tuple, and {_PER_GROUP}"
    elif role in ("token", "order") and isinstance(value, Mapping | set | frozenset):
        problem = shown(value), "give one number or tuple, and state one invariant for each lock"
    else:
        return
    raise ScenarioError(f"{invariant}: {role}= gave {problem[0]} for {source}; {problem[1]}")


def _is_uncalled(value: Any) -> bool:
    """Return whether `value` is callable, and is not data such as a command with `__call__`."""
    return callable(value) and (isinstance(value, MethodType) or not _has_content(value))


def _holds_uncalled(container: Any) -> bool:
    items = container.values() if type(container) is dict else container
    return any(map(_is_uncalled, filter(callable, items)))


def unwrapped(accessor: Any) -> Any:
    """Return the function of `accessor` if it is a property, such as `Server.term`, or else it."""
    if isinstance(accessor, property):
        return accessor.fget
    if isinstance(accessor, cached_property):
        return accessor.func
    is_descriptor = hasattr(accessor, "__get__") and not callable(accessor)
    return accessor.__get__ if is_descriptor else accessor


def check_accessor(invariant: str, role: str, accessor: object) -> None:
    """Raise `ScenarioError` unless `accessor` is None, a dotted path, a function or a property.

    The error names the `invariant`, and `role`, the parameter that `accessor` was passed as.
    """
    is_name = isinstance(accessor, str) and all(e.isidentifier() for e in accessor.split("."))
    if not (accessor is None or is_name or callable(unwrapped(accessor))):
        raise ScenarioError(
            f"{invariant}({role}={accessor!r}): pass the name of a field, or a function"
        )


def value_of(accessor: Accessor, subject: Any) -> Any:
    """Return what `accessor`, in any of its forms, reads from `subject`."""
    return follow(accessor, subject) if isinstance(accessor, str) else unwrapped(accessor)(subject)


def follow(path: str, value: Any) -> Any:
    """Return the attribute or key of `value` at a dotted `path`. Each method on it is called."""
    for at, name in enumerate(path.split(".")):
        # A callable that has the attribute is not a method: an ASGI app, say.
        value = _result(value) if at and not hasattr(value, name) else value
        if _is_key(name, value):
            value = (value if name in value else copy(value))[name]  # A `defaultdict` would grow.
        else:
            value = getattr(value, name)
    return _result(value)


def _result(value: Any) -> Any:
    return value() if _is_uncalled(value) and not isinstance(value, type) else value


def _is_key(name: str, value: Any) -> bool:
    """Return whether `name` is a key in `value`. A user's own mapping may have attributes too."""
    if not isinstance(value, Mapping):
        return False
    return name in value or hasattr(dict, name) or not hasattr(value, name)


def _fields_text(classes: Iterable[type[Node]]) -> str:
    return "; ".join(
        f"the fields of {kind.__name__} are {', '.join(own_fields(kind)) or 'none'}"
        for kind in dict.fromkeys(classes)
    )


def same(one: Any, other: Any) -> bool:
    """Return whether two values are equal, also if their class defines no `==`."""
    if one == other:
        return True
    try:
        return freeze(one) == freeze(other)
    except FreezeError:
        return False


def shown(value: Any) -> str:
    """Return `value` as short text for an explanation, the same for every hash seed."""
    text = describe(freeze(value)) if _has_content(value) else repr(value)
    return text if len(text) <= _VALUE_MAX else f"{text[: _VALUE_MAX - 3]}..."


def _has_content(value: Any) -> bool:
    try:
        freeze(value)
    except FreezeError:
        return False
    return True


def make_property(
    function: Callable[[World], bool | str],
    scenario: ScenarioLike,
    arguments: Mapping[str, Any],
    witness: Witness,
    past: Past[Any] | None = None,
    sort: Sort = Sort.ALWAYS,
    *,
    read: Accessors | None = None,
) -> Property:
    """Build the `Property` of a standard invariant that checks `function` over `scenario`.

    `arguments` go to the scenario. `past` is the history variable that `function` reads, if any.
    A pass is vacuous if no state satisfies `witness`. A diagram shows the changes
    of the values of `read`.
    """
    WITNESSES.put(function, (witness,))
    if read is not None:
        ACCESSED.put(function, read.values)
        SKIPPED.put(function, partial(skipped_classes, read))
    if read is not None and sort is Sort.QUIESCENT:
        CHECK_ARGUMENTS.put(function, read.reject_clients_as_replicas)
    if past is not None:
        past.reader(function)
    try:
        made = scenario_of(scenario, arguments)
    except ScenarioError as error:
        if not arguments:
            raise
        # `function` has the same name as the public function that created it.
        _, *own, _ = signature(function.__globals__[function.__name__]).parameters
        raise ScenarioError(
            f"{function.__name__} takes {', '.join(own)}, and passes {', '.join(arguments)} on to "
            f"the scenario: {error}"
        ) from None
    function.__module__ = made.function.__module__
    return Property(sort, made, function)
