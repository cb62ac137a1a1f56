"""Invariants and goals that read only what the clients of a store or of a lock have seen."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import combinations, groupby, pairwise
from math import inf
from typing import Any

from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessor, shown
from happysim.invariants.tokens import Grant, field_hint, lacks_field, token_violation
from happysim.spec.linearizability import Outcome, linearize
from happysim.spec.objects import Read, Register, Write
from happysim.spec.property_decorators import monitor
from happysim.spec.witness import Witness
from happysim.suites.implementations.clients import Attempt, Client, Failure, Interface
from happysim.suites.suite import Check
from happysim.worlds.client_history.history import History, Span
from happysim.worlds.past import pasts_of
from happysim.worlds.world import World

_IF_FAILED = "If a response says that its write has failed, name it in no_effect= or unknown=."
# By client: when it made each call, in nanoseconds.
Times = dict[str, list[int]]


def witnessed(witness: Witness, invariant: Any) -> Any:
    """Return `invariant` as a function whose pass requires a state that satisfies `witness`."""

    def checked(world: World) -> Any:
        return invariant(world)

    checked.__name__, checked.__doc__ = invariant.__name__, invariant.__doc__
    vars(checked)["happysim_witnesses"] = (witness,)
    for past in pasts_of(invariant):
        past.reader(checked)
    return checked


@dataclass(frozen=True)
class _Observer:
    """Interprets the history of `clients`, whose names decide their workloads in every scenario.

    If a client `repeats` a failed operation, a response without effect concerns only one copy.
    """

    interface: Interface
    clients: Sequence[Client]
    repeats: bool

    def operations(self, history: History) -> Iterator[tuple[Attempt, Span]]:
        """Yield the last attempt at each operation that may have had an effect, and its span.

        That begins with the first such attempt, and stays open unless the last one succeeded.
        """
        spans = {(each.call.client, each.index): each for each in history.spans()}
        for client in self.clients:
            attempts = self.interface.attempts(history, client)
            for _, alike in groupby(attempts, lambda each: each.operation.serial):
                tries = [e for e in alike if self.repeats or e.outcome is not Failure.NO_EFFECT]
                if tries:
                    first, last = spans[tries[0].place], spans[tries[-1].place]
                    returned = last.returned if tries[-1].succeeded else None
                    yield tries[-1], replace(last, invoked=first.invoked, returned=returned)

    def results(self, history: History, client: Client) -> list[Attempt]:
        """Return the calls of `client` that have succeeded."""
        return [each for each in self.interface.attempts(history, client) if each.succeeded]

    def all_finish(self, world: World) -> bool | str:
        """Once faults stop and messages are timely, the clients finish their work."""
        for client in self.clients:
            workload = client.workload(client.name)
            outcomes = (each.outcome for each in self.interface.attempts(world.history, client))
            with suppress(StopIteration):
                *_, last = [workload.send(each) for each in (None, *outcomes)]
                return f"{client.name} never gets past its {last.kind} {last.id}"
        return True

    def on_results(self, witness: Witness, invariant: Any, *arguments: Any) -> Check:
        """Return the check of `invariant` for a long run, which skips the steps without news.

        Those are all but the results of calls, and the same result for a third time, as in polling.
        A violation lasts, so the next news shows it. Any `arguments` are followed by the `Times`.
        """
        outcome = self.interface.outcome

        class OnResults:
            __doc__, happysim_witnesses = invariant.__doc__, (witness,)

            def __init__(self) -> None:
                self.sent: Times = {}
                # By client: the number of its calls, and whether the last one is open.
                self.seen: dict[str, tuple[int, bool]] = {}

            def __call__(self, world: Any, name: str) -> bool | str:
                calls, before = world.history.of(name), self.seen.get(name, (0, False))
                now = self.seen[name] = len(calls), bool(calls) and not calls[-1].done
                if now[1] and not before[1]:
                    self.sent.setdefault(name, []).append(world.now)
                if now[1] or before != (now[0], True):
                    return True
                results = [each.result for each in calls[-3:]]
                is_old = results.count(results[-1]) == 3 or type(outcome(results[-1])) is Failure
                return is_old or invariant(world, *(arguments and (*arguments, self.sent)))

        return lambda scenario: monitor(scenario)(OnResults)


@dataclass(frozen=True)
class StoreRules(_Observer):
    """The rules of a store. `value` is the accessor for the value in the result of a read."""

    value: Accessor | None

    def linearizable(self, world: World) -> bool | str:
        """Each operation takes effect once, between its request and its response."""
        by_key: dict[str, list[Any]] = {}
        for attempt, span in self.operations(world.history):
            operation = attempt.operation
            calls = by_key.setdefault(operation.key, [])
            lane = operation.client if attempt.succeeded else operation.id
            if operation.kind == "write":
                calls.append((lane, Write(operation.value), span.invoked, span.returned, None))
            elif attempt.succeeded:
                calls.append((lane, Read(), span.invoked, span.returned, self._value(attempt)))
        for found in (linearize(History.timed(each), Register()) for each in by_key.values()):
            if found.outcome is Outcome.NOT_LINEARIZABLE:
                return f"{found.explanation}\n{_IF_FAILED}"
        return True

    def is_news(self, world: World, name: str) -> bool:
        """Return whether the last step of the process `name` may have violated `linearizable`.

        That takes the result of a read, or a write that turns out to have had no effect. A write
        that has just ended can take effect last of all.
        """
        client = next((each for each in self.clients if each.name == name), None)
        if client is None or not (attempts := [*self.interface.attempts(world.history, client)]):
            return True
        last = attempts[-1]
        return (
            last.succeeded if last.operation.kind == "read" else last.outcome is Failure.NO_EFFECT
        )

    def _value(self, read: Attempt) -> Any:
        value = read.outcome
        if self.value is not None:
            value = self.interface.read("value", self.value, value)
        owner = value.partition("-")[0] if isinstance(value, str) else None
        if value is not None and all(owner != each.name for each in self.clients):
            raise ScenarioError(
                f"{self.interface.suite}: a read gave {shown(value)}, which no client writes; let "
                "value= give the value in a response, or None if there is none yet, and name "
                "responses without a result in no_effect= or unknown="
            )
        return value

    def has_written(self, world: World) -> bool:
        """Return whether a write has succeeded."""
        results = (each for client in self.clients for each in self.results(world.history, client))
        return any(each.operation.kind == "write" for each in results)

    @property
    def witness(self) -> Witness:
        """The evidence that `linearizable` needs."""
        lack = "no read ever succeeded after a successful write"
        return Witness(self._has_read_after_write, lack, name="reads after a write")

    def _has_read_after_write(self, world: World) -> bool:
        done = [(e, span) for e, span in self.operations(world.history) if e.succeeded]
        written = [span.returned or 0 for each, span in done if each.operation.kind == "write"]
        return any(
            self._value(each) is not None or span.invoked >= min(written, default=inf)
            for each, span in done
            if each.operation.kind == "read"
        )

    def never_stuck(self, world: World) -> bool | str:
        """Once faults stop and messages are timely, the operations of two clients succeed."""
        for client in self.clients[:2]:
            kinds = {each.operation.kind for each in self.results(world.history, client)}
            for kind in sorted({"read", "write"} - kinds, reverse=True):
                return f"no {kind} of {client.name} succeeds"
        return True


@dataclass(frozen=True)
class LockRules(_Observer):
    """The rules of a lock. `token_of` gives the token in the result of an acquire, or None.

    `token` is the user's accessor, which `token_of` applies.
    """

    token_of: Callable[[Any], Any]
    token: Accessor

    def _token(self, attempt: Attempt) -> Any:
        is_answered = attempt.succeeded and attempt.operation.kind == "acquire"
        return self.token_of(attempt.outcome) if is_answered else None

    def _grants(self, history: History) -> list[Grant]:
        grants = [
            Grant(attempt.operation.client, token, None, False, span)
            for attempt, span in self.operations(history)
            if (token := self._token(attempt)) is not None
        ]
        return sorted(grants, key=lambda each: each.span.invoked)

    def fencing_monotonic(self, world: World) -> bool | str:
        """A later grant of the lock has a higher fencing token."""
        pairs = combinations(self._grants(world.history), 2)
        return next(filter(None, (token_violation(*each) for each in pairs)), True)

    def mutual_exclusion(self, world: World) -> bool | str:
        """No client is granted the lock before the holder has asked to release it."""
        holders = [
            client.name
            for client in self.clients
            for last in [*self.interface.attempts(world.history, client)][-1:]
            if self._token(last) is not None
        ]
        return len(holders) < 2 or f"{holders[0]} and {holders[1]} both hold the lock"

    def keeps_leases(self, world: Any, lease_ns: float, sent: Times) -> bool | str:
        """No client is granted the lock during the lease of another."""
        holders = []
        for client in self.clients:
            made = [*self.interface.attempts(world.history, client)]
            if made and (token := self._token(made[-1])) is not None:
                # A queue or a late copy may have got it the lock during its previous operation.
                earlier = sum(e.operation.serial < made[-1].operation.serial - 1 for e in made)
                holders.append((token, client.name, sent[client.name][earlier]))
        for (_, first, since), (_, second, _) in pairwise(sorted(holders)):
            if world.now < since + lease_ns:
                return f"{second} got the lock during the lease of {first}"
        return True

    def is_granted(self, world: World) -> bool:
        """Return whether the lock was granted."""
        return bool(self._grants(world.history))

    @property
    def witness(self) -> Witness:
        """The evidence that the invariants need."""
        lack = "the lock was never granted twice" + field_hint(self.token)
        return Witness(lambda e: len(self._grants(e.history)) > 1, lack, name="second grants")

    def never_stuck(self, world: World) -> bool | str:
        """Once faults stop and messages are timely, each of two clients gets the lock."""
        for client in self.clients[:2]:
            if all(self._token(each) is None for each in self.results(world.history, client)):
                return f"{client.name} never gets the lock{self._hint(world.history)}"
        return True

    def outlasts_holders(self, world: World) -> bool | str:
        """Once faults stop and messages are timely, a client gets the lock of a dead holder."""
        for client in self.clients:
            # Its last call is enough, because it only acquires.
            done = [each.result for each in world.history.of(client.name)[-1:] if each.done]
            last = self.interface.outcome(done[0]) if done else Failure.UNKNOWN
            if isinstance(last, Failure) or self.token_of(last) is None:
                return f"{client.name} never gets the lock; if no hold expires, pass expires=False"
        return True

    def _hint(self, history: History) -> str:
        """Return a suffix for a violation if there are responses, and none has the token's field.

        That is not an error: a lock that wrongly denies every request has the same history.
        """
        if not isinstance(token := self.token, str):
            return ""
        results = [each for client in self.clients for each in self.results(history, client)]
        if not results or not all(lacks_field(token, each.outcome) for each in results):
            return ""
        return (
            f", unless token= is wrong: no response has the field {token!r}, so each counts as a "
            f"denial; {results[0].operation.client} got {shown(results[0].outcome)}, and if that "
            "is a grant, name its field in token="
        )
