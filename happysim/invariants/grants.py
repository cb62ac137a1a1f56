"""Finds the grants of a lock in the clients' history, and reads their tokens."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import fields, is_dataclass, replace
from enum import Enum
from types import FunctionType
from typing import Any, NamedTuple

from happysim.errors import HappysimError, ScenarioError
from happysim.invariants.accessors import Accessor, check_accessor, check_value, follow, shown
from happysim.invariants.shipped import is_shipped_grant
from happysim.model.client_role import CallAll
from happysim.model.commands import CommandRequest, NoResult, Rejected
from happysim.model.node import Node
from happysim.sandbox.panics import exception_or_panic
from happysim.spec.property_marks import GRANT_BRACKET
from happysim.worlds.client_history.history import Span
from happysim.worlds.clients import client_of_lane
from happysim.worlds.world import World

_NAME = "fencing_monotonic"
# The parameters that are taken for the name of a lock, even if their values are not strings.
_KEYS = ("key", "lock", "lock_id", "partition", "resource", "shard")
# The fields of a result whose text may say whether it is a grant.
_STATUSES = ("status", "state", "outcome", "result", "kind", "code", "reason", "error")

# A remote method, the class of an operation, several of those, or a function of the operation.
GrantSelector = Callable[..., Any] | Sequence[Callable[..., Any]]


class Grant(NamedTuple):
    """A call in which a client got a token for a lock."""

    client: str
    token: Any
    lock: Any
    is_reentrant: bool
    span: Span


class Grants:
    """Reads the grants in a history, given these arguments of `fencing_monotonic`.

    Attributes:
        kinds: The classes of operations that `grant` names. It is empty for a function.
    """

    def __init__(
        self,
        grant: GrantSelector | None,
        token: Accessor | None,
        lock: Accessor | None,
        reentrant: bool,
    ) -> None:
        check_accessor(_NAME, "token", token)
        check_accessor(_NAME, "lock", lock)
        self.kinds = _kinds_in(grant)
        self._grant: Any = grant
        self._token = token
        self._lock = lock
        self._reentrant = reentrant

    def of(self, world: World) -> list[Grant]:
        """Return the grants in `world`, in the order of their last requests."""
        grants: list[Grant] = []
        spans = [span for span in world.history.spans() if self._selects(span.call.operation)]
        unanswered = [span for span in spans if _is_unanswered(span)]
        for span in spans:
            if _is_unanswered(span) or isinstance(span.call.result, Rejected):
                continue
            grant = self._grant_in(span, client_of_lane(span.call.client, world))
            if grant is None:
                continue
            if self._grant is not None or self._token is not None:
                grant = _from_first_attempt(grant, grants, unanswered, world)
            grants.append(grant)
        return grants

    def _selects(self, operation: Any) -> bool:
        if type(operation) is CallAll:
            return False
        if self._grant is None:
            return True
        if self.kinds:
            return is_of_kinds(operation, self.kinds)
        try:
            is_grant = self._grant(operation)
        except HappysimError:
            raise
        except exception_or_panic() as error:
            raise ScenarioError(
                f"{_NAME}: grant= raised {type(error).__name__} on {shown(operation)}: {error}; "
                "it gets each operation of each client, so return False for the others"
            ) from error
        if not isinstance(is_grant, bool):
            raise ScenarioError(
                f"{_NAME}: grant= gave {shown(is_grant)} for {shown(operation)}; give True or False"
            )
        return is_grant

    def _grant_in(self, span: Span, client: str) -> Grant | None:
        result = span.call.result
        if self._token is not None:
            token = read_result(_NAME, "token", self._token, result)
        elif is_shipped_grant(result):
            return Grant(client, result.token, result.lock, True, span)
        elif self._grant is not None:
            token = _default_token(result)
        else:
            return None
        if token is None or isinstance(token, bool):
            return None
        return Grant(client, token, self._lock_in(span), self._reentrant, span)

    def _lock_in(self, span: Span) -> Any:
        if self._lock is None:
            return None
        result = span.call.result
        if not (isinstance(self._lock, str) and lacks_field(self._lock, result)):
            return read_result(_NAME, "lock", self._lock, result)
        request = _command_in(span.call.operation)
        if lacks_field(self._lock, request):
            raise ScenarioError(
                f"{_NAME}(lock={self._lock!r}): there is no such field; {_fields_text(result)}; "
                f"{_fields_text(request)}"
            )
        return read_result(_NAME, "lock", self._lock, request)

    def reject_unclear(self, world: World, grants: Sequence[Grant]) -> None:
        """Raise `ScenarioError` if `world` may have other `grants`, or if some may be none."""
        granted = {type(_command_in(grant.span.call.operation)).__name__ for grant in grants}
        operations = (call.operation for call in world.history.calls)
        hidden = {operation.request for operation in operations if type(operation) is CallAll}
        for request in sorted(hidden & {*granted, *(kind.__name__ for kind in self.kinds)}):
            raise ScenarioError(
                f"{_NAME}: a client calls {request} with call_all, and only it knows what the "
                f"answers amount to; {GRANT_BRACKET}"
            )
        is_guessed = self._grant is None and self._token is not None
        if is_guessed and granted and len(granted | hidden) > 1:
            raise ScenarioError(
                f"{_NAME}: the tokens may come from {' or '.join(sorted(granted | hidden))}; pass "
                "grant=, the remote method or the class of the request that gets the lock"
            )

    def reject_denials(self, first: Grant, second: Grant) -> None:
        """Raise `ScenarioError` if one of two grants that are out of order may be a denial."""
        if self._grant is None or callable(self._token):
            return
        for grant, other in (second, first), (first, second):
            if _may_be_denial(grant, other):
                raise ScenarioError(
                    f"{_NAME}: the result {shown(grant.span.call.result)} may be a denial, unlike "
                    f"{shown(other.span.call.result)}; pass token=, a function of the result that "
                    "gives its token, or None if it is not a grant"
                )

    def reject_late_zero(self, grants: Sequence[Grant]) -> None:
        """Raise `ScenarioError` if the result 0 is among `grants`, and is not the first."""
        is_bare = self._grant is not None and self._token is None
        results = [grant.span.call.result for grant in grants]
        if is_bare and 0 in results and results[0] != 0:
            raise ScenarioError(
                f"{_NAME}: the result 0 may be a denial; if it is, pass "
                "token=lambda result: result or None, and otherwise token=lambda result: result"
            )

    def reject_other_locks(self, first: Grant, second: Grant) -> None:
        """Raise `ScenarioError` if two grants that are out of order may be of different locks."""
        one = _command_in(first.span.call.operation)
        other = _command_in(second.span.call.operation)
        if self._lock is not None or first.lock is not None or type(one) is not type(other):
            return
        for name in _field_names(one):
            mine = getattr(one, name)
            theirs = getattr(other, name)
            if mine == theirs:
                continue
            if name in _KEYS or (_may_name_lock(mine, first) and _may_name_lock(theirs, second)):
                raise ScenarioError(
                    f"{_NAME}: {shown(one)} gave token {shown(first.token)}, and {shown(other)} "
                    f'gave {shown(second.token)}; pass lock="{name}" if each counts on its own, or '
                    "lock=lambda result: None if they share a counter"
                )


def _may_be_denial(grant: Grant, other: Grant) -> bool:
    """Return whether the result of `grant` differs from that of `other` as a denial would."""
    result = grant.span.call.result
    theirs = other.span.call.result
    if result == -1:
        return isinstance(theirs, int) and theirs >= 0
    if type(result) is not type(theirs):
        return is_dataclass(result)
    names = _field_names(result) or list(getattr(result, "_fields", ()))
    if isinstance(result, tuple) and not names:  # Such as ("busy", 1), or (holder, 1).
        return bool(result) and isinstance(result[0], str | Enum)
    for name in names:
        mine = getattr(result, name)
        others = getattr(theirs, name)
        if mine is False and others is True:
            return True
        is_status = isinstance(mine, Enum) or (isinstance(mine, str) and name in _STATUSES)
        if is_status and mine != others:
            return True
        # It names the holder instead of the client that has asked.
        if mine == others == other.client != grant.client:
            return True
    return False


def _may_name_lock(argument: Any, grant: Grant) -> bool:
    """Return whether an `argument` of a request is text that does not just identify its client."""
    if not isinstance(argument, str):
        return False
    return not argument.startswith(grant.client) or argument[len(grant.client) :][:1].isalpha()


def _kinds_in(grant: Any) -> tuple[type, ...]:
    """Return the classes that `grant` names, or () if it is None or a function of the operation."""
    if grant is None:
        return ()
    named = tuple(grant) if isinstance(grant, tuple | list) else (grant,)
    if named and all(isinstance(kind, type) and not issubclass(kind, Node) for kind in named):
        return named
    is_method = isinstance(grant, FunctionType) and grant.__code__.co_varnames[:1] == ("self",)
    if callable(grant) and not (is_method or isinstance(grant, type)):
        return ()
    raise ScenarioError(
        f"{_NAME}(grant={getattr(grant, '__qualname__', repr(grant))}): pass a @remote method such "
        "as Lock.acquire, the class of a request, a tuple of those, or a function of the operation"
    )


def is_of_kinds(operation: Any, kinds: tuple[type, ...]) -> bool:
    """Return whether `operation`, or the command that it carries, has one of the `kinds`."""
    return isinstance(operation, kinds) or isinstance(_command_in(operation), kinds)


def _command_in(operation: Any) -> Any:
    return operation.command if isinstance(operation, CommandRequest) else operation


def _is_unanswered(span: Span) -> bool:
    return span.returned is None or isinstance(span.call.result, NoResult)


def _from_first_attempt(
    grant: Grant, earlier: Sequence[Grant], unanswered: Sequence[Span], world: World
) -> Grant:
    """Return `grant`, begun at the first equal call that its client has given up.

    The server may have drawn the token for that call. Calls before one of the client's `earlier`
    grants were attempts at that one.
    """
    request = grant.span.call.operation
    attempts = [
        span.invoked
        for span in unanswered
        if span.call.operation == request
        and client_of_lane(span.call.client, world) == grant.client
    ]
    for other in earlier:
        if other.client == grant.client and other.span.call.operation == request:
            assert other.span.returned is not None
            if other.span.returned < grant.span.invoked:
                attempts = [invoked for invoked in attempts if invoked > other.span.returned]
    if not attempts:
        return grant
    return grant._replace(span=replace(grant.span, invoked=min(grant.span.invoked, *attempts)))


def _default_token(result: Any) -> Any:
    """Return the field `token` of `result`, or `result` if it has an order, or else None."""
    if not lacks_field("token", result):
        return read_result(_NAME, "token", "token", result)
    if isinstance(result, tuple | list):
        # A float beside a number is the end of a lease, which would hide a repeated token.
        has_time = any(isinstance(part, float) for part in result[1:])
        if has_time or any(part is None or isinstance(part, bool) for part in result):
            raise ScenarioError(
                f"{_NAME}: the result {shown(result)} is not a token; pass token=, a function of "
                "the result that gives its token, or None if it is not a grant"
            )
        return result
    is_denial = isinstance(result, str | bytes | Enum | Mapping | set | frozenset)
    return None if is_denial or type(result).__lt__ is object.__lt__ else result  # type: ignore[operator]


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
        advice = "return None if a result is not a grant"
        if role == "lock" and invariant == _NAME:
            advice = 'to read the request, give the name of its field, as in lock="key"'
        raise ScenarioError(
            f"{invariant}: {role}= raised {type(error).__name__} on {shown(result)}: "
            f"{error}; {_fields_text(result)}; {advice}"
        ) from error
    check_value(invariant, role, value, f"a {type(result).__name__}")
    return value


def _field_names(value: Any) -> list[str]:
    return [field.name for field in fields(value)] if is_dataclass(value) else []


def _fields_text(value: Any) -> str:
    return f"the fields of {type(value).__name__} are {', '.join(_field_names(value)) or 'none'}"


def _is_field_of_some_class(name: str) -> bool:
    """Return whether any dataclass has the field `name`, so that a call's result may have it."""
    waiting: list[type] = [object]
    for kind in waiting:
        if name in vars(kind).get("__dataclass_fields__", ()):
            return True
        waiting += type.__subclasses__(kind)
    return False
