"""Replicated state machines: deterministic objects to which a protocol applies commands.

**Source**: Schneider, *Implementing fault-tolerant services using the state machine approach: a
tutorial*, ACM Computing Surveys 22(4), 1990.

**Assumes**: every server applies the same commands in the same order, and `apply` depends only on
the state and the command.

**Deviates**: a retried command is applied once (Ongaro, *Consensus: bridging theory and practice*,
2014, section 6.3). A `Service` can defer its responses and observe the passage of time.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass, replace
from reprlib import repr as short
from typing import TYPE_CHECKING, Any, Protocol, TypeAlias, TypeGuard

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.errors import FreezeError, ProtocolError, ScenarioError
from happysim.model.commands import Rejected, SessionExpired, attempt, outcome_observer
from happysim.model.host import check_immutable
from happysim.model.script import Operation
from happysim.protocols.cluster import check_one_cluster
from happysim.protocols.requests import NodeOperation, OldSerial
from happysim.protocols.session_expiry import is_expired, store_session


class Machine(Protocol):
    """The interface of a replicated state machine: an `initial` state and `apply`.

    The sequential specifications in `happysim.objects` implement it. States and commands must be
    immutable (numbers, text, tuples, frozen dataclasses), because servers send them to each other::

        @dataclass(frozen=True)
        class Total:
            initial = 0

            def apply(self, state, command):
                return state + command, state + command
    """

    # Read-only for type checkers, so that frozen classes match. A subclass may still assign it.
    if TYPE_CHECKING:

        @property
        def initial(self) -> Any:
            """The state before the first command."""

    else:
        initial: Any

    def apply(self, state: Any, command: Any, /) -> tuple[Any, Any]:
        """Return the next state and the result of `command`, as a pure function of the two.

        For a read-only command, return `state` itself as the next state. Raise an exception to
        reject a command: the state is unchanged, and the client receives `Rejected`.

        A restart applies stored commands again, so changing this method changes their outcomes.
        """


def apply_command(machine: Machine, state: Any, command: Any) -> tuple[Any, Any]:
    """Return the next state and the result; `state` and `Rejected` if `machine` raises.

    Replicas apply a command after they have stored it, and again after each restart. An exception
    that escaped from here would therefore stop all of them permanently.
    """
    is_mutable = type(state).__hash__ is None
    made = attempt(_applied, machine, thaw(freeze(state)) if is_mutable else state, command)
    return (state, made) if isinstance(made, Rejected) else made


def _applied(machine: Machine, state: Any, command: Any) -> tuple[Any, Any]:
    after, result = machine.apply(state, command)
    # Sending a result that fails these checks would raise as well.
    check_immutable(result, "the result")
    freeze(result, "the result")
    return after, result


def check_same_cluster(node: Any, peers: Sequence[Any]) -> None:
    """Raise `ScenarioError` if the servers of one cluster replicate different state machines.

    The cluster is `node.peers`, or all of `peers` if that is None. In the second case it also
    raises if one of them has its own `peers`, which exclude `node`.
    """
    for peer in peers:
        if node.peers is not None and peer.name not in node.peers:
            continue
        why = ""
        has_others = peer.peers is not None and not getattr(peer, "joins", False)
        if _frozen_machine(node) != _frozen_machine(peer):
            machines = f"{short(node.machine)} and {short(peer.machine)}"
            why = f"are in one cluster but replicate different machines: {machines}"
        elif node.peers is None and has_others and node.name not in peer.peers:
            why = f"are in one cluster according to {node.name}, but not to {peer.name}"
        if why:
            raise ScenarioError(
                f"{node.name} and {peer.name} {why}; for two clusters give each server its own "
                "peers=, the names of the others, as cluster_of(kind, names) does"
            )
    check_one_cluster(node, peers)


def _frozen_machine(node: Any) -> Frozen:
    try:
        return freeze(node.machine, "machine")
    except FreezeError as error:
        raise FreezeError(
            f"{node.name}: machine={type(node.machine).__name__}(...) must be plain data; declare "
            f"its class with @dataclass(frozen=True). {error}"
        ) from None


def check_machine(name: str, machine: object) -> None:
    """Raise `ProtocolError` if `machine` is not a state machine with an immutable initial state."""
    if isinstance(machine, type) or not (hasattr(machine, "initial") and hasattr(machine, "apply")):
        raise ProtocolError(
            f"{name}: machine={machine!r} is not a state machine; give an instance of a class "
            "with a state `initial` and `apply(state, command)`, which returns the next state and "
            "a result"
        )
    check_immutable(machine.initial, f"{name}: the initial state of its machine")


class KeyedMachine(Machine, Protocol):
    """A state machine partitioned by key, so that CRAQ can read one key while others change."""

    def key(self, command: Any, /) -> Hashable:
        """Return the key that `command` accesses, or None if it may access the whole state."""


@dataclass(frozen=True)
class Journal:
    """The default state machine, whose state is the tuple of all commands so far."""

    initial = ()

    def apply(self, state: Any, command: Any) -> tuple[Any, Any]:
        """Append `command`, and return the new state and its length."""
        return (*state, command), len(state) + 1

    def key(self, command: Any) -> Hashable:
        """Return None, because every command changes the whole state."""
        return None


# -- state machines with deferred responses and time ----------------------------------------------

Answers: TypeAlias = tuple[tuple[Operation, Any], ...]


@dataclass(frozen=True)
class Addressed:
    """A command, with the client call (`operation`) that submitted it and gets its response."""

    command: Any
    operation: Operation


class Service(Machine, Protocol):
    """A state machine that knows its clients, can defer responses, and observes time.

    `apply` receives `Addressed` commands, and bare ones that expect no response. Instead of a
    result it returns the responses that are now due, as (operation, result) pairs. There may be
    none, or some for earlier operations.

    Every `round_seconds` the leader proposes the command that `round_over` returns. Time therefore
    advances at the same log position on every server.
    """

    if TYPE_CHECKING:

        @property
        def round_seconds(self) -> float:
            """The length of a round."""

    else:
        round_seconds: float

    def apply(self, state: Any, command: Any) -> tuple[Any, Any]:
        """Return the state after `command`, and the (operation, result) responses now due."""

    def round_over(self, state: Any) -> Any:
        """Return the command for the leader to propose after each period of `round_seconds`.

        Return None if nothing in `state` depends on time. The command should identify its period,
        because one from an earlier leader may be applied after later ones.
        """


@dataclass(frozen=True)
class Unanswered:
    """A placeholder for the result of an operation that is applied but has no response yet.

    Attributes:
        operation: The original operation.
        repeated: The client's retry of it, if any, which should receive the response.
    """

    operation: Operation
    repeated: Operation | None = None

    @property
    def awaited(self) -> Operation:
        """The client call that should get the response: the latest retry, or else the original."""
        return self.repeated or self.operation


def is_service(machine: Machine) -> TypeGuard[Service]:
    """Return whether `machine` is a `Service`."""
    return hasattr(machine, "round_over")


def deduplicate(
    sessions: Mapping[str, tuple[int, Any]], operation: Operation, serial: int
) -> tuple[bool, Answers]:
    """Deduplicate a command: return whether to apply it, and any responses from the cache.

    `serial` is the client's number for the command of `operation`. `sessions` has the serial and
    result of each client's last command. A retry of that command gets the cached response. If there
    is none yet, the retry must be applied, so that the response goes to it. An older command needs
    no response, except that a node gets `OldSerial`, because it may have lost count in a crash
    (Ongaro, section 6.3).
    """
    if is_expired(sessions, operation.client):
        return False, ((operation, SessionExpired()),)
    last, result = sessions.get(operation.client, (0, None))
    if serial == last and isinstance(result, Unanswered):
        return operation.number > result.awaited.number, ()
    if serial < last and isinstance(operation, NodeOperation):
        return False, ((operation, OldSerial(last)),)
    return serial > last, ((operation, result),) if serial == last else ()


def _observe(position: int, command: Any, result: Any) -> None:
    if position and (observer := outcome_observer.get()) is not None:
        observer(position, command, isinstance(result, Rejected))


def execute(
    machine: Machine,
    state: Any,
    sessions: dict[str, tuple[int, Any]],
    command: Any,
    operation: Operation | None = None,
    serial: int = 0,
    *,
    position: int = 0,
) -> tuple[Any, Answers]:
    """Apply `command` to `machine`, and return the next state and the responses that are due.

    Responses are (operation, result) pairs. `operation` is the client's call, if it expects one,
    and `serial` its number for the command. This updates `sessions`, which maps each client to the
    serial and result of its last command. `position` is the command's place in the log, from 1;
    `spawn` compares outcomes by it.
    """
    if not is_service(machine):
        state, result = apply_command(machine, state, command)
        _observe(position, command, result)
        if operation is None:
            return state, ()
        store_session(sessions, operation.client, (serial, result))
        return state, ((operation, result),)
    if operation is not None:
        last, kept = sessions.get(operation.client, (0, None))
        if serial == last and isinstance(kept, Unanswered):
            sessions[operation.client] = (last, replace(kept, repeated=operation))
            return state, ()
        store_session(sessions, operation.client, (serial, Unanswered(operation)))
        command = Addressed(command, operation)
    state, due = apply_command(machine, state, command)
    _observe(position, command, due)
    if isinstance(due, Rejected):
        due = () if operation is None else ((operation, due),)
    answers = []
    for done, result in due:
        to = done
        number, kept = sessions.get(done.client, (0, None))
        if isinstance(kept, Unanswered) and kept.operation == done:
            sessions[done.client], to = (number, result), kept.awaited
        answers.append((to, result))
    return state, tuple(answers)
