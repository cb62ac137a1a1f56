"""The state machine of a replicated lock: holders, waiters and leases.

**Source**: Burrows, *The Chubby lock service for loosely-coupled distributed systems*, OSDI 2006,
sections 2.4 and 2.8 (locks, sequencers, and sessions with leases, in a replicated state machine);
Gray and Cheriton, *Leases*, SOSP 1989; Kleppmann, *How to do distributed locking*, 2016.

**Assumes**: all servers apply the same commands in the same order, each once. A client has one
outstanding operation at a time, so a new request means that it has abandoned the previous one.

**Deviates**:
- Time advances through the log. The leader proposes `Expire` at the end of each round, and a lease
  ends at the second `Expire` without a renewal. While there is a leader, a lease lasts between one
  and two times `round_seconds` by its clock. A change of leader can only lengthen a lease, because
  the new leader waits a full round. No server acts on its own clock alone.
- One counter supplies the tokens of all locks, whereas Chubby counts per lock.
- A session is just a client's name. Leases belong to holds, not to sessions.
- There is no lock-delay, which protects stores that cannot check tokens.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.script import Operation
from happysim.protocols.lock.commands import (
    AcquireLock,
    Expire,
    ReleaseLock,
    RenewLock,
    TryLock,
    WithdrawLock,
)
from happysim.protocols.lock.grant import Grant, LockBusy, Withdrawn
from happysim.protocols.lock.messages import LockLost, Released, Renewed
from happysim.protocols.machine import Addressed, Answers

# -- the state -----------------------------------------------------------------------------------


@dataclass(frozen=True)
class Held:
    """A held lock, with its fencing token and the name of its holder (`session`).

    `holds` numbers the holder's reentrant acquisitions. `aged` has those that were not acquired or
    renewed in this lease period, and expire at its end.
    """

    lock: str
    token: int
    session: str
    holds: tuple[int, ...]
    aged: tuple[int, ...] = ()


@dataclass(frozen=True)
class Waiting:
    """A client's request for `lock`: the acquisition's number (`hold`), and the call to answer."""

    lock: str
    hold: int
    operation: Operation


@dataclass(frozen=True)
class Locks:
    """The state of a `LockTable`.

    Attributes:
        token: The latest token granted, for any lock.
        rounds: The number of completed rounds.
        held: The held locks, sorted by name.
        waiting: The queued clients, in order of arrival.
    """

    token: int = 0
    rounds: int = 0
    held: tuple[Held, ...] = ()
    waiting: tuple[Waiting, ...] = ()

    def holding(self, lock: str) -> Held | None:
        """Return the entry for `lock`, or None if it is free."""
        return next((held for held in self.held if held.lock == lock), None)

    def queue(self, lock: str) -> tuple[Waiting, ...]:
        """Return the clients waiting for `lock`, in order of arrival."""
        return tuple(each for each in self.waiting if each.lock == lock)

    def with_held(self, lock: str, held: Held | None) -> Locks:
        """Return the state with `held` as the entry for `lock`. None frees the lock."""
        others = [each for each in self.held if each.lock != lock]
        if held is not None:
            others.append(held)
        return replace(self, held=tuple(sorted(others, key=lambda each: each.lock)))


# -- the machine ---------------------------------------------------------------------------------


@dataclass(frozen=True)
class LockTable:
    """The state machine of `DistributedLock`, a `Service` whose state is `Locks`.

    It takes `AcquireLock`, `TryLock`, `ReleaseLock`, `RenewLock`, `WithdrawLock` and `Expire`, and
    raises `ProtocolError` for any other command.

    Args:
        servers: The servers that replicate it, which each grant lists for its release.
        round_seconds: The length of a round. A lease lasts between one and two rounds.
    """

    servers: tuple[str, ...] = ()
    round_seconds: float = 10.0

    initial = Locks()

    def apply(self, state: Locks, command: Any) -> tuple[Locks, Answers]:
        """Return the state after `command`, and the (operation, result) responses now due."""
        if isinstance(command, Addressed):
            state = self.given_up(state, command)
            return self.serve(state, command.command, command.operation)
        match command:
            case ReleaseLock():
                state, _, answers = self.let_go(state, command)
                return state, answers
            case RenewLock():
                return self.renew(state, command)[0], ()
            case Expire(rounds):
                return self.expire(state) if self.is_next(state, rounds) else (state, ())
            case AcquireLock() | TryLock() | WithdrawLock():
                return state, ()  # There is no client to respond to.
        raise self.unknown(command)

    def serve(self, state: Locks, command: Any, operation: Operation) -> tuple[Locks, Answers]:
        """Apply the `command` of the client call `operation`.

        Return the next state and the responses that are due.
        """
        result: Any
        answers: Answers = ()
        match command:
            case AcquireLock(lock, again):
                return self.acquire(state, Waiting(lock, operation.number - again, operation))
            case TryLock(lock):
                asking = Waiting(lock, operation.number, operation)
                held = state.holding(lock)
                if held is None or held.session == operation.client:
                    return self.acquire(state, asking)
                result = LockBusy(lock)
            case ReleaseLock():
                state, result, answers = self.let_go(state, command)
            case RenewLock():
                state, result = self.renew(state, command)
            case WithdrawLock(lock, back):
                state, answers = self.withdraw(state, lock, operation.number - back, operation)
                result = Withdrawn(lock)
            case _:
                raise self.unknown(command)
        return state, ((operation, result), *answers)

    def unknown(self, command: Any) -> ProtocolError:
        """Return the error for an unsupported `command`."""
        return ProtocolError(
            f"LockTable does not take {command!r}; it takes AcquireLock, TryLock, ReleaseLock, "
            "RenewLock, WithdrawLock and Expire of happysim.protocols.lock"
        )

    def given_up(self, state: Locks, asked: Addressed) -> Locks:
        """Return `state` without the queued request that the client of `asked` has abandoned.

        A client has one outstanding request, so any new one abandons it, except for a retry.
        """
        client, command = asked.operation.client, asked.command
        again = command.again if isinstance(command, AcquireLock) else 0
        kept = tuple(
            each
            for each in state.waiting
            if each.operation.client != client
            or (again and each.hold == asked.operation.number - again)
        )
        return state if kept == state.waiting else replace(state, waiting=kept)

    # -- acquiring -------------------------------------------------------------------------------

    def acquire(self, state: Locks, asking: Waiting) -> tuple[Locks, Answers]:
        """Grant the lock if it is free or already the client's; otherwise queue the request.

        Return the next state and the responses that are due.
        """
        held = state.holding(asking.lock)
        if held is None:
            return self.grant(state, asking)
        if held.session == asking.operation.client:
            holds = tuple(sorted({*held.holds, asking.hold}))
            held = replace(held, holds=holds, aged=holds_without(held.aged, asking.hold))
            return state.with_held(held.lock, held), (self.granted(held, asking),)
        return self.queue(state, asking), ()

    def queue(self, state: Locks, asking: Waiting) -> Locks:
        """Append `asking` to the queue. A retry replaces the original request in its place."""
        for at, each in enumerate(state.waiting):
            if (each.operation.client, each.hold) == (asking.operation.client, asking.hold):
                waiting = (*state.waiting[:at], asking, *state.waiting[at + 1 :])
                return replace(state, waiting=waiting)
        return replace(state, waiting=(*state.waiting, asking))

    def grant(self, state: Locks, asking: Waiting) -> tuple[Locks, Answers]:
        """Grant the lock to the request `asking`, with a fencing token above all earlier ones.

        Return the next state and the response.
        """
        token = self.next_token(state)
        held = Held(asking.lock, token, asking.operation.client, (asking.hold,))
        state = replace(state, token=token).with_held(held.lock, held)
        return state, (self.granted(held, asking),)

    def next_token(self, state: Locks) -> int:
        """Return the next token. The counter is replicated, so it survives failovers."""
        return state.token + 1

    def granted(self, held: Held, asking: Waiting) -> tuple[Operation, Grant]:
        """Return the (operation, `Grant`) response that gives the lock `held` to `asking`."""
        return asking.operation, Grant(held.lock, held.token, asking.hold, self.servers)

    # -- releasing -------------------------------------------------------------------------------

    def current(self, state: Locks, lock: str, token: int) -> Held | None:
        """Return the entry for `lock` if it is still held under `token`, or else None."""
        held = state.holding(lock)
        return held if held is not None and held.token == token else None

    def let_go(self, state: Locks, command: ReleaseLock) -> tuple[Locks, Any, Answers]:
        """Release one acquisition of a lock. A late release of an old grant has no effect.

        Return the next state, the result for the releasing client, and any grant to a waiter.
        """
        held = self.current(state, command.lock, command.token)
        if held is None:
            return state, LockLost(command.lock, command.token), ()
        released = Released(command.lock, command.token, command.hold)
        state, answers = self.without(state, held, command.hold)
        return state, released, answers

    def without(self, state: Locks, held: Held, hold: int) -> tuple[Locks, Answers]:
        """Remove the acquisition `hold` from the lock `held`, and free the lock if none is left.

        Return the next state and any grant to a waiter.
        """
        holds = holds_without(held.holds, hold)
        if holds:
            held = replace(held, holds=holds, aged=holds_without(held.aged, hold))
            return state.with_held(held.lock, held), ()
        return self.free(state, held.lock)

    def free(self, state: Locks, lock: str) -> tuple[Locks, Answers]:
        """Free `lock`, and grant it to the first waiter."""
        state = state.with_held(lock, None)
        first = next(iter(state.queue(lock)), None)
        if first is None:
            return state, ()
        state = replace(state, waiting=tuple(each for each in state.waiting if each != first))
        return self.grant(state, first)

    def withdraw(
        self, state: Locks, lock: str, hold: int, operation: Operation
    ) -> tuple[Locks, Answers]:
        """Release the acquisition `hold` of `lock`, if the client of `operation` was granted it.

        Return the next state and any grant to a waiter. `given_up` removes a queued request.
        """
        held = state.holding(lock)
        if held is None or held.session != operation.client or hold not in held.holds:
            return state, ()
        return self.without(state, held, hold)

    # -- leases ----------------------------------------------------------------------------------

    def renew(self, state: Locks, command: RenewLock) -> tuple[Locks, Renewed | LockLost]:
        """Restart one acquisition's lease, unless it has ended. Return the state and result."""
        held = self.current(state, command.lock, command.token)
        if held is None or command.hold not in held.holds:
            return state, LockLost(command.lock, command.token)
        held = replace(held, aged=holds_without(held.aged, command.hold))
        return state.with_held(held.lock, held), Renewed(command.lock, command.token)

    def round_over(self, state: Locks) -> Expire | None:
        """Return the command that ends this lease period, or None if no lock is held."""
        return Expire(state.rounds) if state.held else None

    def is_next(self, state: Locks, rounds: int) -> bool:
        """Return whether an `Expire` proposed after `rounds` lease periods ends the current one.

        After a change of leader, Paxos may choose an old `Expire` after a newer one. Counting both
        would end a lease early.
        """
        return rounds == state.rounds

    def expire(self, state: Locks) -> tuple[Locks, Answers]:
        """End a lease period, and expire the acquisitions not renewed in it (Gray and Cheriton).

        Return the next state and the grants to waiters. Each reentrant acquisition has its own
        lease. Otherwise a client that keeps acquiring would also renew those that it does not know
        about or whose release was lost, and would keep the lock forever.
        """
        held = [replace(each, holds=holds_without(each.holds, *each.aged)) for each in state.held]
        held = [replace(each, aged=each.holds) for each in held]
        state = replace(state, rounds=state.rounds + 1, held=tuple(held))
        answers: Answers = ()
        for each in held:
            if not each.holds:
                state, more = self.free(state, each.lock)
                answers += more
        return state, answers


def holds_without(holds: tuple[int, ...], *gone: int) -> tuple[int, ...]:
    """Return `holds`, the numbers of a lock's reentrant acquisitions, without those in `gone`."""
    return tuple(each for each in holds if each not in gone)
