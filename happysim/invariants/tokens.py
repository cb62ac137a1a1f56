"""Monotonicity of fencing tokens, checked on the clients' history or on the fields of nodes."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from itertools import combinations
from typing import Any, NamedTuple

from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessor, NodeClasses, make_property, shown
from happysim.invariants.grants import Grant, Grants, GrantSelector, field_hint
from happysim.invariants.subjects import Subjects
from happysim.model.client_role import role_of
from happysim.model.program_node import is_program
from happysim.model.waiting.requests import RemoteRequest
from happysim.sandbox.annotations import signature
from happysim.spec.property import Property
from happysim.spec.property_marks import CHECK_ARGUMENTS, READS_CALLS, ReadsCalls
from happysim.spec.scenario import ScenarioLike
from happysim.spec.witness import CONTEST, Contest, Witness
from happysim.worlds.past import Past
from happysim.worlds.world import World

_ONE_HOLDER = "no second holder ever got a token"
# The usual names of a request for a lock. They only choose the example in an error.
_REQUESTS = ("acquire", "lock", "take", "grant", "lease", "request", "want", "ask")


class _Held(NamedTuple):
    """A grant that was seen in the fields of a node."""

    node: str
    lock: Any
    order: Any
    token: Any

    def __str__(self) -> str:
        place = "" if self.order is None else f" in grant {shown(self.order)}"
        return f"token {shown(self.token)}{place}"


class _Record(NamedTuple):
    """The tokens of one node, each as (lock, order, token).

    Attributes:
        held: The one that it holds, or None.
        earlier: All that it has held, oldest first.
        begins_with_zero: Whether its first token was 0, which then stands for no token. It is None
            until the node has started.
    """

    held: Any = None
    earlier: tuple[Any, ...] = ()
    begins_with_zero: bool | None = None


@explained
def fencing_monotonic(  # noqa: PLR0913 - its two forms have different accessors
    scenario: ScenarioLike,
    *,
    grant: GrantSelector | None = None,
    token: Accessor | None = None,
    lock: Accessor | None = None,
    reentrant: bool = False,
    order: Accessor | None = None,
    holds: Accessor | None = None,
    of: NodeClasses | None = None,
    **arguments: Any,
) -> Property:
    """State that fencing tokens increase: a later grant of a lock has a higher token.

    This is checked on the operations of clients that `grant` selects. A grant is later if it was
    requested after the other was received. If a client gives up a request and repeats it, the grant
    begins with the first attempt.

    With `order`, it is checked on the fields of the nodes that get the lock, and each new token in
    a node is a grant. A grant is later if it has a higher `order`, or else if it came second to the
    same node.

    Two grants of which neither is later must have different tokens. It is vacuous unless a lock is
    granted twice.

    Args:
        scenario: The scenario, as for `always`.
        grant: The operation that gets the lock: a remote method, the class of a request or of the
            operation of a `host.invoke`, a tuple of those, or a function of the operation. The
            shipped locks need neither this nor `token`, `lock` and `reentrant`.
        token: The accessor for the token in the result. By default that is its field `token`, or
            else the result itself if it has an order, as numbers and tuples do. A result is not a
            grant if this gives None or a bool, or if it lacks the named field. With `order`, it
            reads a node.
        lock: The accessor for the name of the lock, if each lock counts on its own. It reads the
            result. If that lacks the named field, it reads the request.
        reentrant: Whether a client may get the token that it already has, until another client
            gets a higher one.
        order: The accessor for the place of a node's grant among all grants, such as the term, the
            log index or the revision in which it got the lock.
        holds: With `order`, the accessor for whether a node has a token. By default it has none
            while its token is None, or is 0 and was 0 at the start.
        of: With `order`, the class of the nodes to cover, or a tuple of classes.
        arguments: Keyword arguments for the scenario.

    Raises:
        ScenarioError: When it is checked, if `holds` or `of` is given without `order`, or if a
            request of `grant` is not in the clients' history.
    """
    own = _without_parameters(scenario, arguments, grant=grant, order=order, holds=holds, of=of)
    grant, order, holds, of = map(own.get, ("grant", "order", "holds", "of"))
    if not (order is None and holds is None and of is None):
        if grant is not None:
            raise ScenarioError(
                "fencing_monotonic: grant= reads the clients' operations, but order=, holds= and "
                "of= read the fields of nodes; pass only one kind"
            )
        optional = {"lock": lock, "order": order, "holds": holds}
        given = {role: each for role, each in optional.items() if each is not None}
        return _of_nodes(scenario, arguments, of, {"token": token, **given}, reentrant)
    grants = Grants(grant, token, lock, reentrant)

    def fencing_monotonic(world: World) -> bool | str:
        """A later grant of a lock has a higher fencing token."""
        found = grants.of(world)
        grants.reject_unclear(world, found)
        for first, second in _of_one_lock(found):
            if violation := token_violation(first, second):
                grants.reject_denials(first, second)
                grants.reject_other_locks(first, second)
                if 0 in (first.token, second.token):
                    grants.reject_late_zero(found)
                return violation
        return True

    def holders(world: World) -> list[tuple[str, str]]:
        return [(shown(grant.lock), grant.client) for grant in grants.of(world)]

    def has_second_grant(world: World) -> bool:
        return any(_of_one_lock(grants.of(world)))

    CONTEST.put(fencing_monotonic, Contest(holders, _ONE_HOLDER, is_in_one_run=True))
    READS_CALLS.put(fencing_monotonic, ReadsCalls({}, grants=grants.kinds))
    lack = "no lock was granted twice" + field_hint(token)
    if grant is None:
        lack += "; for a lock of your own, pass grant=, or order= to read nodes instead of calls"
    elif token is None:
        lack += "; pass token= if the result is neither a number nor has a field `token`"
    witness = Witness(has_second_grant, lack, name="second grants")
    return make_property(fencing_monotonic, scenario, arguments, witness)


def _without_parameters(
    scenario: ScenarioLike, arguments: dict[str, Any], **given: Any
) -> dict[str, Any]:
    """Return `given`, but move those that are parameters of `scenario` to its `arguments`."""
    function = getattr(scenario, "function", scenario)
    taken = signature(function).parameters if callable(function) else ()
    for name, value in list(given.items()):
        if name in taken and value is not None:
            arguments[name] = given.pop(name)
    return given


def _of_one_lock(grants: Sequence[Grant]) -> Iterator[tuple[Grant, Grant]]:
    return (pair for pair in combinations(grants, 2) if pair[0].lock == pair[1].lock)


def _of_nodes(
    scenario: ScenarioLike,
    arguments: Mapping[str, Any],
    of: NodeClasses | None,
    given: Mapping[str, Accessor | None],
    reentrant: bool,
) -> Property:
    """Return `fencing_monotonic` over the fields of nodes, with the accessors `given` by role.

    Without an order, it can only be replayed.
    """
    read = Subjects("fencing_monotonic", of, **given)
    has_order = "order" in given
    recorder = _Recorder(read, given, reentrant)
    past: Past[_Record] = read.past(_Record(), recorder.with_grant, recorder.has_token)

    def pairs(world: World) -> Iterator[tuple[_Held, _Held]]:
        nodes = read.nodes(world)
        held = (_Held(node.name, *each) for node in nodes for each in past.of(world, node).earlier)
        return ((a, b) for a, b in combinations(held, 2) if a.lock == b.lock)

    def fencing_monotonic(world: World) -> bool | str:
        """A later grant of a lock has a higher fencing token."""
        for first, second in pairs(world):
            if violation := _held_violation(first, second):
                return violation
            if has_order and first.order is None and first.node != second.node:
                raise _without_order(first, second)
        return True

    def holders(world: World) -> list[tuple[str, str]]:
        return [(shown(held.lock), held.node) for pair in pairs(world) for held in pair]

    CONTEST.put(fencing_monotonic, Contest(holders, _ONE_HOLDER, is_in_one_run=True))
    witness = Witness(lambda world: any(pairs(world)), "no lock was granted twice")
    made = make_property(fencing_monotonic, scenario, arguments, witness, past, read=read)
    if not has_order:
        CHECK_ARGUMENTS.put(fencing_monotonic, partial(_reject_without_order, of, given, reentrant))
    return made


class _Recorder:
    """Updates the `_Record` of a node, which `read` reads through the accessors for `roles`."""

    def __init__(self, read: Subjects, roles: Collection[str], reentrant: bool) -> None:
        self._read = read
        self._roles = roles
        self._has_order = "order" in roles
        # With an order, the same token in the same place is the same grant.
        self._may_repeat = reentrant or self._has_order

    def has_token(self, node: Any) -> bool:
        role = "holds" if "holds" in self._roles else "token"
        return self._read.is_up(node) and bool(self._read.read(role, node))

    def with_grant(self, record: _Record, node: Any) -> _Record:
        read = self._read
        if not read.is_up(node):
            return record
        may_be_zero = self._has_order and "holds" not in self._roles
        is_zero = may_be_zero and _is_zero(read.read("token", node))
        if record.begins_with_zero is None:
            record = record._replace(begins_with_zero=is_zero)
        if not (self.has_token(node) or (is_zero and not record.begins_with_zero)):
            return record._replace(held=None)
        earlier = record.earlier
        roles = "lock", "order", "token"
        now = tuple([read.read(role, node) if role in self._roles else None for role in roles])
        last = [each for each in earlier if each[0] == now[0]][-1:]
        is_known = now in (earlier if self._has_order else last)
        # A grant that is recorded twice is a violation already, and more would only add states.
        is_known = (is_known and self._may_repeat) or earlier.count(now) > 1
        if is_known or now == record.held or now[2] is None:
            return record._replace(held=now)
        return record._replace(held=now, earlier=(*earlier, now))


def _is_zero(token: Any) -> bool:
    return type(token) in (int, float) and token == 0


def _reject_without_order(
    of: NodeClasses | None,
    given: Mapping[str, Accessor | None],
    reentrant: bool,
    prop: Property,
    classes: Sequence[Any],
) -> None:
    """Raise the error for `prop`, with its call rewritten for nodes of these `classes`."""
    scenario = prop.scenario.function.__name__

    def call(function: str, *first: str, **named: Any) -> str:
        named |= prop.scenario.own_arguments
        texts = [f"{name}={_source(value)}" for name, value in named.items() if value is not None]
        return f"{function}({', '.join([scenario, *first, *texts])})"

    by_grant = call(
        "fencing_monotonic", f"grant={_likely_request(classes)}", reentrant=reentrant or None
    )
    if not any(role_of(kind).is_client or is_program(kind) for kind in classes):
        by_grant += ", with client=True on the class of each node that asks"
    by_order = call("fencing_monotonic", **given, of=of, order="revision")
    raise ScenarioError(
        f"{call('fencing_monotonic', **given, of=of)} sees only the changes of a field, so it can "
        "miss a token that is granted twice, and the order of grants. Write one of these:\n"
        f"  for the tokens that clients get: {by_grant}\n"
        f"  for holders that know the term or revision of their grant: {by_order}\n"
        f"  for a counter that must not fall: {call('monotonic', _source(given['token']), of=of)}"
    )


def _likely_request(classes: Sequence[Any]) -> str:
    """Return the source text of the request to one of the node `classes` that may get the lock."""
    requests = [request for kind in classes for request in kind.happysim_handlers.messages]
    for word in _REQUESTS:
        for request in sorted(requests, key=lambda request: request.__name__):
            name = request.__name__.lower().removeprefix("try_")
            if name.startswith(word) and not name.endswith("ed"):
                return _source(request)
    return "Lock.acquire"


def _source(value: Any) -> str:
    """Return `value` as the user may have written it."""
    if isinstance(value, type) and issubclass(value, RemoteRequest):
        return f"{value.happysim_owner.__name__}.{value.__name__}"
    if isinstance(value, str) and '"' not in value:
        return f'"{value}"'
    return getattr(value, "__name__", repr(value)).replace("<lambda>", "lambda node: ...")


def _without_order(first: _Held, second: _Held) -> ScenarioError:
    return ScenarioError(
        f"fencing_monotonic: {first} and {second} have no order; let token= and order= give "
        "numbers or tuples, and pass holds= if a node has them only at times"
    )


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
        raise _without_order(first, second) from None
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
