"""One call on a connected object, with what follows it: take its messages and its durable part.

These functions run inside the adopted object's sandbox. They only collect effects, which the node
then performs, so an object that cannot be copied is rebuilt by repeating them.
"""

from __future__ import annotations

import enum
import inspect
import sys
import threading
from collections import deque
from collections.abc import Callable, ItemsView, Iterator, Mapping
from contextlib import suppress
from functools import partial
from types import CoroutineType, FunctionType
from typing import Any, NamedTuple, NoReturn, cast

from happysim.content.snapshots.global_objects import Way
from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import FreezeError, HappysimError, ProtocolError
from happysim.model.adoption.adopted_outside import AdoptedSandbox
from happysim.model.adoption.connected_flushes import (
    ConstructorWatch,
    FlushWatch,
    under_construction,
)
from happysim.model.adoption.connected_loop import ClockLoop, set_running_loop
from happysim.model.adoption.connected_schedule import Schedule, checked_delay
from happysim.model.adoption.connection import (
    PASS_RECEIVE,
    PEERS,
    Connection,
    Everyone,
    Member,
    attribute,
    invoke,
)
from happysim.model.foreign import Foreign
from happysim.sandbox.intercept import here
from happysim.sandbox.panics import exception_or_panic

_BATCHES = (list, deque, Iterator, ItemsView)
# A tuple that holds one of these is a message or a pair, and not a batch of them.
_NOT_MESSAGES = (str, int, float, enum.Enum, list, set, frozenset, type(None))
_ROUTE = (
    'if a message holds its destination, name that field, as in route="dst"; or pass a function '
    "that returns (destination, message)"
)


class Sent(NamedTuple):
    """A `message` for the destination `to`, as the object wrote that."""

    to: Any
    message: Foreign


class Closed(NamedTuple):
    """A close of the connection `number` to `peer`, or of the current one if that is None."""

    peer: Any
    number: int | None


# A snapshot is that of the durable part at a sync.
Event = Sent | Closed | Snapshot


class _EarlySync(NamedTuple):
    """A sync of `part` inside the constructor of `owner`, which was taken for the connected object.

    `is_restored` says that the part is the saved one itself, or that nothing was saved.
    """

    owner: Any
    part: Snapshot
    is_restored: bool


class Effects:
    """What one call on the object `made` has done.

    `events` has each message and close, and a snapshot of the durable part at each sync, in order.
    `saved` is that part after the call, and `timers` names the timers that should be running.
    `schedule` has the object's pending callbacks, or is None if it does not take `schedule`.
    """

    def __init__(self, connection: Connection, made: Any = None) -> None:
        self.connection, self.made = connection, made
        self.events: list[Event] = []
        self._closes: list[Closed] = []
        self.saved: Snapshot | None = None
        self.timers: tuple[str, ...] = ()
        self.schedule = Schedule(made) if connection.has_schedule else None
        self.result: Any = None
        self.has_read_clock = False
        self._kept: Any = None
        self._early_syncs: list[_EarlySync] = []
        # Whether the constructor has flushed at a moment for which `events` has no snapshot.
        self.has_missed_flush = False
        # As for the snapshot of the whole object, so that both keep the same globals.
        self._way = Way.METHOD if made is None else Way.MODULE

    def __enter__(self) -> Effects:
        # One call can rebuild another object, by repeating that object's calls.
        self._outer, RUNNING.effects = RUNNING.effects, self
        self._sandbox = cast(AdoptedSandbox, here.sandbox)
        self._sandbox.is_connected, self._sandbox.effects = True, self.events
        self._outer_loop = set_running_loop(ClockLoop())
        return self

    def __exit__(self, *error: Any) -> None:
        RUNNING.effects = self._outer
        set_running_loop(self._outer_loop)
        self.has_read_clock = self._sandbox.has_read_clock
        if self._sandbox.rejected is not None:
            raise self._sandbox.rejected

    def construct(self, arguments: list[Any], keywords: dict[str, Any]) -> None:
        """Create the object."""
        self.made = self.connection.construct(*arguments, **keywords)

    def construct_watched(
        self, arguments: list[Any], keywords: dict[str, Any], saved: Snapshot | None, kept: Any
    ) -> None:
        """Create the object, and sync at each of its flushes. `kept` is its copy of `saved`."""
        self._kept = kept
        connection = self.connection
        watch = ConstructorWatch(connection.sync, synced, self.sync_early)
        watch.run(partial(self.construct, arguments, keywords))
        wrong = [early for early in self._early_syncs if not self._was_on_disk(early, saved)]
        dropped = {id(early.part) for early in wrong}
        self.events[:] = [event for event in self.events if id(event) not in dropped]
        if connection.durable is not None and not self._restores_later:
            self.has_missed_flush |= bool(wrong) or watch.has_missed_flush(self.made)

    def _was_on_disk(self, early: _EarlySync, saved: Snapshot | None) -> bool:
        """Return whether the disk has certainly held the part of the sync `early`.

        At a restart, a part that is not the saved one itself may not have been restored yet.
        """
        if early.owner is not self.made:
            return False
        return early.is_restored or early.part in (saved, self.durable())

    def sync_early(self) -> None:
        """Record a sync inside the constructor, if the durable part is complete by then."""
        if self.connection.durable is None or self._restores_later:
            return
        made = under_construction(sys._getframe())
        if made is None:
            self.has_missed_flush = True
            return
        try:
            value = self._durable_part(made)
        except exception_or_panic():  # The constructor has yet to assign some of it.
            self.has_missed_flush = True
            return
        part = self._snapshot(made, value)
        self._early_syncs.append(_EarlySync(made, part, self._kept is None or value is self._kept))
        self.events.append(part)

    @property
    def _restores_later(self) -> bool:
        """Whether the saved attributes are assigned after the constructor, which lacks them."""
        connection = self.connection
        has_attributes = isinstance(connection.durable, tuple) and self._kept is not None
        return has_attributes and not connection.takes("saved")

    def invoke(self, member: Member, *arguments: Any) -> Any:
        """Call `member` of the object, and return its result."""
        return self.watched(lambda: completed(invoke(self.made, member, *arguments)))

    def watched(self, call: Callable[[], Any]) -> Any:
        """Return `call()`, which runs code of the object, and sync at each of its flushes."""
        path = self.connection.sync
        return call() if path is None else FlushWatch(self.made, path, synced, sync).run(call)

    def take(self, member: Member) -> list[Any]:
        """Empty the outbox `member`, and return the items that it had."""
        return _drained(_read("outbox", self.made, member))

    def restore(self, paths: tuple[str, ...], values: tuple[Any, ...]) -> None:
        """Assign the saved `values` to the object's attributes at `paths`."""
        for path, value in zip(paths, values, strict=True):
            _assign("durable", self.made, path, value)

    def called_back(self, item: Any) -> None:
        """Send `item`, which the object has passed to the callback `send`."""
        self.send(item)

    def broadcast(self, message: Any) -> None:
        """Send `message`, which the object has passed to the callback `broadcast`."""
        self.send_to(PEERS, message)

    def close(self, closed: Closed) -> None:
        """Close a connection, behind any messages that the call has yet to hand over."""
        if self.connection.outbox is not None or self.connection.returns:
            self._closes.append(closed)
        else:
            self.events.append(closed)

    def run(self, member: Member, *arguments: Any) -> Any:
        """Call `member` of the object, and send what it returns if that is how the object sends."""
        result, returns = self.invoke(member, *arguments), self.connection.returns
        if not returns or result is None or isinstance(result, int):
            return result
        for item in _batch(result if returns is True else returns(result)):
            self.send(item)
        return result

    def finish(self) -> None:
        """Do what follows every call: `after`, the outbox, the durable part and the timers."""
        connection, made = self.connection, self.made
        if connection.after is not None:
            self.run(connection.after)
        if connection.outbox is not None:
            for item in self.take(connection.outbox):
                self.send(item)
        self.events += self._closes
        if connection.durable is not None:
            self.saved = self.durable()
        self.timers = _due_timeouts(connection, made)
        if self.schedule is not None:
            self.timers += self.schedule.store(made)

    def reject(self, error: ProtocolError) -> NoReturn:
        """Raise `error` now, and again after the call in case the object catches it."""
        self._sandbox.rejected = error
        raise error

    def durable(self) -> Snapshot:
        """Return a snapshot of the part of the object that survives a crash."""
        return self._snapshot(self.made, self._durable_part(self.made))

    def _durable_part(self, made: Any) -> Any:
        durable = self.connection.durable
        assert durable is not None
        if isinstance(durable, tuple):
            return tuple([attribute("durable", made, path) for path in durable])
        return _read("durable", made, durable)

    def _snapshot(self, made: Any, value: Any) -> Snapshot:
        parts: list[Any] = []
        found = Snapshot.of(
            value,
            is_own=True,
            parts=parts,
            interns=self._sandbox.interns,
            way=self._way,
            owner=type(made),
        )
        if found.uncopied or (value is not made and any(it is made for it in parts)):
            held = f"a {found.uncopied}" if found.uncopied else "the whole object"
            raise FreezeError(
                f"connect(durable=...) gave a {type(value).__name__} that holds {held}; pass a "
                "function that returns only the data to keep"
            )
        return found

    def send(self, item: Any) -> None:
        """Split `item`, which the object wants to send, into its destination and its message."""
        route = self.connection.route
        try:
            if route is None or isinstance(route, Everyone):
                pair = item if route is None else (route, item)
            elif isinstance(route, str):
                pair = _field(item, route), item
            elif (pair := route(item)) is None:
                return
        except HappysimError:
            raise
        except exception_or_panic() as error:
            raise ProtocolError(
                f"connect(route=...) raised {error!r} for {Snapshot.of(item)!r:.80}; {_ROUTE}"
            ) from error
        if not isinstance(pair, tuple | list) or len(pair) != 2:
            raise ProtocolError(
                f"connect: {Snapshot.of(pair)!r:.80} is not a pair of a destination and a "
                f"message; {_ROUTE}"
            )
        self.send_to(*pair)

    def send_to(self, to: Any, message: Any) -> None:
        """Send `message` to `to`, unless it is None."""
        if message is not None:
            to = to.copy() if type(to) in (list, set) else to
            sender = self.connection.construct if self.made is None else type(self.made)
            owner = sender if isinstance(sender, type | FunctionType) else None
            sent = Foreign.of(message, "connect", self._sandbox.interns, owner)
            self.events.append(Sent(to, sent))


class _Running(threading.local):
    first: Effects

    def __init__(self) -> None:
        # With defaults in the class, the first use would add attributes and change a search's key.
        self.effects: Effects | None = None
        # Whoever records the calls sets a subclass.
        self.create: Callable[..., Effects] = Effects


RUNNING = _Running()


def _effects(callback: str) -> Effects:
    if RUNNING.effects is None:
        raise ProtocolError(
            f"a connected object used `{callback}` in a direct call on `impl`; in a handler, write "
            "self.call(function, *arguments), and in a property, only read the object"
        )
    return RUNNING.effects


# The callbacks hold no state, so a snapshot of the object can refer to them.
def send(*arguments: Any, **keywords: Any) -> bool:
    """Send a message: `send(to, message)`, or what else `route` splits into those two."""
    item = (*arguments, *keywords.values())
    _effects("send").called_back(item[0] if len(item) == 1 else item)
    return True


def broadcast(message: Any) -> None:
    """Send `message` to all other servers."""
    _effects("broadcast").broadcast(message)


def disconnect(peer: Any, connection: int | None = None) -> None:
    """Close a connection to `peer`, as `Host.disconnect` does."""
    _effects("disconnect").close(Closed(peer, connection))


def sync() -> None:
    """Make the durable part safe from a crash."""
    effects = _effects("sync")
    if effects.made is None:
        effects.sync_early()
    else:
        effects.events.append(effects.durable())


class _NoSuchMethod(ProtocolError, AttributeError):
    """An error of the connection and not of the object, for which `hasattr` still works."""


class Handle:
    """The result of `schedule`. `timer` names its timer, or is None once that is not pending."""

    def __init__(self, timer: str) -> None:
        self.timer: str | None = timer

    def cancel(self) -> bool:
        """Cancel the callback, and return whether it was pending."""
        return cancel(self)

    def active(self) -> bool:
        """Return whether the callback has neither begun nor been cancelled."""
        return self.timer is not None

    def __getattr__(self, name: str) -> NoReturn:
        raise _NoSuchMethod(
            f"a handle from `schedule` has cancel() and active(), but no `{name}`; pass the object "
            "a function that wraps the handle in a class of your own"
        )


def schedule(delay: Any = None, callback: Any = None, *arguments: Any, **keywords: Any) -> Handle:
    """Call `callback(*arguments, **keywords)` in `delay` seconds, unless that is cancelled."""
    # The defaults make a missing argument an error of the connection, and not of the object.
    effects = _effects("schedule")
    try:
        seconds = checked_delay(delay, callback)
    except ProtocolError as error:
        effects.reject(ProtocolError(str(error)))
    if arguments or keywords:
        callback = partial(callback, *arguments, **keywords)
    scheduled = _schedule("schedule")
    handle = Handle(scheduled.free_name(callback, taken=effects.connection.timers))
    scheduled.add(handle, callback, seconds)
    return handle


def cancel(handle: Handle | None) -> bool:
    """Cancel the callback of `handle`, and return whether it was pending. None is ignored."""
    scheduled = _schedule("cancel")
    if not isinstance(handle, Handle | None):
        _effects("cancel").reject(
            ProtocolError(
                f"a connected object called `cancel` with {Snapshot.of(handle)!r:.40}, which is "
                "not a result of `schedule`; to cancel by a key, keep the handles in a dict"
            )
        )
    if handle is None or handle.timer is None or not scheduled.has(handle):
        return False
    scheduled.remove(handle.timer)
    return True


def _schedule(callback: str) -> Schedule:
    """Return the schedule of the running object, which has used the function `callback`."""
    effects = _effects(callback)
    if effects.schedule is None:
        effects.reject(
            ProtocolError(
                f"a connected object used the `{callback}` of another one; give its own "
                "constructor a parameter `schedule`"
            )
        )
    return effects.schedule


def _run_scheduled(_: Any, timer: str) -> Any:
    return _schedule("schedule").remove(timer)()


def synced(method: Callable[..., Any], /, *arguments: Any, **keywords: Any) -> Any:
    """Call `method`, which is the object's own way to sync, and then `sync`."""
    result = method(*arguments, **keywords)
    sync()
    return result


def constructed(kind: Any, values: dict[str, Any], saved: Snapshot | None) -> Any:
    """Return a new object for a node of the class `kind`, with `first_effects` to follow.

    `values` has the ids for the constructor, and `saved` is the durable part after a crash.
    """
    connection: Connection = kind.connection
    kept = None if saved is None else saved.copy()
    values = {**values, "saved": kept, "send": send, "broadcast": broadcast, "sync": sync}
    values |= {"disconnect": disconnect, "schedule": schedule, "cancel": cancel}
    taken = connection.parameters
    arguments = [values[value] for it, value in taken if it.kind is it.POSITIONAL_ONLY]
    keywords = {it.name: values[value] for it, value in taken if it.kind is not it.POSITIONAL_ONLY}
    with RUNNING.create(connection) as effects:
        effects.construct_watched(arguments, keywords, saved, kept)
        made = effects.made
        connection.check_object(made, bool(values["peers"]))
        if isinstance(connection.durable, tuple) and kept and not connection.takes("saved"):
            effects.restore(connection.durable, kept)
        if connection.sync is not None:
            method = attribute("sync", made, connection.sync)
            if getattr(method, "func", None) is not synced:  # A saved storage has it already.
                _assign("sync", made, connection.sync, partial(synced, method))
        if connection.start is not None:
            effects.run(connection.start)
        effects.finish()
    RUNNING.first = effects
    return made


def first_effects() -> Effects:
    """Return the effects of the last call of `constructed` on this thread."""
    return vars(RUNNING).pop("first")  # type: ignore[no-any-return]


def timers_in_copy(made: Any, kind: Any, timers: tuple[str, ...]) -> tuple[str, ...]:
    """Return `timers`, with the condition of each timeout evaluated on the copy `made`."""
    connection: Connection = kind.connection
    scheduled = [timer for timer in timers if timer not in connection.timers]
    with RUNNING.create(connection, made):
        return *_due_timeouts(connection, made), *scheduled


def _due_timeouts(connection: Connection, made: Any) -> tuple[str, ...]:
    timers = connection.timers.items()
    return tuple([name for name, (it, _) in timers if not it.when or it.when(made)])


def called(made: Any, kind: Any, member: Member, *arguments: Any) -> Effects:
    """Call `member` of `made`, the object of a node of the class `kind`, and return the effects."""
    with RUNNING.create(kind.connection, made) as effects:
        effects.result = effects.run(member, *arguments)
        effects.finish()
    return effects


def delivered(
    made: Any, kind: Any, sender: Any, message: Any, number: int | None = None
) -> Effects:
    """Like `called`, for the delivery of `message` from `sender` on the connection `number`."""
    connection: Connection = kind.connection
    if connection.receive is None:
        raise ProtocolError(f"connect: the object got a message from {sender!r}; {PASS_RECEIVE}")
    arguments = connection.delivery(made, sender, message, number)
    return called(made, kind, connection.receive, *arguments)


def disconnected(made: Any, kind: Any, peer: Any, number: int | None) -> Effects:
    """Like `called`, for the end of the connection `number` to `peer`."""
    arguments = kind.connection.notice(made, peer, number)
    return called(made, kind, kind.connection.disconnected, *arguments)


def fired(made: Any, kind: Any, timer: str) -> Effects:
    """Like `called`, for the timeout, tick or scheduled callback that is named `timer`."""
    if timer not in kind.connection.timers:
        return called(made, kind, _run_scheduled, timer)
    return called(made, kind, kind.connection.timers[timer][0].call)


def completed(result: Any) -> Any:
    """Return the items of the iterator `result`, the value of a coroutine, or any other result.

    The code of a generator or a coroutine has not run yet when its call returns.
    """
    if type(result) is not CoroutineType:
        return list(result) if isinstance(result, Iterator) else result
    try:
        result.send(None)
    except StopIteration as stop:
        return stop.value
    result.close()
    raise ProtocolError(
        f"connect: {result.__qualname__} waits for an event loop; connect only coroutines that end "
        "without waiting, or check asyncio code with program(...)"
    )


def _read(option: str, made: Any, member: Member) -> Any:
    if not isinstance(member, str):
        return member(made)
    found = attribute(option, made, member)
    return found() if inspect.isroutine(found) else found


def _assign(option: str, made: Any, path: str, value: Any) -> None:
    parent, _, name = path.rpartition(".")
    try:
        setattr(attribute(option, made, parent) if parent else made, name, value)
    except AttributeError as error:
        parameter = "sync" if option == "sync" else "saved"
        raise ProtocolError(
            f"connect({option}=...) cannot assign `{path}` ({error}); give the constructor a "
            f"parameter `{parameter}` instead"
        ) from None


def _field(message: Any, path: str) -> Any:
    for name in path.split("."):
        message = message[name] if isinstance(message, Mapping) else getattr(message, name)
    return message


def _batch(value: Any) -> list[Any]:
    """Return the items to send in `value`, which is None, one item or a collection of them."""
    is_tuple = type(value) is tuple and not any(isinstance(it, _NOT_MESSAGES) for it in value)
    if is_tuple or isinstance(value, _BATCHES):
        return [each for each in value if each is not None]
    return [] if value is None else [value]


def _drained(outbox: Any) -> list[Any]:
    """Empty `outbox`, and return the items that it had."""
    if isinstance(outbox, Mapping):
        return [(to, each) for to, queue in outbox.items() for each in _drained(queue)]
    if hasattr(outbox, "get_nowait"):
        items = [outbox.get_nowait() for _ in range(outbox.qsize())]
        # We are the consumer. Without this, the count of unfinished tasks makes every state new.
        with suppress(AttributeError, ValueError):  # It has no such count, or that is 0 already.
            for _ in items:
                outbox.task_done()
        return items
    if isinstance(outbox, list | deque):
        items = list(outbox)
        outbox.clear()
        return items
    if outbox is None or isinstance(outbox, tuple | Iterator):
        return list(outbox or ())
    raise ProtocolError(
        f"connect(outbox=...) gave a {type(outbox).__name__}; name a list, a deque, a queue or a "
        "dict of those by destination, or pass a function that takes the messages from the object"
    )
