"""Invariants and goals that read only what the clients of a store or of a lock have seen.

They need no access to the servers, because they read `world.history`. A client's *operation*, such
as one write, takes one or more *attempts*, each of which is a call in that history. An attempt
succeeds, certainly has no effect, or has an unknown outcome; see `clients.py`.

A rule returns True, or a message that says what is wrong. Its docstring is shown to the user.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import combinations, groupby, pairwise
from math import inf
from typing import Any, NamedTuple

from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessor, shown
from happysim.invariants.grants import Grant, field_hint, lacks_field
from happysim.invariants.tokens import token_violation
from happysim.spec.linearizability import Outcome, linearize
from happysim.spec.objects import Read, Register, Write
from happysim.spec.property_decorators import monitor
from happysim.spec.witness import WITNESSES, Witness
from happysim.suites.implementations.clients import (
    Attempt,
    Client,
    ClientOperation,
    Failure,
    Interface,
)
from happysim.suites.suite import Check
from happysim.worlds.client_history.history import Call, History, Span
from happysim.worlds.past import pasts_of
from happysim.worlds.world import World

_IF_FAILED = "If a response says that its write has failed, name it in no_effect= or unknown=."
# By client: when it made each call, in nanoseconds.
Times = dict[str, list[int]]
# A client that has got the same result so many times in a row is polling.
_POLLS = 3


class _Operation(NamedTuple):
    """An operation that may have had an effect, with its `last` attempt.

    Its `span` begins with its first such attempt, and stays open unless the last one succeeded.
    """

    last: Attempt
    span: Span


class _Hold(NamedTuple):
    """A `client` that holds the lock with `token`. Its lease began at `since` or later."""

    token: Any
    client: str
    since: int


def witnessed(witness: Witness, invariant: Any) -> Any:
    """Return `invariant` as a function whose pass requires a state that satisfies `witness`."""

    def checked(world: World) -> Any:
        return invariant(world)

    checked.__name__ = invariant.__name__
    checked.__doc__ = invariant.__doc__
    WITNESSES.put(checked, (witness,))
    for past in pasts_of(invariant):
        past.reader(checked)
    return checked


@dataclass(frozen=True)
class _ClientRules:
    """What the rules of stores and of locks share: the meaning of the clients' history.

    Attributes:
        interface: Classifies the responses.
        clients: The clients. Their names decide their workloads, in every scenario.
        repeats: Whether a client repeats a failed operation. A response without effect then
            concerns only one copy of the request, and another copy may still take effect.
    """

    interface: Interface
    clients: Sequence[Client]
    repeats: bool

    def attempts(self, history: History, client: Client) -> list[Attempt]:
        """Return the calls that `client` has made, in order."""
        return list(self.interface.attempts(history, client))

    def results(self, history: History, client: Client) -> list[Attempt]:
        """Return the calls of `client` that have succeeded."""
        return [attempt for attempt in self.attempts(history, client) if attempt.succeeded]

    def has_succeeded(self, world: World, client: Client) -> bool:
        """Return whether the last call of `client` has succeeded."""
        return any(attempt.succeeded for attempt in self.attempts(world.history, client)[-1:])

    def all_results(self, history: History) -> Iterator[Attempt]:
        """Yield the calls that have succeeded, client by client."""
        for client in self.clients:
            yield from self.results(history, client)

    def operations(self, history: History) -> Iterator[_Operation]:
        """Yield each operation that may have had an effect, client by client."""
        spans = {(span.call.client, span.index): span for span in history.spans()}
        for client in self.clients:
            all_attempts = self.interface.attempts(history, client)
            for _, of_operation in groupby(all_attempts, lambda attempt: attempt.operation.serial):
                attempts = [attempt for attempt in of_operation if self._may_take_effect(attempt)]
                if not attempts:
                    continue
                first, last = attempts[0], attempts[-1]
                invoked = spans[first.place].invoked
                returned = spans[last.place].returned if last.succeeded else None
                span = replace(spans[last.place], invoked=invoked, returned=returned)
                yield _Operation(last, span)

    def _may_take_effect(self, attempt: Attempt) -> bool:
        return self.repeats or attempt.outcome is not Failure.NO_EFFECT

    def all_finish(self, world: World) -> bool | str:
        """Once faults stop and messages are timely, the clients finish their work."""
        for client in self.clients:
            operation = self._next_operation(world.history, client)
            if operation is not None:
                return f"{client.name} never gets past its {operation.kind} {operation.id}"
        return True

    def _next_operation(self, history: History, client: Client) -> ClientOperation | None:
        """Replay the workload of `client`, and return its next operation, or None at its end."""
        workload = client.workload(client.name)
        outcomes = [attempt.outcome for attempt in self.attempts(history, client)]
        try:
            operation: ClientOperation = next(workload)
            for outcome in outcomes:
                operation = workload.send(outcome)
        except StopIteration:
            return None
        return operation

    def on_results(self, witness: Witness, invariant: Any, *arguments: Any) -> Check:
        """Return a check of `invariant` for a long run: a monitor that evaluates it only seldom.

        It does so when a client gets a new result. A violation lasts, so the next result shows it.
        The call is `invariant(world)`, or with `arguments`, `invariant(world, *arguments, times)`.
        """
        ends_with_news = self._ends_with_news

        class OnResults:
            __doc__ = invariant.__doc__

            def __init__(self) -> None:
                self.sent: Times = {}
                # By client: the number of its calls, and whether the last one is open.
                self.seen: dict[str, tuple[int, bool]] = {}

            def __call__(self, world: Any, name: str) -> bool | str:
                calls = world.history.of(name)
                is_waiting = bool(calls) and not calls[-1].done
                calls_before, was_waiting = self.seen.get(name, (0, False))
                self.seen[name] = len(calls), is_waiting
                if is_waiting and not was_waiting:
                    self.sent.setdefault(name, []).append(world.now)
                has_response = was_waiting and not is_waiting and len(calls) == calls_before
                if not (has_response and ends_with_news(calls)):
                    return True
                answer: bool | str
                answer = invariant(world, *arguments, self.sent) if arguments else invariant(world)
                return answer

        WITNESSES.put(OnResults, (witness,))
        return lambda scenario: monitor(scenario)(OnResults)

    def _ends_with_news(self, calls: Sequence[Call]) -> bool:
        """Return whether the last of a client's `calls` has a result, and is not just a poll."""
        responses = [call.result for call in calls[-_POLLS:]]
        if responses.count(responses[-1]) == _POLLS:
            return False
        return not isinstance(self.interface.outcome(responses[-1]), Failure)


@dataclass(frozen=True)
class StoreRules(_ClientRules):
    """The rules of a store. `value` is the accessor for the value in the result of a read."""

    value: Accessor | None

    def linearizable(self, world: World) -> bool | str:
        """Each operation takes effect once, between its request and its response."""
        # Keys are independent, so each is checked as a register of its own.
        for calls in self._calls_by_key(world.history).values():
            found = linearize(History.timed(calls), Register())
            if found.outcome is Outcome.NOT_LINEARIZABLE:
                return f"{found.explanation}\n{_IF_FAILED}"
        return True

    def _calls_by_key(self, history: History) -> dict[str, list[Any]]:
        """Return the writes and the successful reads of each key, as `History.timed` takes them."""
        by_key: dict[str, list[Any]] = {}
        for attempt, span in self.operations(history):
            operation = attempt.operation
            calls = by_key.setdefault(operation.key, [])
            # An operation that stays open overlaps its client's later ones, so it has its own lane.
            lane = operation.client if attempt.succeeded else operation.id
            if operation.kind == "write":
                calls.append((lane, Write(operation.value), span.invoked, span.returned, None))
            elif attempt.succeeded:
                calls.append((lane, Read(), span.invoked, span.returned, self._value(attempt)))
        return by_key

    def is_news(self, world: World, name: str) -> bool:
        """Return whether the last step of the process `name` may have violated `linearizable`.

        That takes the result of a read, or a write that turns out to have had no effect. A write
        that has just ended can take effect last of all.
        """
        client = next((client for client in self.clients if client.name == name), None)
        attempts = [] if client is None else self.attempts(world.history, client)
        if not attempts:
            return True
        last = attempts[-1]
        if last.operation.kind == "read":
            return last.succeeded
        return last.outcome is Failure.NO_EFFECT

    def _value(self, read: Attempt) -> Any:
        """Return the value that `read` gave. Raises `ScenarioError` if no client writes it."""
        value = read.outcome
        if self.value is not None:
            value = self.interface.read("value", self.value, value)
        # A written value begins with the name of its client, as in "c1-2".
        writer = value.partition("-")[0] if isinstance(value, str) else None
        if value is not None and all(writer != client.name for client in self.clients):
            raise ScenarioError(
                f"{self.interface.suite}: a read gave {shown(value)}, which no client writes; let "
                "value= give the value in a response, or None if there is none yet, and name "
                "responses without a result in no_effect= or unknown="
            )
        return value

    def has_written(self, world: World) -> bool:
        """Return whether a write has succeeded."""
        return any(result.operation.kind == "write" for result in self.all_results(world.history))

    @property
    def witness(self) -> Witness:
        """The evidence that `linearizable` needs."""
        lack = "no read ever succeeded after a successful write"
        return Witness(self._has_read_after_write, lack, name="reads after a write")

    def _has_read_after_write(self, world: World) -> bool:
        reads = []
        first_written = inf
        for attempt, span in self.operations(world.history):
            if attempt.succeeded and attempt.operation.kind == "read":
                reads.append((attempt, span))
            elif attempt.succeeded and attempt.operation.kind == "write":
                first_written = min(first_written, span.returned or 0)
        # A read that gives a value also shows that a write has taken effect.
        return any(
            self._value(read) is not None or span.invoked >= first_written for read, span in reads
        )

    def never_stuck(self, world: World) -> bool | str:
        """Once faults stop and messages are timely, the operations of two clients succeed."""
        for client in self.clients[:2]:
            succeeded = {result.operation.kind for result in self.results(world.history, client)}
            for kind in ("write", "read"):
                if kind not in succeeded:
                    return f"no {kind} of {client.name} succeeds"
        return True


@dataclass(frozen=True)
class LockRules(_ClientRules):
    """The rules of a lock. `token_of` gives the token in the result of an acquire, or None.

    `token` is the user's accessor, which `token_of` applies.
    """

    token_of: Callable[[Any], Any]
    token: Accessor

    def _token(self, attempt: Attempt) -> Any:
        """Return the token that `attempt` was granted, or None."""
        is_answered = attempt.succeeded and attempt.operation.kind == "acquire"
        return self.token_of(attempt.outcome) if is_answered else None

    def _held_token(self, attempts: Sequence[Attempt]) -> Any:
        """Return the token that a client holds after its `attempts`, or None.

        It holds the lock from a grant until its next call, which asks to release it.
        """
        return self._token(attempts[-1]) if attempts else None

    def must_release(self, world: World, client: Client) -> bool:
        """Return whether `client` was granted the lock, and no release has succeeded since."""
        return self._held_token(self.results(world.history, client)) is not None

    def _grants(self, history: History) -> list[Grant]:
        """Return the grants of the lock, in the order in which they were asked for."""
        grants = []
        for attempt, span in self.operations(history):
            token = self._token(attempt)
            if token is not None:
                client = attempt.operation.client
                grants.append(Grant(client, token, lock=None, is_reentrant=False, span=span))
        return sorted(grants, key=lambda grant: grant.span.invoked)

    def fencing_monotonic(self, world: World) -> bool | str:
        """A later grant of the lock has a higher fencing token."""
        for earlier, later in combinations(self._grants(world.history), 2):
            if violation := token_violation(earlier, later):
                return violation
        return True

    def mutual_exclusion(self, world: World) -> bool | str:
        """No client is granted the lock before the holder has asked to release it."""
        holders = [
            client.name
            for client in self.clients
            if self._held_token(self.attempts(world.history, client)) is not None
        ]
        if len(holders) > 1:
            return f"{holders[0]} and {holders[1]} both hold the lock"
        return True

    def keeps_leases(self, world: Any, lease_ns: float, sent: Times) -> bool | str:
        """No client is granted the lock during the lease of another."""
        holds = sorted(self._holds(world.history, sent))  # by token, so in the order of grants
        for earlier, later in pairwise(holds):
            if world.now < earlier.since + lease_ns:
                return f"{later.client} got the lock during the lease of {earlier.client}"
        return True

    def _holds(self, history: History, sent: Times) -> Iterator[_Hold]:
        """Yield a `_Hold` for each client that believes that it holds the lock."""
        for client in self.clients:
            attempts = self.attempts(history, client)
            token = self._held_token(attempts)
            if token is None:
                continue
            # A queue or a late copy may have got it the lock during its previous operation.
            previous = attempts[-1].operation.serial - 1
            older_calls = sum(attempt.operation.serial < previous for attempt in attempts)
            yield _Hold(token, client.name, since=sent[client.name][older_calls])

    def is_granted(self, world: World) -> bool:
        """Return whether the lock was granted."""
        return bool(self._grants(world.history))

    @property
    def witness(self) -> Witness:
        """The evidence that the invariants need."""
        lack = "the lock was never granted twice" + field_hint(self.token)
        return Witness(self._is_granted_twice, lack, name="second grants")

    def _is_granted_twice(self, world: World) -> bool:
        return len(self._grants(world.history)) > 1

    def never_stuck(self, world: World) -> bool | str:
        """Once faults stop and messages are timely, each of two clients gets the lock."""
        for client in self.clients[:2]:
            if all(self._token(result) is None for result in self.results(world.history, client)):
                return f"{client.name} never gets the lock{self._hint(world.history)}"
        return True

    def outlasts_holders(self, world: World) -> bool | str:
        """Once faults stop and messages are timely, a client gets the lock of a dead holder."""
        for client in self.clients:
            # Its last call is enough, because it only acquires.
            calls = world.history.of(client.name)
            is_answered = bool(calls) and calls[-1].done
            outcome = self.interface.outcome(calls[-1].result) if is_answered else Failure.UNKNOWN
            if isinstance(outcome, Failure) or self.token_of(outcome) is None:
                return f"{client.name} never gets the lock; if no hold expires, pass expires=False"
        return True

    def _hint(self, history: History) -> str:
        """Return a suffix for a violation if there are responses, and none has the token's field.

        That is not an error: a lock that wrongly denies every request has the same history.
        """
        token = self.token
        if not isinstance(token, str):
            return ""
        results = list(self.all_results(history))
        if not results or not all(lacks_field(token, result.outcome) for result in results):
            return ""
        return (
            f", unless token= is wrong: no response has the field {token!r}, so each counts as a "
            f"denial; {results[0].operation.client} got {shown(results[0].outcome)}, and if that "
            "is a grant, name its field in token="
        )
