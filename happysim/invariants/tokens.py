"""Monotonicity of fencing tokens, checked on the clients' history or on the fields of nodes."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import fields, is_dataclass
from itertools import combinations
from typing import Any, NamedTuple

from happysim.content.wrong_calls import explained
from happysim.errors import HappysimError, ScenarioError
from happysim.invariants.accessors import (
    Accessor,
    check_accessor,
    check_value,
    follow,
    make_property,
    shown,
)
from happysim.invariants.shipped import is_shipped_grant
from happysim.invariants.subjects import Subjects
from happysim.model.client_role import CallAll
from happysim.model.commands import NoResult, Rejected
from happysim.model.node import Node
from happysim.sandbox.annotations import signature
from happysim.sandbox.panics import exception_or_panic
from happysim.spec.property import Property
from happysim.spec.property_marks import READS_CALLS, ReadsCalls
from happysim.spec.remote_operations import unbracketed
from happysim.spec.scenario import ScenarioLike
from happysim.spec.witness import CONTEST, Contest, Witness
from happysim.worlds.client_history.history import Span
from happysim.worlds.clients import client_of_lane
from happysim.worlds.past import Past
from happysim.worlds.world import World

_ONE_HOLDER = "no second holder ever got a token"


class Grant(NamedTuple):
    """A call in which a client got a token for a lock."""

    client: str
    token: Any
    lock: Any
    is_reentrant: bool
    span: Span


class _Held(NamedTuple):
    """A grant that was seen in the fields of a node."""

    node: str
    lock: Any
    order: Any
    token: Any

    def __str__(self) -> str:
        place = "" if self.order is None else f" in grant {shown(self.order)}"
        return f"token {shown(self.token)}{place}"


# The (lock, order, token) that a node holds, or None; and all that it has held, oldest first.
_Record = tuple[Any, tuple[Any, ...]]


@explained
def fencing_monotonic(
    scenario: ScenarioLike,
    *,
    token: Accessor | None = None,
    lock: Accessor | None = None,
    reentrant: bool = False,
    order: Accessor | None = None,
    holds: Accessor | None = None,
    of: type[Node] | None = None,
    **arguments: Any,
) -> Property:
    """State that fencing tokens increase: a later grant of a lock has a higher token.

    By default this is checked on the calls of clients, which are scripts or nodes. A grant is later
    if it was requested after the other was received.

    With `order`, `holds` or `of`, it is checked on the fields of nodes, and each new token in a
    node is a grant. A grant is later if it has a higher `order`, or else if it came second to the
    same node.

    Two grants of which neither is later must have different tokens. It is vacuous unless a lock is
    granted twice.

    Args:
        scenario: The scenario, as for `always`.
        token: The accessor for the token in the result of a call. A result is not a grant if the
            function gives None or a bool, or if it lacks the named field. The default is for the
            shipped locks, and also sets `lock` and `reentrant` for them. Over nodes, it reads a
            node.
        lock: The accessor for the name of the lock in a grant, if each lock counts on its own.
        reentrant: Whether a client may get the token that it already has, until another client
            gets a higher one.
        order: The accessor for the place of a node's grant among all grants, such as the term, the
            log index or the revision in which it got the lock.
        holds: The accessor for whether a node has a token. By default it has none while its token
            is None or 0.
        of: The class of the nodes to cover.
        arguments: Keyword arguments for the scenario.
    """
    # A scenario keeps its own parameters of these names.
    function = getattr(scenario, "function", scenario)
    taken = signature(function).parameters if callable(function) else ()
    own: dict[str, Any] = {"order": order, "holds": holds, "of": of}
    arguments |= {name: own.pop(name) for name in [*own] if name in taken and own[name] is not None}
    order, holds, of = map(own.get, ("order", "holds", "of"))
    if not (order is None and holds is None and of is None):
        optional = {"lock": lock, "order": order, "holds": holds}
        given = {role: each for role, each in optional.items() if each is not None}
        return _of_nodes(scenario, arguments, of, {"token": token, **given}, reentrant)
    check_accessor("fencing_monotonic", "token", token)
    check_accessor("fencing_monotonic", "lock", lock)

    def grants(world: World) -> Iterator[Grant]:
        for span in world.history.spans():
            result = span.call.result
            is_refused = isinstance(result, Rejected | NoResult)
            if span.returned is None or is_refused or type(span.call.operation) is CallAll:
                continue
            client = client_of_lane(span.call.client, world)
            if token is None:
                if is_shipped_grant(result):
                    yield Grant(client, result.token, result.lock, True, span)
                continue
            number = read_result("fencing_monotonic", "token", token, result)
            if number is not None and not isinstance(number, bool):
                name = (
                    None if lock is None else read_result("fencing_monotonic", "lock", lock, result)
                )
                yield Grant(client, number, name, reentrant, span)

    def pairs(world: World) -> Iterator[tuple[Grant, Grant]]:
        return ((a, b) for a, b in combinations(grants(world), 2) if a.lock == b.lock)

    def fencing_monotonic(world: World) -> bool | str:
        """A later grant of a lock has a higher fencing token."""
        _reject_hidden_grants(world, grants(world))
        return next(filter(None, (token_violation(*each) for each in pairs(world))), True)

    def holders(world: World) -> list[tuple[str, str]]:
        return [(shown(grant.lock), grant.client) for grant in grants(world)]

    CONTEST.put(fencing_monotonic, Contest(holders, _ONE_HOLDER, is_in_one_run=True))
    READS_CALLS.put(fencing_monotonic, ReadsCalls({}))
    lack = "no lock was granted twice"
    if token is None:
        lack += "; pass token= for a lock of your own"
    lack += field_hint(token) + "; to read nodes instead of calls, pass order= or of="
    witness = Witness(lambda world: any(pairs(world)), lack, name="second grants")
    return make_property(fencing_monotonic, scenario, arguments, witness)


def _reject_hidden_grants(world: World, grants: Iterator[Grant]) -> None:
    """Raise if a client makes the request of one of the `grants` in an unbracketed `call_all`."""
    hidden = [call.operation for call in world.history.calls if type(call.operation) is CallAll]
    if not hidden:
        return
    requests = {type(grant.span.call.operation).__name__ for grant in grants}
    for operation in hidden:
        if operation.request in requests:
            raise ScenarioError(str(unbracketed(operation)))


def _of_nodes(
    scenario: ScenarioLike,
    arguments: Mapping[str, Any],
    of: type[Node] | None,
    given: Mapping[str, Accessor | None],
    reentrant: bool,
) -> Property:
    """Return `fencing_monotonic` over the fields of nodes, with the accessors `given` by role."""
    read = Subjects("fencing_monotonic", of, **given)
    # With an order, the same token in the same place is the same grant.
    may_repeat = reentrant or "order" in given

    def with_grant(record: _Record, node: Any) -> _Record:
        if not read.is_up(node):
            return record
        held, earlier = record
        if not read.read("holds" if "holds" in given else "token", node):
            return None, earlier
        roles = "lock", "order", "token"
        now = tuple([read.read(role, node) if role in given else None for role in roles])
        last = [each for each in earlier if each[0] == now[0]][-1:]
        is_known = now in (earlier if "order" in given else last)
        # A grant that is recorded twice is a violation already, and more would only add states.
        is_known = (is_known and may_repeat) or earlier.count(now) > 1
        return now, earlier if is_known or now == held or now[2] is None else (*earlier, now)

    past: Past[_Record] = read.past((None, ()), with_grant)

    def pairs(world: World) -> Iterator[tuple[_Held, _Held]]:
        nodes = read.nodes(world)
        held = (_Held(node.name, *each) for node in nodes for each in past.of(world, node)[1])
        return ((a, b) for a, b in combinations(held, 2) if a.lock == b.lock)

    def fencing_monotonic(world: World) -> bool | str:
        """A later grant of a lock has a higher fencing token."""
        return next(filter(None, (_held_violation(*each) for each in pairs(world))), True)

    def holders(world: World) -> list[tuple[str, str]]:
        return [(shown(held.lock), held.node) for pair in pairs(world) for held in pair]

    CONTEST.put(fencing_monotonic, Contest(holders, _ONE_HOLDER, is_in_one_run=True))
    witness = Witness(lambda world: any(pairs(world)), "no lock was granted twice")
    return make_property(fencing_monotonic, scenario, arguments, witness, past, read=read)


def _held_violation(first: _Held, second: _Held) -> str:
    """Like `token_violation`, for grants in nodes. If they are of one node, `first` came first."""
    try:
        if first.order != second.order:
            first, second = (first, second) if first.order < second.order else (second, first)
        elif first.node != second.node:
            if first.token == second.token:
                return f"{first.node} and {second.node} both got token {shown(first.token)}"
            return ""
        if first.token < second.token:
            return ""
    except TypeError:
        raise ScenarioError(
            f"fencing_monotonic: {first} and {second} have no order; let token= and order= give "
            "numbers or tuples, and pass holds= if a node has them only at times"
        ) from None
    if first == second:
        return f"{first.node} got token {shown(first.token)} twice"
    return f"{second.node} got {second} after {first.node} had got {first}"


def token_violation(first: Grant, second: Grant) -> str:
    """Return why two lock grants violate the order of fencing tokens, or "" if they do not.

    `first` is the earlier grant.
    """
    if first.token == second.token:
        if first.client != second.client:
            return f"{first.client} and {second.client} both got token {shown(first.token)}"
        return "" if first.is_reentrant else f"{first.client} got token {shown(first.token)} twice"
    assert first.span.returned is not None
    try:
        if first.span.returned > second.span.invoked or first.token < second.token:
            return ""
    except TypeError:
        raise ScenarioError(
            f"fencing_monotonic: the tokens {shown(first.token)} and {shown(second.token)} have no "
            "order; let token= give a number or a tuple, and None if a result is not a grant"
        ) from None
    return (
        f"{second.client} got token {shown(second.token)} after {first.client} had got "
        f"{shown(first.token)}"
    )


def field_hint(token: Accessor | None) -> str:
    """Return a suffix for a message about missing grants, if `token` is the name of a field.

    A misspelled name cannot always be an error, because a denial may lack the field too.
    """
    if not isinstance(token, str):
        return ""
    return f"; check token={token!r}, because a result without that field counts as a denial"


def lacks_field(path: str, result: Any) -> bool:
    """Return whether `result` has no key or attribute with the first name of the dotted `path`."""
    name = path.partition(".")[0]
    return not (name in result if isinstance(result, Mapping) else hasattr(result, name))


def read_result(
    invariant: str, role: str, accessor: str | Callable[[Any], Any], result: Any
) -> Any:
    """Return the value of `accessor` in a call's `result`, or None if it has no such field."""
    if isinstance(accessor, str) and lacks_field(accessor, result):
        name = accessor.partition(".")[0]
        if is_dataclass(result) and (role == "lock" or not _is_field_of_some_class(name)):
            raise ScenarioError(
                f"{invariant}({role}={accessor!r}): there is no such field; {_fields_text(result)}"
            )
        return None
    try:
        value = follow(accessor, result) if isinstance(accessor, str) else accessor(result)
    except HappysimError:
        raise
    except exception_or_panic() as error:
        raise ScenarioError(
            f"{invariant}: {role}= raised {type(error).__name__} on {shown(result)}: "
            f"{error}; {_fields_text(result)}; return None if a result is not a grant"
        ) from error
    check_value(invariant, role, value, f"a {type(result).__name__}")
    return value


def _fields_text(result: Any) -> str:
    names = [each.name for each in fields(result)] if is_dataclass(result) else []
    return f"the fields of {type(result).__name__} are {', '.join(names) or 'none'}"


def _is_field_of_some_class(name: str) -> bool:
    """Return whether any dataclass has the field `name`, so that a call's result may have it."""
    waiting: list[type] = [object]
    for kind in waiting:
        if name in vars(kind).get("__dataclass_fields__", ()):
            return True
        waiting += type.__subclasses__(kind)
    return False
