"""The clients that a suite brings: what they ask for, when they retry, and what they have seen.

A *workload* is a generator that yields operations and is sent their outcomes. The client's script
drives it to make calls, and an invariant drives it again to learn what the recorded calls meant.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import Enum
from itertools import count, cycle
from math import ceil, inf
from typing import Any, Literal, NamedTuple

from happysim.errors import HappysimError, ScenarioError
from happysim.invariants.accessors import Accessor, shown, value_of
from happysim.model.commands import NoResult, Rejected
from happysim.model.foreign import Foreign
from happysim.model.message import message
from happysim.model.script import Script, TimedOut, call, choose, sleep
from happysim.model.service_messages import HttpResponse, TcpResponse
from happysim.model.submission import SubmitRaised
from happysim.protocols.requests import NotLeader
from happysim.sandbox.panics import exception_or_panic
from happysim.worlds.client_history.history import Call, History

# Classes of responses, or a predicate on a response.
Responses = type | tuple[type, ...] | Callable[[Any], bool]


@message
class ClientOperation:
    """What a client of `linearizable_store` or `fenced_lock` asks for.

    Attributes:
        kind: "read" or "write" for a store; "acquire" or "release" for a lock.
        client: The name of the client.
        serial: Counts the client's operations from 1. A retry has the same one.
        key: The key, or the name of the lock. It is "x", unless the store has more `keys`.
        value: The string to write, which no other write has; or the token of the lock to release.
    """

    kind: Literal["read", "write", "acquire", "release"]
    client: str
    serial: int
    key: str = "x"
    value: Any = None

    @property
    def id(self) -> str:
        """The client and the serial in one string, such as "c1-2"."""
        return f"{self.client}-{self.serial}"


class Failure(Enum):
    """The outcome of a call that gave no result."""

    NO_EFFECT = "no effect"
    UNKNOWN = "unknown"


Workload = Generator[Any, Any, None]
# The least and the most timeouts that a client waits before a call, or None if it does not wait.
Pause = tuple[float, float] | None
# The timeouts that a hasty call waits for its response.
_HASTY = 0.001
# The timeouts from a lost reply to the retry. A restart or a change of leader fits into them.
_RETRY_AFTER = 4, 6
# The calls of a paced client, which are enough to outlast a slow start.
_PACED_CALLS = 24
# The most timeouts that it waits before one.
_PAUSE_MAX = 70


class Attempt(NamedTuple):
    """One recorded call for an `operation`. Its `outcome` is the response, or a `Failure`.

    `place` is its lane and its index in the history.
    """

    operation: ClientOperation
    outcome: Any
    place: tuple[str, int]

    @property
    def succeeded(self) -> bool:
        """True if the call gave a result."""
        return not isinstance(self.outcome, Failure)


@dataclass(frozen=True)
class Client:
    """A client that sends the operations of `workload(name)`, first to the server number `home`.

    It moves on to the next server after each failure, unless it `stays`. It ends with its workload,
    or after `calls_max` calls. Unless it `times_out`, it waits forever for a response. It saves all
    but its first `early_calls` for when `faulty_timeouts` are over, so that they show a recovery.

    If it `chooses`, each operation begins at any server; so does each retry if it also `stays`.
    `pause` gives its pause from the number of its calls so far, the next operation, and the number
    of failures or denials in a row. It hardly waits for the responses to its first `hasty_calls`,
    so these overlap. It begins after `start` seconds.

    `loses_reply` says whether the reply to its next call is lost, given the number of its results
    so far and the operation. The client then hangs up before a reply can arrive, and retries much
    later. To the servers that is a lost reply, and it needs no fault of the network.
    """

    name: str
    home: int
    workload: Callable[[str], Workload]
    calls_max: int | None = None
    times_out: bool = True
    stays: bool = False
    early_calls: int = 1
    faulty_timeouts: int = 0
    chooses: bool = False
    pause: Callable[[int, Any, int], Pause] | None = None
    hasty_calls: int = 0
    start: float = 0.0
    loses_reply: Callable[[int, ClientOperation], bool] = lambda results, operation: False


def paced(client: Client) -> Client:
    """Return `client` for a run that decides when it calls."""
    return replace(client, calls_max=_PACED_CALLS, pause=lambda *_: (0, _PAUSE_MAX))


@dataclass(frozen=True)
class Interface:
    """How the clients of `suite` turn an operation into a `request`, and classify the response.

    `timeout` is in seconds. `no_effect` and `unknown` are the user's arguments.
    """

    suite: str
    request: Callable[[Any], Any]
    timeout: float
    no_effect: Responses = ()
    unknown: Responses = ()
    false_is_unknown: bool = False

    def __post_init__(self) -> None:
        for role, given in (("no_effect", self.no_effect), ("unknown", self.unknown)):
            are_classes = isinstance(given, tuple) and all(isinstance(e, type) for e in given)
            if not (are_classes or callable(given)):
                raise ScenarioError(
                    f"{self.suite}({role}={given!r:.60}): pass a class of responses, a tuple of "
                    "classes, or a function of a response"
                )

    def script(self, client: Client, servers: Sequence[str], is_paced: bool) -> Script:
        """Return the script of `client`. If it `is_paced`, it pauses before each call."""

        def run() -> Workload:
            workload, at, outcome = client.workload(client.name), client.home, None
            last, retries, results = None, 0, 0
            # Overtime lasts several times the longest timer, so each sleep is short.
            for _ in range(sleeps := ceil(client.start / self.timeout)):
                yield sleep(client.start / sleeps)
            for made in count() if client.calls_max is None else range(client.calls_max):
                try:
                    operation = workload.send(outcome)
                except StopIteration:
                    return
                if client.faulty_timeouts and made <= client.early_calls:
                    # After a late start, the first call comes before faults have stopped the work.
                    parts = {0: 0, 1: 2}.get(made, 1) if client.start else 1
                    for _ in range(parts * ceil(client.faulty_timeouts / (client.early_calls + 1))):
                        yield sleep(self.timeout)
                has_failed, kind = isinstance(outcome, Failure), getattr(operation, "kind", None)
                is_retry = kind is not None and (has_failed or kind == last == "acquire")
                last, retries = kind, retries + 1 if is_retry else 0
                # Random, so that the clients do not keep preempting each other.
                pause: Pause = (0.25, 2) if is_paced else None
                pause = client.pause(made, operation, retries) if client.pause else pause
                if pause:
                    yield sleep((pause[0] * self.timeout, pause[1] * self.timeout))
                if client.chooses and (client.stays or not has_failed):
                    at = servers.index((yield choose(servers)))
                request = self.read("request", self.request, operation)
                # Only a call that follows a result goes to a server that is known to work.
                may_be_lost = results > 0 and not has_failed
                is_lost = may_be_lost and client.loses_reply(results, operation)
                wait = self.timeout * (_HASTY if is_lost or made < client.hasty_calls else 1)
                timeout = wait if client.times_out else None
                outcome = self.outcome((yield call(servers[at % len(servers)], request, timeout)))
                at += isinstance(outcome, Failure) and not client.stays
                results += not isinstance(outcome, Failure)
                if is_lost:
                    yield sleep((_RETRY_AFTER[0] * self.timeout, _RETRY_AFTER[1] * self.timeout))

        return Script(client.name, run)

    def outcome(self, response: Any) -> Any:
        """Return `response` if it is a result, or else the `Failure` that it stands for."""
        if type(response) is Foreign:
            response = response.value
        if isinstance(response, SubmitRaised):
            return Failure.UNKNOWN if response.may_take_effect else Failure.NO_EFFECT
        if isinstance(response, TimedOut) or _is_cut_off(response):
            return Failure.UNKNOWN
        if self._is("unknown", self.unknown, response):
            return Failure.UNKNOWN
        if isinstance(response, Rejected | NotLeader):
            return Failure.NO_EFFECT
        if self._is("no_effect", self.no_effect, response):
            return Failure.NO_EFFECT
        is_vague = isinstance(response, HttpResponse) and response.status // 100 in (3, 5)
        is_vague |= self.false_is_unknown and response is False
        return Failure.UNKNOWN if is_vague or isinstance(response, NoResult) else response

    def has_success(self, world: Any) -> bool:
        """Return whether a call in `world` has a result, whatever the workloads of its clients."""
        return any(type(self.outcome(e.result)) is not Failure for e in world.history.completed)

    def _is(self, role: str, given: Responses, response: Any) -> bool:
        if isinstance(given, type | tuple):
            if isinstance(response, Rejected) and response.error in _exception_names(given):
                return True
            return isinstance(response, given)
        return bool(self.read(role, given, response))

    def read(self, role: str, accessor: Accessor, value: Any) -> Any:
        """Apply the user's `accessor` for `role` to `value`, or raise `ScenarioError`."""
        try:
            return value_of(accessor, value)
        except HappysimError:
            raise
        except exception_or_panic() as error:
            advice = "; name responses without a result in no_effect= or unknown="
            raise ScenarioError(
                f"{self.suite}: {role}= raised {type(error).__name__} on {shown(value)}: {error}"
                + (advice if role == "value" else "")
            ) from error

    def attempts(self, history: History, client: Client) -> Iterator[Attempt]:
        """Yield the calls that `client` has made in `history`, in order."""
        workload, outcome = client.workload(client.name), None
        for index, each in _calls_of(history, client.name):
            operation = workload.send(outcome)
            outcome = self.outcome(each.result) if each.done else Failure.UNKNOWN
            yield Attempt(operation, outcome, (each.client, index))


def _exception_names(given: type | tuple[type, ...]) -> set[str]:
    """Return the names of the exception classes among `given`, and of their subclasses."""
    classes = given if isinstance(given, tuple) else (given,)
    kinds = [kind for kind in classes if issubclass(kind, BaseException)]
    for kind in kinds:
        kinds += type.__subclasses__(kind)
    return {kind.__name__ for kind in kinds}


def _is_cut_off(response: Any) -> bool:
    """Return whether `response` stands for a connection that was refused, or closed too early."""
    if isinstance(response, TcpResponse):
        return not response.data
    return isinstance(response, HttpResponse) and not response.status


def _calls_of(history: History, client: str) -> list[tuple[int, Call]]:
    """Return the calls of `client` in order, each with its index in its lane.

    A call that timed out has a lane of its own, and follows the client's last completed call.
    """
    placed = {(index, 1, 0): (index, each) for index, each in enumerate(history.of(client))}
    for lane, calls in history.lanes:
        owner, _, number = lane.partition("~")
        if number and owner == client:
            placed[dict(calls[0].after).get(client, -1) + 1, 0, int(number)] = 0, calls[0]
    return [placed[place] for place in sorted(placed)]


def commands(name: str) -> Workload:
    """Submit a new command each time, whatever became of the last one: "c1-1", "c1-2", ..."""
    for serial in count(1):
        yield f"{name}-{serial}"


def proposals(name: str) -> Workload:
    """Propose one value, again and again."""
    while True:
        yield f"{name}-1"


def reads_and_writes(kinds: Iterable[Any], repeats: bool, name: str, keys: Any = "x") -> Workload:
    """Try an operation of each of `kinds`, on the `keys` in turn, until one succeeds.

    If the client `repeats` a failed operation, the servers must detect the duplicate. Otherwise it
    makes a new one, and the failed one may still take effect.
    """
    serials = count(1)
    for kind, key in zip(kinds, cycle(keys)):
        serial = next(serials)
        while True:
            operation = ClientOperation(kind, name, serial, key)
            if kind == "write":
                operation = replace(operation, value=operation.id)
            if not isinstance((yield operation), Failure):
                break
            serial = serial if repeats else next(serials)


def holds(token_of: Callable[[Any], Any], name: str, steps: float = inf) -> Workload:
    """Acquire and release the lock, again and again. Repeat each operation until it has a result.

    `token_of` gives the token in the result of an acquire, or None if the lock was not granted. The
    client ends after `steps` grants and releases, so it dies with the lock if that is odd.
    """
    token = None
    for serial in count(1):
        kind: Any = "acquire" if token is None else "release"
        operation = ClientOperation(kind, name, serial, value=token)
        while isinstance(outcome := (yield operation), Failure):
            pass
        token = token_of(outcome) if token is None else None
        steps -= kind == "release" or token is not None
        if not steps:
            return
