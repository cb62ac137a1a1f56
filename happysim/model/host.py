"""Host: a handler's interface to everything outside its own node.

One Host serves one run of one handler. It collects effects (messages, timers, responses) and
supplies nondeterministic choices. The engine turns them into a step after the handler has returned.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Sequence
from math import inf
from operator import getitem
from typing import Any, TypeVar, overload

from happysim.content.describe import describe
from happysim.content.freeze import Frozen, freeze, freeze_plain
from happysim.content.stable_set import listed_in_order
from happysim.errors import DiskFull, NoClock, NothingToChoose, ProtocolError
from happysim.model.disk import DAMAGED, TORN, BadRecord
from happysim.model.draws import Draw, draws_in, take_answer
from happysim.model.host_random import HostRandom
from happysim.model.latency import NS_PER_S
from happysim.model.message import freeze_message
from happysim.model.script import Operation, Response
from happysim.model.site import Site
from happysim.model.timer import DEFAULT_DELAY, DataTimer, named

_T = TypeVar("_T")
Delay = float | tuple[float, float]
# Marks a sync that found the disk full, in the list of a handler's recorded clock readings.
FULL = "full"
# Begins a reading of a connected object in a world without a timing. A step without one, as in a
# search, leaves the object its own clock, even if the handler has readings.
OF_OBJECT = "impl "
_DEFAULT_RANGE = DEFAULT_DELAY, DEFAULT_DELAY


def _nothing() -> None:
    """Do nothing: the default action of `sync`, if the disk is not tracked."""


class Host:
    """A handler's interface to the outside: messages, timers, clocks, randomness and the disk.

    Each handler receives a host as its first argument after `self`. The host is valid until the
    handler returns. Using it later raises `ProtocolError`.
    """

    __slots__ = (
        "_bad_records",
        "_closed",
        "_delays",
        "_disk_is_full",
        "_draws_left",
        "_events",
        "_forged",
        "_no_clock",
        "_on_sync",
        "_operation",
        "_options",
        "_picks",
        "_readings",
        "_sender",
        "_sends",
        "_site",
        "_timers",
        "_where",
    )
    # True if the node runs on real sockets.
    _is_real = False

    def __init__(
        self,
        site: Site,
        where: str,
        timers: Iterable[str],
        picks: Sequence[int] = (),
        sender: str | None = None,
        operation: Operation | None = None,
        drawing: str = "",
    ) -> None:
        # What the handler is given: its node's place in the world, and its own name for errors.
        self._site = site
        self._where = where
        self._sender = sender
        self._operation = operation

        # The effects so far. `_timers` has all pending timers, and `_delays` has the range of
        # seconds of those that this handler has set.
        self._sends: list[tuple[str, Frozen, Operation | None]] = []
        self._timers = set(timers)
        self._delays: dict[str, tuple[float, float]] = {}
        # Entries for the clients' history, and messages sent under another node's name.
        self._events: tuple[tuple[str, str, Frozen], ...] = ()
        self._forged: tuple[tuple[str, str, Frozen], ...] = ()

        # The options of each `choose` so far, and the index of the one that it returns. The engine
        # gives the first `picks`, to run the handler again with other results.
        self._options: list[list[Frozen]] = []
        self._picks = list(picks)
        # The recorded draws of a simulated program, to replay.
        self._draws_left = list(draws_in(drawing)) if drawing else None

        # The engine sets these before it calls the handler. `_readings` are recorded results to
        # replay: clock values, and `FULL` for a sync that found the disk full.
        self._readings: tuple[int | str, ...] = ()
        self._disk_is_full = False
        self._bad_records: tuple[BadRecord, ...] = ()
        self._on_sync: Callable[[], object] = _nothing
        # It sets this once the handler has returned.
        self._closed = False
        # Under a timing, the step is taken again with a reading, even if the handler catches this.
        self._no_clock: NoClock | None = None

    def __repr__(self) -> str:
        # An assertion that fails may show it, and must read the same in two equal runs.
        return f"<host of {self._site.name}>"

    # -- names -----------------------------------------------------------------------------------

    @property
    def name(self) -> str:
        """The name of this node."""
        return self._site.name

    @property
    def peers(self) -> tuple[str, ...]:
        """The names of the other nodes of the same protocol, in the order given to `World.of`.

        Nodes are of the same protocol if their classes derive from the same direct subclass of
        `Node`.
        """
        return self._site.peers

    # -- messages --------------------------------------------------------------------------------

    def send(self, to: str, message: Any) -> None:
        """Send `message` to the node named `to`. It may arrive late, out of order or never.

        Raises:
            ProtocolError: If there is no such node, it has no handler for the message, or the
                message holds a mutable value.
        """
        try:
            handlers = self._site.receivers.get(to)
        except TypeError:  # A list of names, say.
            handlers = None
        if handlers is not None and not self._closed:
            frozen = freeze_plain(message)
            if frozen is not NotImplemented and type(message) in handlers.messages:
                self._sends.append((to, frozen, None))
                return
        # The slow path, which reports every possible error.
        where = self._use("send")
        message = self._site.wrapped(to, message, self._where)
        frozen = freeze_message(message, where)
        self._site.check_receiver(to, message, where)
        self._sends.append((to, frozen, None))

    def _request(self, to: str, message: Any, operation: Operation | None) -> None:
        """For programs: send `message` to `to` as the call `operation`, or one-way if None."""
        self._site.check_receiver(to, message, self._where)
        self._sends.append((to, freeze(message), operation))

    def _forge(self, source: str, to: str, message: Any) -> None:
        """For Byzantine nodes: send a message under the name of another node."""
        where = self._use("send")
        frozen = freeze_message(message, where)
        self._site.check_receiver(to, message, where)
        self._forged += ((source, to, frozen),)

    def broadcast(self, message: Any, to: Iterable[str] | None = None) -> None:
        """Send `message` to each node named in `to`, or by default to all `peers`."""
        for name in self._site.peers if to is None else listed(to):
            self.send(name, message)

    def reply(self, message: Any) -> None:
        """Send `message` to the sender of the message being handled.

        If that message is a client's call, this is the same as `respond`.

        Raises:
            ProtocolError: If no message is being handled, as in a timer or an action.
        """
        if self._sender is None or self._closed:
            where = self._use("reply")
            raise ProtocolError(f"{where}: no message is being handled; use host.send(name, ...)")
        if self._site.receivers[self._sender] is None or self._operation is not None:
            self.respond(message)
        else:
            self.send(self._sender, message)

    # -- clients ---------------------------------------------------------------------------------

    @property
    def operation(self) -> Operation | None:
        """The client call being handled, or None if the current message is not a call.

        It is plain data. Store it in a field to respond later, or send it to another node so that
        it can respond.
        """
        return self._operation

    def respond(self, value: Any, to: Operation | None = None) -> None:
        """Respond to a client's call. The response travels as a message.

        A client ignores all but the first response to a call. Nothing is sent in response to a
        message from `post`.

        Args:
            value: The result of the client's `yield call(...)`. It must be immutable.
            to: The `operation` to respond to. By default, the one being handled.
        """
        where = self._use("respond")
        target = self._respond_to(to, where)
        check_immutable(value, f"{where}: the answer")
        if target is None:
            return
        frozen = freeze(Response(target.number, value), f"{where}: the answer")
        self._sends.append((process_of(target), frozen, None))

    def _respond_to(self, to: Operation | None, where: str) -> Operation | None:
        """Return the client call to respond to: `to`, or by default the one being handled.

        Return None for a one-way message from `post`. `where` names the handler in errors.
        """
        target = self._operation if to is None else to
        if target is None and self.is_posted:
            return None
        if not isinstance(target, Operation):
            raise ProtocolError(
                f"{where}: no client operation is being handled; to respond later, store "
                "host.operation while handling the request and pass it as to="
            )
        if not self._site.is_client(target.client):
            raise ProtocolError(f"{where}: there is no client {target.client!r} in this world")
        return target

    @property
    def is_posted(self) -> bool:
        """True if the message being handled is a one-way message from a script's `post`."""
        sender = self._sender
        return self._operation is None and sender is not None and self._site.is_client(sender)

    def invoke(self, operation: Any) -> None:
        """Record in the history that this node, acting as a client, has invoked `operation`."""
        where = self._use("invoke")
        check_immutable(operation, f"{where}: the operation")
        self._record_own("invoke", operation, where)

    def complete(self, result: Any = None) -> None:
        """Record in the history that this node's pending operation has returned `result`."""
        where = self._use("complete")
        check_immutable(result, f"{where}: the result")
        self._record_own("complete", result, where)

    def _record_own(self, what: str, value: Any, where: str) -> None:
        self._events += ((what, self._site.name, freeze(value, where)),)

    def _record_for(self, what: str, client: str, value: Any) -> None:
        """For programs: add an event of `client` to the history, with its operation or result.

        `what` is "invoke", "complete" or "abandon".
        """
        self._events += ((what, client, freeze(value, self._where)),)

    # -- timers ----------------------------------------------------------------------------------

    @overload
    def set_timer(self, name: str, seconds: Delay = 1.0) -> None: ...

    @overload
    def set_timer(self, name: str, data: Any, *, seconds: Delay) -> None: ...

    def set_timer(  # type: ignore[misc]
        self, name: str, second: Any = ..., seconds: Any = ..., *, data: Any = ...
    ) -> None:
        """Set a one-shot timer, or reset it if it is already set. There are two forms::

            host.set_timer("election", seconds=(0.15, 0.3))
            host.set_timer("lease", job, seconds=30)

        The delay counts in a world with a `Timing`, in a simulation, and when a liveness check asks
        whether the nodes recover from a state. Otherwise a pending timer can fire at any step.

        Args:
            name: The name of a timer that has an `on.timer` handler.
            data: A value for the handler, which is then called as `handler(self, host, data)` with
                a copy. Timers with the same name and different data are independent. `seconds` is
                required with `data`, and must be a keyword.
            seconds: The delay, or a `(low, high)` range to draw it from. The default is 1 second.

        Raises:
            ProtocolError: If the timer has no handler, or `seconds` is not a valid delay.
        """
        # The fast path, for a known timer with the default delay.
        has_only_name = second is ... and seconds is ... and data is ...
        if has_only_name and name in self._site.timers and not self._closed:
            self._delays[name] = self._site.delays[name] = _DEFAULT_RANGE
            self._timers.add(name)
            return
        where = self._use("set_timer")
        if data is not ...:
            seconds = self._delay_beside_data(second, seconds)
        elif seconds is ...:
            seconds = DEFAULT_DELAY if second is ... else second
        else:
            data = second
        self._check_timer(name, where)
        timer = name if data is ... else self._timer_with(name, data, where)
        self._delays[timer] = self._site.delays[timer] = seconds_pair(seconds, where)
        self._timers.add(timer)

    # `inspect` has no overloads: this is the first form, with `data` as a keyword for the second.
    set_timer.__signature__ = inspect.Signature(  # type: ignore[attr-defined]
        [
            inspect.Parameter("self", inspect.Parameter.POSITIONAL_OR_KEYWORD),
            inspect.Parameter("name", inspect.Parameter.POSITIONAL_OR_KEYWORD),
            inspect.Parameter("seconds", inspect.Parameter.POSITIONAL_OR_KEYWORD, default=1.0),
            inspect.Parameter("data", inspect.Parameter.KEYWORD_ONLY, default=...),
        ]
    )

    def _delay_beside_data(self, second: Any, seconds: Any) -> Any:
        """Return the delay of a call of `set_timer` that has `data` as a keyword."""
        if (second is ...) == (seconds is ...):
            raise ProtocolError(
                f"{self._use('set_timer')}: a timer with data needs a delay, and only one; call "
                "set_timer(name, data, seconds=...)"
            )
        return seconds if second is ... else second

    def _timer_with(self, name: str, data: Any, where: str) -> str:
        """Return the timer called `name` that carries `data`."""
        timer = DataTimer(name, freeze(data, f"{where}: the data"))
        if timer in self._site.timers:
            raise ProtocolError(f"{where}: there is a timer {str(timer)!r} without data; rename it")
        return timer

    def _check_timer(self, name: str, where: str) -> None:
        if name not in self._site.timers:
            has = ", ".join(map(repr, self._site.timers)) or "none"
            raise ProtocolError(
                f"{where}: no handler for the timer {name!r} (timers here: {has}); add one with "
                f"@on.timer({name!r})"
            )

    def cancel_timer(self, name: str, data: Any = ...) -> None:
        """Cancel all timers called `name`, or only the one with `data`, if they are set."""
        where = self._use("cancel_timer")
        if data is ...:
            self._timers.discard(name)
            self._delays.pop(name, None)
            cancelled = named(name, self._timers) if self._timers else []
        else:
            cancelled = [self._timer_with(name, data, where)]
        for timer in cancelled:
            self._timers.discard(timer)
            self._delays.pop(timer, None)

    @property
    def now_seconds(self) -> float:
        """The node's monotonic clock, in seconds. Timers run on this clock.

        Raises:
            NoClock: In a search of a world without `timing=`. So do the other clocks.
        """
        return self._reading("now") / NS_PER_S

    @property
    def wall_seconds(self) -> float:
        """The node's time of day, in seconds. It can jump independently of `now_seconds`."""
        return self._reading("wall_time") / NS_PER_S

    @property
    def now(self) -> int:
        """The same as `now_seconds`, in integer **nanoseconds**. Timers take seconds."""
        return self._reading("now")

    @property
    def wall_time(self) -> int:
        """The same as `wall_seconds`, in integer **nanoseconds**."""
        return self._reading("wall_time")

    def _reading(self, clock: str) -> int:
        """Return the next recorded reading, for the property `clock`, or raise `NoClock`."""
        where = self._use(clock)
        reading = self._readings[0] if self._readings else None
        if isinstance(reading, int):
            # Under a timing, the last reading also answers all later reads.
            if len(self._readings) > 1 or not self._site.has_timing:
                self._readings = self._readings[1:]
            return reading
        if self._site.has_timing:
            self._no_clock = NoClock(
                f"{where}: these steps are untimed, although the world has a timing; `check` and "
                "simulations give them times. By hand, end a step with `reading NANOSECONDS`"
            )
            raise self._no_clock
        raise NoClock(
            f"{where}: a search has no clock; use host.set_timer(name, seconds=...), or add "
            "timing=Timing() to World.of(...) or the suite, which lets `check` give it one"
        )

    @property
    def _drives_object_clock(self) -> bool:
        """Whether a tick sets a connected object's clock by `_object_reading`."""
        return bool(self._readings) and str(self._readings[0]).startswith(OF_OBJECT)

    def _object_reading(self, clock: str, own: int) -> int | None:
        """Return what an adopted object reads from `clock`, or None if it reads its `own` clock.

        Under a timing, `own` is 0 unless a sleep or `adopt.advance` has moved it.
        """
        if self._readings and self._drives_object_clock:
            reading = str(self._readings[0])
            self._readings = self._readings[1:]
            return int(reading.removeprefix(OF_OBJECT))
        if not self._site.has_timing:
            return None
        return max(self._reading(clock), own) if own else self._reading(clock)

    # -- nondeterminism --------------------------------------------------------------------------

    def choose(self, options: Iterable[_T]) -> _T:
        """Return one of `options`, chosen nondeterministically.

        A search explores each distinct option as a branch, and a simulation picks one at random.
        This and `random` are the only sources of randomness that a handler may use.

        In an `action`, empty `options` mean that the step cannot be taken, like `\\E x \\in {}` in
        TLA+. A simulation cannot take back a message, a timer or a sync, so choose before those.

        Raises:
            ProtocolError: If `options` is empty in any other handler.
        """
        values, frozen = self._distinct(options, self._use("choose"))
        if len(values) == 1:
            return values[0]
        position = len(self._options)
        self._options.append(frozen)
        if position == len(self._picks):  # The engine has given no pick for this call.
            self._picks.append(0)
        return values[self._picks[position]]

    def _record_choice(self, option: object) -> None:
        """Record `option` in this step's text, as if `choose` had had only that option."""
        self._options.append([freeze(option)])
        if len(self._picks) < len(self._options):
            self._picks.append(0)

    def _value_of(self, wanted: Draw) -> int | None:
        """Return the value for the draw `wanted` of a simulated program, or None if it has none."""
        return self._recorded_value(wanted)

    def _given_value(self, wanted: Draw) -> int | None:
        """Like `_value_of`, for a draw that is made only if the replayed run has it."""
        return self._recorded_value(wanted)

    def _recorded_value(self, wanted: Draw) -> int | None:
        """Use up the value that the replayed run has for the draw `wanted`, or return None."""
        return take_answer(self._draws_left or [], wanted)

    def _distinct(self, options: Iterable[_T], where: str) -> tuple[list[_T], list[Frozen]]:
        """Return the distinct `options` and their frozen forms, in order."""
        about = f"{where}: an option"
        distinct: dict[Frozen, _T] = {}
        for option in listed(options):
            distinct.setdefault(freeze(option, about), option)
        if not distinct:
            raise NothingToChoose(
                f"{where}: nothing to choose from; give at least one option, because only an "
                "@action can be disabled"
            )
        return list(distinct.values()), list(distinct)

    @property
    def random(self) -> HostRandom:
        """A source of randomness that is built on `choose`, so a search explores each outcome.

        It has `choice`, `randrange`, `randint` and `shuffle`, like the standard `random` module.
        `random()` raises, because a search cannot try every float.
        """
        self._use("random")
        return HostRandom(self)

    # -- disk ------------------------------------------------------------------------------------

    def sync(self) -> None:
        """Flush the durable fields to disk, like `fsync`.

        With `Faults(unsynced_loss=True)`, a crash can lose the writes since the last sync. The node
        can also crash at this call, with the messages sent so far in flight. That exposes a reply
        sent before its sync, and an update split across two syncs.

        Raises:
            DiskFull: If a fault has filled the disk.
        """
        where = self._use("sync")
        is_full = bool(self._readings) and self._readings[0] == FULL
        if is_full:
            self._readings = self._readings[1:]
        if is_full or self._disk_is_full:
            raise DiskFull(f"{where}: the disk is full")
        self._on_sync()

    @property
    def torn(self) -> tuple[str, ...]:
        """The addresses, such as `log[3]`, of records that a crash left partly written.

        A torn write was never synced, so it is safe to discard the record. The record reads as a
        wrong value, and is listed here, until it is rewritten.
        """
        self._use("torn")
        return tuple(bad.address for bad in self._bad_records if bad.what == TORN)

    @property
    def damaged(self) -> tuple[str, ...]:
        """The addresses of durable records that were written correctly but now fail their checksum.

        Such a record reads as a wrong value, and is listed here, until it is rewritten.
        """
        self._use("damaged")
        return tuple(bad.address for bad in self._bad_records if bad.what == DAMAGED)

    # -- for the engine --------------------------------------------------------------------------

    def _use(self, what: str) -> str:
        """Check that the handler is still running, and describe its call of `what` for errors."""
        where = f"{self._where}, host.{what}"
        if self._closed:
            raise ProtocolError(f"{where}: a host cannot be used after its handler has returned")
        return where


def process_of(operation: Operation) -> str:
    """Return the name of the script or program that gets the response to `operation`.

    For a call by a program's task, such as `shop~2`, that is the program: `shop`.
    """
    client = operation.client
    return client.partition("~")[0] if "~" in client else client


_NUMBERS = (int, float)


def seconds_pair(seconds: Any, where: str) -> tuple[float, float]:
    """Return the delay or range `seconds` as a range. Raises `ProtocolError` if it is invalid."""
    delay = seconds if isinstance(seconds, tuple) else (seconds, seconds)
    numbers = len(delay) == 2 and isinstance(delay[0], _NUMBERS) and isinstance(delay[1], _NUMBERS)
    if not numbers or not 0 <= delay[0] <= delay[1] < inf:
        hint = "; to pass data, write set_timer(name, data, seconds=...)"
        raise ProtocolError(
            f"{where}: seconds={seconds!r} is not a delay; give a number, or a pair of numbers "
            f"with 0 <= low <= high{hint if where.endswith('_timer') else ''}"
        )
    return delay


def check_immutable(value: object, what: str) -> None:
    """Raise `ProtocolError` if `value` is mutable. `what` names it in the message."""
    try:
        hash(value)
    except TypeError:
        raise ProtocolError(
            f"{what} is a mutable {type(value).__name__}; "
            "use a tuple for a list, a frozenset for a set, a tuple of pairs for a dict"
        ) from None


def listed(options: Iterable[_T]) -> list[_T]:
    """Return `options` as a list. The elements of a set come in canonical order."""
    if isinstance(options, set | frozenset):
        return listed_in_order(options)
    return list(options)


# An option that is omitted from the text of a choice. If a step gains new outcomes, its original
# outcome uses this option, and so keeps the text that saved traces have.
UNNAMED = "\0unnamed"


def picks_text(options: Sequence[Sequence[Frozen]], picks: Sequence[int]) -> str:
    """Format the results of a handler's `choose` calls. `picks` indexes each of `options`."""
    results = map(getitem, options, picks)
    return ", ".join([describe(result) for result in results if result != UNNAMED])
