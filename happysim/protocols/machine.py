"""The state machine that a protocol replicates: a deterministic object that applies commands.

**Source**: Schneider, *Implementing fault-tolerant services using the state machine approach: a
tutorial*, ACM Computing Surveys 22(4), 1990.

**Assumes**: every server applies the same commands in the same order, and `apply` depends on the
state and the command alone.

**Deviates**: a command that its client repeats is applied once (Ongaro, *Consensus: bridging theory
and practice*, 2014, section 6.3). A machine may answer later, and time may pass in it (`Service`).
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass, replace
from reprlib import repr as short
from typing import TYPE_CHECKING, Any, Protocol, TypeAlias, TypeGuard

from happysim.content.freeze import freeze, thaw
from happysim.errors import ProtocolError, ScenarioError
from happysim.model.commands import Rejected, SessionExpired, attempt
from happysim.model.host import check_immutable
from happysim.model.script import Operation
from happysim.protocols.cluster import warn_of_two_clusters
from happysim.protocols.requests import NodeOperation, OldSerial
from happysim.protocols.session_table import is_expired, remember


class Machine(Protocol):
    """What is replicated. The sequential objects of `happysim.spec.objects` are machines.

    States are immutable values (numbers, text, tuples, frozen dataclasses): they travel in
    snapshots.
    """

    # Read-only for type checkers, so that frozen classes match. A subclass may still assign it.
    if TYPE_CHECKING:

        @property
        def initial(self) -> Any:
            """The state before the first command."""

    else:
        initial: Any

    def apply(self, state: Any, command: Any, /) -> tuple[Any, Any]:
        """The next state and the result of `command` in `state`, and a function of these alone.

        A command that only reads returns `state` itself as the next state. Raise an exception to
        reject a command: the state stays as it was, and the client is answered `Rejected`.
        """


def apply_command(machine: Machine, state: Any, command: Any) -> tuple[Any, Any]:
    """Return the next state and the result; `state` and `Rejected` if `machine` raises.

    Replicas apply a command after they have stored it, and again after each restart. An exception
    that escaped from here would therefore stop all of them for good.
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
    """Raise `ScenarioError` where servers of one cluster replicate different machines.

    `node.peers` says who belongs to the cluster; None is everyone. Also where everyone would be
    those of a cluster that has named its own: who names them all may mean what it says.
    """
    for peer in peers:
        if node.peers is not None and peer.name not in node.peers:
            continue
        why = ""
        has_others = peer.peers is not None and not getattr(peer, "joins", False)
        if freeze(node.machine) != freeze(peer.machine):
            machines = f"{short(node.machine)} and {short(peer.machine)}"
            why = f"are of one cluster, and replicate different machines: {machines}"
        elif node.peers is None and has_others and node.name not in peer.peers:
            why = f"are of one cluster for {node.name}, and not for {peer.name}"
        if why:
            raise ScenarioError(
                f"{node.name} and {peer.name} {why}; for two clusters give each server its own "
                "peers=, the names of the others, as cluster_of(kind, names) does"
            )
    warn_of_two_clusters(node, peers)


def check_machine(name: str, machine: object) -> None:
    """Raise `ProtocolError` where the server of that name could not replicate `machine`."""
    if isinstance(machine, type) or not (hasattr(machine, "initial") and hasattr(machine, "apply")):
        raise ProtocolError(
            f"{name}: machine={machine!r} is no state machine; give an instance of a class with a "
            "state `initial` and `apply(state, command)`, which returns the next state and a result"
        )
    check_immutable(machine.initial, f"{name}: the initial state of its machine")


class KeyedMachine(Machine, Protocol):
    """A machine whose state may have parts, so that one part can be read while others change."""

    def key(self, command: Any, /) -> Hashable:
        """The part that `command` reads and changes; None where it may be all of the state."""


@dataclass(frozen=True)
class Journal:
    """The machine that keeps every command in order; the result is how many there are then."""

    initial = ()

    def apply(self, state: Any, command: Any) -> tuple[Any, Any]:
        """The journal with `command` at its end, and its length."""
        return (*state, command), len(state) + 1

    def key(self, command: Any) -> Hashable:
        """None: every command changes all of it."""
        return None


# -- machines that answer late, and in which time passes ------------------------------------------

Answers: TypeAlias = tuple[tuple[Operation, Any], ...]


@dataclass(frozen=True)
class Addressed:
    """A command, and the operation that it is: who asks, and where an answer is to go."""

    command: Any
    operation: Operation


class Service(Machine, Protocol):
    """A machine that knows who asks, may answer later, and in which time passes.

    `apply` is given `Addressed` commands, and bare ones, which await no answer. In the place of a
    result it returns the `Answers` that are due now: perhaps none, perhaps some to operations of
    before. The leader lets a round go by, of `round_seconds`, and proposes what `round_over` says.
    So time passes by way of the log: at the same place for every server.
    """

    if TYPE_CHECKING:

        @property
        def round_seconds(self) -> float:
            """The length of a round."""

    else:
        round_seconds: float

    def apply(self, state: Any, command: Any) -> tuple[Any, Any]:
        """Return the next state and the answers that are due now."""

    def round_over(self, state: Any) -> Any:
        """The command for the end of a round; None where nothing here depends on time.

        One of an earlier leader may be applied late, behind others: it should say which round.
        """


@dataclass(frozen=True)
class Unanswered:
    """In the place of a result: the operation is applied, and its answer is yet to come.

    `repeated`: the operation by which its client has asked for the same since, and awaits it now.
    """

    operation: Operation
    repeated: Operation | None = None

    @property
    def awaited(self) -> Operation:
        """The operation by which the client has asked last."""
        return self.repeated or self.operation


def is_service(machine: Machine) -> TypeGuard[Service]:
    """True for a machine with rounds, which answers when it likes."""
    return hasattr(machine, "round_over")


def recall(
    sessions: Mapping[str, tuple[int, Any]], operation: Operation, serial: int
) -> tuple[bool, Answers]:
    """Whether a command has news; if it is its client's last one, and answered, that answer again.

    One before the last needs none: its client has had one, or does not wait for it any more. But a
    node may have forgotten its number in a crash, and is told (Ongaro, section 6.3). To repeat one
    that has no answer yet is news of where the answer is to go.
    """
    if is_expired(sessions, operation.client):
        return False, ((operation, SessionExpired()),)
    last, result = sessions.get(operation.client, (0, None))
    if serial == last and isinstance(result, Unanswered):
        return operation.number > result.awaited.number, ()
    if serial < last and isinstance(operation, NodeOperation):
        return False, ((operation, OldSerial(last)),)
    return serial > last, ((operation, result),) if serial == last else ()


def execute(
    machine: Machine,
    state: Any,
    sessions: dict[str, tuple[int, Any]],
    command: Any,
    operation: Operation | None = None,
    serial: int = 0,
) -> tuple[Any, Answers]:
    """Apply a command to the machine; returns the next state, and who is to be answered what.

    `sessions` (per client, the number of its last command and the result) is brought up to date.
    """
    if not is_service(machine):
        state, result = apply_command(machine, state, command)
        if operation is None:
            return state, ()
        remember(sessions, operation.client, (serial, result))
        return state, ((operation, result),)
    if operation is not None:
        last, kept = sessions.get(operation.client, (0, None))
        if serial == last and isinstance(kept, Unanswered):
            sessions[operation.client] = (last, replace(kept, repeated=operation))
            return state, ()
        remember(sessions, operation.client, (serial, Unanswered(operation)))
        command = Addressed(command, operation)
    state, due = apply_command(machine, state, command)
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
