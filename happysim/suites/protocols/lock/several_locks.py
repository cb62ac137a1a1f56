"""Clients that hold several locks at once, and their invariants, for either kind of lock server.

The world has one server, `n1` with a `LockTable` or the `LockServer` named `lock`, and no faults.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from typing import Any, NamedTuple

from happysim.model.script import Operation, Request, Script, call, choose
from happysim.protocols.lock import (
    Acquire,
    DistributedLock,
    LockBusy,
    LockGrant,
    LockServer,
    Release,
    Released,
    ReleaseLock,
    Renew,
)
from happysim.spec.property_decorators import always, step_always
from happysim.suites.clients import no_request_is_dropped, responses_to
from happysim.suites.protocols.checks import checks_of
from happysim.worlds.world import World

_LOCKS, _REQUESTS = ("a", "b"), 4

# -- clients: `handle` is None for a `LockServer` --------------------------------------------------


def _acquire(handle: DistributedLock | None, lock: str, hold: int) -> Request:
    return handle.named(lock).acquire() if handle else call("lock", Acquire(lock, hold))


def _release(handle: DistributedLock | None, grant: Any) -> Any:
    return grant.release() if handle else call("lock", Release(grant.lock, grant.token, grant.hold))


def _renew(handle: DistributedLock | None, grant: Any) -> Any:
    return grant.renew() if handle else call("lock", Renew(grant.lock, grant.token, grant.hold))


def _hold_both(handle: DistributedLock | None) -> Generator[Any, Any, None]:
    """Acquire both locks, and then renew or release either."""
    grants = []
    for hold, lock in enumerate(_LOCKS):
        grants.append((yield _acquire(handle, lock, hold)))
    grant = grants[(yield choose([0, 1]))]
    yield (_release if (yield choose(["release", "renew"])) == "release" else _renew)(handle, grant)


def _use_any(handle: DistributedLock | None) -> Generator[Any, Any, None]:
    """In each request, acquire or try any lock, or release or renew any grant."""
    grants: list[Any] = []
    for hold in range(_REQUESTS):
        verbs = ["acquire", "try"] if handle else ["acquire"]
        verb = yield choose([*verbs, "release", "renew"] if grants else verbs)
        if verb == "release":
            yield _release(handle, grants.pop((yield choose(range(len(grants))))))
        elif verb == "renew":
            yield _renew(handle, grants[(yield choose(range(len(grants))))])
        else:
            lock = yield choose(_LOCKS)
            if handle and verb == "try":
                grant = yield handle.named(lock).try_acquire()
            else:
                grant = yield _acquire(handle, lock, hold)
            if isinstance(grant, LockGrant):
                grants.append(grant)


def one_client(handle: DistributedLock | None) -> list[Script]:
    """Return a client that holds two locks, for an exhaustive search."""
    return [Script("c1", _hold_both, handle)]


def _retry(handle: Any) -> Generator[Any, Any, None]:
    if grant := (yield from handle.acquiring(timeout=2, attempt_seconds=1)):
        yield grant.release()


def retrying(handle: DistributedLock) -> list[Script]:
    """Return a client whose acquire may time out and be retried, and which then releases."""
    return [Script("c1", _retry, handle)]


def rivals(count: int, handle: DistributedLock | None) -> list[Script]:
    """Return `count` clients that choose each of their requests."""
    return [Script(f"c{number}", _use_any, handle) for number in range(1, count + 1)]


# -- invariants ------------------------------------------------------------------------------------


class _Holding(NamedTuple):
    holder: str
    token: int
    holds: frozenset[int]
    aged: frozenset[int]


def _holdings(world: World) -> dict[str, _Holding]:
    server = world.nodes()[0]
    if isinstance(server, LockServer):
        held = [(lock, each.holder, each) for lock, each in server.leases.items()]
    else:
        held = [(each.lock, each.session, each) for each in server.state.held]
    return {
        lock: _Holding(holder, each.token, frozenset(each.holds), frozenset(each.aged))
        for lock, holder, each in held
    }


def _open_command(world: World, client: str) -> Any:
    if client not in world.history.open:
        return None
    request = world.history.of(client)[-1].operation
    return getattr(request, "command", request)


def _new_responses(before: World, after: World) -> Iterator[tuple[str, Any]]:
    """Yield each client to which the step has sent its response, with that response."""
    for client in before.history.open:
        number = len(before.history.of(client))
        if not responses_to(before, client, number):
            yield from ((client, each) for each in responses_to(after, client, number))


def free_after_last_release(before: World, after: World) -> bool | str:
    """A release ends its acquisition, and the last one frees the lock at once."""
    holdings = _holdings(after)
    for client, response in _new_responses(before, after):
        held = holdings.get(response.lock) if isinstance(response, Released) else None
        if (
            held
            and held.token == response.token
            and (response.hold in held.holds or not held.holds)
        ):
            return f"{client} has released the lock {response.lock}, but still holds it"
    return True


def retry_is_one_hold(world: World) -> bool | str:
    """One release frees a lock that was acquired once, in any number of attempts."""
    is_released = any(isinstance(each.result, Released) for each in world.history.completed)
    return not (is_released and _holdings(world)) or "c1 has released the lock, but still holds it"


def responses_match_holders(before: World, after: World) -> bool | str:
    """A grant is for the requested lock, which its client then holds. Only a held lock is busy."""
    holdings = _holdings(after)
    for client, response in _new_responses(before, after):
        lock = _open_command(before, client).lock
        held = holdings.get(lock)
        if isinstance(response, LockBusy) and (held is None or held.holder == client):
            return f"{client} was told that {lock} is busy, but no other client holds it"
        if isinstance(response, LockGrant) and not (
            held
            and (response.lock, response.token, client) == (lock, held.token, held.holder)
            and response.hold in held.holds
        ):
            return f"{client} asked for {lock} and got {response}, which the server does not record"
    return True


def locks_are_independent(before: World, after: World) -> bool | str:
    """Only a request of its holder for that lock renews a lease, or ends it before it has aged."""
    holdings = _holdings(after)
    for lock, held in _holdings(before).items():
        now, command = holdings.get(lock), _open_command(before, held.holder)
        if now is None or now.token != held.token:
            now = held._replace(holds=frozenset())
        is_named = getattr(command, "lock", None) == lock
        released = (
            {command.hold} if is_named and isinstance(command, Release | ReleaseLock) else set()
        )
        if held.holds - held.aged - now.holds - released:
            return f"{held.holder} lost the lock {lock} before its lease was over"
        if (held.aged - now.aged) & now.holds and not is_named:
            return f"the lease on {lock} was renewed, although {held.holder} did not ask for that"
    return True


def no_waiter_is_forgotten(world: World) -> bool | str:
    """A request is on its way, is queued, or has its response."""
    return no_request_is_dropped(world, _is_queued)


def _is_queued(world: World, operation: Operation) -> bool:
    server = world.nodes()[0]
    queue = server.waiters if isinstance(server, LockServer) else server.state.waiting
    return any(each.operation == operation for each in queue)


CHECKS = checks_of(always, no_waiter_is_forgotten) | checks_of(
    step_always, free_after_last_release, responses_match_holders, locks_are_independent
)
