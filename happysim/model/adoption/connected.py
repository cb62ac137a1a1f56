"""`connect`: the node class that runs a sans-I/O object, made from a description of that object."""

from __future__ import annotations

import sys
from collections.abc import Callable, Hashable, Sequence
from dataclasses import KW_ONLY
from functools import lru_cache, partial
from typing import Any, ClassVar

from happysim.content.snapshots.identity_use import identity_use
from happysim.content.snapshots.left_behind import Makers
from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import ProtocolError, ScenarioError
from happysim.model.adoption import connected_calls
from happysim.model.adoption.adopted import Adopted, adopt, constructed
from happysim.model.adoption.adopted_outside import (
    MOMENT_NS,
    STOPPED,
    ClockWasRead,
    Outside,
)
from happysim.model.adoption.adopted_sharing import note_copied_globals, on_stack
from happysim.model.adoption.adopted_state import AdoptedState
from happysim.model.adoption.connected_calls import Closed, Effects, Event, Sent
from happysim.model.adoption.connected_clock import LATE_CLOCK, has_kept_reading, may_read_clock
from happysim.model.adoption.connected_schedule import NO_DELAY
from happysim.model.adoption.connected_times import (
    USUAL_TIMES,
    Due,
    times_of_call,
    times_of_firing,
    with_timers_set,
)
from happysim.model.adoption.connection import (
    PEERS,
    Connection,
    Everyone,
    Member,
    Problems,
    Tick,
    Timeout,
    parameters_of,
    timers_of,
)
from happysim.model.crash_point import FLUSH_OF_RESTART, FLUSH_OF_START
from happysim.model.host import Host, listed, seconds_pair
from happysim.model.latency import NS_PER_S
from happysim.model.node import Node, durable, ghost, on
from happysim.model.program_form import TIMES
from happysim.model.tcp.notices import Disconnected
from happysim.model.timer import ANY_TIMER
from happysim.sandbox.early_bindings import rebind_from


class Connected(Node):
    """The base of the node classes that `connect` returns. `Server(name, peers)` makes a node.

    A subclass can add fields, actions and handlers, which change the object through `call`.

    Attributes:
        peers: The names of the other servers. By default, the other nodes of this class.
        impl: The adopted object, or None while the node is down.
        saved: An adopted copy of the part that survives a crash, or None if there is none.
    """

    peers: Sequence[str] = ghost(None)  # type: ignore[arg-type]
    _: KW_ONLY
    impl: Any = None
    saved: Any = durable(None)
    _timers: tuple[str, ...] = ()
    # A restart neither turns the clock back nor repeats a random id. The clock is None while it
    # stands still; see `connected_clock.py`.
    _clock_ns: int | None = ghost(None)
    # Once the object has kept a reading, every call that reads the clock moves it a moment on.
    _keeps_readings: bool = ghost(False)
    _draws: int = ghost(0)
    # Only a second search sets these two; see `connected_times.py`.
    _dues: tuple[Due, ...] = ()
    _has_other_times: bool = False

    connection: ClassVar[Connection]
    happysim_adopts: ClassVar[bool] = True
    happysim_hidden: ClassVar[frozenset[str]] = frozenset(
        {"_timers", "_clock_ns", "_keeps_readings", "_draws", "_dues", "_has_other_times"}
    )
    happysim_copies: ClassVar[dict[str, str]] = {"saved": "impl"}

    def __post_init__(self) -> None:
        if not hasattr(self, "connection"):
            raise ProtocolError("Connected is only a base class; make a class with connect(...)")
        if self.peers is not None:
            self.peers = tuple(listed(self.peers))
            if self.name in self.peers or not all(isinstance(it, str) for it in self.peers):
                raise ScenarioError(
                    f"{type(self).__name__}({self.name!r}, {self.peers!r}): give the names of the "
                    "other servers; for ids that are not names, pass ids= to connect"
                )

    def happysim_check_together(self, peers: Sequence[Node]) -> None:
        if not (self.connection.ids and self.peers):
            return
        for other in peers:
            theirs = getattr(other, "peers", None)
            if other.name in self.peers and theirs and _servers(other) != _servers(self):
                raise ScenarioError(
                    f"{self.name} and {other.name} have different sets of servers, so ids= would "
                    "number them differently; give each node all the others as its peers"
                )

    def on_start(self, host: Host) -> None:
        """Construct the object, after a crash from the part that was saved."""
        if self.peers is None:
            self.peers = host.peers
        ids = self._ids()[0]
        values = {
            "name": ids[self.name],
            "peers": [ids[name] for name in self.peers],
            "servers": list(ids.values()),
        }
        saved = None if self.saved is None else self.saved._happysim.snapshot
        pick_time = None
        if self._clock_ns is not None and self._varies_time(host):  # It has been down.
            times = times_of_call(host._site, self._clock_ns, ())
            pick_time = partial(self._picked_time, host, times)
        outside = Outside(self._clock_ns or 0, self._draws)
        arguments = self._kind(), values, saved
        kind: type = type(self)
        interns = not identity_use(kind).depends
        self.impl = constructed(
            connected_calls.constructed,
            arguments,
            {},
            outside,
            interns=interns,
            makers=Makers.of_factory(self.connection.construct),
            pick_time=pick_time,
        )[1]
        effects = connected_calls.first_effects()
        if effects.has_missed_flush:
            host._site.assumed.add(FLUSH_OF_START if saved is None else FLUSH_OF_RESTART)
        effects.timers = self._first_timers(host, effects.timers)
        self._perform(host, effects, is_first=True)

    def _first_timers(self, host: Host, timers: tuple[str, ...]) -> tuple[str, ...]:
        """Return the new object's `timers`, for the order in which handlers will see its sets.

        The constructor's own sets have Python's order, which depends on the hash seed.
        """
        held = self.impl._happysim
        has_conditions = any(timeout.when for timeout, _ in self.connection.timers.values())
        if held.snapshot.uncopied or not has_conditions:
            return timers
        copy = AdoptedState(held.snapshot, held.outside)
        arguments = self._kind(), timers
        timers = copy.run((copy.object,), connected_calls.timers_in_copy, arguments, {}, host)
        return timers

    @on.foreign
    def on_message(self, host: Host, sender: str, message: Any) -> None:
        """Deliver `message` from the node `sender` to the object."""
        arguments = [self._ids()[0].get(sender, sender), message]
        if self.connection.connections:
            arguments.append(host.connection)
        self._offer_times(host)
        self._run(host, connected_calls.delivered, *arguments)

    def call(self, function: Member, /, *arguments: Any) -> Any:
        """Return `function(object, *arguments)`, after saving and sending what that has caused.

        Call this in a handler or an action. `function` can also be the name of a method. With
        `returns=`, its result is taken as messages, so use `impl` if you only read the object.
        """
        host = on_stack(Host)
        if host is None or hasattr(type(self), "happysim_is_view") or self.impl is None:
            raise ProtocolError(
                f"{self.name}.call(...) works only in a handler or an action, after "
                "super().on_start(host); to read the object, use the field `impl`"
            )
        held = self.impl._happysim
        self._offer_times(host)
        effects = held.use(connected_calls.called, (self._kind(), function, *arguments), {})
        self._perform(host, effects)
        return held.checked_result(effects.result)

    def send_elsewhere(self, host: Host, to: Any, message: Any) -> None:
        """Handle a `message` of the object for `to`, which is not a server. Raises by default.

        Override this to answer clients, or to reach nodes of other classes.
        """
        known = ", ".join(map(repr, self._ids()[1]))
        raise ProtocolError(
            f"the object of {self.name} sent {Snapshot.of(message)!r:.60} to {Snapshot.of(to)!r}, "
            f"but the servers are {known}; pass connect a route= function that returns "
            "(destination, message), with PEERS or ALL for a broadcast, or None to drop a message"
        )

    def _fire(self, host: Host, timer: str) -> None:
        self._timers = tuple([each for each in self._timers if each != timer])
        held, is_driven = self.impl._happysim, host._drives_object_clock
        before_ns = held.outside.now_ns
        if not (is_driven or host._site.has_timing):
            runs = self._clock_ns is not None
            if not (runs or host._site.has_old_clocks) and may_read_clock(
                type(self), held.snapshot
            ):
                runs, STOPPED.has_skipped = not STOPPED.is_wanted, STOPPED.is_wanted
            if runs:
                adopt.advance(self.impl, self._seconds_until(host, timer))
        for due in self._dues:
            if due.timer == timer and not held.has_read_clock:
                times = times_of_firing(before_ns, held.outside.now_ns, due)
                held.pick_time = partial(self._picked_time, host, times)
        self._run(host, connected_calls.fired, timer)
        if is_driven and not held.calls[-1].readings:
            # A property may call a method that reads the clock, and a search may go on from here.
            self._clock_ns = host._object_reading("now", held.outside.now_ns)
            held.outside = held.outside._replace(now_ns=self._clock_ns)

    def _seconds_until(self, host: Host, timer: str) -> float:
        """Return how far the object's own clock advances when `timer` fires."""
        for due in self._dues:
            if due.timer == timer and self._has_other_times:  # A part of its period has passed.
                return max(0, due.latest_ns - int(self.impl._happysim.outside.now_ns)) / NS_PER_S
        return self.connection.timers[timer][1]

    def _varies_time(self, host: Host) -> bool:
        site = host._site
        return TIMES in site.finer_options and self.connection.skips_time and not site.has_timing

    def _offer_times(self, host: Host) -> None:
        """Let time pass before the next call, unless this step has read the clock already."""
        held = self.impl._happysim
        if self._varies_time(host) and not held.has_read_clock:
            times = times_of_call(host._site, held.outside.now_ns, self._dues)
            held.pick_time = partial(self._picked_time, host, times)

    def _picked_time(self, host: Host, times: dict[str, int]) -> int:
        pick = host.choose(list(times))
        if pick not in USUAL_TIMES:
            self._has_other_times = True
        return times[pick]

    def _note_dues(self, effects: Effects) -> None:
        """Record when each timer is due that runs after a call with `effects`."""
        delays = {timer: NO_DELAY for timer in effects.timers if timer not in self._timers}
        for timer in delays.keys() & self.connection.timers:
            timeout = self.connection.timers[timer][0]
            delays[timer] = seconds_pair(timeout.seconds, "connect: Timeout")
        if effects.schedule is not None:
            delays |= effects.schedule.delays
        dues = with_timers_set(self._dues, delays, self.impl._happysim.outside.now_ns)
        self._dues = tuple(dues[timer] for timer in effects.timers)

    def _run(self, host: Host, function: Callable[..., Effects], *arguments: Any) -> None:
        """Like `call`, for `arguments` that no field holds, so that nothing can be shared."""
        held = self.impl._happysim
        arguments = self._kind(), *arguments
        self._perform(host, held.run((held.current(),), function, arguments, {}, host))

    def _move_clock(self, host: Host, effects: Effects, is_first: bool) -> None:
        held = self.impl._happysim
        if effects.has_read_clock:
            if STOPPED.has_skipped:
                raise ClockWasRead
            has_timers = self.connection.timers or self.connection.has_schedule
            is_unforeseen = self._clock_ns is None and has_timers and not is_first
            if is_unforeseen and not may_read_clock(type(self), held.snapshot):
                host._site.assumed.add(LATE_CLOCK)
            if not (is_first or self._keeps_readings):
                self._keeps_readings = host._is_real or has_kept_reading(held, effects)
            if is_first or self._keeps_readings:
                held.outside = held.outside._replace(now_ns=held.outside.now_ns + MOMENT_NS)
        if held.has_read_clock or self._clock_ns is not None or held.outside.now_ns:
            self._clock_ns = held.outside.now_ns

    def _perform(self, host: Host, effects: Effects, is_first: bool = False) -> None:
        self._move_clock(host, effects, is_first)
        self._draws = self.impl._happysim.outside.draws
        events = effects.events
        if is_first and host._site.has_old_steps:
            events = [event for event in events if not isinstance(event, Snapshot)]
        if is_first or not self.connection.has_sync:
            events = _with_last_sync(events, effects.saved)
        for event in events:
            if isinstance(event, Sent):
                self._send(host, event)
            elif isinstance(event, Closed):
                is_server = self._are_servers([event.peer])
                peer = self._ids()[1][event.peer] if is_server else event.peer
                host.disconnect(peer, event.number)
            elif self._save(event) or (self.connection.has_sync and not is_first):
                host.sync()
        self._save(effects.saved)
        self._set_timers(host, effects)
        if self._varies_time(host):
            self._note_dues(effects)
        self._timers = effects.timers

    def _set_timers(self, host: Host, effects: Effects) -> None:
        for timer, (timeout, period) in self.connection.timers.items():
            if timer in effects.timers and timer not in self._timers:
                is_exact = host._site.has_timing and isinstance(timeout, Tick)
                host.set_timer(timer, period if is_exact else timeout.seconds)
            elif timer in self._timers and timer not in effects.timers:
                host.cancel_timer(timer)

    def _save(self, part: Snapshot | None) -> bool:
        """Write the durable `part` to the disk, and return whether that has changed."""
        if part is None or (self.saved is not None and self.saved._happysim.snapshot == part):
            return False
        self.saved = Adopted(part)
        return True

    def _send(self, host: Host, sent: Sent) -> None:
        note_copied_globals(sent.message.content)
        to, names = sent.to, self._ids()[1]
        if isinstance(to, Everyone):
            host.broadcast(sent.message, self.peers if to is PEERS else _servers(self))
        elif isinstance(to, Hashable) and to in names:
            host.send(names[to], sent.message)
        elif isinstance(to, list | tuple | set | frozenset) and self._are_servers(to):
            host.broadcast(sent.message, [names[each] for each in listed(to)])
        else:
            self.send_elsewhere(host, to, sent.message.value)

    def _are_servers(self, destinations: Any) -> bool:
        return all(isinstance(to, Hashable) and to in self._ids()[1] for to in destinations)

    def _ids(self) -> tuple[dict[str, Any], dict[Any, str]]:
        return _ids(self.connection, _servers(self))

    def _kind(self) -> type[Connected]:
        """Return the class that `connect` made, which a snapshot can refer to."""
        return next(each for each in type(self).__mro__ if "connection" in vars(each))


class Scheduling(Connected):
    """The base of a node class whose object takes `schedule`. Each callback has a timer."""

    _: KW_ONLY
    # The reading of the object's own clock at which each timer is due. It is empty unless that
    # clock may be read, so that a random delay does not multiply the states.
    _deadlines_ns: tuple[tuple[str, int], ...] = ()

    happysim_hidden: ClassVar[frozenset[str]] = Connected.happysim_hidden | {"_deadlines_ns"}

    @on.timer(ANY_TIMER)
    def fire_scheduled(self, host: Host, timer: str) -> None:
        """Run the callback that the object has scheduled as `timer`."""
        self._fire(host, timer)

    def _seconds_until(self, host: Host, timer: str) -> float:
        if timer in self.connection.timers:
            return super()._seconds_until(host, timer)
        held = self.impl._happysim
        deadline_ns = dict(self._deadlines_ns).get(timer)
        if deadline_ns is not None:
            return max(0, deadline_ns - int(held.outside.now_ns)) / NS_PER_S
        if may_read_clock(type(self), held.snapshot):
            host._site.assumed.add(LATE_CLOCK)
        return 0.0

    def _set_timers(self, host: Host, effects: Effects) -> None:
        super()._set_timers(host, effects)
        assert effects.schedule is not None
        pending = effects.schedule.pending
        delays = effects.schedule.delays
        for timer in self._timers:
            if timer not in effects.timers and timer not in self.connection.timers:
                host.cancel_timer(ANY_TIMER, timer)
        running = [timer for timer in effects.timers if timer in pending]
        deadlines_ns = dict(self._deadlines_ns)
        for timer in running:
            if timer in delays or timer not in self._timers:
                # Only a callback without a delay gets its timer later than it was scheduled.
                seconds = delays.get(timer, NO_DELAY)
                host.set_timer(ANY_TIMER, timer, seconds=seconds)
                if self._needs_deadlines(host):
                    now_ns = self.impl._happysim.outside.now_ns
                    deadlines_ns[timer] = now_ns + round(seconds[1] * NS_PER_S)
        self._deadlines_ns = tuple(
            (timer, deadlines_ns[timer]) for timer in running if timer in deadlines_ns
        )

    def _needs_deadlines(self, host: Host) -> bool:
        if host._site.has_timing:
            return False
        return self._clock_ns is not None or may_read_clock(
            type(self), self.impl._happysim.snapshot
        )


def _with_last_sync(events: list[Event], saved: Snapshot | None) -> list[Event]:
    """Return `events` with a sync of `saved` right after the object's own syncs, if it has any."""
    if saved is None:
        return events
    ends = [at for at, event in enumerate(events, 1) if isinstance(event, Snapshot)]
    end = max(ends, default=0)
    return [*events[:end], saved, *events[end:]]


def _servers(node: Any) -> tuple[str, ...]:
    return tuple(sorted((node.name, *node.peers)))


@lru_cache(maxsize=256)
def _ids(connection: Connection, servers: tuple[str, ...]) -> tuple[dict[str, Any], dict[Any, str]]:
    """Return the object's id for each name in `servers`, and the name for each id."""
    ids = {name: connection.ids(at) if connection.ids else name for at, name in enumerate(servers)}
    if not all(isinstance(it, Hashable) for it in ids.values()) or len({*ids.values()}) < len(ids):
        raise ProtocolError(
            f"connect(ids=...) gave {Snapshot.of([*ids.values()])!r:.80}; return another hashable "
            "id for each index"
        )
    return ids, {each: name for name, each in ids.items()}


def connect(  # noqa: PLR0913 - each keyword is one fact about the object
    construct: Callable[..., Any],
    *,
    receive: Member | None = None,
    outbox: Member | None = None,
    returns: bool | Callable[[Any], Any] = False,
    route: Member | Everyone | None = None,
    timeouts: Member | Timeout | Sequence[Member | Timeout] = (),
    tick: Member | None = None,
    seconds: float = 0.1,
    durable: Member | Sequence[str] | None = None,
    sync: str | None = None,
    ids: Callable[[int], Any] | None = None,
    start: Member | None = None,
    after: Member | None = None,
    disconnected: Member | None = None,
    connections: bool = False,
    name: str = "Server",
) -> type[Connected]:
    """Return a node class that runs a sans-I/O object, such as an unmodified Raft.

    Example::

        Server = connect(
            lambda name, peers, saved: Raft(name, peers, saved or Storage()),
            receive="receive",
            outbox="outbox",
            timeouts=["on_election_timeout", "on_heartbeat_timeout"],
            durable="storage",
        )

    Name a method or an attribute by its dotted path, or pass a function that takes the object.
    A generator is run to its end, and so is a coroutine that never waits. asyncio gives the object
    a loop on which only `time()` works. `time.time()` starts on 2024-01-01, and `time.monotonic()`
    at one day. In an untimed search without a `tick`, a timeout adds its longest period to both.
    A scheduled callback advances them to its deadline. A second search tries a few other times.

    Args:
        construct: A class or a function that makes the object, at the start and at each restart.
            Its first parameter gets the server's id. The others get their values by name: `peers`
            (a list of the other ids), `servers` (a list of all ids), `saved` (see `durable`), and
            the callbacks `send(to, message)`, `broadcast(message)` and `sync()`. `send` returns
            True, also if the message is then lost. On `tcp()`, a parameter `disconnect` without a
            default gets `disconnect(peer, connection=None)`, which closes a connection. With
            `outbox` or `returns`, that happens after all messages of the call. Parameters
            `schedule` and `cancel` without a default let the object set its own timers.
            `schedule(delay, callback, *args, **kwargs)` takes seconds, a `timedelta` or a `(low,
            high)` range, and returns a handle with `cancel()` and `active()`. `cancel(handle)`
            returns whether the callback was pending, and ignores None. A crash cancels them all.
        receive: Delivers a message. It takes the message, or the sender's id and the message.
            A server without peers needs neither this nor a way to send.
        outbox: The outgoing items, which are removed after each call: a list, a deque, a queue, a
            dict of those by destination, or a method that returns them. A method that empties a
            queue should call `task_done()`, because `unfinished_tasks` is part of the state.
        returns: True if each call returns its outgoing items: None, one, or a list or generator.
            A function extracts them from a result.
        route: Finds the destination of an item that is not a pair `(destination, message)`: the
            name of the message's field that has it, `PEERS` or `ALL` for every message, or a
            function that returns such a pair, or None to drop the item. A destination is an id, a
            list of ids, `PEERS` or `ALL`.
        timeouts: The methods to call when a timer fires, which can be at any step. Wrap one in
            `Timeout` to give it a condition, a period or a name.
        tick: The method to call periodically, if the object counts ticks or reads a clock.
        seconds: The time between two ticks. It is exact in a world with `timing=`, and otherwise
            varies by 20%. In an untimed search, each tick advances the object's clock by it.
        durable: The part that survives a crash. A restart passes a copy to `construct` as `saved`,
            which is None at the first start. A list of attribute names gives a tuple; if
            `construct` has no `saved`, a restart assigns these attributes instead.
        sync: The method with which the object flushes its durable part, such as "storage.flush".
            With this or the callback `sync`, `Faults(unsynced_loss=True)` can lose the writes since
            the last flush. Otherwise a call's writes are safe before its messages leave. Those of
            the constructor and `start` are safe at their end, but a crash can fall at each flush.
        ids: Returns a server's id for its index among the sorted names, if ids are not names.
            `ids=int` numbers the servers from 0.
        start: A method to call once the object is constructed and restored.
        after: A method to call after every other call, such as one that processes a queue.
        disconnected: The method to call when a `tcp()` connection to another node has ended. It
            takes the peer's id. With `connections=True` it may then take `connection`.
        connections: Whether the object gets the numbers of `tcp()` connections. `receive` then
            takes the sender's id, the message and the number.
        name: The name of the class, for reports.

    Raises:
        ProtocolError: If arguments are invalid. Those that are missing, or that do not fit the
            object, are reported when that is constructed.
    """
    problems = Problems()
    connection = Connection(
        construct,
        parameters_of(construct, problems),
        receive,
        outbox,
        returns,
        route,
        timers_of(timeouts, tick, seconds, problems),
        tuple(durable) if isinstance(durable, list | tuple) else durable,  # type: ignore[arg-type]
        sync,
        ids,
        start,
        after,
        disconnected,
        connections,
    )
    connection.check(problems)
    members: dict[str, Any] = {f"fire_{timer}": _handler_of(timer) for timer in connection.timers}
    if disconnected is not None:
        members["on_disconnected"] = _on_disconnected
    if connections or connection.takes("disconnect"):
        members["happysim_uses_connections"] = True
    functions = connection.functions()
    for each in functions:
        rebind_from(each)
    made: Any = type(
        name,
        (Scheduling if connection.has_schedule else Connected,),
        {
            **members,
            "connection": connection,
            # The checks that follow a node's code to the user's functions find them here.
            "connected_functions": functions,
            "__module__": sys._getframe(1).f_globals.get("__name__", __name__),
        },
    )
    made.happysim_family = made
    return made  # type: ignore[no-any-return]


@on(Disconnected)
def _on_disconnected(self: Connected, host: Host, sender: str, notice: Disconnected) -> None:
    if host._site.is_client(sender):  # A script talks to a subclass, never to the object.
        return
    number = host.connection if self.connection.connections else None
    peer = self._ids()[0].get(sender, sender)
    self._offer_times(host)
    self._run(host, connected_calls.disconnected, peer, number)


def _handler_of(timer: str) -> Callable[[Connected, Host], None]:
    @on.timer(timer)
    def fire(self: Connected, host: Host) -> None:
        self._fire(host, timer)

    return fire
